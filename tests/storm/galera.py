"""A run with the recipe `galera`: every server has every row that any server acknowledged."""

import argparse
import contextlib
import itertools
import random
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.storm import cluster
from tests.storm.faults import Lasting
from tests.storm.lab import Lab, Node, sh, spawn, until
from tests.storm.writing import ServerFaults, WritingClient, WritingStorm

ADDRESS = "10.88.0.82"
DATA = "/run/state/mysql"
CLEANUP_S = 45
"""After so long, the administrator clears the failures that keep a server from starting."""
_SETTINGS = f"""[galera]
wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_provider_options="gcache.size=16M;pc.recovery=false"
wsrep_cluster_address=gcomm://n1
wsrep_sst_method=mariabackup
binlog_format=row
bind_address=0.0.0.0
skip_name_resolve
innodb_log_file_size=8M
datadir={DATA}
"""
_IDS = itertools.count(1)
type Outage = Callable[[Node], contextlib.AbstractContextManager[None]]


def sql(node: Node, text: str, seconds: float = 10) -> str:
    """Return the rows of *text* on the server of *node*; nothing if it fails."""
    status, rows = node.run("setpriv", "--reuid=mysql", "mariadb", "-Nse", text, seconds=seconds)
    return "" if status else rows.strip()


def has_address(node: Node) -> bool:
    with contextlib.suppress(OSError):
        return ADDRESS in Path(f"/proc/{node.init}/net/fib_trie").read_text()
    return False


