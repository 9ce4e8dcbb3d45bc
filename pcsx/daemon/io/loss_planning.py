"""Precomputes the failover plan for the loss of each node while the scheduler worker is idle.

The worker forks one process per node, so each has a copy of the worker's CIB. The process runs at
the lowest priority, unless its node has already stopped sending heartbeats.
"""

import gc
import os
import pickle
import select
import signal
import socket
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from pcsx.cib.changes.planning_updates import NodeChanged
from pcsx.pe.incremental.loss_plans import LossPlans
from pcsx.system.realtime import die_with_parent

_NICE: Final = 19
_PAUSE_FACTOR: Final = 1.0
"""The pause after each plan, as a multiple of the time that it took."""

type PlanResult = tuple[Any, float | None, bool] | None
"""A plan, its expiry as a Unix time, and whether it fences the lost node.

None means that the scheduler failed.
"""


class _Process(NamedTuple):
    """A process that plans for *loss* as of the time *wall*, and writes the result to *pipe*."""

    pid: int
    pipe: int
    loss: NodeChanged
    wall: datetime
    began_s: float


class LossPlanning:
    """Computes the plans that are missing from *plans* with *compute_plan*, one at a time."""

    def __init__(
        self, plans: LossPlans[Any], compute_plan: Callable[[NodeChanged, datetime], PlanResult]
    ) -> None:
        self._plans = plans
        self._compute_plan = compute_plan
        self._process: _Process | None = None
        self._next_start_s = 0.0
        self._is_urgent = False

    def restart(self, *, urgent: bool) -> None:
        """Kill the process and start over. *urgent* means that a node may be lost at any moment."""
        self.stop()
        self._is_urgent = urgent
        self._next_start_s = 0.0

    def run_until_readable(self, sock: socket.socket) -> None:
        """Compute plans in the background until *sock* becomes readable."""
        while True:
            pause_s: float | None = None
            if self._process is None and (loss := self._plans.next_unplanned_loss()) is not None:
                pause_s = max(0.0, self._next_start_s - time.monotonic())
                if not pause_s:
                    self._process = self._fork(loss, sock)
                    pause_s = None
            sources = [sock.fileno()] + ([self._process.pipe] if self._process else [])
            readable, _, _ = select.select(sources, [], [], pause_s)
            if sock.fileno() in readable:
                return
            if readable:
                self._finish()

    def cancel_if_outdated(self) -> None:
        """Kill the process, unless the node loss that it is planning is the only change."""
        if self._process is not None and not self._plans.is_only_change(self._process.loss):
            self.stop()

    def complete(self) -> None:
        """Wait for the process if the loss that it is planning has happened; otherwise kill it."""
        if self._process is None or not self._plans.is_only_change(self._process.loss):
            self.stop()
            return
        try:
            os.setpriority(os.PRIO_PROCESS, self._process.pid, os.getpriority(os.PRIO_PROCESS, 0))
        except PermissionError:  # at the lowest priority, it could take forever
            self.stop()
        else:
            self._finish()

    def stop(self) -> None:
        """Kill the process, if there is one, because its copy of the CIB is out of date."""
        if self._process is not None:
            os.kill(self._process.pid, signal.SIGKILL)
            self._reap()

    def _fork(self, loss: NodeChanged, sock: socket.socket) -> _Process:
        reader, writer = os.pipe()
        wall = datetime.now(UTC)
        worker = os.getpid()
        pid = os.fork()
        if pid:
            os.close(writer)
            return _Process(pid, reader, loss, wall, time.monotonic())
        try:
            die_with_parent(worker)
            sock.close()
            gc.disable()
            if not self._is_urgent:
                os.nice(_NICE)
            with os.fdopen(writer, "wb") as out:
                pickle.dump(self._compute_plan(loss, wall), out)
        finally:
            os._exit(0)

    def _finish(self) -> None:
        assert self._process is not None
        with os.fdopen(os.dup(self._process.pipe), "rb") as pipe:
            data = pipe.read()
        _, _, loss, wall, began_s = self._process
        self._reap()
        ended_s = time.monotonic()
        self._next_start_s = ended_s + _PAUSE_FACTOR * (ended_s - began_s)
        result: PlanResult = pickle.loads(data) if data else None
        plan, until_s, fences = result or (None, None, False)
        self._plans.store_plan(loss, wall, until_s, plan, fences=fences)

    def _reap(self) -> None:
        assert self._process is not None
        os.close(self._process.pipe)
        os.waitpid(self._process.pid, 0)
        self._process = None
