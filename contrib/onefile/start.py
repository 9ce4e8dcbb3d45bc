"""The start of the one file that `make onefile` builds: unpack once, then run from there.

The payload is a virtual environment without its interpreter, because the compiled parts of lxml and
cryptography cannot be loaded from an archive, and because the daemon starts other processes by
`sys.executable`. Root unpacks it to /var/cache/pcsx, others to ~/.cache/pcsx; the variable
PCSX_CACHE names another directory. This module runs on Python 3.6, to say which one is needed.
"""

import os
import shutil
import sys
import zipfile

BUILD = "@BUILD@"
PYTHON = "@PYTHON@"
MACHINE = "@MACHINE@"
SYSTEM = "/var/cache/pcsx"
START = """import sys
from pcsx.__main__ import program
del sys.argv[0]
program()
"""


def main():
    """Replace this process by the unpacked program."""
    archive = os.path.realpath(os.path.dirname(__file__))
    place = found() or unpack(archive, interpreter())
    python = os.path.join(place, "bin", "python")
    start = os.path.join(place, "bin", "start.py")
    os.execv(python, [python, "-I", start, archive, *sys.argv[1:]])


def interpreter():
    """Return the path of the Python that the compiled parts were built for."""
    if os.uname().machine != MACHINE:
        sys.exit(f"Error: this file is for {MACHINE} machines; build one here: make onefile")
    if "{}.{}".format(*sys.version_info) == PYTHON:
        return os.path.realpath(sys.executable)
    python = shutil.which("python" + PYTHON)
    if not python:
        sys.exit(f"Error: this file needs Python {PYTHON}; build one here: make onefile")
    return os.path.realpath(python)


def own():
    """Return the directory to unpack to."""
    given = os.environ.get("PCSX_CACHE")
    if given or os.geteuid() == 0:
        return given or SYSTEM
    return os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "pcsx")


def found():
    """Return where root or this user has unpacked this build, or None.

    A place whose Python is gone, as after an upgrade of the distribution, does not count.
    """
    for parent in (own(), SYSTEM):
        place = os.path.join(parent, BUILD)
        try:
            if os.stat(place).st_uid in (0, os.geteuid()) and has_python(place):
                return place
        except OSError:
            continue
    return None


def has_python(place):
    """Return whether the Python that *place* was unpacked for still exists."""
    return os.path.exists(os.path.join(place, "bin", "python"))


def unpack(archive, python):
    """Unpack the payload as a virtual environment of *python*; return its directory."""
    place = os.path.join(own(), BUILD)
    fresh = f"{place}.{os.getpid()}"
    try:
        os.makedirs(os.path.join(fresh, "bin"), 0o755)
        with zipfile.ZipFile(archive) as outer, outer.open("payload.zip") as payload:
            zipfile.ZipFile(payload).extractall(fresh)
        os.symlink(python, os.path.join(fresh, "bin", "python"))
        with open(os.path.join(fresh, "pyvenv.cfg"), "w") as file:
            file.write(f"home = {os.path.dirname(python)}\ninclude-system-site-packages = false\n")
        with open(os.path.join(fresh, "bin", "start.py"), "w") as file:
            file.write(START)
        if not has_python(place):
            shutil.rmtree(place, ignore_errors=True)
        os.rename(fresh, place)
    except OSError as error:
        shutil.rmtree(fresh, ignore_errors=True)
        if not has_python(place):  # another process was not faster
            sys.stderr.write(f"Error: cannot unpack to {own()}: {error.strerror}\n")
            sys.exit("  Name another directory: PCSX_CACHE=DIR")
    return place


main()
