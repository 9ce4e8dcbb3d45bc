"""Let the scripts of Debian packages write to sealed directories, or an upgrade would fail.

A hook has dpkg lift the immutable attribute while it is running. Whatever a script writes is never
served, because the next monitor or promotion sets it aside.
"""

import os
import zlib
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from pcsx.services.ocf.files import read, remove
from pcsx.system.files import write_atomically

from .seals import MARKER

HOOK_FILE: Final = "/etc/dpkg/dpkg.cfg.d/pcsx-volumes"
LINKS: Final = "/var/lib/pcsx-seals"
"""The hook finds the directories here. A long path in its own line would stop dpkg altogether."""
PID_FILE: Final = "/run/pcsx-dpkg.pid"


def format_hook() -> str:
    """It needs nothing of pcsx and never fails, since seals outlast the package."""
    change = f'for seal in {LINKS}/*/; do test -e "$seal/{MARKER}" && chattr {{}} "$seal"; done'
    return (
        "# Lets the scripts of packages write to the directories of pcsx's volumes on a standby.\n"
        f"pre-invoke=exec 2>/dev/null; echo $PPID >{PID_FILE}; {change.format('-i')}; true\n"
        f"post-invoke=exec 2>/dev/null; rm -f {PID_FILE}; {change.format('+i')}; true\n"
    )


def _name_link(directory: str) -> str:
    return f"{LINKS}/{zlib.crc32(os.fsencode(directory)):08x}"


def register(directories: Iterable[str]) -> None:
    """Install the hook for *directories*, if this machine has dpkg. Raise `OSError`."""
    if not os.path.isdir(os.path.dirname(HOOK_FILE)):
        return

    for directory in directories:
        if not os.path.islink(_name_link(directory)):
            os.makedirs(LINKS, exist_ok=True)
            os.symlink(directory, _name_link(directory))

    if read(HOOK_FILE) != format_hook():
        write_atomically(HOOK_FILE, format_hook(), mode=0o644)


def unregister(directories: Iterable[str]) -> None:
    """Undo `register`. The hook goes with the last directory."""
    for directory in directories:
        remove(_name_link(directory))

    with suppress(OSError):  # another volume has links
        os.rmdir(LINKS)
        remove(HOOK_FILE)


def is_dpkg_running() -> bool:
    pid = read(PID_FILE).strip()
    return pid.isdecimal() and read(f"/proc/{pid}/comm") == "dpkg\n"
