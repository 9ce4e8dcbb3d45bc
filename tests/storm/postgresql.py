"""A run with the recipe `postgresql`: no acknowledged row is lost, and one node is the primary."""

import argparse
import contextlib
import os
import random
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

from tests.machines.postgresql import Writer
from tests.storm import cluster
from tests.storm.dba import DATA, Dba, rows_on, sql
from tests.storm.faults import Lasting
from tests.storm.lab import NOT_ANSWERED, Lab, Node, spawn, until
from tests.storm.writing import ServerFaults, WritingClient, WritingStorm

ADDRESS = "10.88.0.81"
_STREAMING = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
_TRIALS = ("wal", "full slots", "a lost repository", "data")
_SLOT_COPY_S = 25
"""How long the replicas may take to copy the primary's slots."""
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


class DatabaseFaults(ServerFaults):
    """Adds hanging disks, full slots, a failing archive and changes of parameters."""

    def __init__(self, lab: Lab, dba: Dba) -> None:
        super().__init__(lab, "postgres", _PROCESSES, primary_process)
        self._dba = dba
        self._kinds |= {self.slow_archiver: 5, self.parameters: 3, self.hang: 5}
        self._kinds |= {self.full_slots: 4, self.lost_repository: 4}

    def slow_archiver(self, chance: random.Random, _: Node) -> Lasting:
        """Leave the primary with segments that are not archived, for other faults to strike."""
        with self._noted("slow-archiver", []), self._dba.slow_archiver():
            for _round in range(chance.randint(1, 3)):
                if primary := self._caller():
                    sql(primary, "SELECT pg_switch_wal()")
                yield chance.choice((1, 5, 10))

    def lost_repository(self, chance: random.Random, _: Node) -> Lasting:
        """Have pgBackRest fail on the primary, which then may lose power."""
        if primary := self._caller():
            with self.unarchived(primary):
                yield chance.choice((1, 5, 10))
                if chance.random() < 0.5:
                    yield from self._cut([primary], chance.choice((2, 20)))

    @contextlib.contextmanager
    def unarchived(self, primary: Node) -> Iterator[None]:
        """Leave two segments with rows that *primary* cannot archive."""
        with self._noted("lost-repository", [primary]), self._dba.lost_repository(primary):
            for _ in range(2):
                time.sleep(0.5)
                sql(primary, "SELECT pg_switch_wal()")
            yield

    def full_slots(self, _: random.Random, victim: Node) -> Lasting:
        with self._noted("full-slots", [victim]):
            self._dba.fill_slots(victim)
            yield 0

    def parameters(self, chance: random.Random, victim: Node) -> Lasting:
        with self._noted("parameters", [victim]):
            self._dba.change_parameters(chance, victim)
            yield 0


