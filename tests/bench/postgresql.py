"""PostgreSQL beside Patroni: `python -m tests.bench.postgresql [default]`.

Needs root, and Debian's postgresql, patroni, etcd-server and python3-etcd. Three nodes in
namespaces run one and then the other; a client on one of them writes with a new connection each
time. Patroni has etcd, `synchronous_mode`, and its shortest timers, or with `default` its own. The
fence device of pcsx answers at once.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from glob import glob

from tests.bench.figures import compared
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until

TUNED = "ttl: 20, loop_wait: 2, retry_timeout: 3"
DEFAULT = "ttl: 30, loop_wait: 10, retry_timeout: 10"
PLACE = "/var/log/pg"
REST_S = 12
STREAMING = "SELECT count(*), bool_or(sync_state <> 'async') FROM pg_stat_replication"


class Servers:
    """Three servers, and the questions of a client to their primary."""

    hosts = SERVICE

    def __init__(self, lab: Lab) -> None:
        self.lab, self.first = lab, lab.machines[0]
        lab.power_on()
        for each in lab.machines:
            each.run(
                f"chmod 755 /var/log /etc/pcsx; install -d -o postgres {PLACE} /run/postgresql"
            )

    def ask(self, at: Machine, sql: str) -> str | None:
        """Return the answer of the primary, or None if there is none."""
        connection = (
            f"host={self.hosts} user=postgres password=secret connect_timeout=2 "
            "target_session_attrs=read-write"
        )
        ran = at.run(f'timeout 5 psql "{connection}" -Atc "{sql}"', check=False)
        return ran.out.strip() if ran.status == 0 else None

    def wait_for_replicas(self) -> None:
        until(lambda: self.ask(self.first, STREAMING) == "2|t", 150, "two replicas", 0.2)

    def gap_s(self, at: Machine, act: Callable[[], object]) -> float:
        """Return the longest time between two writes that succeeded, around *act*."""
        self.ask(at, "CREATE TABLE IF NOT EXISTS t (n int)")
        before, last, longest, after = self.primary(at), time.monotonic(), 0.0, 0
        act()
        while after < 30:
            if self.ask(at, "INSERT INTO t VALUES (1)") is not None:
                longest, last = max(longest, time.monotonic() - last), time.monotonic()
                after += after > 0 or self.primary(at) not in (before, None)
            assert time.monotonic() - last < 120
        return longest

    def measure(self) -> tuple[float, float, float]:
        """Return the seconds of a power cut, of a switchover, and from blank to two replicas."""
        began = time.monotonic()
        self.begin()
        self.wait_for_replicas()
        founded_s = time.monotonic() - began
        time.sleep(REST_S)
        old = self.primary(self.first)
        other = next(each for each in self.lab.machines if each is not old)
        switched_s = self.gap_s(other, lambda: self.switch(old, other))
        self.wait_for_replicas()
        time.sleep(REST_S)
        lost = self.primary(self.first)
        other = next(each for each in self.lab.machines if each is not lost)
        return self.gap_s(other, lost.power_off), switched_s, founded_s


class Ours(Servers):
    """The recipe. Its time from blank machines includes the making of the cluster."""

    def begin(self) -> None:
        cluster = Cluster(self.lab)
        cluster.form(power=False)
        cluster.fencing()
        cluster.pcsx(
            f"recipe run postgresql id=db ip={SERVICE} prefix=24 nic=eth0 data={PLACE}/data --wait"
        )
        sql = "ALTER ROLE postgres PASSWORD 'secret'"
        self.first.run(f'cd /; runuser -u postgres -- psql -c "{sql}"')

    def primary(self, at: Machine) -> Machine | None:
        return next(
            (each for each in self.lab.machines if each.is_on and each.holds(SERVICE)), None
        )

    def switch(self, old: Machine, new: Machine) -> None:
        old.spawn(f"pcsx resource move db {new.name} --promoted", "switch.log")


class Patroni(Servers):
    """Patroni with etcd on each node."""

    def __init__(self, lab: Lab, timers: str) -> None:
        super().__init__(lab)
        self.timers, self.hosts = timers, ",".join(each.address for each in lab.machines)

    def begin(self) -> None:
        peers = ",".join(f"{each.name}=http://{each.address}:2380" for each in self.lab.machines)
        for each in self.lab.machines:
            each.put("/etc/pcsx/p.yml", self._settings(each).encode())
            peer, client = f"http://{each.address}:2380", f"http://{each.address}:2379"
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
        hosts, timers = self.hosts, self.timers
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
  bin_dir: {sorted(glob("/usr/lib/postgresql/*/bin"))[-1]}
  pgpass: {PLACE}/pass
  pg_hba: [local all all trust, host all all 10.0.0.0/8 trust,
           host replication all 10.0.0.0/8 trust]
  parameters: {{unix_socket_directories: {PLACE}}}
  authentication: {{superuser: {{username: postgres}}, replication: {{username: copier}}}}
"""

    def primary(self, at: Machine) -> Machine | None:
        address = self.ask(at, "SELECT host(inet_server_addr())")
        return next((each for each in self.lab.machines if each.address == address), None)

    def switch(self, old: Machine, new: Machine) -> None:
        order = f"""-d '{{"leader": "{old.name}"}}'"""
        old.spawn(f"curl -s http://{old.address}:8008/switchover {order}", "switch.log")


def main() -> None:
    with Lab(3) as lab:
        ours = Ours(lab).measure()
    print("pcsx", ours, flush=True)
    with Lab(3) as lab:
        theirs = Patroni(lab, DEFAULT if "default" in sys.argv[1:] else TUNED).measure()
    names = ("no write: power cut", "no write: switchover", "blank to two replicas")
    rows = zip(names, ours, theirs, (0.25, 1.0, 1.0), strict=True)
    print(compared([(name, [mine], "Patroni", [its], goal) for name, mine, its, goal in rows]))


if __name__ == "__main__":
    main()
