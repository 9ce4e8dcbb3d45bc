"""Grade the instances of replicated services by what they report (`ReplicaState`)."""

from collections.abc import Collection, Mapping

from pcsx.common.assessment import CHECKED, Assessment, Grade
from pcsx.common.health import ReplicaState

type States = Mapping[str, ReplicaState]
"""The states of one primitive, by node."""


def can_take_over(state: ReplicaState) -> bool | None:
    """Return whether an instance serves and has a current copy; None if that is unknown."""
    answers = (state.get("is_current"), state.get("serves"))
    return False if False in answers else answers[0]


def count_needed(states: Collection[ReplicaState]) -> int:
    """Return how many current copies the service needs. The strictest instance decides."""
    return max((state.get("needs") or 1 for state in states), default=1)


def find_uncounted(states: States, primaries: Collection[str]) -> set[str]:
    """Return the nodes whose copies do not count towards `count_needed`, even if up to date."""
    return {node for node, state in states.items() if state.get("is_asynchronous")} - {*primaries}


def assess_standby(id: str, states: States, node: str) -> Assessment:
    """Grade the promotion of the primitive *id* on *node*."""
    state = states.get(node, {})
    if (is_ready := can_take_over(state)) is None:
        return Assessment(Grade.UNCHECKABLE, f"it is unknown whether {id} on {node} is up to date")
    fault = "is not up to date" if state.get("is_current") is False else "is not serving"
    why = f"{id} on {node} {fault}"
    return CHECKED if is_ready else Assessment(Grade.FAILS, why, f"pcsx why {id}")


def assess_loss(id: str, states: States, lost: str, primaries: Collection[str]) -> Assessment:
    """Grade whether enough copies of *id* are left after the loss of the node *lost*."""
    own = states.get(lost, {})
    needed = count_needed(states.values())
    if own.get("is_vital"):
        return Assessment(Grade.FAILS, f"{id} would lose its own quorum", f"pcsx why {id}")
    if lost in primaries and own.get("serves") is None:
        return Assessment(Grade.UNCHECKABLE, f"the state of {id} on {lost} is unknown")
    # The successor of a single primary is graded as a standby.
    is_shared = len(primaries) > 1 and lost in primaries
    if not (is_shared or (needed > 1 and lost in states)):
        return CHECKED
    counted = {*states, *primaries} - {lost} - find_uncounted(states, primaries)
    others = [can_take_over(states.get(node, {})) for node in counted]
    if others.count(True) >= needed:
        return CHECKED
    why = f"{id} needs {needed} up-to-date {'copies' if needed > 1 else 'copy'} to accept writes"
    if others.count(True) + others.count(None) >= needed:
        return Assessment(Grade.UNCHECKABLE, f"{why}, and the state of some is unknown")
    return Assessment(Grade.FAILS, why, f"pcsx why {id}")
