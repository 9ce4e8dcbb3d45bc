"""A run with a replicated service and clients that write to it, whichever service that is."""

import argparse
import contextlib
import itertools
import random
import re
import signal
import time
from collections.abc import Callable, Mapping
from typing import Protocol

from tests.storm import cluster, judge
from tests.storm.faults import Faults, Lasting
from tests.storm.lab import PCSX, Lab, Node, now, sh, spawn, until
from tests.storm.rounds import Rounds

CLIENT_ADDRESS = "10.88.0.100"
GREEN_OUTAGE_S = 30
"""After so long without an acknowledged write, the status must not be green."""
_RECONNECT_S = 5
"""How long the clients may take to find a service that has just returned."""


class WritingClient(Protocol):
    """Writes numbered rows at a modest pace while it is entered, and reconnects automatically."""

    last_acknowledged: float
    """The `time.monotonic()` of the last acknowledged write."""

    @property
    def acknowledged(self) -> Mapping[int, float]: ...
    def __enter__(self) -> object: ...
    def __exit__(self, *_: object) -> None: ...


class ServerFaults(Faults):
    """The faults of machines, network and daemons, and those of a server's processes."""

    def __init__(
        self,
        lab: Lab,
        program: str,
        processes: tuple[str, ...],
        is_primary: Callable[[Node], object],
    ) -> None:
        """Strike *program*'s processes that have one of *processes* in their command line."""
        super().__init__(lab)
        self._program = program
        self._processes = processes
        self._is_primary = is_primary
        del self._kinds[self.agent]
        self._kinds |= {self.crash: 4, self.stall: 3, self.lag: 4}

    def _dawdle(self, chance: random.Random) -> None:
        """Do nothing: real agents take their own time."""

    def _caller(self) -> Node | None:
        return next(filter(self._is_primary, self._lab.nodes), None)

    def _hit(self, victim: Node, part: str, number: int) -> list[int]:
        """Send a signal to the server's processes on *victim* that have *part* in their name."""
        pids = [
            pid
            for pid, line in victim.processes().items()
            if self._program in line.partition(" ")[0] and part in line
        ]
        self._send(pids, number)
        return pids

    def crash(self, chance: random.Random, victim: Node) -> Lasting:
        part = chance.choice((self._processes[0], *self._processes))
        with self._noted("crash", [victim], part):
            self._hit(victim, part, signal.SIGKILL)
            yield 0

    def stall(self, chance: random.Random, victim: Node) -> Lasting:
        part = chance.choice((self._program, *self._processes))
        with self._noted("stall", [victim], part):
            pids = self._hit(victim, part, signal.SIGSTOP)
            yield chance.choice((2, 7, 20))
            self._send(pids, signal.SIGCONT)

    def lag(self, chance: random.Random, _: Node) -> Lasting:
        """Cut the primary off from some replicas, and cut its power while it is ahead of them."""
        if primary := self._caller():
            replicas = [node for node in self._lab.nodes if node is not primary]
            behind = chance.sample(replicas, chance.randint(1, len(replicas)))
            ways = [(primary, node) for node in behind]
            for seconds in self._drop("partition", ways, 100, chance.choice((0.5, 2))):
                yield seconds
                primary.power("cut", mains=False)
            yield from self._cut([primary], chance.choice((2, 6, 20)))


