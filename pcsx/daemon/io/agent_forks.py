"""Hands calls of bundled agents to a fork server, which saves the start of Python for each.

The server (`agents/bundled/fork_server.py`) is started at the first such call. Any call that it
cannot take is left to the caller, who starts the same agent as an ordinary program.
"""

import asyncio
import json
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.agents import bundled
from pcsx.agents.types import Invocation
from pcsx.catalog.tables import PRELOADED_MODULES
from pcsx.system.memory_file import memory_file

_DIRECTORY: Final = Path(bundled.__file__).parent
_SERVER: Final = str(_DIRECTORY / "fork_server.py")
_FACTS: Final = f"{_DIRECTORY}/facts.py"
MODULES: Final = {_FACTS: f"{bundled.__name__}.facts", **PRELOADED_MODULES}
"""The module to import in advance for each script. Its import must not read an `OCF_` variable."""

UNUSED_S: Final = 30.0
"""A server that has only answered the questions of commands exits this long after the last."""

_PER_CALL: Final = ("OCF_", "PCSX_KILL")
"""Any other variable that changes replaces the server, for which a kill has no time."""

type ServerStarter = Callable[[tuple[str, ...], dict[str, str], int], int]
"""Starts a program with these arguments, environment and stdin, and returns its PID."""


def _identify_file(path: str) -> tuple[int, int] | None:
    with suppress(OSError):
        stat = os.stat(path)
        return stat.st_ino, stat.st_mtime_ns
    return None


class AgentForks:
    """The daemon's side of the fork server. *reap* gets the PID of a server that will exit."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, start: ServerStarter, reap: Callable[[int], None]
    ) -> None:
        self._loop = loop
        self._start = start
        self._reap = reap
        self._installed = _identify_file(_SERVER)
        self._link: socket.socket | None = None
        self._pid = 0
        self._is_disabled = False
        self._started_with: object = None
        self._serves_resources = False
        """Whether the server has run a resource's agent. It then stays, ready for a failover."""
        self._unused_timer: asyncio.TimerHandle | None = None

    def call(
        self, invocation: Invocation, group: int, outputs: tuple[int, int]
    ) -> socket.socket | None:
        """Run *invocation* in the process *group*; return its control socket, or None if it cannot.

        The socket receives the wait status. Shut it down for writing before signalling the group.
        """
        python = invocation.argv[:3]
        argv = invocation.argv[3:]
        if len(argv) != 2 or argv[0] not in MODULES or argv[1] == "meta-data":
            return None  # metadata is read in another locale, which would replace the server
        if self._is_disabled or not group or invocation.stdin:
            return None

        # After an upgrade of the package, the server would mix the modules of two releases.
        if _identify_file(_SERVER) != self._installed:
            self.disable()
            return None

        call_env = {name: value for name, value in invocation.env if name.startswith(_PER_CALL)}
        server_env = {name: value for name, value in invocation.env if name not in call_env}
        if invocation.cgroup:
            call_env["PCSX_CGROUP"] = invocation.cgroup

        # The server has the daemon's priority, which a service must not inherit.
        nice = os.getpriority(os.PRIO_PROCESS, 0)
        if not invocation.is_urgent:
            nice = max(nice, 0)

        control, far_end = socket.socketpair()
        try:
            with far_end, open(memory_file("agent-call"), "wb") as file:
                file.write(json.dumps([group, nice, argv, call_env]).encode())
                file.seek(0)
                message = json.dumps([argv[0], MODULES[argv[0]]]).encode()
                descriptors = [far_end.fileno(), file.fileno(), *outputs]
                socket.send_fds(self._connect(python, server_env), [message], descriptors)
        except OSError:  # the server has exited, or has stopped reading
            control.close()
            self.retire()
            return None

        self._record_use(argv[0])
        return control

    def _record_use(self, script: str) -> None:
        self._cancel_timer()
        if script != _FACTS:
            self._serves_resources = True
        if not self._serves_resources:
            self._unused_timer = self._loop.call_later(UNUSED_S, self.retire)

    def _cancel_timer(self) -> None:
        if self._unused_timer is not None:
            self._unused_timer.cancel()
        self._unused_timer = None

    def _connect(self, python: tuple[str, ...], environment: dict[str, str]) -> socket.socket:
        started_with = python, _identify_file(python[0]), environment
        if started_with != self._started_with:
            self.retire()
        if self._link is None:
            self._link, far_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
            self._link.setblocking(False)
            with far_end:
                self._pid = self._start((*python, _SERVER), environment, far_end.fileno())
            self._started_with = started_with
        return self._link

    def disable(self) -> None:
        """Take no more calls until the daemon restarts."""
        self._is_disabled = True
        self.retire()

    def retire(self) -> None:
        """Let the server exit once its calls have finished. The next call starts another."""
        if self._link is not None:
            self._link.close()
        if self._pid:
            self._reap(self._pid)
        self._link = None
        self._pid = 0
        self._serves_resources = False
        self._cancel_timer()
