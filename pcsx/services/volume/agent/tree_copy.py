"""Bring the copy of a directory up to date, by writing only what differs.

Each write crosses the network, so most of a copy is made while its program is running. After the
stop, a second pass reads only the files that have changed since.
"""

import errno
import os
import shutil
import stat
import time
from collections.abc import Mapping
from typing import Final

from pcsx.system.files import sync_file_system

type Stamps = Mapping[str, str]
"""By a file's path, the inode and the time of change of the version that its copy has."""

_READ_BYTES: Final = 1 << 20
_BLOCK_BYTES: Final = 16 << 10
_FLUSHED_BYTES: Final = 4 << 20
"""The program's own flushes wait for whatever is unflushed."""
_SETTLED_NS: Final = 2_000_000_000
_REPLACED_MEANWHILE: Final = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EINVAL, errno.ENODATA)


class TreeCopy:
    """One pass over directories on the file system at *root*. Its methods raise `OSError`.

    *known* are the `stamps` of an earlier pass since that was mounted; a power cut can lose a time
    of change. If the program *is_running*, the copy is only a preparation for the next pass.
    """

    def __init__(self, root: str, known: Stamps, *, is_running: bool) -> None:
        self.stamps: dict[str, str] = {}
        self._known = known
        self._is_running = is_running
        self._device = os.stat(root).st_dev
        self._linked: dict[int, str] = {}
        """The first copy of each inode that has several names."""

        # Within one tick of the clock, a second write leaves the time as it is. So does a write to
        # a mapped page, until that has been flushed.
        self._settled_ns = time.time_ns() - _SETTLED_NS
        sync_file_system(root)

    def update(self, source: str, target: str) -> None:
        """Make *target* equal to *source*, whatever either of them is."""
        try:
            self._update(source, target)
        except OSError as error:
            if not (self._is_running and error.errno in _REPLACED_MEANWHILE):
                raise

    def _update(self, source: str, target: str) -> None:
        status = os.lstat(source)
        if status.st_dev != self._device:
            raise OSError(errno.EXDEV, "another file system is mounted there", source)

        present = os.lstat(target) if os.path.lexists(target) else None
        if present and self._known.get(source) == _format_stamp(status):
            self.stamps[source] = self._known[source]
            return
        if present and not _can_update(present, status):
            _remove(target)

        if stat.S_ISDIR(status.st_mode):
            self._update_directory(source, target)
        elif status.st_nlink > 1 and self._linked.setdefault(status.st_ino, target) != target:
            os.link(self._linked[status.st_ino], target, follow_symlinks=False)
        elif stat.S_ISREG(status.st_mode):
            _update_content(source, target, status)
        elif stat.S_ISLNK(status.st_mode):
            os.symlink(os.readlink(source), target)
        else:
            os.mknod(target, status.st_mode, status.st_rdev)
        _copy_attributes(source, target, status)

        if _is_plain_file(status) and status.st_ctime_ns < self._settled_ns:
            self.stamps[source] = _format_stamp(status)

    def _update_directory(self, source: str, target: str) -> None:
        os.makedirs(target, exist_ok=True)
        names = os.listdir(source)
        for name in set(os.listdir(target)).difference(names):
            _remove(f"{target}/{name}")
        for name in names:
            self.update(f"{source}/{name}", f"{target}/{name}")


def _format_stamp(status: os.stat_result) -> str:
    return f"{status.st_ino} {status.st_ctime_ns}"


def _is_plain_file(status: os.stat_result) -> bool:
    return stat.S_ISREG(status.st_mode) and status.st_nlink == 1


def _can_update(copy: os.stat_result, original: os.stat_result) -> bool:
    """A write to a copy with several names would change another file too."""
    if stat.S_ISDIR(original.st_mode):
        return stat.S_ISDIR(copy.st_mode)
    return _is_plain_file(copy) and _is_plain_file(original)


def _remove(path: str) -> None:
    if stat.S_ISDIR(os.lstat(path).st_mode):
        shutil.rmtree(path)
    else:
        os.unlink(path)


def _update_content(source: str, target: str, status: os.stat_result) -> None:
    with (
        open(os.open(source, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as original,
        open(os.open(target, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), "r+b") as copy,
    ):
        # The program may have put a link in place of a parent, to have root read a file for it.
        if not os.path.samestat(os.fstat(original.fileno()), status):
            raise OSError(errno.ENOENT, "it has been replaced", source)

        # The new part reads as zeros, so a sparse file stays sparse.
        copy.truncate(status.st_size)
        unflushed_bytes = 0
        for offset in range(0, status.st_size, _READ_BYTES):
            wanted = os.pread(original.fileno(), _READ_BYTES, offset)
            present = os.pread(copy.fileno(), _READ_BYTES, offset)
            for start, end in _list_differences(wanted, present):
                copy.seek(offset + start)
                unflushed_bytes += copy.write(wanted[start:end])

            if unflushed_bytes >= _FLUSHED_BYTES:
                os.fdatasync(copy.fileno())
                unflushed_bytes = 0


def _list_differences(wanted: bytes, present: bytes) -> list[tuple[int, int]]:
    """Return the start and the end of each run of blocks that differ."""
    runs: list[tuple[int, int]] = []
    if wanted == present:
        return runs

    for start in range(0, len(wanted), _BLOCK_BYTES):
        end = start + _BLOCK_BYTES
        if wanted[start:end] != present[start:end]:
            continues_run = runs and runs[-1][1] == start
            runs.append((runs.pop()[0] if continues_run else start, end))
    return runs


def _copy_attributes(source: str, target: str, status: os.stat_result) -> None:
    # First, because this clears set-user-ID and capabilities.
    os.lchown(target, status.st_uid, status.st_gid)

    # These include ACLs, which the copy may have inherited from its directory.
    names = os.listxattr(source, follow_symlinks=False)
    for name in set(os.listxattr(target, follow_symlinks=False)).difference(names):
        os.removexattr(target, name, follow_symlinks=False)
    for name in names:
        value = os.getxattr(source, name, follow_symlinks=False)
        os.setxattr(target, name, value, follow_symlinks=False)

    if not stat.S_ISLNK(status.st_mode):
        os.chmod(target, stat.S_IMODE(status.st_mode))
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns), follow_symlinks=False)
