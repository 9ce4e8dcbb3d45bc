"""The peers' cluster, and its figures, for benchmarks of both in one run."""

import json
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.peers import bench


def absent() -> str:
    """Return why the peers cannot be run here, or nothing."""
    return "" if os.geteuid() == 0 else "the peers' cluster needs root"


@contextmanager
def pacemaker(count: int, setting: str = "default") -> Iterator[Any]:
    """Give Corosync and Pacemaker on *count* nodes with fencing and a group, and end them."""
    lab, peer, formed_s = bench.cluster(count, setting)
    peer.formed_s = formed_s
    try:
        yield peer
    finally:
        lab.__exit__()


def measured(section: str, *words: str) -> dict[str, list[float]]:
    """Measure a section of `tests/peers/bench.py`; return each metric's values."""
    with tempfile.NamedTemporaryFile() as results:
        bench.OUT = results.name
        try:
            getattr(bench, section)(*words)
        except Exception as error:  # its figure is left out, and the table says so
            print(f"  the peers' {section} {' '.join(words)} broke off: {error!r}", flush=True)
        rows = [json.loads(line) for line in Path(results.name).read_text().splitlines()]
    found: dict[str, list[float]] = {}
    for row in rows:
        found.setdefault(_named(row), []).extend(row["values"])
    return found


def _named(row: dict[str, Any]) -> str:
    again = "again: " if "second start" in row["setting"] else ""
    return f"{again}{row['metric']}"
