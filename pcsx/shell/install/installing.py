"""Install and remove the files outside the Python package: units, man pages and completions.

A wheel ships them below its prefix (data-files in `pyproject.toml`), and a checkout has them in its
own directories. The deb and the rpm install them themselves.
"""

import errno
import os
import shlex
import sys
from collections.abc import Iterator
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path, PurePosixPath
from typing import Final

import pcsx
from pcsx.common.lean import dataclass
from pcsx.common.start_guards import UNITS_DIRECTORY, find_guards
from pcsx.shell.install import runtimes, standalone
from pcsx.system.files import write_atomically
from pcsx.system.interpreter import python_command

SETTINGS: Final = PurePosixPath("etc/pcsx/pcsx.toml")
LINKS: Final = (PurePosixPath("usr/local/bin/pcsx"), PurePosixPath("usr/bin/pcsx"))
"""Links to the command. Red Hat's sudo does not search /usr/local/bin."""
PACKAGED: Final = "/usr/bin/pcsx"
"""The path of the command in the packaged units."""

_SHARE: Final = PurePosixPath("usr/local/share")
_DESTINATIONS: Final = {
    "pcsx.service": PurePosixPath("etc/systemd/system/pcsx.service"),
    "pcsx-corosync.service": PurePosixPath("etc/systemd/system/pcsx-corosync.service"),
    "pcsx-sbd.service": PurePosixPath("etc/systemd/system/pcsx-sbd.service"),
    "pcsx-witness.service": PurePosixPath("etc/systemd/system/pcsx-witness.service"),
    "pcsx-exporter.service": PurePosixPath("etc/systemd/system/pcsx-exporter.service"),
    "pcsx-rolling.service": PurePosixPath("etc/systemd/system/pcsx-rolling.service"),
    "pcsx-web.service": PurePosixPath("etc/systemd/system/pcsx-web.service"),
    "pcsx-metrics.service": PurePosixPath("etc/systemd/system/pcsx-metrics.service"),
    "pcsx-metrics.timer": PurePosixPath("etc/systemd/system/pcsx-metrics.timer"),
    "pcsx-podman.conf": PurePosixPath("etc/systemd/system/libpod-.scope.d/pcsx-podman.conf"),
    "pcsx-docker.conf": PurePosixPath("etc/systemd/system/docker-.scope.d/pcsx-docker.conf"),
    "pcsx.xml": PurePosixPath("etc/firewalld/services/pcsx.xml"),
    "pcsx.toml": SETTINGS,
    "pcsx.bash": _SHARE / "bash-completion/completions/pcsx",
    "_pcsx": _SHARE / "zsh/site-functions/_pcsx",
    "pcsx.fish": _SHARE / "fish/vendor_completions.d/pcsx.fish",
}


@dataclass(frozen=True, slots=True)
class File:
    """A file to install: its *source*, and its destination (*place*) relative to the root."""

    source: Path
    place: PurePosixPath


def destination_of(name: str) -> PurePosixPath | None:
    """Return the destination of the shipped file *name*, relative to the root, or None."""
    section = name.rpartition(".")[2]
    if name.startswith("pcsx") and section in ("5", "7", "8"):
        return _SHARE / f"man/man{section}" / name
    return _DESTINATIONS.get(name)


def shipped() -> list[File]:
    """Return the files to install; none if a package manager has installed them."""
    if runtimes.is_packaged():
        return []
    files = {path.name: path for path in _sources() if path.is_file()}
    return [
        File(path, place) for name, path in sorted(files.items()) if (place := destination_of(name))
    ]


def _sources() -> Iterator[Path]:
    checkout = Path(pcsx.__file__).parents[1]
    if (checkout / "contrib" / "pcsx.service").exists():
        for folder in ("completions", "contrib", "man"):
            yield from (checkout / folder).iterdir()
        return
    try:
        package_files = metadata.distribution("pcsx").files or ()
    except metadata.PackageNotFoundError:
        return
    for path in package_files:
        if {"share", "systemd", "firewalld"} & set(path.parts):
            yield Path(str(path.locate()))


def program() -> list[str]:
    """Return the command line that starts this program."""
    if runtimes.is_packaged():
        return [PACKAGED]
    path = str(standalone.program() or os.path.realpath(sys.argv[0]))
    return [*python_command(), "-m", "pcsx"] if path.endswith("__main__.py") else [path]


def unit_text(text: str, command: list[str]) -> str:
    """Return the unit *text* with *command* in place of the packaged command."""
    quoted = " ".join(
        '"' + word.replace("%", "%%") + '"' if " " in word else word.replace("%", "%%")
        for word in command
    )
    return text.replace(f"ExecStart={PACKAGED} ", f"ExecStart={quoted} ")


def install(files: list[File], root: Path, command: list[str]) -> list[Path]:
    """Write *files* below *root*, and links to the command; return the changed paths.

    The settings file is written only if it does not exist, since the administrator edits it.
    """
    changed = []
    for file in files:
        target = root / file.place
        data = file.source.read_bytes()
        if target.suffix == ".service":
            data = unit_text(data.decode(), command).encode()

        if target.is_char_device():  # the administrator has masked the unit
            continue
        if target.exists() and (file.place == SETTINGS or target.read_bytes() == data):
            continue

        target.parent.mkdir(parents=True, exist_ok=True)
        # A full disk must not leave a node with an empty unit.
        write_atomically(target, data, mode=0o644)
        changed.append(target)

    if len(command) == 1 and command != [PACKAGED]:
        changed += [root / link for link in LINKS if _link(root / link, command[0])]
    return changed


def remove(files: list[File], root: Path, command: list[str]) -> list[Path]:
    """Remove the files that `install` wrote, except the settings; return the removed paths."""
    removed = [root / file.place for file in files if file.place != SETTINGS]
    links = (root / link for link in LINKS)
    removed += [link for link in links if link.is_symlink() and [os.readlink(link)] == command]
    # Without the cluster, these would keep its units from ever starting again.
    removed += find_guards(root / UNITS_DIRECTORY.lstrip("/")).values()
    removed = [path for path in removed if path.is_symlink() or path.exists()]
    for path in removed:
        path.unlink()
    return removed


def _link(link: Path, command: str) -> bool:
    """Point the symlink *link* to *command*, and return whether it changed.

    Another program of that name is not replaced, and a read-only /usr is left alone.
    """
    if link.is_symlink():
        if os.readlink(link) == command:
            return False
    elif link.exists():
        return False

    try:
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(command)
    except OSError as error:
        if error.errno != errno.EROFS:
            raise
        return False
    return True


def package_advice(name: str) -> str:
    """Return the command that adds the Python package *name* to this installation."""
    python = shlex.quote(sys.executable)
    if find_spec("pip") is None:
        return f"uv pip install --python {python} {name}"
    return f"{python} -m pip install {name}"
