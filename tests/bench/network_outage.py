"""PostgreSQL's return after an outage of the whole network: `python -m tests.bench.network_outage`.

Needs root. Three nodes in namespaces have watchdog fencing, and their watchdogs are plain files.
tests/machines/test_network_outage.py has real watchdogs, but its machines are many times slower.
"""

import argparse
import time
from statistics import median
from typing import Final

from tabulate import tabulate

from tests.bench.postgresql import Ours
from tests.live.cluster import Cluster
from tests.live.lab import Lab, until

OUTAGES_S: Final = (5, 15)
"""A shorter outage stops nothing, and a longer one ends in the same way."""
WATCHDOG: Final = "/var/log/watchdog"
REST_S: Final = 5


class WithWatchdogs(Ours):
    """The recipe in a cluster without fence devices."""

    def __init__(self, lab: Lab) -> None:
        lab.environment |= {"PCSX_TEST_WATCHDOG": "1", "PCSX_WATCHDOG": WATCHDOG}
        super().__init__(lab)
        for machine in lab.machines:
            machine.run(f"touch {WATCHDOG}")

    def enable_fencing(self, cluster: Cluster) -> None:
        cluster.pcsx("stonith watchdog enable")

    def measure_return_s(self, outage_s: int) -> float:
        """Return how long after the network a restarted server commits a write."""
        self.wait_for_replicas()
        time.sleep(REST_S)
        write = "INSERT INTO t VALUES (1) RETURNING pg_postmaster_start_time()"
        self.ask(self.first, "CREATE TABLE IF NOT EXISTS t (n int)")
        old_server = self.ask(self.first, write)

        self.lab.partition(*([machine] for machine in self.lab.machines))
        time.sleep(outage_s)
        self.lab.partition()

        began = time.monotonic()
        until(lambda: self.ask(self.first, write) not in (None, old_server), 60, "a write", 0.1)
        return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.network_outage")
    parser.add_argument("runs", type=int, nargs="?", default=3)
    runs = parser.parse_args().runs

    rows = []
    with Lab(3) as lab:
        servers = WithWatchdogs(lab)
        servers.begin()
        for outage_s in OUTAGES_S:
            times_s = [servers.measure_return_s(outage_s) for _ in range(runs)]
            rows.append((outage_s, median(times_s), max(times_s), "at most 10"))

    print(tabulate(rows, ("outage, s", "median, s", "longest, s", "goal"), floatfmt=".1f"))


if __name__ == "__main__":
    main()
