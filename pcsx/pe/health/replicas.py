"""Read what the instances of replicated services report, from the scheduler's input."""

from pcsx.cib.state.status import REPLICA
from pcsx.common.health import ReplicaState
from pcsx.pe.model import Node, Resource
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode


def replica_state(id: str, node: Node | None) -> ReplicaState | None:
    """Return the state of the primitive *id* on *node*; None if it reports none there."""
    if node is None or REPLICA + id not in node.attrs:
        return None
    try:
        return decode(ReplicaState, json_value(node.attrs[REPLICA + id]))
    except ValueError:  # in a CIB file that was edited
        return {}


def instance_state(instance: Resource, node: Node | None) -> ReplicaState | None:
    """Return the state of a clone's *instance* on *node*; for a group, that of its first member."""
    states = (replica_state(rsc.base_id, node) for rsc in instance.primitives())
    return next((state for state in states if state is not None), None)


def progress_of(state: ReplicaState | None) -> tuple[bool, list[int]]:
    """Return a sort key that is greatest for the copy that is best promoted."""
    known = state or {}
    return not known.get("is_excluded"), known.get("position") or []
