"""Runs ordinary, blocking code as a process of a simulated machine.

Each process has a thread, but only one thread runs at a time, so a run remains reproducible.
"""

import threading
from collections.abc import Callable
from contextlib import AbstractContextManager

lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine

_waiting: list[Program] = []


class Killed(BaseException):
    """Unwinds the thread of a process that has been killed."""


class Program:
    """Runs *body* on *machine* while *is_alive*, inside the context that *surroundings* returns."""

    def __init__(
        self,
        cluster: Cluster,
        machine: Machine,
        body: Callable[[], None],
        is_alive: Callable[[], bool],
        surroundings: Callable[[Program], AbstractContextManager[object]],
    ) -> None:
        self.machine = machine
        self._cluster = cluster
        self._body = body
        self._is_alive = is_alive
        self._surroundings = surroundings
        self._is_killed = False
        self._error: BaseException | None = None
        self._own_turn = threading.Semaphore(0)
        self._simulators_turn = threading.Semaphore(0)

    def start(self) -> None:
        _waiting.append(self)
        threading.Thread(target=self._run, daemon=True).start()
        self._cluster.at(0, self._continue)

    def sleep(self, duration_ms: int) -> None:
        """Let the simulation go on. Only the process itself may call this."""
        self.check_alive()
        self._cluster.at(duration_ms, self._continue)
        self._simulators_turn.release()
        self._own_turn.acquire()
        self.check_alive()

    def check_alive(self) -> None:
        """Keep the `finally` clauses of a killed process from having any effect."""
        if self._is_killed:
            raise Killed

    def _run(self) -> None:
        self._own_turn.acquire()
        try:
            self.check_alive()
            self._body()
        except Killed:
            pass
        except BaseException as error:  # the simulator's thread raises it
            self._error = error
        _waiting.remove(self)
        self._simulators_turn.release()

    def _continue(self) -> None:
        paused_ms = self.machine.paused_until_ms - self._cluster.now_ms
        if not self._is_alive():
            self._is_killed = True
        elif paused_ms > 0:
            self._cluster.at(min(paused_ms, 500), self._continue)
            return
        self._give_turn()

    def _give_turn(self) -> None:
        if self not in _waiting:
            return
        with self._surroundings(self):
            self._own_turn.release()
            self._simulators_turn.acquire()
        if self._error is not None:
            raise self._error


def kill_leftovers() -> None:
    """End the processes of earlier runs, whose threads would keep their clusters in memory."""
    for program in list(_waiting):
        program._is_killed = True
        program._give_turn()
