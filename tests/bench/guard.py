"""What the change guard adds to `resource update`: `python -m tests.bench.guard [RUNS]`.

It needs root. The command of this tree and that of the last commit without the guard take turns on
one cluster of three nodes. The goal is at most 0.5 s more for a running resource.
"""

import compileall
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Final

from tests.bench.installed import install
from tests.live.cluster import Cluster
from tests.live.lab import Lab

UNGUARDED: Final = "422c099b"
UPDATES: Final = {
    "running": "resource update vip cidr_netmask={}",
    "stopped": "resource update spare fake={}",
}


def _install_unguarded(place: Path) -> str:
    program = install(place)
    site = next((place / "lib").glob("python*")) / "site-packages"
    shutil.rmtree(site / "pcsx")
    archive = subprocess.run(["git", "archive", UNGUARDED, "pcsx"], capture_output=True, check=True)
    subprocess.run(["tar", "-x", "-C", site], input=archive.stdout, check=True)
    compileall.compile_dir(site / "pcsx", quiet=1)
    return program


def _node_cpu_s(lab: Lab) -> float:
    """Return the CPU time of the processes on all nodes, and of their children that have exited."""
    ticks = "cat /proc/[0-9]*/stat 2>/dev/null | awk '{n += $14 + $15 + $16 + $17} END {print n}'"
    return sum(int(machine.run(ticks).out) for machine in lab.machines) / os.sysconf("SC_CLK_TCK")


def _timed(lab: Lab, command: str) -> tuple[float, float, float]:
    """Run *command* on the first node; return its wall time, and the CPU of client and nodes."""
    cpu_s = _node_cpu_s(lab)
    began = time.monotonic()
    script = f"TIMEFORMAT='%U %S'; time PYTHONPATH= {command} 2>/dev/null"
    printed = lab.machines[0].run(f'bash -c "{script}" 2>&1').out
    wall_s = time.monotonic() - began
    time.sleep(4)  # the restart, and the readiness checks that follow each change
    return wall_s, sum(map(float, printed.split()[-2:])), _node_cpu_s(lab) - cpu_s


def main(runs: int) -> None:
    """Measure, and print the medians."""
    with tempfile.TemporaryDirectory(prefix="pcsx-installed-") as place, Lab(3) as lab:
        programs = _install_unguarded(Path(place, "old")), install(Path(place, "new"))
        cluster = Cluster(lab)
        cluster.form()
        cluster.fencing()
        cluster.pcsx("resource create vip ocf:heartbeat:IPaddr2 ip=10.79.0.200 --group g")
        cluster.pcsx("resource create app ocf:pacemaker:Dummy --group g")
        cluster.pcsx("resource create spare ocf:pacemaker:Dummy --disabled")
        for name, update in UPDATES.items():
            times: dict[str, list[tuple[float, ...]]] = {program: [] for program in programs}
            for _ in range(runs):
                for value, program in enumerate(programs, 24):
                    cluster.settle()
                    times[program].append(_timed(lab, f"{program} {update.format(value)}"))
            for index, unit in enumerate(("wall", "client CPU", "nodes' CPU")):
                old, new = (median(run[index] for run in times[program]) for program in programs)
                print(f"{name}, {unit}: {old:.2f} s unguarded, {new:.2f} s guarded")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 7)
