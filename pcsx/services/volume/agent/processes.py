"""Find processes, by their program or by the directory that they write to."""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import PurePosixPath

from pcsx.services.ocf.files import read


def list_programs() -> Iterator[tuple[int, str]]:
    """Yield each process with the path of its program. Kernel threads have none."""
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError):
            yield int(name), os.readlink(f"/proc/{name}/exe")


def find_writers(directory: str) -> list[int]:
    """Return the processes that have a file in *directory* open for writing."""
    device = os.stat(directory).st_dev
    pids = sorted(int(name) for name in os.listdir("/proc") if name.isdigit())
    return [
        pid
        for pid in pids
        if any(_leads_into(link, directory, device) for link in _list_writable_files(pid))
    ]


def describe_process(pid: int) -> str:
    """Return the name and the id of a process, for a message."""
    name = "a process"
    with suppress(OSError):
        name = read(f"/proc/{pid}/comm").strip() or name
    return f"{name} (PID {pid})"


def _list_writable_files(pid: int) -> Iterator[str]:
    """Yield the links in /proc for the files that a process has opened or mapped for writing."""
    for folder in ("fd", "map_files"):
        # A process can exit, or close a file, at any time.
        with suppress(OSError), os.scandir(f"/proc/{pid}/{folder}") as entries:
            for entry in entries:
                with suppress(OSError):
                    # The mode of the link says how the file was opened.
                    if os.lstat(entry.path).st_mode & stat.S_IWUSR:
                        yield entry.path


def _leads_into(link: str, directory: str, device: int) -> bool:
    try:
        # The name comes first, because any access to a dead NFS server would hang. The device
        # tells a container's own file from ours with the same path.
        is_inside = PurePosixPath(os.readlink(link)).is_relative_to(directory)
        return is_inside and os.stat(link).st_dev == device
    except OSError:
        return False
