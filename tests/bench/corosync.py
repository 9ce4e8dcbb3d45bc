"""Corosync alone in the peers' lab, and pcsx in its place, for programs of libcpg."""

import json
import select
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.live.cluster import PCSX, Cluster
from tests.live.lab import Lab, until
from tests.peers import bench

Enter = Callable[[list[str]], list[str]]
"""Makes a command one that runs inside of a node."""

CPG = Path(__file__).with_name("cpg.py")
FORMED_S = 120.0


@contextmanager
def ring(count: int, setting: str = "default") -> Iterator[Any]:
    """Give a ring of *count* nodes that has formed: Corosync without what runs on it."""
    with bench.Lab(count, bench.LAB_NAME) as lab:
        peer = bench.Peer(lab, bench.TUNING[setting])
        peer.power_on()
        began = time.time()
        for node in lab.nodes:
            node.spawn("exec corosync -f", "daemons.log")
        _wait_for_view(peer, lab.nodes, began, count, FORMED_S)
        yield peer


def new_views(count: int, runs: int, setting: str) -> list[float]:
    """Return how long it took, each time, from a node's power cut to a view at all others."""
    took = []
    with ring(count, setting) as peer:
        for run in range(runs):
            time.sleep(2)
            *rest, victim = peer.nodes
            cut = victim.power_off()
            took.append(_wait_for_view(peer, rest, cut, count - 1, 90) - cut)
            if run + 1 < runs:
                began = time.time()
                victim.power_on()
                victim.spawn("exec corosync -f", "daemons.log")
                _wait_for_view(peer, peer.nodes, began, count, FORMED_S)
    return took


@contextmanager
def bridged_ring(count: int) -> Iterator[tuple[list[Enter], list[str]]]:
    """Give a ring of pcsx whose bridges serve libcpg: the way into each node, and its socket."""
    with Lab(count) as lab:
        Cluster(lab).form()
        for machine in lab.machines:
            machine.spawn(f"{PCSX} corosync", "bridge.log")
        for machine in lab.machines:
            until(machine.path("/run/pcsx/corosync.json").exists, 60, "the bridge serves")
        entries = [
            lambda words, machine=machine: machine._inside(shlex.join(words))
            for machine in lab.machines
        ]
        yield entries, [str(machine.path("/run/pcsx/pcsx.sock")) for machine in lab.machines]


def send_all(nodes: Sequence[Enter], seconds: float, size: int, window: int) -> list[list[float]]:
    """Have a client of libcpg on each of *nodes* say messages; return as `ring._run`."""
    words = [sys.executable, str(CPG), f"{seconds}", f"{size}", f"{window}"]
    pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    clients = [subprocess.Popen(enter(words), **pipes) for enter in nodes]
    for _ in ("joined", "done"):
        for client in clients:
            if not select.select([client.stdout], [], [], seconds + 60)[0]:
                raise TimeoutError("a client of libcpg does not go on")
            client.stdout.readline()
        for client in clients:
            client.stdin.write(b"\n")
    return [json.loads(client.communicate(timeout=seconds + 60)[0]) for client in clients]


def _wait_for_view(peer: Any, nodes: Any, since: float, count: int, within_s: float) -> float:
    """Return when the last of *nodes* wrote down that it is in a view of *count* members."""

    def seen() -> Any:
        found = peer.logs(nodes, "corosync", since, rf"Members\[{count}\]")
        return bench.last_of_each(found, len(nodes))

    moment, _ = bench.wait_for(seen, within_s, 0.1, f"Corosync in a view of {count}")
    return float(moment)
