"""Record the reasons for the scheduler's decisions during a run, and collect them at the end."""

from pcsx.pe.model import Node, Resource, WorkingSet
from pcsx.pe.reasons import Reason, Why


def note(
    work: WorkingSet, why: Why, rsc: Resource | None, node: Node | None, *facts: str | int
) -> None:
    """Record the decision *why* about *rsc* on *node*. *facts* fill in its message."""
    work.notes.append((why, rsc.id if rsc else "", node.name if node else "", facts))


def reasons_of(work: WorkingSet) -> tuple[Reason, ...]:
    """Return the recorded decisions without duplicates, by resource and in their order."""
    noted = sorted(dict.fromkeys(work.notes), key=lambda entry: entry[1])
    return tuple(Reason(*entry) for entry in noted)
