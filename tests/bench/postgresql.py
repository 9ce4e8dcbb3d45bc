"""PostgreSQL beside Patroni: `python -m tests.bench.postgresql [--runs N] [--load] [default]`.

Needs root, and Debian's postgresql, nftables, patroni, etcd-server and python3-etcd.
Three nodes in namespaces run one and then the other; a client on one of them writes with a new
connection each time. Patroni has etcd, `synchronous_mode`, and its shortest timers, or with
`default` its own. The fence device of pcsx answers at once.

With `--beside 0.7.0`, that release of pcsx takes Patroni's place, and the table also has the CPU
time that the daemons and their agents use during the switchover's downtime. With
`--beside no-reader`, pcsx with `read_ip=` runs beside pcsx without it.
"""

import argparse
import compileall
import contextlib
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.bench.figures import compared
from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import CHECKOUT, NET, Lab, Machine, until
from tests.live.systemd import SystemdMachine
from tests.machines.postgresql import PSQL
from tests.released.tree import COMMITS, compiled_release

TIMERS = {
    "tuned": "ttl: 20, loop_wait: 2, retry_timeout: 3",
    "default": "ttl: 30, loop_wait: 10, retry_timeout: 10",
}
POWER_CUT = "no write: power cut"
SWITCHOVER = "no write: switchover"
SETUP = "blank to two replicas"
SWITCHOVER_CPU = "CPU time while no write: switchover"
SYNC_COMMIT = "commit that waits for a replica, ms"
LOCAL_COMMIT = "commit that does not wait, ms"
GOALS = {POWER_CUT: 0.2, SWITCHOVER: 0.6, SETUP: 1.0, SYNC_COMMIT: 0, LOCAL_COMMIT: 0}
RELEASE_GOALS = {POWER_CUT: 1.1, SWITCHOVER: 1.1, SWITCHOVER_CPU: 0, SETUP: 0}
READER_GOALS = {POWER_CUT: 1.0, SWITCHOVER: 1.0, SETUP: 0}
NO_READER = "no-reader"
BINDIR = Path(PSQL).parent
PLACE = "/var/log/pg"
REST_S = 12
STREAMING = (
    "SELECT count(*), bool_or(sync_state <> 'async') FROM pg_stat_replication "
    "WHERE state = 'streaming' AND application_name <> 'pg_basebackup'"
)
GIGABYTE_SCALE = 69
"""The scale factor at which pgbench's tables take 1 GB."""
LOAD = "--client=4 --rate=200"
COMMITS_TIMED = 2000
NO_THROTTLE = "property set load-threshold=100000%"
"""The nodes share a kernel, so each would throttle its operations by the load of all."""


class Downtime(NamedTuple):
    """The time between two successful writes, and the CPU time of the cluster manager in it."""

    wall_s: float
    cpu_s: float


def children_of(pid: int) -> list[int]:
    with contextlib.suppress(OSError):
        files = Path(f"/proc/{pid}/task").glob("*/children")
        return [int(child) for file in files for child in file.read_text().split()]
    return []


def read_cpu_s(pid: int) -> float:
    """Return the CPU time of *pid* and its descendants, without running PostgreSQL servers."""
    with contextlib.suppress(OSError):
        name, _, fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")
        if not name.endswith("(postgres"):
            own_s = sum(map(int, fields.split()[11:15])) / os.sysconf("SC_CLK_TCK")
            return own_s + sum(map(read_cpu_s, children_of(pid)))
    return 0.0


