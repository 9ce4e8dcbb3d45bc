"""Show that a cluster does not wear out: `python -m tests.sim.wear ROUNDS`.

Each round creates a resource with a new name, makes it fail, deletes it, and moves a service. The
run fails if any list, set or dictionary in a daemon is still growing in the last fifth of it.
"""

import gc
import sys
from collections import Counter, deque

from lxml import etree

from pcsx.daemon import events
from pcsx.daemon.state import event_history
from tests.sim.planning import started

NOISE = 0.02
"""A structure that gains fewer entries than this in a round is not growing."""


def count_entries(*roots: object) -> Counter[str]:
    """Return how many entries each attribute, as `Class.name`, holds in all that *roots* reach."""
    sizes: Counter[str] = Counter()
    seen: dict[int, object] = {}
    queue = deque(("", root) for root in roots)
    while queue:
        owner, value = queue.popleft()
        if id(value) in seen:
            continue
        seen[id(value)] = value
        kind = type(value)
        if isinstance(value, dict | list | tuple | set | frozenset | deque):
            sizes[owner] += len(value)
            children = value.values() if isinstance(value, dict) else value
            queue.extend((owner, child) for child in children)
        elif etree.iselement(value):
            sizes[owner] += sum(1 for _ in value.iter())
        elif kind.__module__.startswith("pcsx."):
            slots = [name for base in kind.__mro__ for name in vars(base).get("__slots__", ())]
            for name in (*slots, *getattr(value, "__dict__", ())):
                # An entry of a collection counts towards the attribute that holds the collection.
                is_entry = sizes[owner] > 8 and not owner.startswith("Parts.")
                label = owner if is_entry else f"{kind.__name__}.{name}"
                queue.append((label, getattr(value, name, None)))
    return sizes


class Workload:
    """A cluster of three nodes with a busy administrator."""

    def __init__(self) -> None:
        self.cluster = started()
        self.rounds = 0
        self._settle(lambda: self.cluster.active("web"))

    def run(self, rounds: int) -> Counter[str]:
        """Run more *rounds*, and return the largest sizes of the daemons' structures in them."""
        peaks: Counter[str] = Counter()
        for number in range(rounds):
            self._run_round()
            if (rounds - number - 1) % max(1, rounds // 20) == 0:
                machines = self.cluster.members()
                peaks |= count_entries(*(part for m in machines for part in (m.node, m.heart)))
        return peaks

    def _run_round(self) -> None:
        cluster = self.cluster
        self.rounds += 1
        job = f"job{self.rounds}"
        target = f"n{self.rounds % 3 + 1}"
        self._replace(
            "resources",
            job,
            f'<primitive id="{job}" class="ocf" provider="pcsx" type="dummy"><operations>'
            f'<op id="{job}-monitor" name="monitor" interval="1s"/></operations></primitive>',
        )
        self._settle(lambda: cluster.active(job))
        for machine in cluster.members():
            machine.services.pop(job, None)
        self._settle(lambda: cluster.active(job))
        self._replace("resources", job, "")
        self._settle(lambda: not cluster.active(job))
        location = f'<rsc_location id="move" rsc="web" node="{target}" score="INFINITY"/>'
        self._replace("constraints", "move", location)
        self._settle(lambda: cluster.active("web") == [target])
        del cluster.trace[:-100]

    def _replace(self, section: str, id: str, xml: str) -> None:
        def edit(root) -> None:
            parent = root.find(f"configuration/{section}")
            parent[:] = [element for element in parent if element.get("id") != id]
            if xml:
                parent.append(etree.fromstring(xml))

        machine = self.cluster.machines[self.rounds % 3 + 1]
        call = self.cluster.commit(machine.id, edit)
        self.cluster.until(lambda: call.done, 10_000, 10)
        assert call.ok is not None, call.replies
        (client, _), _ = self.cluster.calls.popitem()
        self.cluster.deliver(machine, events.ClientGone(client))

    def _settle(self, condition) -> None:
        self.cluster.until(lambda: condition() and self.cluster.at_rest(), 40_000)


def find_growing(before: Counter[str], after: Counter[str], per_round: float, rounds: int):
    """Return the structures that have gained more than *per_round* entries in each of *rounds*."""
    return {name for name, gain in (after - before).items() if gain > per_round * rounds}


def main(rounds: int) -> int:
    gc.set_threshold(100_000)
    # A round adds one downtime, so 5,000 rounds would reach the real limit only at the very end.
    event_history.DOWN_MAX = min(event_history.DOWN_MAX, rounds // 2)
    workload = Workload()
    fifths = []
    for _ in range(5):
        fifths.append(workload.run(rounds // 5))
        print(f"{workload.rounds} rounds: {fifths[-1].total()} entries", flush=True)
    growing = find_growing(fifths[-3] | fifths[-2], fifths[-1], NOISE, rounds // 5)
    for name in sorted(growing | {name for name, _ in fifths[-1].most_common(15)}):
        sizes = "".join(f"{fifth[name]:8}" for fifth in fifths)
        print(f"{name:48}{sizes}{'  growing' if name in growing else ''}")
    return int(bool(growing))


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])))