class WritingStorm(Rounds):
    """No acknowledged row is lost, and the status is not green during an outage.

    A subclass defines `set_up`, `rows_on` and `service_unsettled`.
    """

    poll_s = 4.0

    def __init__(
        self, given: argparse.Namespace, lab: Lab, faults: Faults, writers: list[WritingClient]
    ) -> None:
        super().__init__(given, lab, faults)
        self.writers = writers
        self._writing = contextlib.ExitStack()
        self._is_writing = False
        self._owed: list[str] = []
        """The commands that take the administrator's orders of this round back."""

    def set_up(self) -> None:
        """Create the cluster and the service, so that the clients can write."""
        raise NotImplementedError

    def rows_on(self, node: Node) -> set[int] | None:
        """Return the clients' rows on one server, or None if it does not answer."""
        raise NotImplementedError

    def service_unsettled(self) -> str:
        """Return what the servers still lack after the healing, or nothing."""
        raise NotImplementedError

    def orders(self, node: Node) -> list[tuple[str, str]]:
        """Return the administrator's commands about *node*, each with the one that undoes it."""
        return [(f"node standby {node.name}", f"node unstandby {node.name}")]

    def acknowledged(self) -> set[int]:
        """Return the rows that must not be lost."""
        return {id for writer in self.writers for id in list(writer.acknowledged)}

    def run(self) -> None:
        with self._writing:
            super().run()
            self._is_writing = False

    def found(self) -> None:
        sh("ip", "-b", "-", text="link set br0 address 02:00:00:00:01:00\n")
        sh("ip", "addr", "add", f"{CLIENT_ADDRESS}/24", "dev", "br0")
        self.set_up()
        for writer in self.writers:
            self._writing.enter_context(writer)
        self._is_writing = True
        spawn(self._watch_outages)

    def is_green(self, node: Node) -> bool:
        """Return whether a monitoring system that asks *node* would see no problem."""
        return node.run(PCSX, "status", "--check", "--quiet", seconds=20)[0] == 0

    def await_green(self, seconds: float) -> str:
        """Clear the traces of earlier faults, and wait for a green status; else return it."""
        node = self.lab.nodes[0]
        # The warning about a killed daemon lasts for an hour, and no command clears it.
        for name in re.findall(r"Node (\w+) crashed", node.run(PCSX, "status")[1]):
            self.lab[name].power("cut", mains=False)
            (self.lab[name].disk.path / "pcsx/crashes.json").unlink(missing_ok=True)
            sh("sync", "--file-system", self.lab[name].disk.path)
            self.lab[name].power("cut", mains=True)
            time.sleep(10)  # until then, the cluster can look as it did before
            if not self.settle():
                return f"{name} has not recovered from its reboot"
        for command in ("resource cleanup", "cluster check"):
            if not self.is_green(node):
                node.pcsx(command, 60)
        if until(lambda: self.is_green(node), seconds, 3):
            return ""
        return node.run(PCSX, "status", "--check")[1].strip() or "no answer"

    def require_failover(self, fault: str, has_successor: Callable[[], object]) -> None:
        """Fail unless the clients can write to another primary while *fault* lasts."""
        began = time.monotonic()
        # The struck server may acknowledge writes for a while, as when its data disk hangs.
        is_promoted = until(has_successor, self.given.bound)
        promoted = time.monotonic()

        def is_writing() -> bool:
            return all(writer.last_acknowledged > promoted for writer in self.writers)

        if is_promoted and until(is_writing, began + self.given.bound - promoted):
            self.counts["trials"] += 1
            self.say(f"writes succeed again {time.monotonic() - began:.0f} s after {fault}")
        else:
            self.fail(f"no failover: in round {self.counts['rounds']}, after {fault}")

    def _last_write(self) -> float:
        return max(writer.last_acknowledged for writer in self.writers)

    def _watch_outages(self) -> None:
        """Fail if a node's status is green although no write succeeds."""
        began = time.monotonic()
        nodes = itertools.cycle(self.lab.nodes)  # in turn, because the command is expensive
        while self._is_writing:
            time.sleep(2)
            last_write = max(began, self._last_write())
            node = next(nodes)
            is_outage = time.monotonic() - last_write >= GREEN_OUTAGE_S - _RECONNECT_S
            if not is_outage or not self.is_green(node):
                continue
            # One green answer may come between the service's return and the clients'.
            time.sleep(_RECONNECT_S)
            if self.is_green(node) and self._is_writing and self._last_write() <= last_write:
                self.lab.history.note(node.name, "is-green during an outage")
                self.fail(
                    f"green: the status of {node.name} in round {self.counts['rounds']}, "
                    f"after {GREEN_OUTAGE_S} s without a write"
                )

    def watch_primaries(
        self, primary_process: Callable[[Node], str], is_excused: Callable[[Node], bool]
    ) -> None:
        """Fail if two servers are primaries, each in two samples in a row; never returns.

        *primary_process* identifies the server that is a primary on a node, and must be cheap.
        """
        before: set[tuple[str, str]] = set()
        while True:
            seen = {(node.name, pid) for node in self.lab.nodes if (pid := primary_process(node))}
            for name, _ in seen - before:
                self.counts["promotions"] += 1
                self.lab.history.note(name, "is-primary")
            both = {entry for entry in seen & before if not is_excused(self.lab[entry[0]])}
            if len(both) > 1:
                self.fail(f"two primaries: {sorted(both)}")
            before = seen
            time.sleep(0.02)

    def round(self, chance: random.Random) -> None:
        self.lab.boot_s, seconds = chance.choice((0, 0, 2, 6)), chance.uniform(15, 35)
        work = spawn(self._administer, random.Random(chance.random()), seconds)
        self.rage(chance, seconds)
        work.join()

    def _administer(self, chance: random.Random, seconds: float) -> None:
        end = now() + seconds
        while now() + (pause_s := chance.expovariate(1 / 15)) < end:
            time.sleep(pause_s)
            at = chance.choice(self.lab.nodes)
            subject = chance.choice(self.lab.nodes)
            order, back = chance.choice(self.orders(subject))
            self._owed.append(back)
            self.counts["commands"] += not at.pcsx(order, 15)[0]

    def help_by_hand(self) -> None:
        """Also clean up a resource whose failed stops have had two nodes fenced (ring.md 7.45)."""
        super().help_by_hand()
        node = self.lab.nodes[0]
        if "is suspended" in node.run(PCSX, "status", seconds=20)[1]:
            self.counts["by hand"] += 1
            node.pcsx("resource cleanup")

    def unsettled(self, waited_s: float) -> str:
        while self._owed:
            if all(node.pcsx(self._owed[-1], 15)[0] for node in self.lab.nodes):
                return f"the administrator cannot finish: {self._owed[-1]}"
            self._owed.pop()
        if why := self.service_unsettled():
            return why
        began = time.monotonic()
        if not until(lambda: all(w.last_acknowledged > began for w in self.writers), 3, 0.05):
            return "no write succeeds"
        # This comes last, because a server looks healthy until a pending fencing takes effect.
        return cluster.membership_unsettled(self.lab)

    def judge(self) -> None:
        acknowledged = self.acknowledged()
        is_pointless = any(text.startswith(("lost", "not recovered")) for text in self.failures)
        if not is_pointless:
            for node in self.lab.nodes:
                self._require_rows(node, acknowledged)
        for text in judge.no_exceptions(self.lab, self.lab.history.lines()):
            self.fail(text)

    def _require_rows(self, node: Node, required: set[int]) -> None:
        rows: set[int] | None = None

        def has_all_rows() -> bool:
            nonlocal rows
            rows = self.rows_on(node)
            return rows is not None and required <= rows

        if until(has_all_rows, 15, 1):
            return
        if rows is None:
            self.fail(f"unreadable: the server on {node.name} in round {self.counts['rounds']}")
        else:
            self.fail(f"lost: {len(required - rows)} acknowledged rows are not on {node.name}")

    def figures(self) -> dict[str, object]:
        rows = sum(len(writer.acknowledged) for writer in self.writers)
        names = ("promotions", "trials", "commands")
        return {name: self.counts[name] for name in names} | {"rows": rows}
