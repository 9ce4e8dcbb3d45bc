"""A Compose stack's planned move, beside Compose's own stop and start.

Run `python -m tests.bench.containers [RUNS]` as root. The machines are namespaces with Debian 13,
and the stack is a web server with a database. The time counts from the first command until a client
outside the cluster gets an answer again, and the downtime from the last answer before that.
Run it on an idle machine. Each move starts several processes, which a busy one slows unevenly.
"""

import contextlib
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Final, NamedTuple

from tests.machines.cluster import WEB, Cluster
from tests.machines.container_support import FILE, container_cluster, install_engine
from tests.machines.rig import until

COMPOSE: Final = {"docker": f"docker compose -f {FILE}", "podman": f"podman-compose -f {FILE}"}
QUIET_S: Final = 8
"""The pause before each run, in which the checks that follow a start come to an end."""
LIMIT_S: Final = 120


class Timing(NamedTuple):
    total_s: float
    downtime_s: float


def is_answering(cluster: Cluster, address: str) -> bool:
    with contextlib.suppress(OSError), cluster.machines.connect(address, 80, 0.1) as client:
        client.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
        return b" 200 " in client.recv(64)
    return False


def measure(cluster: Cluster, command: str, old: str, new: str) -> Timing:
    """Run *command*, which stops the stack on the node *old* and starts it on *new*."""
    time.sleep(QUIET_S)
    address = cluster.machines.address
    target = address(new) if old == new else WEB

    with ThreadPoolExecutor() as threads:
        began_s = time.monotonic()
        running = threads.submit(cluster.run, command)

        # Under load, a running server may miss two or three requests, but never ten.
        misses = 0
        last_answer_s = began_s
        while misses < 10:
            misses += 1
            if is_answering(cluster, address(old)):
                misses = 0
                last_answer_s = time.monotonic()
            assert time.monotonic() < began_s + LIMIT_S, running.result()
            time.sleep(0.01)

        until(lambda: is_answering(cluster, target), LIMIT_S, "the stack answers", 0.02)
        ended_s = time.monotonic()
        running.result()
    return Timing(ended_s - began_s, ended_s - last_answer_s)


def compare(cluster: Cluster, engine: str, runs: int) -> None:
    install_engine(cluster.machines, engine)
    compose = COMPOSE[engine]

    cluster.run(f"{compose} up -d")
    own = [measure(cluster, f"{compose} stop && {compose} up -d", "n1", "n1") for _ in range(runs)]

    values = f"compose={FILE} engine={engine} data=none ip={WEB} port=80"
    cluster.run(f"pcsx recipe app shop {values} --wait={LIMIT_S}")

    # Compose's own runs have only restarted containers, so each node creates its own beforehand.
    cluster.run("pcsx resource move shop n2 && pcsx resource move shop n1")

    moves = []
    for _ in range(runs):
        old = cluster.place("shop-server")
        new = "n2" if old == "n1" else "n1"
        moves.append(measure(cluster, f"pcsx resource move shop {new}", old, new))
    cluster.run("pcsx resource delete shop --wait")

    print(f"{engine}, medians of {runs}, load average {os.getloadavg()[0]:.1f}:")
    for name, timings in (("Compose's stop and up", own), ("pcsx resource move", moves)):
        total_s, downtime_s = map(median, zip(*timings, strict=True))
        details = ", ".join(f"{timing.total_s:.2f}" for timing in timings)
        print(f"  {name:22} {total_s:.2f} s ({details}), downtime {downtime_s:.2f} s", flush=True)


def main() -> None:
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    with container_cluster("bench-stack", is_light=True, count=2) as cluster:
        for engine in COMPOSE:
            compare(cluster, engine, runs)


if __name__ == "__main__":
    main()
