"""The file system on the mirror: create, check, mount, grow and unmount it."""

import contextlib
import os
import re
import signal
import time
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple
lazy import ctypes

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read_exactly
from pcsx.services.volume.settings import BYTES_PER_INODE
from pcsx.system.mounts import list_mounts

from .processes import list_programs
from .programs import run

_CHECK_PASSED: Final = (0, 1, 2)
"""The exit statuses of e2fsck for a file system that is clean, or has been repaired."""
_TERMINATE_S: Final = 3
_UNMOUNT_S: Final = 20
_POLL_S: Final = 0.1

# From Linux's headers.
_CLONE_NEWNS: Final = 0x20000
_MNT_DETACH: Final = 2
_UMOUNT_NOFOLLOW: Final = 8


class Space(NamedTuple):
    """The space of a mounted file system."""

    size_bytes: int
    free_bytes: int
    free_inodes_percent: int


def create_file_system(device: str, identifier: str) -> None:
    """Format *device* with ext4, under the UUID *identifier*."""
    # Only the service writes here, so nothing is reserved for root. Small file systems would get
    # blocks of 1 KiB by default, which limit their growth.
    options = ("-q", "-F", "-T", "default", "-b", "4096", "-m", "0", "-E", "nodiscard")
    run("mkfs.ext4", *options, "-i", str(BYTES_PER_INODE), "-U", identifier, device)


def mount(device: str, root: str) -> None:
    """Replay the journal, repair what is safe to repair, and mount *device* at *root*."""
    if root in mount_points(device):
        return

    try:
        run("e2fsck", "-p", device, accepted=_CHECK_PASSED)
    except ActionFailed as failure:
        raise ActionFailed(f"the file system needs a repair by hand: {failure}") from None

    os.makedirs(root, mode=0o700, exist_ok=True)
    run("mount", "-t", "ext4", "-o", "errors=remount-ro,nodiscard", device, root)


def grow_file_system(device: str) -> None:
    """Let the mounted file system fill *device*."""
    run("resize2fs", device)


def measure(root: str) -> Space:
    """Return the space of the file system at *root*."""
    space = os.statvfs(root)
    return Space(
        size_bytes=space.f_blocks * space.f_frsize,
        free_bytes=space.f_bavail * space.f_frsize,
        free_inodes_percent=100 * space.f_favail // max(1, space.f_files),
    )


def mount_points(device: str, process: str = "self") -> list[str]:
    """Return each place where *device* is mounted. This never waits for the file system."""
    number = os.stat(device).st_rdev
    return [mount.point for mount in list_mounts(process) if mount.device == number]


def unmount_all(device: str, only: Collection[str] = ()) -> None:
    """Unmount *device* everywhere or *only* at some places, and end the processes that use it.

    The service has stopped by now. The others, such as a backup or an administrator's shell, would
    otherwise get the node fenced.
    """
    started = time.monotonic()
    while points := [point for point in mount_points(device) if point in only or not only]:
        try:
            run("umount", "--recursive", points[-1])
        except ActionFailed:
            elapsed_s = time.monotonic() - started
            if elapsed_s > _UNMOUNT_S:
                raise
            end_users(device, signal.SIGTERM if elapsed_s < _TERMINATE_S else signal.SIGKILL)
            time.sleep(_POLL_S)


def unmount_in_other_namespaces(device: str) -> None:
    """Detach *device* in private mount namespaces, such as that of a container that mounts `/`."""
    seen = set()
    for process in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # it has exited
            namespace = os.readlink(f"/proc/{process}/ns/mnt")
            if namespace not in seen and (points := mount_points(device, process)):
                _unmount_beside(process, points)
            seen.add(namespace)


def _unmount_beside(process: str, points: list[str]) -> None:
    """Unmount *points* in the namespace of *process*, whose programs must not be trusted."""
    library = ctypes.CDLL(None)
    child = os.fork()
    if child == 0:
        try:
            if library.setns(os.open(f"/proc/{process}/ns/mnt", os.O_RDONLY), _CLONE_NEWNS) == 0:
                for point in reversed(points):
                    library.umount2(os.fsencode(point), _MNT_DETACH | _UMOUNT_NOFOLLOW)
        finally:
            os._exit(0)
    os.waitpid(child, 0)


def end_users(device: str, signal_number: signal.Signals) -> None:
    """Send a signal to each process that uses a file on *device*."""
    number = os.stat(device).st_rdev
    for pid, _ in list_programs():
        is_protected = pid in (1, os.getpid(), os.getppid())
        with contextlib.suppress(OSError):  # it has exited
            if not is_protected and number in _devices_used_by(str(pid)):
                os.kill(pid, signal_number)


def _devices_used_by(process: str) -> Iterator[int]:
    """Yield the device of each file that *process* uses, without a call to its file system.

    Such a call would hang on, for example, an NFS server that is down.
    """
    devices = {mount.id: mount.device for mount in list_mounts(process)}

    descriptions = []
    for descriptor in os.listdir(f"/proc/{process}/fd"):
        # Most are sockets and pipes, and reading about those would slow a kill.
        with contextlib.suppress(FileNotFoundError):  # it has been closed
            if os.readlink(f"/proc/{process}/fd/{descriptor}").startswith("/"):
                descriptions.append(read_exactly(f"/proc/{process}/fdinfo/{descriptor}"))

    directory = os.open(f"/proc/{process}/cwd", os.O_PATH)
    try:
        descriptions.append(read_exactly(f"/proc/self/fdinfo/{directory}"))
    finally:
        os.close(directory)

    for mount_id in re.findall(r"^mnt_id:\s*([0-9]+)", "".join(descriptions), re.MULTILINE):
        yield devices.get(mount_id, 0)

    # This comes last, because it can wait for a process that is blocked in a page fault.
    for line in filter(None, read_exactly(f"/proc/{process}/maps").split("\n")):
        yield _parse_device(line.split()[3])


def _parse_device(text: str) -> int:
    major, _, minor = text.partition(":")
    return os.makedev(int(major, 16), int(minor, 16))
