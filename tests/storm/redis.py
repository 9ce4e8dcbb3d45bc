"""A run with the recipe `redis`: only faults lose writes, and only those that no survivor had."""

import argparse
import contextlib
import itertools
import random
import shutil
import socket
import threading
import time
from pathlib import Path

from tests.storm import cluster
from tests.storm.faults import Lasting
from tests.storm.lab import Lab, Node, sh, spawn
from tests.storm.writing import ServerFaults, WritingStorm

ADDRESS = "10.88.0.85"
PASSWORD = "storm-secret"
DATA = "/run/state/redis"
_SETTINGS = f"""bind *
dir {DATA}
logfile {DATA}/log
appendonly yes
repl-diskless-sync-delay 1
requirepass {PASSWORD}
masterauth {PASSWORD}
"""
_OUT_OF_ELECTIONS_S = 7
"""A replica that is frozen for so long may miss an election, and so is no survivor."""


def _read(node: Node, *, with_rows: bool = False) -> tuple[dict[str, str], set[int]]:
    """Return a server's INFO and rows, from one connection; nothing if it does not answer."""
    commands = ["INFO", *["GETRANGE seen 0 -1"] * with_rows]
    if not node.init:
        return {}, set()
    with contextlib.suppress(OSError, ValueError):  # an error reply has no length
        with socket.create_connection((node.address, 6379), 3) as link, link.makefile("rb") as file:
            link.sendall("\r\n".join([f"AUTH {PASSWORD}", *commands, ""]).encode())
            file.readline()
            info, *rows = (file.read(int(file.readline()[1:]) + 2).decode() for _ in commands)
        if all(reply.endswith("\r\n") for reply in (info, *rows)):  # else it died meanwhile
            fields = dict(line.partition(":")[::2] for line in info.splitlines())
            return fields, set(map(int, "".join(rows).split()))
    return {}, set()


def is_primary(node: Node) -> bool:
    return _read(node)[0].get("role") == "master"


class Appender:
    """Appends numbers to a string at the virtual IP, with a new connection after each error."""

    def __init__(self) -> None:
        self.acknowledged: dict[int, float] = {}
        self.last_acknowledged = 0.0
        self._numbers = itertools.count(1)
        self._ends = threading.Event()

    def __enter__(self) -> None:
        self._thread = spawn(self._keep_writing)

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join()

    def _keep_writing(self) -> None:
        while not self._ends.wait(0.05):
            with contextlib.suppress(OSError), socket.create_connection((ADDRESS, 6379), 1) as link:
                link.sendall(f"AUTH {PASSWORD}\r\n".encode())
                link.recv(999)
                while not self._ends.wait(0.03):
                    link.sendall(f'APPEND seen "{(number := next(self._numbers))} "\r\n'.encode())
                    if not link.recv(999).startswith(b":"):
                        break
                    self.acknowledged[number] = self.last_acknowledged = time.monotonic()


