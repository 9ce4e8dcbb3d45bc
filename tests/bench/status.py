"""The cost of `pcsx status` with 5 nodes and 40 resources: `python -m tests.bench.status [RUNS]`.

Needs root. Prints the wall time of the installed program in a node's namespaces, less that of
`true` there, and the number of lines on a terminal. Goals: 0.10 s and 12 lines.
"""

import sys
import tempfile
from pathlib import Path
from typing import Final

from tests.bench.figures import Figure, median
from tests.bench.installed import install
from tests.live.cluster import Cluster
from tests.live.lab import Lab, until

NODES: Final = 5
RESOURCES: Final = 40


def main(runs: int) -> None:
    """Measure and print."""
    with tempfile.TemporaryDirectory(prefix="pcsx-installed-") as place, Lab(NODES) as lab:
        program = install(Path(place))
        cluster = Cluster(lab)
        cluster.form(gently=True)
        cluster.fencing()
        node = lab.machines[0]
        count = RESOURCES - 1  # and the fence device
        text = "".join(
            f"primitive s{n} ocf:pacemaker:Dummy op monitor interval=60s\n" for n in range(count)
        )
        node.put("/etc/pcsx/forty.crm", text.encode())
        cluster.pcsx("configure load update /etc/pcsx/forty.crm")
        until(lambda: _running(cluster) == RESOURCES, 90, "all run")
        ours = Figure()
        nothing = Figure()
        for _ in range(runs):
            ours.take(lambda: node.run(f"PYTHONPATH= exec {program} status"))
            nothing.take(lambda: node.run("exec true"))
        shown = node.run(f"PYTHONPATH= script -qec '{program} status' /dev/null").out
        cost = median(ours.wall) - median(nothing.wall)
        print(shown)
        print(f"pcsx status: {cost:.3f} s (goal: 0.10), {len(shown.splitlines())} lines (goal: 12)")


def _running(cluster: Cluster) -> int:
    return sum(bool(one["nodes"]) for one in cluster.status().get("resources", []))


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 15)
