"""The cost of remote nodes: `python -m tests.sim.remotes.scale [--remotes N] [--nodes N]`.

Whole daemons run in one process under simulated time, and send each other real bytes. Sealing is
replaced by a cheap checksum. Processor time is that of the daemons' steps alone, without the
simulator. Memory is that of all daemons together, divided by the number of remote nodes.
"""

import argparse
import gc
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tabulate import tabulate

from pcsx.daemon import effects as out
from tests.sim.chaos import RESOURCES
from tests.sim.machine import Machine
from tests.sim.remotes.world import CONNECTION, RemoteCluster, append_to


class Measured(RemoteCluster):
    """A cluster that notes what its daemons cost, by kind of node."""

    def __init__(self, *words: Any, **more: Any) -> None:
        self.cpu_s: Counter[str] = Counter()
        self.sent: Counter[str] = Counter()
        self.bytes: Counter[str] = Counter()
        super().__init__(*words, **more)

    def kind(self, machine: Machine) -> str:
        return "remote node" if machine.id in self.credentials else "cluster node"

    def _step_node(self, machine: Machine, event: Any) -> None:
        began = time.process_time()
        kind = self.kind(machine)
        super()._step_node(machine, event)
        self.cpu_s[kind] += time.process_time() - began

    def _perform_one(self, machine: Machine, effect: out.Effect) -> None:
        if isinstance(effect, out.SendStream):
            kind = self.kind(machine)
            self.sent[kind] += 1
            self.bytes[kind] += len(effect.data)
        super()._perform_one(machine, effect)

    def since(self, phase: str, for_s: float, count: int) -> list[list[object]]:
        """Return a row for each kind of node with what *count* remote nodes cost in *for_s*."""
        rows: list[list[object]] = []
        for kind in ("cluster node", "remote node"):
            each = len(self.members()) if kind == "cluster node" else count
            rows.append(
                [
                    phase,
                    kind,
                    f"{self.cpu_s[kind] / each / for_s:.2%}",
                    f"{self.sent[kind] / each / for_s:.1f}",
                    f"{self.bytes[kind] / each / for_s:.0f}",
                ]
            )
        for counter in (self.cpu_s, self.sent, self.bytes):
            counter.clear()
        return rows


def memory_kb() -> int:
    """Return the memory of this process in kB."""
    gc.collect()
    text = Path("/proc/self/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0])


def main(words: Sequence[str] | None = None) -> None:
    """Connect the remote nodes, let them idle, lose a cluster node, and print what it cost."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--remotes", type=int, default=500)
    parser.add_argument("--nodes", type=int, default=5)
    given = parser.parse_args(words)
    cluster = Measured(1, given.nodes, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    before_kb = memory_kb()
    machines = [cluster._adopted() for _ in range(given.remotes)]

    def connect(tree: Any) -> None:
        for machine in machines:
            text = CONNECTION.format(machine.name, f"10.0.0.{machine.id}")
            append_to(tree, "configuration/resources", text)

    cluster.since("", 1, 1)
    began_ms = cluster.now_ms
    cluster.edit(connect)
    cluster.until(lambda: all(cluster.online(machine.name) for machine in machines), 600_000, 200)
    connected_s = (cluster.now_ms - began_ms) / 1000
    rows = cluster.since("connect", connected_s, given.remotes)
    cluster.until(cluster.at_rest, 600_000)
    cluster.run(5_000)
    cluster.since("", 1, 1)
    cluster.run(60_000)
    rows += cluster.since("idle", 60, given.remotes)
    used_kb = (memory_kb() - before_kb) / given.remotes
    lost = cluster.host_of(machines[0].name)
    began_ms = cluster.now_ms
    cluster.power_off(lost.id)
    cluster.until(lambda: all(cluster.online(machine.name) for machine in machines), 600_000, 200)
    moved_s = (cluster.now_ms - began_ms) / 1000
    rows += cluster.since("loss of a cluster node", moved_s, given.remotes)
    head = ("phase", "each", "processor", "messages/s", "bytes/s")
    print(tabulate(rows, head, disable_numparse=True))
    print(f"\n{given.remotes} remote nodes are connected after {connected_s:.1f} s,")
    print(f"and after the loss of a cluster node again after {moved_s:.1f} s (simulated time).")
    print(f"Memory for each, in all daemons together: {used_kb:.0f} kB")


if __name__ == "__main__":
    main()
