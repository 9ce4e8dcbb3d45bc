"""The memory of an idle node and of a witness: `python -m tests.bench.memory`. Needs root.

Two nodes in namespaces run a virtual IP and nginx, and have a fence device and a witness. Only
the processes of pcsx are counted.
"""

import contextlib
import re
import time
from pathlib import Path

from tabulate import tabulate

from tests.live.lab import Machine
from tests.live.witness_support import pair_with_witness

IDLE_S = 60


def megabytes(machine: Machine, measure: str) -> float:
    """Return the total of *measure*, `Pss` or `Rss`, over the processes of pcsx on *machine*."""
    total_kb = 0
    for pid, command in machine.processes().items():
        if command.startswith("nginx"):
            continue

        # A monitor's process may have ended since it was listed.
        with contextlib.suppress(OSError):
            text = Path(f"/proc/{pid}/smaps_rollup").read_text()
            total_kb += sum(map(int, re.findall(rf"^{measure}:\s+(\d+)", text, re.M)))

    return total_kb / 1024


def main() -> None:
    with pair_with_witness() as (cluster, witness):
        time.sleep(IDLE_S)

        machines = {"DC": cluster.dc(), "witness": witness}
        rows = [
            (role, megabytes(machine, "Pss"), megabytes(machine, "Rss"))
            for role, machine in machines.items()
        ]

    print(tabulate(rows, ("", "PSS, MB", "RSS, MB"), floatfmt=".0f"))


if __name__ == "__main__":
    main()
