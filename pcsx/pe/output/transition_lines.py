"""Summarize a transition as text: which nodes are fenced, and where each resource goes."""

from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from pcsx.pe.reasons import Why
from pcsx.pe.transition import ActionKind, GraphAction, Transition

LINES_MAX: Final = 100
"""The maximum number of lines for one transition. A further line counts the omitted ones."""
_SHOWN_TASKS: Final = ("stop", "start", "demote", "promote")


class TransitionLine(NamedTuple):
    """A line about a resource, or about a node that must be fenced (*is_fencing*)."""

    text: str
    is_fencing: bool = False


def lines_of(transition: Transition, active: Mapping[str, Collection[str]]) -> list[TransitionLine]:
    """Return the lines of *transition*; *active* has the resources that run on each node."""
    active = {node: frozenset(names) for node, names in active.items()}
    lines = [TransitionLine(text, is_fencing=True) for text in _fencings(transition)]
    lines += map(TransitionLine, _changes(transition, active))
    if len(lines) > LINES_MAX:
        lines[LINES_MAX:] = [TransitionLine(f"and {len(lines) - LINES_MAX} more")]
    return lines


def _fencings(transition: Transition) -> Iterator[str]:
    for reason in transition.reasons:
        if reason.why is Why.FENCED:
            yield f"fence {reason.node} ({reason.facts[0]}): {reason.facts[1]}"
        elif reason.why is Why.CANNOT_FENCE:
            yield f"cannot fence {reason.node}: {reason.facts[0]}"


def _changes(transition: Transition, active: Mapping[str, Collection[str]]) -> Iterator[str]:
    """Return the change of each resource, in the order of the transition."""
    actions: dict[str, dict[str, GraphAction]] = {}
    for action in transition.actions:
        if action.kind is ActionKind.RSC and action.resource is not None:
            actions.setdefault(action.instance or action.resource, {})[action.task] = action

    for name, tasks in actions.items():
        nodes = {task: str(step.node) for task, step in tasks.items()}
        start = tasks.get("start")

        if "migrate_from" in nodes and "migrate_to" in nodes:
            yield f"migrate {name}: {nodes['migrate_to']} -> {nodes['migrate_from']}"
            nodes.pop("stop", None)
        elif start is not None:
            # A clone instance that starts does not move: other instances have the same name.
            is_single = start.instance is None
            previous_nodes = [
                node for node, names in active.items() if is_single and start.resource in names
            ]
            stopped = nodes.pop("stop", None)
            if not previous_nodes and stopped is not None:
                previous_nodes = [stopped]
            elif stopped is None and previous_nodes == [nodes["start"]]:
                previous_nodes = []  # a start that was already in progress, with an unknown result
            yield _describe_start(name, previous_nodes, nodes.pop("start"))

        yield from (f"{task} {name} on {nodes[task]}" for task in _SHOWN_TASKS if task in nodes)


def _describe_start(name: str, previous_nodes: list[str], node: str) -> str:
    if not previous_nodes:
        return f"start {name} on {node}"
    return (
        f"restart {name} on {node}"
        if previous_nodes == [node]
        else f"move {name}: {' '.join(previous_nodes)} -> {node}"
    )
