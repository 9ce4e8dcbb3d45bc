"""The time of `pcsx apply` with many applications: `python -m tests.bench.apply [RUNS] [--live]`.

By default it works on a CIB file. With `--live` it needs root and systemd, and uses a cluster of
three nodes in namespaces, where each application runs `sleep`. `--counts` selects the sizes.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tabulate import tabulate

from pcsx.cib.new_cluster import first_document
from tests.bench.figures import Figure, median
lazy from tests.live.cluster import Cluster
lazy from tests.live.lab import Lab
lazy from tests.live.systemd import SystemdMachine

GOALS_S: Final = {"unchanged": 1.0, "one value": 2.0}
"""For 100 applications. Ten times as many may take `GROWTH_MAX` times as long."""
GROWTH_MAX: Final = 12

type Apply = Callable[[str], object]
"""Applies the file with this text."""


def format_file(count: int, seconds: int, *, has_addresses: bool) -> str:
    """Return a file with *count* applications, of which the first sleeps for *seconds*."""
    tables = []
    for number in range(count):
        lines = [f"[app.shop{number}]", f'command = "/bin/sleep {99_999 if number else seconds}"']
        if has_addresses:
            lines += [f'ip = "10.1.{number // 250}.{number % 250 + 1}"', "port = 8080"]
        tables.append("\n".join([*lines, 'data = "none"', ""]))
    return "\n".join(tables)


@contextmanager
def _on_a_file() -> Iterator[Apply]:
    with tempfile.TemporaryDirectory() as place:
        cib = Path(place, "cib.xml")
        cib.write_bytes(first_document("b", "u", [("1", "n1"), ("2", "n2")]).to_bytes())
        words = [sys.executable, "-m", "pcsx", "-f", str(cib), "apply", "-"]
        environment = os.environ | {"PCSX_STATE": place}

        def apply(text: str) -> None:
            subprocess.run(
                words, input=text, env=environment, text=True, capture_output=True, check=True
            )

        yield apply


@contextmanager
def _in_a_cluster() -> Iterator[Apply]:
    with Lab(3, SystemdMachine) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.fencing()
        machine = lab.machines[0]

        def apply(text: str) -> None:
            machine.put("/root/apps.toml", text.encode())
            cluster.pcsx("apply /root/apps.toml", machine)

        yield apply


def measure(apply: Apply, count: int, runs: int, *, is_live: bool) -> dict[str, Figure]:
    figures = {name: Figure() for name in ("first", *GOALS_S)}

    def take(name: str, seconds: int) -> None:
        text = format_file(count, seconds, has_addresses=not is_live)
        figures[name].take(lambda: apply(text))

    take("first", 100_000)
    for run in range(runs):
        take("unchanged", 100_000 + run)
        take("one value", 100_001 + run)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--live", action="store_true")
    parser.add_argument("--counts", type=int, nargs="+", default=[100, 1000])
    options = parser.parse_args()

    results = {}
    for count in options.counts:
        with _in_a_cluster() if options.live else _on_a_file() as apply:
            results[count] = measure(apply, count, options.runs, is_live=options.live)

    rows = []
    for count, figures in results.items():
        for name, figure in figures.items():
            goal_s = GOALS_S.get(name) if count == 100 else None
            if name in GOALS_S and count == 1000 and 100 in results:
                goal_s = GROWTH_MAX * median(results[100][name].wall)

            wall_s = median(figure.wall)
            verdict = "" if goal_s is None else "met" if wall_s <= goal_s else "MISSED"
            rows.append((count, name, wall_s, median(figure.cpu), goal_s, verdict))

    headers = ("applications", "apply", "seconds", "CPU", "at most", "")
    print(tabulate(rows, headers, floatfmt=".2f"))
    print(f"load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