class DatabaseStorm(WritingStorm):
    """One client writes to the address, and one to whichever node takes its rows."""

    def __init__(self, given: argparse.Namespace, place: Path) -> None:
        lab = Lab(
            place,
            given.nodes,
            witness=given.witness,
            ext4=True,
            disk_mb=2048,
            agents=Path("/usr/lib/ocf"),
            extra_disks=("data", "wal"),
        )
        self._dba = Dba(lab, given.programs)
        self._faults = DatabaseFaults(lab, self._dba)
        hosts = (ADDRESS, ",".join(node.address for node in lab.nodes))
        writers: list[WritingClient] = [Writer(None, each, retry_s=1) for each in hosts]
        super().__init__(given, lab, self._faults, writers)

    def run(self) -> None:
        super().run()
        if not any(text.startswith(("lost", "not recovered")) for text in self.failures):
            self._judge_archive()

    def _judge_archive(self) -> None:
        self._dba.tidy_up()
        (primary,) = filter(primary_process, self.lab.nodes)
        acknowledged = self.acknowledged()
        if missing := acknowledged - self._dba.restore(primary):
            self.fail(f"lost: {len(missing)} acknowledged rows are not in the restored backup")
        else:
            self.say(f"the restored backup has all {len(acknowledged)} acknowledged rows")

    def set_up(self) -> None:
        lab = self.lab
        first = self.lab.nodes[0]
        self._dba.prepare_machines(self.given.pg_version)
        cluster.found(lab, self.given.profile, "")
        self._dba.create_database(first)
        mode = "async" if self.given.sabotage == "async" else "sync"
        cluster.must(
            first, f"recipe run postgresql id=db ip={ADDRESS} data={DATA} mode={mode} --wait"
        )
        (primary,) = filter(primary_process, lab.nodes)
        self._dba.must(primary, "createuser app; createdb --owner=app app")
        sql(primary, "ALTER USER app PASSWORD 'app'; SET ROLE app; CREATE TABLE seen (id bigint)")
        assert until(lambda: sql(primary, _STREAMING) == str(len(lab.nodes) - 1), 180)
        # Without a value for all nodes, each ALTER SYSTEM would leave a warning behind.
        cluster.must(primary, "postgresql set max_connections=100")
        self._dba.take_first_backup(primary)
        self.say(f"PostgreSQL {sql(primary, 'SHOW server_version')} is set up")
        # Nothing stops a promotion by hand before the next monitor.
        spawn(self.watch_primaries, primary_process, lambda node: node is self._dba.tampered)

    def round(self, chance: random.Random) -> None:
        self._dba.tidy_up()
        if self.given.sabotage is None:
            trials, since_trial = divmod(self.counts["rounds"] - 1, self.given.trial_every)
            if not since_trial:
                self._run_trial(_TRIALS[(self.given.seed + trials) % len(_TRIALS)])
                return
            for primary in [node for node in self.lab.nodes if primary_process(node)][:1]:
                if mistake := self._dba.make_mistake(chance, primary):
                    self.faults.counts[mistake] += 1
        super().round(chance)

    def _run_trial(self, kind: str) -> None:
        """Strike the primary of a green cluster with one fault, which lasts until the failover."""
        self._dba.finish_restart()
        # The agent allows one failover for a hanging disk in ten minutes, unless it is told so.
        self.lab.nodes[0].pcsx("property unset db-server-record-stalled")
        if status := self.await_green(self.given.bound):
            # A status that is never green would pass every other check of it.
            self.fail(f"never green: in round {self.counts['rounds']}, {status}")
            return
        (primary,) = filter(primary_process, self.lab.nodes)
        if kind == "full slots":
            self.faults.counts["full-slots"] += 1
            assert self._dba.fill_slots(primary)
            time.sleep(_SLOT_COPY_S)
            if self.is_green(primary):
                self._lose_primary(primary, kind)
            else:
                self.say("the status is not green with full slots")
        elif kind == "a lost repository":
            with self._faults.unarchived(primary):
                self._lose_primary(primary, kind)
        else:
            # A reboot fixes the disk. A node that is back at once would rightly resume.
            self.lab.boot_s = 15
            with self._faults.hanging(primary, kind):
                self._require_successor(primary, f"the {kind} disk of {primary.name} began to hang")

    def _require_successor(self, primary: Node, fault: str) -> None:
        others = [node for node in self.lab.nodes if node is not primary]
        self.require_failover(fault, lambda: any(map(primary_process, others)))

    def _lose_primary(self, primary: Node, circumstance: str) -> None:
        with self._faults.powered_off(primary):
            self._require_successor(primary, f"{primary.name} lost power with {circumstance}")
            time.sleep(10)  # the new primary gets the first chance to complete the archive

    def orders(self, node: Node) -> list[tuple[str, str]]:
        switchover = f"resource move db {node.name} --promoted", "resource clear db"
        return [switchover, *super().orders(node)]

    def service_unsettled(self) -> str:
        nodes = self.lab.nodes
        primaries = list(filter(primary_process, nodes))
        if len(primaries) != 1:
            return f"{len(primaries)} primaries"
        has_slots = not self._dba.drop_slots()
        if (count := sql(primaries[0], _STREAMING)) != str(len(nodes) - 1):
            return self._dba.decide(primaries[0]) or f"{count} replicas stream"
        return "the slots cannot be dropped" if has_slots else self._status_differs(primaries[0])

    def _status_differs(self, primary: Node) -> str:
        try:
            resources = primary.ask("state").get("state", {}).get("resources", [])
        except NOT_ANSWERED as error:
            return f"{primary.name}: {error}"
        shown = {
            node: each["role"]
            for top in resources
            for each in top.get("children", [])
            for node in each["nodes"]
            if each["name"] == "db-server" and not each["failed"]
        }
        real = {n.name: "Promoted" if n is primary else "Unpromoted" for n in self.lab.nodes}
        return "" if shown == real else f"status shows {shown}"

    def acknowledged(self) -> set[int]:
        return super().acknowledged() | self._dba.acknowledged

    def rows_on(self, node: Node) -> set[int] | None:
        return rows_on(node)

    def write_story(self) -> None:
        super().write_story()
        for log in self.lab.place.glob("archive/*.log"):
            shutil.copy(log, self.lab.place)
        for node in self.lab.nodes:
            own = node.disks["data"].path / "postgresql/db.pcsx"
            if own.exists():
                shutil.copytree(own, node.place / "agent", symlinks=True)
            if (log := own.with_name("db") / "log").exists():
                shutil.copytree(log, node.place / "server-log")
