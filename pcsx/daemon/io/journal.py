"""Formats and writes log lines: with a timestamp on a terminal, with a priority for systemd.

The journal may stop reading, as journald does on a slow disk. No process of the daemon may block on
it, so `make_nonblocking` replaces stderr with a stream that buffers some lines and drops the rest.
"""

import contextlib
import io
import os
import select
import socket
import stat
import sys
import threading
from collections import deque
from datetime import datetime
from typing import Final

from pcsx.ring.port import Priority
from pcsx.text.plain_text import printable

BUFFER_MAX: Final = 256 * 1024
"""The maximum bytes that a process buffers while the journal is not reading."""


def line(who: str, text: str, priority: Priority = Priority.INFO) -> str:
    """Format *text* as a log entry of the component *who*.

    Continuation lines begin with a bar, so that no text can forge an entry.
    """
    text = printable(text.rstrip("\n")).replace("\n", "\n| ")
    if not reads_priorities():
        stamp = datetime.now().astimezone().strftime("%H:%M:%S.%f")[:-3]
        return f"{stamp} {who} {text}\n"
    # Each line is an entry of its own in the journal.
    lines = f"{who} {text}".splitlines()
    return "".join(f"<{priority:d}>{entry}\n" for entry in lines)


def reads_priorities() -> bool:
    """Return whether stderr goes to systemd's journal, which adds the time itself."""
    device, _, inode = os.environ.get("JOURNAL_STREAM", "").partition(":")
    if not inode:
        return False
    try:
        status = os.fstat(sys.stderr.fileno())
    except OSError, ValueError:
        return False
    return (str(status.st_dev), str(status.st_ino)) == (device, inode)


def make_nonblocking() -> None:
    """Replace stderr of this process and of its forks by a `BufferedLog`, unless it is a file."""
    with contextlib.suppress(OSError, ValueError):
        fd = sys.stderr.fileno()
        if not isinstance(sys.stderr, BufferedLog) and not stat.S_ISREG(os.fstat(fd).st_mode):
            sys.stderr = stream = BufferedLog(fd)
            os.register_at_fork(after_in_child=stream.reset)


def flush_buffered() -> None:
    """Send any buffered lines. Call this periodically."""
    if isinstance(sys.stderr, BufferedLog):
        sys.stderr.flush()


class BufferedLog(io.TextIOBase):
    """A text stream to the pipe, socket or terminal *fd* that never blocks.

    Text that does not fit now is sent by a later `write` or `flush`. Beyond `BUFFER_MAX`, lines are
    dropped, and a line that reports their number takes their place.
    """

    def __init__(self, fd: int) -> None:
        self._fd = fd
        self._is_socket = stat.S_ISSOCK(os.fstat(fd).st_mode)
        self.reset()

    def reset(self) -> None:
        """Discard the buffered lines. A forked child does this, because its parent sends them."""
        self._lock = threading.RLock()
        self._buffered = deque[bytes]()
        self._size = self._dropped = 0

    def fileno(self) -> int:
        """Return the descriptor."""
        return self._fd

    def write(self, text: str) -> int:
        """Send, buffer or drop *text*; return its length."""
        with self._lock:
            self.flush()
            if self._dropped or self._size >= BUFFER_MAX:
                self._dropped += text.count("\n")
            else:
                self._buffer(text)
                self.flush()
        return len(text)

    def flush(self) -> None:
        """Send as many of the buffered lines as the reader accepts now."""
        with self._lock:
            while self._buffered or self._dropped:
                if not self._buffered:
                    text = (
                        f"{self._dropped} log lines were dropped, because the journal was not "
                        "accepting them"
                    )
                    self._dropped = 0
                    self._buffer(line("journal", text, Priority.WARNING))

                data = self._buffered[0]
                try:
                    sent = self._send(data)
                except BlockingIOError:
                    return
                except OSError:  # there is no reader any more
                    sent = len(data)

                self._size -= sent
                self._buffered.popleft()
                if sent < len(data):
                    self._buffered.appendleft(data[sent:])

    def _buffer(self, text: str) -> None:
        if data := text.encode(errors="replace"):
            self._buffered.append(data)
            self._size += len(data)

    def _send(self, data: bytes) -> int:
        """Return the number of bytes written; raise `BlockingIOError` if there is no room.

        The descriptor itself stays blocking, because other programs may share it.
        """
        if self._is_socket:
            connection = socket.socket(fileno=self._fd)
            try:
                return connection.send(data, socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)
            finally:
                connection.detach()
        flags = os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC
        try:
            private_fd = os.open(f"/proc/self/fd/{self._fd}", flags)
        except OSError:  # it belongs to another user
            if not select.select((), (self._fd,), (), 0)[1]:
                raise BlockingIOError from None
            return os.write(self._fd, data[: select.PIPE_BUF])
        try:
            return os.write(private_fd, data)
        finally:
            os.close(private_fd)
