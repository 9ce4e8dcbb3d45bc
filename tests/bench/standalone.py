"""The CPU time of commands from the standalone binary, beside an installed package.

sudo python -m tests.bench.standalone dist/pcsx
"""

import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path

from tests.bench.figures import Figure, median
from tests.bench.installed import install
from tests.live.cluster import Cluster
from tests.live.lab import Lab

RUNS = 21


def main(binary: Path) -> None:
    """Measure and print."""
    print(f"size: {binary.stat().st_size / 1e6:.1f} MB (goal: at most 70)")
    with tempfile.TemporaryDirectory(prefix="pcsx-installed-") as place, Lab(1) as lab:
        link = Path(place, "pcsx")  # the fast paths depend on the name that it is installed under
        link.symlink_to(binary.resolve())
        programs = (str(link), install(Path(place)))
        cluster = Cluster(lab)
        cluster.form()
        cluster.pcsx("property set stonith-enabled=false")
        cluster.pcsx("resource create shop ocf:pcsx:dummy --wait")
        socket = lab.machines[0].path("/run/pcsx/pcsx.sock")
        environment = {"PCSX_SOCKET": str(socket), "PCSX_CACHE": f"{place}/cache"}
        run = partial(subprocess.check_output, env=environment)
        for command in ("status", "resource config"):
            figures = {program: Figure() for program in programs}
            for _ in range(RUNS):
                for program, figure in figures.items():
                    figure.take(partial(run, [program, *command.split()]))
            standalone, package = (median(figure.cpu) * 1000 for figure in figures.values())
            print(
                f"pcsx {command}: {standalone:.0f} ms, and {package:.0f} ms from the package; "
                f"ratio {standalone / package:.2f} (goal: at most 1.5)"
            )


if __name__ == "__main__":
    main(Path(sys.argv[1]))
