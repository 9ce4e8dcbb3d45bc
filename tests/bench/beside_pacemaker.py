"""Advice on a Pacemaker cluster: `cluster check` against crm_simulate, and `why --moved`.

    python -m tests.bench.beside_pacemaker [RUNS | large]

The cluster has 16 nodes and 200 resources. The move is the 20th newest of 4,000 scheduler inputs.
With `large`, it only measures one `status --check` for 32 nodes and 1,000 resources.
"""

import bz2
import resource
import subprocess
import sys
import tempfile
from pathlib import Path

from pcsx.cib.document import Cib
from pcsx.shell.output.running import read_now
from tests.bench.figures import Figure, compared, median
from tests.bench.generate_cib import make_cib
from tests.shell.pacemaker.cibs import NOON_S, replay

NODES = 16
RESOURCES = 200
INPUTS = 4000
AGE = 20
PCSX = (sys.executable, "-m", "pcsx")


def run(*words: object, expected: str) -> None:
    process = subprocess.run([*map(str, words)], capture_output=True, text=True, check=False)
    assert expected in process.stdout, process.stdout + process.stderr


def write_inputs(directory: Path, cib: Cib) -> str:
    """Store the inputs, and return a resource that has moved."""
    node = read_now(cib).nodes[0]
    time_s = NOON_S + 60 * (INPUTS - AGE)
    states = (cib, *replay(cib, time_s, attributes=(f"standby=on@{node.name}",)))
    # Streams can be joined, so the large part is compressed only once for each state.
    bodies = [bz2.compress(state.packed().partition(b"<cib")[2]) for state in states]
    for number in range(INPUTS):
        head = bz2.compress(b'<cib execution-date="%d"' % (NOON_S + 60 * number), 1)
        body = bodies[(number >= INPUTS - AGE) + (number > INPUTS - AGE)]
        (directory / f"pe-input-{number}.bz2").write_bytes(head + body)
    return next(rsc.id for rsc in node.running if rsc.parent is None and not rsc.is_fence_device)


def main(runs: int) -> None:
    cib = Cib.from_bytes(make_cib(NODES, RESOURCES, "stable", 1).encode())
    names = [node.name for node in read_now(cib).nodes]
    ours = Figure()
    theirs = Figure()
    search = Figure()
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "stable.xml")
        file.write_bytes(cib.to_bytes())
        id = write_inputs(Path(directory), cib)
        simulate = ("/usr/sbin/crm_simulate", "-x", file, "--run", "--node-fail")
        for _ in range(runs):
            ours.take(lambda: run(*PCSX, "-f", file, "cluster", "check", expected=" fails, "))
            theirs.take(lambda: [run(*simulate, name, expected="Fence") for name in names])
            search.take(
                lambda: run(*PCSX, "-f", directory, "why", "--moved", id, expected="to move")
            )
    rows = [
        ("cluster check, s", ours.wall, f"{NODES} x crm_simulate", theirs.wall, 0.5),
        ("cluster check, CPU s", ours.cpu, f"{NODES} x crm_simulate", theirs.cpu, 0.5),
    ]
    print(compared(rows))
    print(f"why --moved: {median(search.wall):.2f} s, CPU {median(search.cpu):.2f} s (goal: 5 s)")


def measure_large() -> None:
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "large.xml")
        file.write_text(make_cib(32, 1000, "stable", 1))
        run(*PCSX, "--pacemaker", "-f", file, "status", "--check", expected="tolerates")

    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"CPU {usage.ru_utime + usage.ru_stime:.1f} s, {usage.ru_maxrss >> 10} MiB")


if __name__ == "__main__":
    if sys.argv[1:] == ["large"]:
        measure_large()
    else:
        main(int(sys.argv[1]) if sys.argv[1:] else 3)
