"""What checks gain and cost, with real nginx: `sudo python -m tests.bench.checks [SECONDS]`.

The cost is the processor time of a node's checker and of its daemon's increase, with the agents
that they ran, and without nginx.
"""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path

from tests.live import checked
from tests.live.cluster import Cluster
from tests.live.lab import Lab, Machine

COUNT = 50


def share_of_a_core(machine: Machine, seconds: float) -> float:
    """Return the percent of a core that pcsx's processes on *machine* use in *seconds*."""

    def used_s() -> float:
        own = (pid for pid, line in machine.processes().items() if not line.startswith("nginx"))
        stats = (Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split() for pid in own)
        return sum(sum(map(int, fields[11:15])) for fields in stats) / os.sysconf("SC_CLK_TCK")

    before = used_s()
    time.sleep(seconds)
    return (used_s() - before) / seconds * 100


def main(seconds: float) -> None:
    """Measure and print."""
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form()
        checked.serve(cluster)
        machine = checked.holder(cluster)
        time.sleep(5)
        without = share_of_a_core(machine, seconds)
        checks = " ".join(f"pcsx-check-{n}={checked.PAGE}{n}" for n in range(COUNT))
        cluster.pcsx(f"resource meta web {checks} --wait=120")
        time.sleep(5)
        cost = share_of_a_core(machine, seconds) - without
        print(
            f"{COUNT} checks by HTTP: {cost:.2f} % of a core (at most 2), on top of {without:.2f} %"
        )
        cluster.pcsx("resource check remove web --all")
        cluster.pcsx(f"resource check add web {checked.PAGE} --wait=120")
        away_s, stop_s = checked.freeze(cluster)
        print(f"frozen nginx: {away_s - stop_s:.2f} s (at most 8), and {stop_s:.2f} s for its stop")
        cluster.pcsx("resource cleanup web --wait=120")
        cluster.pcsx("resource check add vip link:eth1 --wait=120")
        print(f"pulled cable: {checked.pull(cluster)[1]:.2f} s (at most 5)")


if __name__ == "__main__":
    main(float(sys.argv[1]) if sys.argv[1:] else 30)