class GaleraWriter:
    """Inserts numbered rows at *address*, and reconnects if one takes too long."""

    def __init__(self, address: str) -> None:
        self.acknowledged: dict[int, float] = {}
        self.last_acknowledged = 0.0
        self._argv = [
            "mariadb",
            "--no-defaults",
            "--skip-ssl",
            "--skip-reconnect",
            "--connect-timeout=2",
            "-Nsn",
            "-h",
            address,
            "-uapp",
            "-papp",
            "app",
        ]
        self._ends = threading.Event()

    def __enter__(self) -> None:
        self._thread = spawn(self._keep_writing)

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join()

    def _keep_writing(self) -> None:
        while not self._ends.wait(0.5):
            pipe = subprocess.PIPE
            client = subprocess.Popen(self._argv, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
            with contextlib.suppress(BrokenPipeError), client:
                while not self._ends.wait(0.05) and self._insert(client):
                    pass
                client.kill()

    def _insert(self, client: subprocess.Popen[str]) -> bool:
        id = next(_IDS)
        limit = threading.Timer(4, client.kill)
        client.stdin.write(f"INSERT INTO seen VALUES ({id}); SELECT {id};\n")
        client.stdin.flush()
        limit.start()
        answer = client.stdout.readline()
        limit.cancel()
        if answer.strip() == str(id):
            self.acknowledged[id] = self.last_acknowledged = time.monotonic()
        return id in self.acknowledged


class GaleraFaults(ServerFaults):
    """Adds a backup's read lock."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, "mariadbd", ("mariadbd",), has_address)
        self._kinds |= {self.read_lock: 3}

    def read_lock(self, chance: random.Random, victim: Node) -> Lasting:
        with self._noted("read-lock", [victim]):
            sql(victim, f"FLUSH TABLES WITH READ LOCK; DO SLEEP({chance.choice((2, 12))})", 20)
            yield 0

    @contextlib.contextmanager
    def cut_off(self, victim: Node) -> Iterator[None]:
        """Cut *victim* off from all but its clients."""
        others = [node for node in self._lab.nodes if node is not victim]
        ways = [way for node in others for way in ((victim, node), (node, victim))]
        for _ in self._drop("partition", ways, 100, 0):
            yield


class GaleraStorm(WritingStorm):
    """One client writes to the address, and one to each server, so a split brain loses rows."""

    def __init__(self, given: argparse.Namespace, place: Path) -> None:
        lab = Lab(
            place,
            given.nodes,
            witness=given.witness,
            ext4=True,
            disk_mb=512,
            agents=Path("/usr/lib/ocf"),
        )
        hosts = (ADDRESS, *(node.address for node in lab.nodes))
        writers: list[WritingClient] = [*map(GaleraWriter, hosts)]
        self._faults = GaleraFaults(lab)
        super().__init__(given, lab, self._faults, writers)
        self._cleaned_s = 0.0

    def _prepare_files(self) -> None:
        """Give the nodes their names and settings, in this run's own mount namespace."""
        upper = self.lab.place / "etc"
        work = self.lab.place / "etc-work"
        upper.mkdir()
        work.mkdir()
        options = f"lowerdir=/etc,upperdir={upper},workdir={work}"
        sh("mount", "-t", "overlay", "overlay", "-o", options, "/etc")
        names = "".join(f"{node.address} {node.name}\n" for node in self.lab.nodes)
        Path("/etc/hosts").write_text(f"127.0.0.1 localhost\n{names}")
        Path("/etc/mysql/mariadb.conf.d/61-galera.cnf").write_text(_SETTINGS)
        for link in Path("/etc").glob("systemd/system/*.wants/mariadb.service"):
            link.unlink()
        for link in Path("/etc").glob("rc?.d/S*mariadb"):
            link.unlink()
        sh("mount", "-t", "tmpfs", "tmpfs", "/var/log")
        Path("/var/log/mysql").symlink_to("/run/state/log")

    def set_up(self) -> None:
        lab = self.lab
        first = self.lab.nodes[0]
        self._prepare_files()
        cluster.found(lab, self.given.profile, "")
        for node in lab.nodes:
            assert not node.run("install", "-d", "-o", "mysql", "/run/state/log")[0]
            status, text = node.run("mariadb-install-db", "--user=mysql", "--skip-test-db")
            assert not status, text
        names = ",".join(node.name for node in lab.nodes)

        # The nodes share /etc, so one that stops would remove the key of all.
        recipe = f"recipe run galera id=db nodes={names} ip={ADDRESS} encryption=none --wait"
        # The servers start and join one at a time, which takes minutes on a busy host.
        status, text = first.pcsx(recipe, 600)
        assert not status, text
        sql(
            first,
            "CREATE DATABASE app; GRANT ALL ON app.* TO app IDENTIFIED BY 'app'; "
            "CREATE TABLE app.seen (id bigint PRIMARY KEY); "
            "ALTER USER root@localhost IDENTIFIED BY 'only known to the administrator'",
        )

    def round(self, chance: random.Random) -> None:
        self._cleaned_s = 0
        trials, since_trial = divmod(self.counts["rounds"] - 1, self.given.trial_every)
        if since_trial or len(self.lab.nodes) != 3:
            super().round(chance)
        else:
            fault = (self._faults.cut_off, self._faults.powered_off)[trials % 2]
            self._lose_one_of_two(fault, *chance.sample(self.lab.nodes, 3))

    def _lose_one_of_two(self, fault: Outage, drained: Node, victim: Node, survivor: Node) -> None:
        """Drain one server, and strike another while its client writes. The third must go on."""
        self._owed.append(f"node unstandby {drained.name}")
        status, text = survivor.pcsx(f"node standby {drained.name} --wait=200", 210)
        assert not status, text

        def is_waiting(node: Node) -> bool:
            return "evs.suspect_timeout = PT2M" in sql(node, "SELECT @@wsrep_provider_options")

        assert until(lambda: is_waiting(victim) and is_waiting(survivor), 60, 1)
        self.lab.boot_s = 15
        writer = self.writers[survivor.number]
        with fault(victim):
            began = time.monotonic()
            if until(lambda: writer.last_acknowledged > began + 2, self.given.bound):
                self.counts["trials"] += 1
                self.say(f"{survivor.name} commits alone after {time.monotonic() - began:.0f} s")
            else:
                self.fail(f"no failover: in round {self.counts['rounds']}, with two servers")

    def unsettled(self, waited_s: float) -> str:
        why = super().unsettled(waited_s)
        # The stock agent's start is not retried after it has failed, as on a full disk.
        if why and waited_s > self._cleaned_s + CLEANUP_S:
            is_second_time = bool(self._cleaned_s)
            self._cleaned_s = waited_s
            for node in self.lab.nodes:
                if "INFINITY" in node.pcsx("resource failcount show", 15)[1]:
                    self.counts["by hand"] += 1
                    if is_second_time:
                        self._replace_broken_copies(node)
                    node.pcsx("resource cleanup", 15)
                    break
        return why

    def _replace_broken_copies(self, terminal: Node) -> None:
        """Do what the manual says about a data directory that MariaDB cannot open."""
        status = terminal.pcsx("status", 15)[1]
        for name in re.findall(r"start failed on (\w+) .*Unable to detect last known", status):
            self.lab.history.note(name, "by-hand new-data-directory")
            self.lab[name].run("rm", "-rf", DATA)
            self.lab[name].run("mariadb-install-db", "--user=mysql", "--skip-test-db")

    def service_unsettled(self) -> str:
        wanted = f"wsrep_cluster_size\t{len(self.lab.nodes)}\nwsrep_local_state\t4"
        names = "'wsrep_cluster_size', 'wsrep_local_state'"
        for node in self.lab.nodes:
            state = sql(node, f"SHOW STATUS WHERE variable_name IN ({names})")
            if sorted(state.splitlines()) != wanted.splitlines():
                return f"{node.name} reports {state.split() or 'nothing'}"
            options = sql(node, "SELECT @@wsrep_provider_options")
            if "pc.ignore_sb = false" not in options:
                return f"{node.name} would ignore a split brain"
        return ""

    def rows_on(self, node: Node) -> set[int] | None:
        words = sql(node, "SELECT 'answered'; SELECT id FROM app.seen").split()
        return set(map(int, words[1:])) if words else None

    def write_story(self) -> None:
        super().write_story()
        for node in self.lab.nodes:
            with contextlib.suppress(OSError):
                log = (node.disk.path / "log/error.log").read_bytes()
                (node.place / "error.log").write_bytes(log)