class Servers:
    """Three servers, and the questions of a client to their primary."""

    hosts = SERVICE

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.first = lab.machines[0]
        lab.power_on()
        for each in lab.machines:
            each.run(
                f"chmod 755 /var/log /etc/pcsx; install -d -o postgres {PLACE} /run/postgresql"
            )

    @property
    def connection(self) -> str:
        return (
            f"host={self.hosts} user=postgres password=secret connect_timeout=2 "
            "target_session_attrs=read-write"
        )

    def ask(self, at: Machine, sql: str) -> str | None:
        """Return the answer of the primary, or None if there is none."""
        ran = at.run(f'timeout 5 {PSQL} "{self.connection}" -XAtqc "{sql}"', check=False)
        return ran.out.strip() if ran.status == 0 else None

    def wait_for_replicas(self) -> None:
        until(lambda: self.ask(self.first, STREAMING) == "2|t", 150, "two replicas", 0.2)

    def primary(self) -> Machine:
        """Return the machine whose server accepts writes."""
        name = self.ask(self.first, "SELECT pg_read_file('/proc/sys/kernel/hostname')")
        assert name, "there is no primary"
        return self.lab[name]

    def _read_cpu_times(self) -> dict[int, float]:
        """Return the CPU time of each service. The client is no child of a machine's init."""
        services = (pid for machine in self.lab.machines for pid in children_of(machine.init))
        return {pid: read_cpu_s(pid) for pid in services}

    def measure_downtime(self, at: Machine, act: Callable[[], object]) -> Downtime:
        """Return the longest time between two writes that succeeded, around *act*."""
        write = "INSERT INTO t VALUES (1) RETURNING pg_postmaster_start_time()"
        self.ask(at, "CREATE TABLE IF NOT EXISTS t (n int)")
        old_server = self.ask(at, write)
        assert old_server, "the primary accepts no write"
        last = time.monotonic()
        longest = Downtime(0, 0)
        new_writes = 0
        cpu = self._read_cpu_times()
        act()
        while new_writes < 30:
            if server := self.ask(at, write):
                now = time.monotonic()
                before = cpu
                cpu = self._read_cpu_times()
                cpu_s = sum(cpu[pid] - before.get(pid, 0) for pid in cpu)
                longest = max(longest, Downtime(now - last, cpu_s))
                last = now
                new_writes += server != old_server
            time.sleep(0.02)  # a client in a tight loop would take a core from the servers
            assert time.monotonic() - last < 120
        return longest

    @property
    def _pgbench(self) -> list[str]:
        return ["ip", "netns", "exec", self.lab.outside, str(BINDIR / "pgbench")]

    def measure_commit_ms(self, synchronous_commit: str) -> float:
        """Return the mean time of a one-row insert, for a client that keeps its connection."""
        self.ask(self.first, "CREATE TABLE IF NOT EXISTS t (n int)")
        connection = f"{self.connection} options=-csynchronous_commit={synchronous_commit}"
        options = ["--no-vacuum", "--file=-", f"--transactions={COMMITS_TIMED}"]

        began = time.monotonic()
        subprocess.run(
            [*self._pgbench, *options, connection],
            input=b"INSERT INTO t VALUES (1)",
            check=True,
            capture_output=True,
        )
        return (time.monotonic() - began) * 1000 / COMMITS_TIMED

    @contextlib.contextmanager
    def under_load(self) -> Iterator[None]:
        """Fill the database, and run pgbench from outside of the nodes. It reconnects."""
        fill = [*self._pgbench, "--initialize", f"--scale={GIGABYTE_SCALE}", self.connection]
        subprocess.run(fill, check=True, capture_output=True)
        self.ask(self.first, "CHECKPOINT")
        caught_up = "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn = sent_lsn"
        until(lambda: self.ask(self.first, caught_up) == "2", 300, "the replicas catch up", 1)
        is_over = threading.Event()

        def keep_running() -> None:
            words = ["timeout", "10", *self._pgbench, "--no-vacuum", "--time=5", *LOAD.split()]
            while not is_over.wait(0.1):
                subprocess.run([*words, self.connection], check=False, capture_output=True)

        load = threading.Thread(target=keep_running)
        load.start()
        try:
            yield
            print("transactions:", self.ask(self.survivor, "SELECT count(*) FROM pgbench_history"))
        finally:
            is_over.set()
            load.join()

    @property
    def survivor(self) -> Machine:
        return next(machine for machine in self.lab.machines if machine.is_on)

    def measure(self, *, is_loaded: bool) -> dict[str, float]:
        """Return the figure for each row of the table."""
        began = time.monotonic()
        self.begin()
        self.wait_for_replicas()
        set_up_s = time.monotonic() - began
        with self.under_load() if is_loaded else contextlib.nullcontext():
            time.sleep(REST_S)
            sync_commit_ms = self.measure_commit_ms("on")
            local_commit_ms = self.measure_commit_ms("local")

            old = self.primary()
            other = next(machine for machine in self.lab.machines if machine is not old)
            switchover = self.measure_downtime(other, lambda: self.switch(old, other))
            self.wait_for_replicas()
            time.sleep(REST_S)
            lost = self.primary()
            other = next(machine for machine in self.lab.machines if machine is not lost)
            return {
                POWER_CUT: self.measure_downtime(other, lost.power_off).wall_s,
                SWITCHOVER: switchover.wall_s,
                SWITCHOVER_CPU: switchover.cpu_s,
                SETUP: set_up_s,
                SYNC_COMMIT: sync_commit_ms,
                LOCAL_COMMIT: local_commit_ms,
            }


class Ours(Servers):
    """The recipe. Its time from blank machines includes the making of the cluster."""

    more_values = ""

    def begin(self) -> None:
        cluster = self.cluster = Cluster(self.lab)
        cluster.form(power=False)
        self.configure(cluster)
        cluster.pcsx(
            f"recipe run postgresql id=db ip={SERVICE} prefix=24 nic=eth0 data={PLACE}/data "
            f"{self.more_values} --wait"
        )
        sql = "ALTER ROLE postgres PASSWORD 'secret'"
        self.first.run(f'cd /; runuser -u postgres -- {PSQL} -c "{sql}"')

    def configure(self, cluster: Cluster) -> None:
        self.first.spawn(f"{PCSX} {NO_THROTTLE}", "property.log")
        cluster.fencing()

    def switch(self, old: Machine, new: Machine) -> None:
        old.spawn(f"{PCSX} resource move db {new.name} --promoted", "switch.log")


