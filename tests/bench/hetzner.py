"""Failovers and idle requests on the stand-in for Hetzner Cloud: `python -m tests.bench.hetzner`.

Needs root and systemd. An outside client connects every 5 ms, and the API answers at once.

- failover: a power cut under `recipe app` on two nodes, with ARP and the lab's fence device, with a
  floating IP, and with an alias IP. The failed node is never the DC.
- idle: the requests of three nodes with two addresses in `--minutes`, scaled to an hour. Less than
  an hour misses the hourly queries, which are 9 for each node.
"""

import argparse
import os
import subprocess
import sys
import time
from collections import Counter
from statistics import median
from typing import Final

from tests.bench.application import CLIENT, QUIET_S
from tests.live import shop
from tests.live.cluster import SERVICE, Cluster
from tests.live.hetzner import FLOATING_IPS, HetznerLab, set_up, start_daemons
from tests.live.lab import Lab
from tests.live.systemd import SystemdMachine

_CLIENT: Final = CLIENT.replace("first = fetch()", "while not (first := fetch()): pass")
"""On a busy machine, the first request may time out."""


def _add_shop(cluster: Cluster, ip: str) -> None:
    cluster.pcsx(f"recipe app shop command={shop.PROGRAM} ip={ip} port=8080 --wait=120")


def _measure_failover(cluster: Cluster, ip: str) -> float:
    """Return the seconds from a power cut until another process answers the client."""
    lab = cluster.lab
    survivor = cluster.dc()
    victim = next(machine for machine in lab.machines if machine is not survivor)
    if not victim.holds(ip):
        cluster.pcsx(f"resource move shop {victim.name} --wait=120")
    cluster.settle()
    time.sleep(QUIET_S)

    words = ["ip", "netns", "exec", lab.outside, sys.executable, "-c", _CLIENT, ip, "8080"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, bufsize=0) as client:
        try:
            client.stdout.readline()
            cut_s = victim.power_off()
            back_s = float(client.communicate(timeout=300)[0])
        finally:
            client.kill()

    victim.power_on()
    cluster.start(victim)
    cluster.wait_online(2, 120, survivor)
    return back_s - cut_s


def _report(name: str, cluster: Cluster, ip: str, runs: int) -> None:
    cluster.lab.comes_back = False
    _add_shop(cluster, ip)
    times = [_measure_failover(cluster, ip) for _ in range(runs)]
    figures = " ".join(f"{seconds:.2f}" for seconds in times)
    print(f"{name}: {median(times):.2f} s ({figures}), load {os.getloadavg()[0]:.1f}", flush=True)


def compare_failovers(runs: int) -> None:
    with Lab(2, SystemdMachine) as lab:
        cluster = Cluster(lab)
        shop.install(lab)
        agent = (lab.agents / "fence_pcsx_lab").read_bytes()
        for machine in lab.machines:
            machine.put("/usr/sbin/fence_pcsx_lab", agent, 0o755)
            (machine.place / "share").mkdir()
            (machine.place / "share/power").hardlink_to(lab.place / "power")
        cluster.form("vm")
        cluster.pcsx("property set load-threshold=100000%")
        cluster.pcsx("stonith create power fence_pcsx_lab sockets=/rig/power pcmk_host_list=n1,n2")
        _report("ARP and a fence device", cluster, SERVICE, runs)

    with HetznerLab(2) as lab:
        cluster = start_daemons(lab)
        set_up(cluster, lab.machines)
        _report("floating IP", cluster, FLOATING_IPS[0], runs)
        cluster.pcsx("resource delete shop --wait=120")
        _report("alias IP", cluster, SERVICE, runs)


def count_idle_requests(minutes: float) -> None:
    with HetznerLab(3) as lab:
        cluster = start_daemons(lab)
        set_up(cluster, lab.machines)
        _add_shop(cluster, f"{FLOATING_IPS[0]},{SERVICE}")
        time.sleep(90)  # until each node's power state has been read

        before = len(lab.cloud.requests)
        time.sleep(minutes * 60)
        requests = Counter(f"{method} {path}" for _, method, path in lab.cloud.requests[before:])

    for request, count in requests.most_common():
        print(f"{count:5} {request}")
    print(f"idle: {requests.total() * 60 / minutes:.0f} requests an hour")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", nargs="?", type=int, default=3)
    parser.add_argument("--only", choices=("failover", "idle"))
    parser.add_argument("--minutes", type=float, default=60)
    options = parser.parse_args()

    if options.only != "idle":
        compare_failovers(options.runs)
    if options.only != "failover":
        count_idle_requests(options.minutes)


if __name__ == "__main__":
    main()
