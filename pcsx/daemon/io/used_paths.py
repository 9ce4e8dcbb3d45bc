"""Describes the disks and files that a resource uses here, for `readiness.comparison`."""

import os
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.common.readiness_model import DiskTraits, FileTraits
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.start_checks import StartCheck

_SHEBANG_BYTES: Final = 256
"""The kernel reads no more than this."""


def describe_disk(check: StartCheck, node: MachineFacts, device: str) -> DiskTraits:
    """Return the traits of the block device *device*. Raise `TimedOut` if it hangs."""
    lines = node.query("file-system", device).out.splitlines()
    properties = dict(line.partition("=")[::2] for line in lines)
    # The instances of a clone may each have their own disk.
    uuid = "" if check.is_clone else properties.get("UUID") or properties.get("PTUUID", "")
    is_meant_read_only = "ro" in dict(check.params).get("options", "").split(",")
    is_read_only = not is_meant_read_only and node.query("read-only", device).out.strip() == "1"
    return DiskTraits(uuid, is_read_only, provider=next(iter(check.providers), ""))


def describe_file(
    path: str, is_installed: Callable[[str], bool], *, is_program: bool
) -> FileTraits | None:
    """Return the traits of the file or directory *path*; None if it is absent or something else."""
    try:
        real = Path(os.path.realpath(path))
        if not (real.is_file() or real.is_dir()):
            return None
        # `access` also knows about file systems that are mounted with noexec.
        is_executable = is_program and real.is_file() and os.access(real, os.X_OK)
        interpreters = _read_interpreters(real) if is_executable else []
        missing = next((name for name in interpreters if not is_installed(name)), "")
        # A directory that not everyone can enter may lock the service's user out.
        closed = (parent for parent in real.parents if not parent.stat().st_mode & stat.S_IXOTH)
        permissions = {path: _read_permissions(real)}
        permissions |= {str(parent): _read_permissions(parent) for parent in closed}
        # A script with DOS line ends names an interpreter that ends with a carriage return.
        # `ascii` makes that visible, and the slice removes its quotes.
        return FileTraits(permissions, is_executable, missing_interpreter=ascii(missing)[1:-1])
    except OSError, ValueError:
        return None


def _read_permissions(path: Path) -> str:
    status = path.stat()
    owner = f"{status.st_uid}:{status.st_gid}"
    with suppress(KeyError):  # names are compared, because a user's id may differ by node
        owner = f"{path.owner()}:{path.group()}"
    return f"{owner} {stat.S_IMODE(status.st_mode):o}"


def _read_interpreters(program: Path) -> list[str]:
    """Return the interpreter in the `#!` line; if that is `env`, also the program that it runs."""
    with program.open("rb") as file:
        line = os.fsdecode(file.readline(_SHEBANG_BYTES))
    words = [word for word in line[2:].rstrip("\n").replace("\t", " ").split(" ") if word]
    if not (line.startswith("#!") and words):
        return []
    arguments = [word for word in words[1:] if word != "-S"]
    # With other options or with variables, `env` may search another path.
    is_plain = arguments and not arguments[0].startswith("-") and "=" not in arguments[0]
    return [words[0], arguments[0]] if words[0].endswith("/env") and is_plain else words[:1]
