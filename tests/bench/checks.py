"""The gain and cost of checks, with real nginx: `sudo python -m tests.bench.checks [SECONDS]`.

The cost is the processor time of a node's checker, and the increase in that of its daemon. The
agents that the daemon runs are left out: nginx's own monitor varies by more than the checks cost.
"""

import sys
import time
from pathlib import Path

from tests.live import checked
from tests.live.cluster import Cluster
from tests.live.lab import Lab, Machine

COUNT = 50


def shares_of_a_core(machine: Machine, seconds: float) -> list[float]:
    """Return the percent of a core that the checker and the daemon on *machine* use."""

    def used_s(word: str) -> float:
        own = (pid for pid, line in machine.processes().items() if word in line)
        tasks = (task for pid in own for task in Path(f"/proc/{pid}/task").glob("*/schedstat"))
        return sum(int(task.read_text().split()[0]) for task in tasks) / 1e9

    before = {word: used_s(word) for word in ("pcsx.checker", "pcsx daemon")}
    time.sleep(seconds)
    return [(used_s(word) - old) / seconds * 100 for word, old in before.items()]


def main(seconds: float) -> None:
    """Measure and print."""
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form()
        checked.serve(cluster)
        machine = checked.holder(cluster)
        time.sleep(5)
        _, without = shares_of_a_core(machine, seconds)
        checks = " ".join(f"pcsx-check-{n}={checked.PAGE}{n}" for n in range(COUNT))
        cluster.pcsx(f"resource meta web {checks} --wait=120")
        time.sleep(5)
        checker, daemon = shares_of_a_core(machine, seconds)
        print(
            f"{COUNT} checks by HTTP: {checker + daemon - without:.2f} % of a core (at most 2): "
            f"checker {checker:.2f} %, daemon from {without:.2f} to {daemon:.2f} %"
        )
        cluster.pcsx("resource check remove web --all")
        cluster.pcsx(f"resource check add web {checked.PAGE} timeout=1s --wait=120")
        away_s, stop_s = checked.freeze(cluster)
        print(f"frozen nginx: {away_s - stop_s:.2f} s (at most 8), and {stop_s:.2f} s for its stop")
        cluster.pcsx("resource cleanup web --wait=120")
        cluster.pcsx("resource check add vip link:eth1 --wait=120")
        print(f"pulled cable: {checked.pull(cluster)[1]:.2f} s (at most 5)")


if __name__ == "__main__":
    main(float(sys.argv[1]) if sys.argv[1:] else 30)
