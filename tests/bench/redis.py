"""Redis under pcsx and under Sentinel: `python -m tests.bench.redis [--runs N]`.

Needs root and Debian's redis-server. Three nodes in namespaces run one and then the other, and both
consider a node lost after 3 s. The fence device of pcsx answers at once. A client outside of the
nodes sends batches of writes: to the virtual IP, or to the primary that it asks Sentinel for ten
times a second. With `--beside 0.7.0`, that release of pcsx takes Sentinel's place.
"""

import argparse
import contextlib
import itertools
import json
import select
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

from tests.bench.figures import compared, median
from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.released.tree import COMMITS, compiled_release

DETECTION_MS = 3000
"""That of the profile `standard`."""
GOALS = {"no write: switchover": 0, "no write: power cut": 1}
RELEASE_GOAL = 1.1
SWITCHOVER_MAX_S = 1.5
REST_S = 12
PLACE = "/var/log/redis"
SETTINGS = f"bind *\nprotected-mode no\ndir {PLACE}\nlogfile {PLACE}/log\nappendonly yes\n"
_LOAD = "".join(f"SET key{number} {'x' * 100}\r\n" for number in range(20))
_TIMEOUT_S = 0.25


class Disruption(NamedTuple):
    """What the client has seen."""

    outage_s: float
    lost_writes: int
    writes_per_s: float


def _exchange(link: socket.socket, commands: str, lines: int) -> list[str]:
    link.sendall(commands.encode())
    with link.makefile() as replies:
        return [replies.readline().strip() for _ in range(lines)]


def _find_primary(sentinels: list[str]) -> str:
    """Return the primary's address. A Sentinel that does not answer is asked last from then on."""
    try:
        with socket.create_connection((sentinels[0], 26379), _TIMEOUT_S) as link:
            return _exchange(link, "SENTINEL get-master-addr-by-name db\r\n", 5)[2]
    except OSError:
        sentinels.append(sentinels.pop(0))
        raise


def run_client(sentinels: list[str]) -> Disruption:
    """Write until standard input is closed."""
    key = f"seen{time.time_ns()}"
    numbers = itertools.count()
    acknowledged = {}

    def find_primary() -> str:
        return _find_primary(sentinels) if sentinels else SERVICE

    def write_to(host: str) -> bool:
        """Return whether the run is over; else the primary may have changed."""
        asked = time.monotonic()
        with socket.create_connection((host, 6379), _TIMEOUT_S) as link:
            while not select.select([sys.stdin], [], [], 0.003)[0]:
                number = next(numbers)
                if _exchange(link, f"{_LOAD}SADD {key} {number}\r\n", 21)[-1] != ":1":
                    return False
                acknowledged[number] = time.monotonic()
                if acknowledged[number] - asked > 0.1:
                    asked = acknowledged[number]
                    with contextlib.suppress(OSError):
                        if find_primary() != host:
                            return False
        return True

    while True:
        with contextlib.suppress(OSError):
            if write_to(host := find_primary()):
                break
        time.sleep(0.01)
    members = subprocess.check_output(["redis-cli", "-h", host, "smembers", key], text=True)
    times = list(acknowledged.values())
    return Disruption(
        max(later - earlier for earlier, later in itertools.pairwise(times)),
        len(acknowledged.keys() - set(map(int, members.split()))),
        21 * len(times) / (times[-1] - times[0]),
    )


