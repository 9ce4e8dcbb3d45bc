"""Polls this node's SBD mailbox on one disk, in its own thread, because a disk can hang.

The thread also renews the *mark* in the node's slot, which shows a fencing node that the mailbox is
being watched.
"""

import contextlib
import errno
import threading
import time
from collections.abc import Callable
from dataclasses import replace

from pcsx.errors import Failed
from pcsx.sbd.disk import FENCING_MESSAGES, DiskHeader, DiskMessage, ReaderMark, SbdDisk
from pcsx.sbd.program import run_sbd


def clock_s() -> float:
    """Return the seconds since boot, including time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Mailbox:
    """The mailbox of node *name* on the disk at *path*. A fencing message calls *self_fence*."""

    def __init__(
        self, path: str, name: str, kernel_boot: bytes, self_fence: Callable[[DiskMessage], None]
    ) -> None:
        self.path = path
        self._name = name
        self._kernel_boot = kernel_boot
        self._self_fence = self_fence

        self.header: DiskHeader | None = None
        """The header at the first read. Another disk at the same path is not accepted."""
        self.read_s = float("-inf")
        """When the last read began that found no fencing message."""
        self.fault = "it has not responded yet"

        self.has_old_message = False
        """Whether the first read found a fencing message that might be from before this boot.
        The disk does not count until the message is cleared."""
        self.clears_old_message = False

        self.mark: ReaderMark | None = None
        """The mark to keep on the disk."""
        self.is_marked = False
        self.is_unmarked = False
        """Whether the mark was removed, and the mailbox was read afterwards."""

        self._is_message_current = False
        """Whether a message found now must be meant for this boot. Acting on an older one would
        reset a fenced node again each time it boots.
        """
        self._is_stopping = False
        self._wake = threading.Event()

    def start(self) -> None:
        """Start reading."""
        threading.Thread(target=self._run, name=self.path, daemon=True).start()

    def wake(self) -> None:
        """Read now, without waiting for the next interval."""
        self._wake.set()

    def stop(self) -> None:
        """Remove the mark, and read for the last time."""
        self._is_stopping = True
        self.wake()

    def _run(self) -> None:
        while not self.is_unmarked:
            try:
                with SbdDisk(self.path) as disk:
                    slot = self._find_or_allocate_slot(disk)
                    while not self.is_unmarked:
                        self.read(disk, slot)
                        self._sleep()
            except OSError as error:
                self.fault = error.strerror or str(error)
            except Failed as error:
                self.fault = str(error)
            self._sleep()

    def _sleep(self) -> None:
        self._wake.wait(self.header.loop_s if self.header else 1)
        self._wake.clear()

    def _find_or_allocate_slot(self, disk: SbdDisk) -> int:
        with contextlib.suppress(KeyError):
            return disk.slots()[self._name.lower()]
        run_sbd([self.path], "allocate", self._name)
        return disk.slot_of(self._name)

    def read(self, disk: SbdDisk, slot: int) -> None:
        """Renew or remove the mark, and then read the mailbox; raise `OSError` if that fails.

        The fencer writes the message and then reads the mark. So either an exiting reader sees the
        message, or the fencer sees that the mark is gone.
        """
        started_s = clock_s()
        is_stopping = self._is_stopping
        mark = self.mark

        header = disk.read_header()
        if self.header is not None and header != self.header:
            raise OSError(errno.ESTALE, "it was reinitialized after the reader started")
        if self.header is None:
            stored_mark = disk.mark(slot)
            self._is_message_current = (
                stored_mark is not None and stored_mark.kernel_boot == self._kernel_boot
            )
            self.header = header

        if is_stopping:
            disk.set_mark(slot, self._name, None)
        elif mark is not None and self._is_message_current:
            disk.set_mark(slot, self._name, replace(mark, reads=int(started_s * 1000)))
            self.is_marked = True

        message = disk.message(slot)
        if message in FENCING_MESSAGES and self._is_message_current:
            self._self_fence(DiskMessage(message))
            return
        self.is_unmarked = is_stopping
        if message in FENCING_MESSAGES and not self.clears_old_message:
            self.has_old_message = True
            self.fault = f"its slot contains a stale {DiskMessage(message).name.lower()} message"
            return

        if message != DiskMessage.CLEAR:
            disk.clear(slot)
        self._is_message_current = True
        self.has_old_message = False
        self.read_s = started_s
        self.fault = ""