class RedisFaults(ServerFaults):
    """Adds a replica that cannot reach its primary, and a server that is restarted by hand."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, "redis-server", ("redis-server",), is_primary)
        self._kinds |= {self.broken_link: 6, self.restart_by_hand: 3}
        self.frozen_servers: set[str] = set()
        """The run IDs of the servers that were frozen for long."""

    def stall(self, chance: random.Random, victim: Node) -> Lasting:
        run_id = _read(victim)[0].get("run_id", "")
        began = time.monotonic()
        for seconds in super().stall(chance, victim):
            yield seconds
            if time.monotonic() - began >= _OUT_OF_ELECTIONS_S:
                self.frozen_servers.add(run_id)

    def broken_link(self, chance: random.Random, victim: Node) -> Lasting:
        """Break only the replication of one node, and perhaps end the primary meanwhile."""
        table = f"inet link{next(self._names)}"
        rule = "type filter hook output priority 0; oifname eth0 tcp dport { 6379, 16379 } drop;"
        with self._noted("broken-link", [victim]):
            victim.run("nft", f"table {table} {{ chain out {{ {rule} }}; }}")
            yield chance.choice((1, 4, 16))
            if chance.random() < 0.6 and (primary := self._caller()):
                yield from chance.choice((self.crash, self.power))(chance, primary)
                yield 8
            victim.run("nft", f"delete table {table}")

    def restart_by_hand(self, chance: random.Random, victim: Node) -> Lasting:
        """Kill the server and start it again at once, as `Restart=always` does."""
        with self._noted("restart-by-hand", [victim]):
            yield from self.crash(chance, victim)
            start = f"redis-server {DATA}/redis.conf --daemonize yes"
            victim.run("runuser", "-u", "redis", "--", *start.split())


class RedisStorm(WritingStorm):
    """One client writes to the virtual IP, and the rows of each server are sampled."""

    def __init__(self, given: argparse.Namespace, place: Path) -> None:
        lab = Lab(
            place,
            given.nodes,
            witness=given.witness,
            ext4=True,
            disk_mb=256,
            agents=Path("/usr/lib/ocf"),
        )
        self._writer = Appender()
        self._faults = RedisFaults(lab)
        self._required: set[int] = set()
        super().__init__(given, lab, self._faults, [self._writer])

    def set_up(self) -> None:
        lab = self.lab
        names = "".join(f"{node.address} {node.name}\n" for node in lab.nodes)
        (lab.place / "hosts").write_text(f"127.0.0.1 localhost\n{names}")
        sh("mount", "--bind", lab.place / "hosts", "/etc/hosts")
        for node in lab.nodes:
            (data := node.disk.path / "redis").mkdir()
            (data / "redis.conf").write_text(_SETTINGS)
            for path in (data, data / "redis.conf"):
                shutil.chown(path, "redis")
            sh("sync", "-f", data)
        cluster.found(lab, self.given.profile, "")
        recipe = f"recipe run redis id=cache ip={ADDRESS} config={DATA}/redis.conf --wait"
        cluster.must(lab.nodes[0], recipe)
        for node in lab.nodes:
            spawn(self._watch_server, node)

    def _watch_server(self, node: Node) -> None:
        """Fail if a server discards acknowledged rows although it has kept running.

        It has not survived with the rows that it has loaded at its start. An election that it
        missed may have given those up. `judge` checks the ones from before this round.
        """
        run_id = ""
        before = set[int]()
        loaded = set[int]()
        while True:
            time.sleep(0.3)
            info, rows = _read(node, with_rows=True)
            if not info:
                continue
            if run_id != info["run_id"]:
                loaded = rows
            discarded = (before - rows - loaded) & set(self._writer.acknowledged.copy())
            if discarded and run_id == info["run_id"] not in self._faults.frozen_servers:
                self.lab.history.note(node.name, "has-discarded rows")
                self.fail(f"lost: {node.name} survived with {len(discarded)} rows that are gone")
            run_id = info["run_id"]
            before = rows

    def round(self, chance: random.Random) -> None:
        self._run_planned_operations(chance)
        if not self.failures:
            super().round(chance)

    def _run_planned_operations(self, chance: random.Random) -> None:
        """Run commands on the healthy cluster. All that is written until then must be kept."""
        began = time.monotonic()
        at = chance.choice(self.lab.nodes)
        (primary,) = filter(is_primary, self.lab.nodes)
        other = chance.choice([node for node in self.lab.nodes if node is not primary])
        restart = "resource disable cache --force", "resource enable cache"
        for command in chance.choice((self.orders(other)[0], self.orders(primary)[1], restart)):
            self.counts["commands"] += not at.pcsx(f"{command} --wait=60")[0]
        if self.settle():
            written = self._writer.acknowledged.copy()
            rows = self.rows_on(next(filter(is_primary, self.lab.nodes)))
            assert rows is not None, "the primary does not answer"
            self._required = rows & set(written)
            if lost := {row for row in written if written[row] > began} - self._required:
                self.fail(f"lost: {len(lost)} acknowledged rows in planned operations")
            time.sleep(3)  # until they are on the disks

    def help_by_hand(self) -> None:
        """Also repair an AOF whose end a power cut has damaged, as the manual says."""
        super().help_by_hand()
        for node in self.lab.nodes:
            if "Bad file format" in node.run("tail", "-n1", f"{DATA}/log")[1]:
                self.lab.history.note(node.name, "by-hand repaired-aof")
                self.counts["by hand"] += 1
                repair = f"yes | redis-check-aof --fix {DATA}/appendonlydir/*.manifest >>{DATA}/log"
                node.run("runuser", "-u", "redis", "--", "sh", "-c", repair)
                node.pcsx("resource cleanup")

    def orders(self, node: Node) -> list[tuple[str, str]]:
        switchover = f"resource move cache {node.name} --promoted", "resource clear cache"
        return [switchover, *super().orders(node)]

    def acknowledged(self) -> set[int]:
        return self._required

    def rows_on(self, node: Node) -> set[int] | None:
        info, rows = _read(node, with_rows=True)
        return rows if info else None

    def service_unsettled(self) -> str:
        infos = [_read(node)[0] for node in self.lab.nodes]
        if (count := sum(info.get("role") == "master" for info in infos)) != 1:
            return f"{count} primaries"
        if (count := sum(info.get("master_link_status") == "up" for info in infos)) < len(
            infos
        ) - 1:
            return f"{count} replicas are connected"
        is_rewriting = any(info["aof_rewrite_in_progress"] == "1" for info in infos)
        return "an AOF is being rewritten" if is_rewriting else ""

    def judge(self) -> None:
        super().judge()
        acknowledged = set(self._writer.acknowledged.copy())
        for primary in filter(is_primary, self.lab.nodes):
            if (rows := self.rows_on(primary)) is not None:
                self.counts["lost"] = len(acknowledged - rows)

    def figures(self) -> dict[str, object]:
        rows = {"rows": len(self._writer.acknowledged), "lost_in_faults": self.counts["lost"]}
        return {"commands": self.counts["commands"], **rows}
