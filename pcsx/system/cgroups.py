"""Find, freeze and kill control groups. A cgroup is given by its directory in cgroup v2."""

import errno
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

ROOT: Final = Path("/sys/fs/cgroup")


def list_enclosing_services() -> list[str]:
    """Return the service units of this process and of its ancestors.

    The ancestors count because `su` and `runuser` can move their child into a login session.
    """
    units: set[str] = set()
    pid = os.getpid()

    while pid > 1:
        try:
            cgroups = Path(f"/proc/{pid}/cgroup").read_text(errors="replace")
            status = Path(f"/proc/{pid}/status").read_text(errors="replace")
        except OSError:  # the ancestor has exited, or belongs to a user who is hidden from this one
            break
        units.update(re.findall(r"/([^/\n]+\.service)(?=/|$)", cgroups, re.MULTILINE))

        parent = re.search(r"^PPid:\s*(\d+)", status, re.MULTILINE)
        pid = int(parent[1]) if parent else 0
    return sorted(units)


def cgroup_of(pid: int | str) -> Path | None:
    """Return the cgroup of a process; None if it has exited, or is outside of this namespace."""
    with suppress(OSError):
        text = os.fsdecode(Path(f"/proc/{pid}/cgroup").read_bytes())
        if match := re.search(r"^0::/(?!\.\.)(.*)$", text, re.MULTILINE):
            return ROOT / match[1]
    return None


def walk_cgroups(top: Path) -> Iterator[Path]:
    """Yield *top* and all cgroups below it."""
    yield top

    with ignore_removal():
        # A directory without subdirectories has two links, which saves reading its many files.
        if top.stat().st_nlink == 2:
            return
        with os.scandir(top) as entries:
            children = [Path(entry.path) for entry in entries if entry.is_dir()]

        for child in children:
            yield from walk_cgroups(child)


@contextmanager
def ignore_removal() -> Iterator[None]:
    """Leave the block if its cgroup is gone. systemd removes one when its unit stops."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENODEV):
            raise


@contextmanager
def open_cgroup(cgroup: Path) -> Iterator[int]:
    """Provide a descriptor of *cgroup*."""
    descriptor = os.open(cgroup, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def list_cgroup_processes(top: Path) -> list[int]:
    """Return the processes in and below *top*."""
    pids: list[int] = []
    for cgroup in walk_cgroups(top):
        with suppress(OSError):  # it is gone, or has only threads
            pids += map(int, (cgroup / "cgroup.procs").read_bytes().split())
    return pids


def is_populated(cgroup: Path) -> bool:
    """Return whether any process is in or below *cgroup*."""
    with ignore_removal():
        return b"populated 1" in (cgroup / "cgroup.events").read_bytes()
    return False


def is_frozen(cgroup: Path) -> bool:
    """Return whether *cgroup* itself has been told to freeze."""
    with ignore_removal():
        return (cgroup / "cgroup.freeze").read_bytes().strip() == b"1"
    return False


def set_frozen(cgroup: Path, *, frozen: bool) -> None:
    """Freeze or thaw the processes in and below *cgroup*, without waiting for them."""
    _write(cgroup / "cgroup.freeze", b"1" if frozen else b"0")


def kill_cgroup(cgroup: Path) -> None:
    """Send SIGKILL to all processes in and below *cgroup*, frozen or not."""
    _write(cgroup / "cgroup.kill", b"1")


def _write(file: Path, value: bytes) -> None:
    with ignore_removal():
        file.write_bytes(value)
