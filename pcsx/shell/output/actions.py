"""The actions of a transition as JSON."""

lazy from pcsx.pe.transition import GraphAction


def action_json(action: GraphAction) -> dict[str, object]:
    """Return *action* for `--json`."""
    return {
        "id": action.id,
        "kind": str(action.kind),
        "task": action.task,
        "key": action.key,
        "node": action.node,
        "resource": action.resource,
        "inputs": list(action.inputs),
    }
