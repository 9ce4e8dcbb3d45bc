"""Find the logical replication slots that a switchover would drop, by what the instances report."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from pcsx.change.impact.rehearsal import Place, ServicePart, serving_nodes
from pcsx.pe.health.replicas import replica_state
from pcsx.pe.model import WorkingSet
from pcsx.text.listing import listed


class SlotLoss(NamedTuple):
    """The *slots* that the primitive *id* would lose with its promotion on *node*."""

    id: str
    node: str
    slots: tuple[str, ...]

    @property
    def text(self) -> str:
        noun = "slots" if len(self.slots) > 1 else "slot"
        return (
            f"promoting {self.id} on {self.node} drops the logical {noun} {listed(self.slots)}, "
            "whose consumers then need a new snapshot"
        )


def find_slot_losses(now: WorkingSet, promotions: Collection[Place]) -> Iterator[SlotLoss]:
    """Yield what those *promotions* lose that replace a primary which is running *now*."""
    running = serving_nodes(now)
    for id, node in sorted(promotions):
        primaries = running.get(ServicePart(id, is_promoted=True), set())
        if not primaries or node in primaries:
            continue

        states = (replica_state(id, now.node_of(name)) or {} for name in (*primaries, node))
        if slots := {slot for state in states for slot in state.get("lost_slots", ())}:
            yield SlotLoss(id, node, tuple(sorted(slots)))
