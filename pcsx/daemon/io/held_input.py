"""The stdin of a fence agent that is preloaded before it is needed.

A fence agent reads options until end of file. If its stdin closed because this daemon died, the
agent would act on its defaults. So the agent itself holds a copy of the write end, and sees end of
file only when the daemon shuts the socket down after the last option. The kernel kills the agent
when the daemon exits.

Only bundled agents are preloaded, because pcsx cannot know what another program does before it
reads its options. They get the options without the action in advance, and use them to log in.
"""

import socket
from pathlib import Path
from typing import Final

from pcsx.agents import bundled
from pcsx.agents.bundled import FENCE_AGENTS

WITH_PARENT: Final = ("/usr/bin/setpriv", "--pdeathsig", "KILL", "--")
"""The command prefix that gets a program killed when its parent exits."""

_OPTIONS_MAX: Final = 64 << 10
"""Maximum size of the options in bytes. A socket accepts this much in one write."""


_BUNDLED_PATHS: Final = tuple(
    str(Path(bundled.__file__).parent / file) for file in FENCE_AGENTS.values()
)


def is_bundled(argv: tuple[str, ...]) -> bool:
    """Return whether *argv* is a bundled fence agent: it waits for its options, and logs out."""
    return argv[-1] in _BUNDLED_PATHS


class HeldInput:
    """A stdin that stays empty and open until `send_options` is called."""

    def __init__(self) -> None:
        self._writer, self._reader = socket.socketpair()
        self._writer.setblocking(False)
        self._login = b""

    @property
    def reader(self) -> int:
        """Return the descriptor that the new process reads."""
        return self._reader.fileno()

    @property
    def writer(self) -> int:
        """Return the descriptor of which the new process gets a copy."""
        return self._writer.fileno()

    def close_reader(self) -> None:
        """Close our copy of the read end, once the process has started."""
        self._reader.close()

    def log_in(self, options: bytes) -> None:
        """Have a bundled agent log in with *options*. Call this before the process starts."""
        if len(options) <= _OPTIONS_MAX:
            self._login = _login_options(options)
            self._writer.sendall(self._login)

    def send_options(self, options: bytes) -> bool:
        """Write *options* and end the input.

        Return False if the process has ended, or has logged in with other options.
        """
        if len(options) > _OPTIONS_MAX or self._login not in (b"", _login_options(options)):
            return False
        try:
            if self._writer.send(options) != len(options):
                return False
            self._writer.shutdown(socket.SHUT_WR)
        except OSError:
            return False
        return True

    def was_read(self) -> bool:
        """Return whether the process, which has ended, had read all options."""
        try:
            self._writer.recv(1)
        except BlockingIOError:
            return True  # a process that it left behind has inherited the input
        except OSError:
            return False  # a socket that is closed with unread data resets the connection
        return True

    def close(self) -> None:
        """Close both ends here."""
        self._reader.close()
        self._writer.close()


def _login_options(options: bytes) -> bytes:
    """Return *options* without the action, and with the zero byte that marks a login."""
    lines = options.split(b"\n")
    return b"\n".join(line for line in lines if not line.startswith(b"action=")) + b"\0"
