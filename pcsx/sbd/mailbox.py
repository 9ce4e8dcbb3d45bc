"""This node's mailbox on one disk. Each has a thread of its own, because a disk may hang."""

from __future__ import annotations

import contextlib
import errno
import threading
import time
from collections.abc import Callable
from dataclasses import replace

from pcsx.errors import Failed
from pcsx.sbd.disk import DEADLY, DiskHeader, DiskMessage, ReaderMark, SbdDisk
from pcsx.sbd.program import run_sbd


def clock_s() -> float:
    """Return the seconds since the machine booted, including the time in which it was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Mailbox:
    """The mailbox of the node *name* on the disk at *path*. *obey* carries out a deadly message."""

    def __init__(
        self, path: str, name: str, kernel_boot: bytes, obey: Callable[[DiskMessage], None]
    ) -> None:
        self.path, self._name, self._kernel_boot, self._obey = path, name, kernel_boot, obey
        self.header: DiskHeader | None = None
        """The header at the first read. Another disk at the same path is not accepted."""
        self.read_s = float("-inf")
        """When the last read began that found no deadly message."""
        self.fault = "it has not answered yet"
        self.has_old_message = False
        """Whether a deadly message was there at the first read, and is not known to be for this
        boot of the machine. The disk does not count until the message is cleared."""
        self.clears_old_message = False
        self.mark: ReaderMark | None = None
        """The mark to keep on the disk."""
        self.is_marked = False
        self.is_unmarked = False
        """Whether the mark was removed, and the mailbox was read afterwards."""
        self._was_empty = False
        self._ends = False
        self._wake = threading.Event()

    def start(self) -> None:
        """Begin to read."""
        threading.Thread(target=self._run, name=self.path, daemon=True).start()

    def hurry(self) -> None:
        """Read now, without waiting for the next round."""
        self._wake.set()

    def end(self) -> None:
        """Remove the mark, and read for the last time."""
        self._ends = True
        self.hurry()

    def _run(self) -> None:
        while not self.is_unmarked:
            try:
                with SbdDisk(self.path) as disk:
                    slot = self._slot(disk)
                    while not self.is_unmarked:
                        self.read(disk, slot)
                        self._pause()
            except OSError as error:
                self.fault = error.strerror or str(error)
            except Failed as error:
                self.fault = str(error)
            self._pause()

    def _pause(self) -> None:
        self._wake.wait(self.header.loop_s if self.header else 1)
        self._wake.clear()

    def _slot(self, disk: SbdDisk) -> int:
        with contextlib.suppress(KeyError):
            return disk.slots()[self._name.lower()]
        run_sbd([self.path], "allocate", self._name)
        return disk.slot_of(self._name)

    def read(self, disk: SbdDisk, slot: int) -> None:
        """Renew or remove the mark, and then read the mailbox; raise `OSError` if that fails.

        The fencer writes the message and then reads the mark. So a reader that ends sees the
        message, or else the fencer sees that the mark is gone.
        """
        began_s, ends, mark = clock_s(), self._ends, self.mark
        header = disk.read_header()
        if self.header is not None and header != self.header:
            raise OSError(errno.ESTALE, "it was set up again since the reader started")
        if self.header is None:
            found = disk.mark(slot)
            self._was_empty = found is not None and found.kernel_boot == self._kernel_boot
            self.header = header
        if ends:
            disk.set_mark(slot, self._name, None)
        elif mark is not None and self._was_empty:
            disk.set_mark(slot, self._name, replace(mark, reads=int(began_s * 1000)))
            self.is_marked = True
        message = disk.message(slot)
        if message in DEADLY and self._was_empty:
            self._obey(DiskMessage(message))
            return
        self.is_unmarked = ends
        if message in DEADLY and not self.clears_old_message:
            self.has_old_message = True
            self.fault = f"its slot has the old message {DiskMessage(message).name.lower()}"
            return
        if message != DiskMessage.CLEAR:
            disk.clear(slot)
        self._was_empty, self.has_old_message = True, False
        self.read_s, self.fault = began_s, ""