class WithLeases(Ours):
    """The recipe without fencing hardware, on machines with systemd."""

    def configure(self, cluster: Cluster) -> None:
        cluster.pcsx(NO_THROTTLE)

    def switch(self, old: Machine, new: Machine) -> None:
        move = f"{PCSX} resource move db {new.name} --promoted"
        old.run(f"systemd-run --quiet --setenv=PYTHONPATH={CHECKOUT} {move}")


class WithReader(Ours):
    """The recipe with an address for reads from a replica."""

    more_values = f"read_ip={NET}.101"


class Released(Ours):
    """The recipe of the release whose sources are in *tree*."""

    def __init__(self, lab: Lab, tree: Path) -> None:
        super().__init__(lab)
        lab.environment["PYTHONPATH"] = str(tree)


class Patroni(Servers):
    """Patroni with etcd on each node."""

    def __init__(self, lab: Lab, timers: str) -> None:
        super().__init__(lab)
        self.timers = timers
        self.hosts = ",".join(each.address for each in lab.machines)

    def begin(self) -> None:
        peers = ",".join(f"{each.name}=http://{each.address}:2380" for each in self.lab.machines)
        for each in self.lab.machines:
            each.put("/etc/pcsx/p.yml", self._settings(each).encode())
            peer = f"http://{each.address}:2380"
            client = f"http://{each.address}:2379"
            each.spawn(
                f"etcd --name {each.name} --data-dir /var/log/etcd --listen-peer-urls {peer} "
                f"--initial-advertise-peer-urls {peer} --listen-client-urls {client} "
                f"--advertise-client-urls {client} --initial-cluster {peers}",
                "etcd.log",
            )
            each.spawn(
                "runuser -u postgres -- env -i PATH=/usr/bin:/bin /usr/bin/patroni /etc/pcsx/p.yml",
                "patroni.log",
            )

    def _settings(self, each: Machine) -> str:
        hosts = self.hosts
        timers = self.timers
        return f"""
scope: lab
name: {each.name}
restapi: {{listen: "{each.address}:8008", connect_address: "{each.address}:8008"}}
etcd3: {{hosts: "{hosts.replace(",", ":2379,")}:2379"}}
bootstrap:
  dcs: {{{timers}, synchronous_mode: true, postgresql: {{use_pg_rewind: true}}}}
  initdb: [data-checksums]
postgresql:
  listen: "{each.address}:5432"
  connect_address: "{each.address}:5432"
  data_dir: {PLACE}/data
  bin_dir: {BINDIR}
  pgpass: {PLACE}/pass
  pg_hba: [local all all trust, host all all 10.0.0.0/8 trust,
           host replication all 10.0.0.0/8 trust]
  parameters: {{unix_socket_directories: {PLACE}}}
  authentication: {{superuser: {{username: postgres}}, replication: {{username: copier}}}}
"""

    def switch(self, old: Machine, new: Machine) -> None:
        order = f"""-d '{{"leader": "{old.name}"}}'"""
        old.spawn(f"curl -s http://{old.address}:8008/switchover {order}", "switch.log")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.postgresql")
    add = parser.add_argument
    add("timers", nargs="?", choices=TIMERS, default="tuned", help="those of Patroni")
    add("--runs", type=int, default=3, help="the table has the medians")
    add("--load", action="store_true", help=f"with 1 GB of data, and pgbench {LOAD}")
    add("--leases", action="store_true", help="pcsx without a fence device")
    peers = ["Patroni", NO_READER, *COMMITS]
    add("--beside", choices=peers, default="Patroni", help="or a release of pcsx")
    given = parser.parse_args()
    ours = []
    theirs = []
    is_release = given.beside in COMMITS
    has_reader = given.beside == NO_READER
    goals = RELEASE_GOALS if is_release else GOALS
    compileall.compile_dir(Path(__file__).parents[2] / "pcsx", quiet=1)
    with compiled_release(given.beside) if is_release else contextlib.nullcontext() as tree:
        for _ in range(given.runs):
            with Lab(3, SystemdMachine if given.leases else Machine) as lab:
                kind = WithLeases if given.leases else WithReader if has_reader else Ours
                ours.append(kind(lab).measure(is_loaded=given.load))
            print("pcsx", ours[-1], flush=True)
            with Lab(3) as lab:
                if has_reader:
                    peer = Ours(lab)
                elif is_release:
                    peer = Released(lab, tree)
                else:
                    peer = Patroni(lab, TIMERS[given.timers])
                theirs.append(peer.measure(is_loaded=given.load))
            print(given.beside, theirs[-1], flush=True)
    rows = [
        (name, [run[name] for run in ours], given.beside, [run[name] for run in theirs], goal)
        for name, goal in (READER_GOALS if has_reader else goals).items()
    ]
    print(compared(rows))


if __name__ == "__main__":
    main()
