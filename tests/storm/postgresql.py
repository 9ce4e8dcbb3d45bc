"""A run with the recipe `postgresql`: no acknowledged row is lost, and one node is the primary."""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import shutil
import signal
import time
from pathlib import Path

from tests.machines.postgresql import Writer
from tests.storm import cluster, judge
from tests.storm.dba import DATA, Dba, rows_on, sql
from tests.storm.faults import Faults, Lasting
from tests.storm.lab import NOT_ANSWERED, Lab, Node, now, sh, spawn, until
from tests.storm.rounds import Rounds

ADDRESS = "10.88.0.81"
_STREAMING = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
_PROCESSES = ("-D", "walsender", "walreceiver", "startup", "checkpointer", "app app")
"""Parts of the command lines of the first process, and of others that a fault strikes."""


def primary_process(node: Node) -> str:
    """Return the id of the server that is open as a primary on *node*, seen from outside."""
    with contextlib.suppress(OSError, IndexError):
        lines = node.path(f"{DATA}/postmaster.pid").read_text().split("\n")
        is_open = lines[7].strip() == "ready" and "standby.signal" not in os.listdir(
            node.path(DATA)
        )
        if is_open and os.readlink(node.path(f"/proc/{lines[0]}/cwd")).endswith(DATA):
            return f"{node.boots} {lines[0]}"
    return ""


class DatabaseFaults(Faults):
    """The faults of machines, network and daemons, and those of the server's processes."""

    def __init__(self, lab: Lab, dba: Dba) -> None:
        super().__init__(lab)
        self._dba = dba
        del self._kinds[self.agent]
        self._kinds |= {self.crash: 4, self.stall: 3, self.lag: 4}
        self._kinds |= {self.slow_archiver: 5, self.parameters: 3}

    def _dawdle(self, chance: random.Random) -> None:
        """Do nothing: real agents take their own time."""

    def _caller(self) -> Node | None:
        return next(filter(primary_process, self._lab.nodes), None)

    def _hit(self, victim: Node, part: str, number: int) -> list[int]:
        """Send a signal to the server's processes on *victim* that have *part* in their name."""
        pids = [
            pid for pid, line in victim.processes().items()
            if "postgres" in line.partition(" ")[0] and part in line
        ]  # fmt: skip
        self._send(pids, number)
        return pids

    def crash(self, chance: random.Random, victim: Node) -> Lasting:
        part = chance.choice(("-D", *_PROCESSES))
        with self._noted("crash", [victim], part):
            self._hit(victim, part, signal.SIGKILL)
            yield 0

    def stall(self, chance: random.Random, victim: Node) -> Lasting:
        part = chance.choice(("postgres", *_PROCESSES))
        with self._noted("stall", [victim], part):
            pids = self._hit(victim, part, signal.SIGSTOP)
            yield chance.choice((2, 7, 20))
            self._send(pids, signal.SIGCONT)

    def slow_archiver(self, chance: random.Random, _: Node) -> Lasting:
        """Leave the primary with segments that are not archived, for other faults to strike."""
        with self._noted("slow-archiver", []), self._dba.slow_archiver():
            for _round in range(chance.randint(1, 3)):
                if primary := self._caller():
                    sql(primary, "SELECT pg_switch_wal()")
                yield chance.choice((1, 5, 10))

    def parameters(self, chance: random.Random, victim: Node) -> Lasting:
        with self._noted("parameters", [victim]):
            self._dba.change_parameters(chance, victim)
            yield 0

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


