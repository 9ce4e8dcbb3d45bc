"""Freeze file systems, and have them thawed however the run ends.

A process that writes to a frozen file system cannot be killed, so neither it nor its namespaces
would ever end. A helper outside of the run's namespaces therefore thaws what the run leaves frozen.
"""

import contextlib
import fcntl
import os
import signal
import socket
import threading
from pathlib import Path

_FIFREEZE = 0xC0045877
_FITHAW = 0xC0045878
_VARIABLE = "STORM_THAW_SOCKET"


def start_thaw_helper() -> None:
    """Start the helper. Call this before the run enters its namespaces."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if os.fork() == 0:
        try:
            ours.close()
            _serve(theirs)
        finally:
            os._exit(0)
    ours.set_inheritable(True)
    os.environ[_VARIABLE] = str(ours.detach())


def _serve(run: socket.socket) -> None:
    os.setsid()  # a signal to the run's process group must not end the helper
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    os.closerange(0, 3)
    threads = []
    while descriptors := socket.recv_fds(run, 1, 2)[1]:
        threads.append(threading.Thread(target=_thaw_if_abandoned, args=descriptors))
        threads[-1].start()
    for thread in threads:
        thread.join()


def _thaw_if_abandoned(directory: int, pipe: int) -> None:
    if not os.read(pipe, 1):
        with contextlib.suppress(OSError):  # the run has ended before it could freeze
            fcntl.ioctl(directory, _FITHAW)
    os.close(directory)
    os.close(pipe)


class FrozenFileSystem:
    """Every write to the file system of *path* hangs until `thaw`."""

    def __init__(self, path: Path) -> None:
        self._directory = os.open(path, os.O_RDONLY)
        reader, self._pipe = os.pipe()
        with socket.socket(fileno=os.dup(int(os.environ[_VARIABLE]))) as helper:
            socket.send_fds(helper, [b"."], [self._directory, reader])
        os.close(reader)
        fcntl.ioctl(self._directory, _FIFREEZE)

    def thaw(self) -> None:
        fcntl.ioctl(self._directory, _FITHAW)
        os.write(self._pipe, b".")
        os.close(self._pipe)
        os.close(self._directory)
