"""Find out whether a mounted file system accepts writes, without ever hanging on it.

A process that waits for a disk cannot be killed, and cannot exit while one of its threads waits.
The write is therefore made by a detached process, which the caller abandons after its time limit.
"""

import errno
import os
import select
import time
from enum import StrEnum
from typing import Final, NamedTuple

from pcsx.system.detach import run_detached
from pcsx.system.files import try_lock
from pcsx.system.polling import wait_until

_FULL_BELOW_BYTES: Final = 1 << 20
"""File systems refuse writes slightly before their last block has been used."""
_BLOCK: Final = bytes(4096)
_LOCK_POLL_S: Final = 0.05


class WriteState(StrEnum):
    """What became of a write."""

    WRITABLE = "writable"
    FULL = "full"
    """No blocks or inodes are left. A failover would not help, since the data would follow."""
    READ_ONLY = "read-only"
    DEAD = "dead"
    """The file system has shut down, or its device returns errors."""
    NO_ANSWER = "no-answer"
    """This write or an earlier one is still waiting: the storage is suspended, hung or slow."""
    UNKNOWN = "unknown"
    """The probe failed for a reason that says nothing about the storage."""


_STATES_BY_ERRNO: Final = {
    0: WriteState.WRITABLE,
    errno.ENOSPC: WriteState.FULL,
    errno.EDQUOT: WriteState.FULL,
    errno.EROFS: WriteState.READ_ONLY,
    errno.EIO: WriteState.DEAD,
    errno.ENXIO: WriteState.DEAD,
    errno.ENODEV: WriteState.DEAD,
    errno.ESHUTDOWN: WriteState.DEAD,
    errno.EUCLEAN: WriteState.DEAD,  # corrupt metadata
    errno.EBADMSG: WriteState.DEAD,  # a wrong checksum
}
_PREDICATES: Final = {
    WriteState.WRITABLE: "accepts writes",
    WriteState.FULL: "is full",
    WriteState.READ_ONLY: "has become read-only",
    WriteState.DEAD: "fails all writes",
    WriteState.NO_ANSWER: "does not complete writes",
    WriteState.UNKNOWN: "could not be tested",
}


class WriteProbe(NamedTuple):
    """The result of one probe, with the system's *error* number if there was one."""

    state: WriteState
    error: int = 0

    @property
    def needs_recovery(self) -> bool:
        """Whether only mounting the file system again can make it accept writes."""
        return self.state in (WriteState.DEAD, WriteState.READ_ONLY)

    def describe(self, directory: str) -> str:
        """Return a sentence about the file system at *directory*."""
        text = f"the file system at {directory} {_PREDICATES[self.state]}"
        if self.error and self.state in (WriteState.DEAD, WriteState.UNKNOWN):
            return f"{text} ({os.strerror(self.error)})"
        return text


def probe_writes(directory: str, *, lock_file: str, timeout_s: float) -> WriteProbe:
    """Write and sync one block in *directory*, and return within *timeout_s*.

    The caller must know that the file system is mounted there. No file is left behind.
    *lock_file* is created if necessary, and must be on another file system, such as /run. It stays
    locked while a write is waiting, so that repeated probes do not pile up processes.
    """
    deadline = time.monotonic() + timeout_s
    try:
        lock = os.open(lock_file, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            is_previous_write_done = wait_until(lambda: try_lock(lock), timeout_s, _LOCK_POLL_S)
            error = _ask_writer(directory, lock, deadline) if is_previous_write_done else None
        finally:
            os.close(lock)
    except OSError as failure:  # a full or read-only /run is no reason to recover the storage
        return WriteProbe(WriteState.UNKNOWN, failure.errno or 0)

    if error is None:
        return WriteProbe(WriteState.NO_ANSWER)
    return WriteProbe(_STATES_BY_ERRNO.get(error, WriteState.UNKNOWN), error)


def _ask_writer(directory: str, lock: int, deadline: float) -> int | None:
    """Return the error number of a write (0 for success), or None if it takes too long."""
    reading, writing = os.pipe()

    def write_and_answer() -> None:
        os.write(writing, bytes([_write_block(directory)]))

    with open(reading, "rb", buffering=0) as answers:
        try:
            # After a second fork, the writer is nobody's child. Whoever wants the caller's locks
            # must not wait for the disk either.
            child = run_detached(lambda: run_detached(write_and_answer, only_files=(lock, writing)))
        finally:
            os.close(writing)
        os.waitpid(child, 0)

        poller = select.poll()
        poller.register(answers, select.POLLIN)
        if not poller.poll(max(0.0, deadline - time.monotonic()) * 1000):
            return None
        answer = answers.read(1)

    return answer[0] if answer else errno.ECHILD


def _write_block(directory: str) -> int:
    """Write to a file without a name, and return the error number, or 0."""
    try:
        descriptor = os.open(directory, os.O_TMPFILE | os.O_WRONLY, 0o600)
        try:
            os.write(descriptor, _BLOCK)
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
        space = os.statvfs(directory)
    except OSError as failure:
        return failure.errno or errno.EINVAL

    # Root may still write to reserved blocks when a service's user no longer can.
    has_no_blocks = space.f_blocks > 0 and space.f_bavail * space.f_frsize < _FULL_BELOW_BYTES
    has_no_inodes = space.f_files > 0 and space.f_favail == 0
    return errno.ENOSPC if has_no_blocks or has_no_inodes else 0