class DatabaseStorm(Rounds):
    """One client writes to the address, and one to whichever node takes its rows."""

    def __init__(self, given: argparse.Namespace, place: Path) -> None:
        lab = Lab(
            place, given.nodes, witness=given.witness, ext4=True, disk_mb=2048,
            agents=Path("/usr/lib/ocf"),
        )  # fmt: skip
        self._dba = Dba(lab)
        super().__init__(given, lab, DatabaseFaults(lab, self._dba))
        hosts = (ADDRESS, ",".join(node.address for node in lab.nodes))
        self.writers = [Writer(None, each) for each in hosts]
        self._writing = contextlib.ExitStack()
        self._owed: list[str] = []
        """The commands that take the administrator's orders of this round back."""

    def run(self) -> None:
        with self._writing:
            super().run()
        if not self.failures:
            self._dba.tidy_up()
            (primary,) = filter(primary_process, self.lab.nodes)
            if missing := self._acknowledged() - self._dba.restore(primary):
                self.fail(f"lost: {len(missing)} acknowledged rows are not in the restored backup")

    def found(self) -> None:
        lab, first = self.lab, self.lab.nodes[0]
        sh("ip", "-b", "-", text="link set br0 address 02:00:00:00:01:00\n")
        sh("ip", "addr", "add", "10.88.0.100/24", "dev", "br0")
        for node in lab.nodes:
            (node.disk.path / "postgresql").mkdir()
            shutil.chown(node.disk.path / "postgresql", "postgres")
        cluster.found(lab, self.given.profile, "")
        mode = "async" if self.given.sabotage == "async" else "sync"
        cluster.must(
            first, f"recipe run postgresql id=db ip={ADDRESS} data={DATA} mode={mode} --wait"
        )
        (primary,) = filter(primary_process, lab.nodes)
        for program in ("createuser app", "createdb --owner=app app"):
            assert not primary.run("runuser", "-u", "postgres", "--", *program.split())[0]
        sql(primary, "ALTER USER app PASSWORD 'app'; SET ROLE app; CREATE TABLE seen (id bigint)")
        assert until(lambda: sql(primary, _STREAMING) == str(len(lab.nodes) - 1), 180)
        self._dba.set_up_archive(first)
        self._dba.take_first_backup(primary)
        for writer in self.writers:
            self._writing.enter_context(writer)
        spawn(self._watch_primaries)

    def _watch_primaries(self) -> None:
        """Two servers are primaries together if each is one in two samples in a row."""
        before: set[tuple[str, str]] = set()
        while True:
            seen = {(node.name, pid) for node in self.lab.nodes if (pid := primary_process(node))}
            for name, _ in seen - before:
                self.counts["promotions"] += 1
                self.lab.history.note(name, "is-primary")
            # Nothing stops a promotion by hand before the next monitor.
            both = seen & before - {entry for entry in seen if self._is_tampered(entry[0])}
            if len(both) > 1:
                self.fail(f"two primaries: {sorted(both)}")
            before = seen
            time.sleep(0.02)

    def _is_tampered(self, name: str) -> bool:
        return self.lab[name] is self._dba.tampered

    def round(self, chance: random.Random) -> None:
        self._dba.tidy_up()
        if self.given.sabotage is None:
            for primary in [node for node in self.lab.nodes if primary_process(node)][:1]:
                if mistake := self._dba.make_mistake(chance, primary):
                    self.faults.counts[mistake] += 1
        self.lab.boot_s, seconds = chance.choice((0, 0, 2, 6)), chance.uniform(15, 35)
        work = spawn(self._administer, random.Random(chance.random()), seconds)
        self.rage(chance, seconds)
        work.join()

    def _administer(self, chance: random.Random, seconds: float) -> None:
        end = now() + seconds
        while now() + (pause_s := chance.expovariate(1 / 15)) < end:
            time.sleep(pause_s)
            at, name = chance.choice(self.lab.nodes), chance.choice(self.lab.nodes).name
            order, back = chance.choice((
                (f"resource move db {name} --promoted", "resource clear db"),
                (f"node standby {name}", f"node unstandby {name}"),
            ))  # fmt: skip
            self._owed.append(back)
            self.counts["commands"] += not at.pcsx(order, 15)[0]

    def unsettled(self, waited_s: float) -> str:
        nodes = self.lab.nodes
        while self._owed:
            if all(node.pcsx(self._owed[-1], 15)[0] for node in nodes):
                return f"the administrator cannot finish: {self._owed[-1]}"
            self._owed.pop()
        primaries = list(filter(primary_process, nodes))
        if len(primaries) != 1:
            return f"{len(primaries)} primaries"
        if (count := sql(primaries[0], _STREAMING)) != str(len(nodes) - 1):
            return self._dba.decide(primaries[0]) or f"{count} replicas stream"
        began = time.monotonic()
        if not until(lambda: all(w.last_acknowledged > began for w in self.writers), 3, 0.05):
            return "no write succeeds"
        return self._status_differs(primaries[0])

    def _status_differs(self, primary: Node) -> str:
        try:
            resources = primary.ask("state").get("state", {}).get("resources", [])
        except NOT_ANSWERED as error:
            return f"{primary.name}: {error}"
        shown = {
            node: each["role"] for top in resources for each in top.get("children", [])
            for node in each["nodes"] if each["name"] == "db-server" and not each["failed"]
        }  # fmt: skip
        real = {n.name: "Promoted" if n is primary else "Unpromoted" for n in self.lab.nodes}
        return "" if shown == real else f"status shows {shown}"

    def _acknowledged(self) -> set[int]:
        by_clients = {id for writer in self.writers for id in list(writer.acknowledged)}
        return by_clients | self._dba.acknowledged

    def judge(self) -> None:
        acknowledged = self._acknowledged()
        for node in self.lab.nodes if not self.failures else ():

            def missing(node: Node = node) -> set[int]:
                return acknowledged - rows_on(node)

            if not until(lambda: not missing(), 15, 1):
                self.fail(f"lost: {len(missing())} acknowledged rows are not on {node.name}")
        for text in judge.no_exceptions(self.lab, self.lab.history.lines()):
            self.fail(text)

    def figures(self) -> dict[str, object]:
        rows = sum(len(writer.acknowledged) for writer in self.writers)
        return {name: self.counts[name] for name in ("promotions", "commands")} | {"rows": rows}

    def write_story(self) -> None:
        super().write_story()
        for node in self.lab.nodes:
            own = node.disk.path / "postgresql/db.pcsx"
            if own.exists():
                shutil.copytree(own, node.place / "agent", symlinks=True)
