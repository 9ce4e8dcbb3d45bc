"""The downtime of a program from the recipe `app`: `python -m tests.bench.application [RUNS]`.

Needs root, systemd and keepalived. All settings are the defaults. A client outside the cluster
connects every 5 ms. `--only` selects from these parts:

- crash: `kill -9`, beside the same program under systemd's `Restart=always` on the same machine.
- dependency: the program exits at each start for a minute. The time counts from the end of that.
- watchdog: a power cut with watchdog fencing. The watchdogs are pipes; the wait is the same.
- two-nodes: a power cut under a virtual IP with `requires=nothing`, beside keepalived.
"""

from __future__ import annotations

import argparse
import ast
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from tests.bench.figures import compared, median
from tests.bench.virtual_ip import POWER, downtime_s, measure_keepalived
from tests.live import shop
from tests.live.blows import come_back
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.systemd import SystemdMachine

OUTAGE_S: Final = 60
QUIET_S: Final = 5
"""The pause before a fault, in which the checks that follow a start come to an end."""
CLIENT: Final = """import socket, sys, time
def fetch():
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), 0.2) as server:
            return server.recv(999).decode()
    except OSError:
        return ""
first = fetch()
print(first, flush=True)
while fetch() in ("", first):
    time.sleep(0.005)
print(time.time())
"""
"""Prints the present answer, and then the time at which another process first answers."""


@contextmanager
def _client(lab: Lab, port: int = 8080) -> Iterator[tuple[str, Callable[[], float]]]:
    """Yield the present answer, and a function that waits for a new one and returns its time."""
    words = ["ip", "netns", "exec", lab.outside, sys.executable, "-c", CLIENT, SERVICE, str(port)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, bufsize=0) as client:
        try:
            answer = client.stdout.readline().decode().strip()
            yield answer, lambda: float(client.communicate(timeout=700)[0])
        finally:
            client.kill()


def _recover(cluster: Cluster) -> None:
    """Forget the failures, so that every run starts alike."""
    cluster.pcsx("resource cleanup")
    cluster.settle()
    time.sleep(QUIET_S)


def _format(times: list[float]) -> str:
    return f"{median(times):.2f} s ({min(times):.2f} … {max(times):.2f})"


def _verdict(time_s: float, goal_s: float) -> str:
    return f"goal: at most {goal_s:g} s, {'met' if time_s <= goal_s else 'MISSED'}"


def measure_crash(cluster: Cluster, runs: int) -> None:
    """Print the downtimes after `kill -9`."""

    def kill(port: int) -> float:
        with _client(cluster.lab, port) as (answer, await_return):
            pid = ast.literal_eval(answer)["pid"]
            killed = float(host.run(f"LC_ALL=C; echo $EPOCHREALTIME; kill -9 {pid}").out)
            return await_return() - killed

    host = cluster.holder()
    ours = []
    theirs = []
    host.run(f"systemd-run --unit=peer -p Restart=always -E PORT=8081 {shop.PROGRAM}")
    for _ in range(runs):
        _recover(cluster)
        theirs.append(kill(8081))
        ours.append(kill(8080))
    host.run("systemctl stop peer")
    later_s = median(ours) - median(theirs)
    print(f"kill -9: {_format(ours)}; with Restart=always: {_format(theirs)}")
    print(f"  difference {later_s:+.2f} s; {_verdict(later_s, 0.3)}")


def measure_dependency(cluster: Cluster, runs: int) -> None:
    """Print how long the program stays down after its dependency has returned."""
    times = []
    for _ in range(runs):
        _recover(cluster)
        shop.set_outage(cluster, is_down=True)
        time.sleep(OUTAGE_S)
        with _client(cluster.lab) as (answer, await_return):
            assert not answer, "the program is serving without its dependency"
            returned = time.time()
            shop.set_outage(cluster, is_down=False)
            times.append(await_return() - returned)
    print(f"after a minute without the dependency: {_format(times)}; {_verdict(median(times), 30)}")


def _cut_power(cluster: Cluster) -> tuple[float, float, float, float]:
    """Return the downtime after a power cut, and its three parts."""
    victim = cluster.holder()
    others = [machine for machine in cluster.lab.machines if machine is not victim]
    with _client(cluster.lab) as (_, await_return):
        cut = victim.power_off()
        until(lambda: len(cluster.online(others[0])) == len(others), 60, "the loss", 0.05)
        lost = time.time()
        until(lambda: any(machine.holds(SERVICE) for machine in others), 120, "the takeover")
        moved = time.time()
        serving = await_return()
    come_back(cluster, victim)
    return serving - cut, lost - cut, moved - lost, serving - moved


def measure_watchdog(cluster: Cluster, runs: int) -> None:
    """Print the downtime after a power cut, with its parts."""
    results = []
    for _ in range(runs):
        _recover(cluster)
        results.append(_cut_power(cluster))
    names = (
        "power cut with watchdog fencing",
        "  detecting the failure",
        "  waiting for the watchdog, and adding the virtual IP",
        "  starting the program",
    )
    for name, *times in zip(names, *results, strict=True):
        print(f"{name}: {_format(times)}")


@contextmanager
def _three_nodes() -> Iterator[Cluster]:
    """Yield a cluster with watchdog fencing that is running the program."""
    with Lab(3, SystemdMachine) as lab, ExitStack() as pipes:
        cluster = Cluster(lab)
        shop.install(lab)
        for machine in lab.machines:
            drop_in = b"[Service]\nEnvironment=PCSX_TEST_WATCHDOG=/rig\n"
            machine.put("/etc/systemd/system/pcsx.service.d/watchdog.conf", drop_in)
            share = machine.place / "share"
            (share / "sys/class/watchdog/watchdog0").mkdir(parents=True)
            (share / "sys/class/watchdog/watchdog0/identity").write_text("pipe")
            (share / "dev").mkdir()
            os.mkfifo(share / "dev/watchdog0")
            pipes.callback(os.close, os.open(share / "dev/watchdog0", os.O_RDWR))
        cluster.form()
        cluster.pcsx("stonith watchdog enable")
        cluster.pcsx(f"{shop.RECIPE} --wait")
        print(cluster.pcsx("status --check", check=False).out.strip())
        yield cluster


def measure_two_nodes(runs: int) -> None:
    """Print the downtime of a virtual IP without fencing, beside keepalived's."""
    ours = []
    with Lab(2) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.pcsx("property set stonith-enabled=false")
        cluster.pcsx(f"resource create vip ocf:pcsx:virtual-ip ip={SERVICE} meta requires=nothing")
        for _ in range(runs):
            _recover(cluster)
            victim = cluster.holder()
            ours.append(downtime_s(lab, Machine.power_off))
            come_back(cluster, victim)
    theirs = measure_keepalived(2, 1.0, runs, nodes=2)[POWER]
    print(compared([("two nodes: power cut", ours, "keepalived", theirs, 1.1)]))


def main() -> None:
    """Measure the selected parts."""
    parts = {"crash": measure_crash, "dependency": measure_dependency, "watchdog": measure_watchdog}
    names = [*parts, "two-nodes"]
    parser = argparse.ArgumentParser(prog="python -m tests.bench.application")
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--only", nargs="+", choices=names, default=names)
    given = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("this benchmark runs real nodes, which needs root")
    if selected := [measure for name, measure in parts.items() if name in given.only]:
        with _three_nodes() as cluster:
            for measure in selected:
                measure(cluster, given.runs)
    if "two-nodes" in given.only:
        measure_two_nodes(given.runs)


if __name__ == "__main__":
    main()