class Servers:
    """Three servers with the same settings."""

    sentinels: tuple[str, ...] = ()

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        lab.power_on()
        names = "".join(f"{each.address} {each.name}\n" for each in lab.machines)
        for each in lab.machines:
            each.put("/etc/pcsx/hosts", f"127.0.0.1 localhost\n{names}".encode())
            each.put(f"{PLACE}/redis.conf", SETTINGS.encode())
            each.run(
                "mount --bind /etc/pcsx/hosts /etc/hosts; chmod 755 /var/log /etc/pcsx; "
                f"chown -R redis {PLACE}"
            )

    def begin(self) -> None:
        raise NotImplementedError

    def switch(self, old: Machine) -> None:
        raise NotImplementedError

    def primary(self, replicas: int) -> Machine | None:
        """Return the primary that has at least so many *replicas*."""
        for machine in (machine for machine in self.lab.machines if machine.is_on):
            info = machine.run("redis-cli info replication", check=False).out
            if "role:master" in info and info.count("state=online") >= replicas:
                return machine
        return None

    def disrupt(self, act: Callable[[Machine], object]) -> Disruption:
        """Return what a client sees when the primary suffers *act*."""
        until(lambda: self.primary(2), 120, "two replicas", 1)
        time.sleep(REST_S)
        old = self.primary(2)
        assert old is not None
        words = ["ip", "netns", "exec", self.lab.outside, sys.executable, "-m", __spec__.name]
        with subprocess.Popen(
            [*words, "--client", *self.sentinels], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as client:
            try:
                until(lambda: old.run("redis-cli del key0").out.strip() == "1", 60, "a write", 0.5)
                time.sleep(3)
                act(old)
                time.sleep(6)  # looking for the new primary would take CPU time from its election
                until(lambda: self.primary(1) not in (None, old), 120, "another primary", 1)
                time.sleep(2)
                return Disruption(*json.loads(client.communicate(timeout=60)[0]))
            finally:
                client.kill()

    def measure(self) -> tuple[Disruption, Disruption]:
        """Return the results of a switchover and of a power cut."""
        self.begin()
        return self.disrupt(self.switch), self.disrupt(Machine.power_off)


class Ours(Servers):
    def begin(self) -> None:
        cluster = Cluster(self.lab)
        cluster.form(power=False)
        self.lab.on_boot = lambda _: None  # as under Sentinel, a lost node does not come back
        # The nodes share a kernel, so each would throttle its operations by the load of all.
        cluster.pcsx("property set load-threshold=100000%")
        cluster.fencing()
        cluster.pcsx(
            f"recipe run redis id=db ip={SERVICE} prefix=24 nic=eth0 config={PLACE}/redis.conf "
            "--wait"
        )

    def switch(self, old: Machine) -> None:
        new = next(machine for machine in self.lab.machines if machine is not old)
        old.run(f"{PCSX} resource move db {new.name} --promoted")


class Sentinel(Servers):
    def begin(self) -> None:
        self.sentinels = tuple(each.address for each in self.lab.machines)
        first = self.sentinels[0]
        settings = (
            f"protected-mode no\nsentinel monitor db {first} 6379 2\n"
            f"sentinel down-after-milliseconds db {DETECTION_MS}\n"
            "sentinel failover-timeout db 5000\n"  # or the second failover would be delayed
        )
        for each in self.lab.machines:
            source = "" if each.address == first else f"--replicaof {first} 6379"
            each.spawn(f"redis-server {PLACE}/redis.conf {source}", "redis.log")
        until(lambda: self.primary(2), 120, "two replicas", 1)
        for each in self.lab.machines:
            each.put(f"{PLACE}/sentinel.conf", settings.encode())
            each.spawn(f"redis-server {PLACE}/sentinel.conf --sentinel", "sentinel.log")

    def switch(self, old: Machine) -> None:
        old.run("redis-cli -p 26379 sentinel failover db")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.redis")
    parser.add_argument("--runs", type=int, default=3, help="the table has the medians")
    parser.add_argument("--beside", choices=["Sentinel", *COMMITS], default="Sentinel")
    parser.add_argument("--client", nargs="*", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.client is not None:
        print(json.dumps(run_client(given.client)))
        return

    ours = []
    theirs = []
    is_release = given.beside in COMMITS
    with compiled_release(given.beside) if is_release else contextlib.nullcontext() as tree:
        for _ in range(given.runs):
            with Lab(3) as lab:
                ours.append(Ours(lab).measure())
            print("pcsx", *ours[-1], flush=True)

            with Lab(3) as lab:
                if is_release:
                    lab.environment["PYTHONPATH"] = str(tree)
                theirs.append((Ours if is_release else Sentinel)(lab).measure())
            print(given.beside, *theirs[-1], flush=True)

    rows = [
        (
            name,
            [run[index].outage_s for run in ours],
            given.beside,
            [run[index].outage_s for run in theirs],
            RELEASE_GOAL if is_release else goal,
        )
        for index, (name, goal) in enumerate(GOALS.items())
    ]
    print(compared(rows))
    lost, their_lost = (sum(run[0].lost_writes for run in runs) for runs in (ours, theirs))
    is_met = median(rows[0][1]) <= SWITCHOVER_MAX_S and not lost
    print(
        f"switchovers lost {lost} acknowledged batches ({given.beside}: {their_lost}); "
        f"at most {SWITCHOVER_MAX_S} s and none lost: {'met' if is_met else 'MISSED'}"
    )


if __name__ == "__main__":
    main()
