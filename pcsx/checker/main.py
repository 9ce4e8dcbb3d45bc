"""Run the checks that are due on this node, each in a thread, and report their results.

A failed check of a service is reported as a failure of that service. The result of a network check
is a transient attribute of the node. The process ends with its daemon: the next daemon finds the
checker stopped, and starts it.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.checker.attempts import attempt_of, running_commands, server_of
from pcsx.checker.orphans import Workers
from pcsx.checker.verdict import CheckVerdict
from pcsx.cib.checks import FAILS, RESULT_PREFIX, Check, configured
from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.errors import Failed, NoCluster, PcsxError
from pcsx.pe.checks import steady_since
from pcsx.pe.read.working_set import working_set
from pcsx.protocol import FailResource, GetCib, NextChange, Tool

ALIVE_S: Final = 5.0
"""Longest time between two signs of life for the agent's monitor, in seconds."""
REST: Final = 9
"""After reading the cluster's state, rest this many times as long, unless a result changes."""
TURN_S: Final = 0.05
"""Longest wait of an attempt for the one before it, in seconds."""

_turn: Final = threading.Lock()
"""Quick attempts take turns: side by side, their threads would switch at each system call."""


class Duty(NamedTuple):
    """A *check* of *resource* since its operation *call*; a network check has neither."""

    check: Check
    resource: str = ""
    call: int = 0


class CheckThread(threading.Thread):
    """Tries *check* at its interval, and calls *changed* after each change of the result."""

    def __init__(self, check: Check, changed: Callable[[], None]) -> None:
        super().__init__(daemon=True)
        self._check, self._changed = check, changed
        self.verdict = CheckVerdict(check, int(time.monotonic() * 1000))
        self.is_wanted = True

    def run(self) -> None:
        """Try until the check is not wanted any more."""
        attempt, interval_s = attempt_of(self._check), self._check.interval_ms / 1000
        while self.is_wanted:
            began, before = time.monotonic(), self.verdict.result
            has_turn = _turn.acquire(timeout=TURN_S)
            reason = attempt()
            if has_turn:
                _turn.release()
            self.verdict.take(reason, int(time.monotonic() * 1000))
            result = self.verdict.result
            if result != before and (self._check.is_of_network or result == FAILS):
                self._changed()
            # Checks with one interval wake up together, which costs less than one by one.
            due = (began // interval_s + 1) * interval_s
            time.sleep(max(0, due - time.monotonic()))


class Checker:
    """The checks of the node *node*, whose daemon *client* reaches."""

    def __init__(self, client: Client, node: str) -> None:
        self._client, self._node = client, node
        self._threads: dict[Duty, CheckThread] = {}
        self._attributes: dict[str, str] = {}
        """The results of network checks as the cluster has them."""
        self._woken, self._urgent = threading.Event(), threading.Event()

    def run(self, alive: Callable[[], None]) -> None:
        """Check until the process ends; call *alive* every `ALIVE_S` seconds."""
        threading.Thread(target=self._follow, daemon=True).start()
        while True:
            alive()
            if not self._woken.wait(ALIVE_S):
                continue
            self._woken.clear()
            self._urgent.clear()
            self._publish()
            began = time.monotonic()
            # A failure counts only if the state, read after it, still has the same service.
            failed = [duty for duty, one in self._threads.items() if one.verdict.result == FAILS]
            self._read()
            for duty in failed:
                self._report(duty)
            self._publish()
            self._urgent.wait(min(ALIVE_S, REST * (time.monotonic() - began)))

    def end(self) -> None:
        """Delete this node's results: nothing will keep them true."""
        self._threads.clear()
        self._publish()

    def _follow(self) -> None:
        """Wake the main thread at each change of the cluster's state."""
        revision = ""
        with Client(self._client.path) as client:
            while True:
                newest = client.call(NextChange(revision))["revision"]
                if newest != revision:
                    revision = newest
                    self._woken.set()

    def _changed(self) -> None:
        self._urgent.set()
        self._woken.set()

    def _read(self) -> None:
        """Start and end threads, so that exactly the checks run that are due here."""
        cib = Cib.from_bytes(self._client.call(GetCib())["cib"].encode())
        work = working_set(cib, datetime.now(UTC))
        if (node := work.node_of(self._node)) is None:
            return
        self._attributes = {
            name: value for name, value in node.attrs.items() if name.startswith(RESULT_PREFIX)
        }
        duties = set()
        for one in configured(cib):
            if one.check.is_of_network:
                duties.add(Duty(one.check))
            elif (call := steady_since(work, one, node)) is not None:
                duties.add(Duty(one.check, one.resource, call))
        for duty in self._threads.keys() - duties:
            self._threads.pop(duty).is_wanted = False
        for duty in duties - self._threads.keys():
            self._threads[duty] = CheckThread(duty.check, self._changed)
            self._threads[duty].start()

    def _report(self, duty: Duty) -> None:
        """Report the failure of a service, once for all of its checks."""
        thread = self._threads.get(duty)
        if not duty.resource or thread is None or not thread.is_wanted:
            return
        for other, one in self._threads.items():
            one.is_wanted = one.is_wanted and other.resource != duty.resource
        reason = f"{duty.check.label[:200]}: {thread.verdict.reason}"
        has_port = duty.check.kind in ("http", "https", "tcp")
        workers = Workers(*server_of(duty.check)) if has_port else None
        with contextlib.suppress(Failed):  # it has stopped meanwhile
            self._client.call(FailResource(duty.resource, self._node, reason))
            if workers is not None:
                threading.Thread(target=workers.end_when_orphaned, daemon=True).start()

    def _publish(self) -> None:
        """Make the node's attributes equal to the results of the network checks."""
        results = {
            duty.check.attribute: thread.verdict.result
            for duty, thread in self._threads.items()
            if not duty.resource
        }
        for name in self._attributes.keys() - results.keys():
            self._update(name, "--delete")
            del self._attributes[name]
        for name, result in results.items():
            if result and result != self._attributes.get(name):
                self._update(name, f"--update={result}")
                self._attributes[name] = result

    def _update(self, name: str, option: str) -> None:
        words = (f"--name={name}", f"--node={self._node}", option)
        answer = self._client.call(Tool("attrd_updater", words))
        if answer["status"]:
            raise Failed(f"cannot set {name}: {answer['stderr']}")


def _exit(status: int) -> None:
    """End the process now, whatever its threads wait for."""
    for group in list(running_commands):
        with contextlib.suppress(OSError):
            os.killpg(group, signal.SIGKILL)
    sys.stderr.flush()
    os._exit(status)


def _thread_failed(fault: threading.ExceptHookArgs) -> None:
    """End the process, so that no check is silently missing: the cluster restarts the checker."""
    print(f"{fault.exc_type.__name__}: {fault.exc_value}", file=sys.stderr)
    _exit(1)


def main(state: Path, node: str) -> None:
    """Run the checks of *node*. The file *state* gets the process id and the time of each round."""

    def alive() -> None:
        uptime_s = Path("/proc/uptime").read_text().partition(".")[0]
        fresh = state.with_suffix(".new")
        fresh.write_text(f"{os.getpid()} {uptime_s}\n")
        fresh.replace(state)

    with contextlib.suppress(PermissionError):
        os.setsid()
    threading.excepthook = _thread_failed
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        checker = Checker(Client(), node)
        try:
            checker.run(alive)
        except KeyboardInterrupt:
            checker.end()
    except NoCluster:
        pass
    except PcsxError as error:
        print(error, file=sys.stderr)
        _exit(1)
    _exit(0)
