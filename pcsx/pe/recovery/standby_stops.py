"""Stop a resource on a standby where its probe has failed, without disturbing the healthy instance.

These stops are added to the finished transition. As ordinary actions they would restart the
resource and everything that is ordered after it. `read/broken_standbys.py` selects them.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from pcsx.pe.actions.base import key_of, new_action
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.probing.reprobes import history_name
from pcsx.pe.transition import MOVES, ActionKind, GraphAction, Transition
from pcsx.pe.transitions.describe import StepDescriber


def with_standby_stops(
    work: WorkingSet, transition: Transition, busy: Collection[tuple[str, str]]
) -> Transition:
    """Return *transition* with the stops. Those in *busy* (resource, node) are running already."""
    return (
        with_stops(work, transition, _due_stops(work, busy)) if work.standby_stops else transition
    )


def with_stops(
    work: WorkingSet, transition: Transition, due: Sequence[tuple[Primitive, Node]]
) -> Transition:
    """Return *transition* with the *due* stops, which each node runs in the given order."""
    if not due:
        return transition

    stops: list[GraphAction] = []
    describer = StepDescriber(work)
    for rsc, node in due:
        action = new_action(work, rsc, key_of(rsc, "stop"), "stop", node, required=True)
        earlier = tuple(stop.id for stop in stops if stop.node == node.name)[-1:]
        stop = describer.step(action, len(transition.actions) + len(stops) + 1, earlier)
        if node.connection is not None:  # a planned move of the connection has not happened yet
            stop = replace(stop, router=node.connection.active[0].name)
        stops.append(stop)
    actions = (_after_stops(action, stops) for action in transition.actions)
    return replace(transition, actions=(*actions, *stops))


def _due_stops(work: WorkingSet, busy: Collection[tuple[str, str]]) -> list[tuple[Primitive, Node]]:
    """Return the stops that can be started, with the members of a group in reverse order."""
    position = {
        rsc: index
        for index, rsc in enumerate(rsc for top in work.resources for rsc in top.primitives())
    }
    running = {
        (rsc.top, node)
        for rsc, node in work.standby_stops
        if {(rsc.id, node.name), (history_name(rsc), node.name)} & set(busy)
    }
    due = [
        (rsc, node)
        for rsc, node in work.standby_stops
        if not node.unclean and (rsc.top, node) not in running
    ]
    return sorted(due, key=lambda stop: (-position[stop[0]], stop[1].name))


def _after_stops(action: GraphAction, stops: list[GraphAction]) -> GraphAction:
    """Make *action* wait for the *stops* of its resource if it could create a second instance."""
    is_start = action.kind is ActionKind.RSC and action.task in ("start", "promote", *MOVES)
    awaited = [
        stop.id
        for stop in stops
        if (is_start and _primitive_of(stop) == _primitive_of(action))
        or (action.task == "do_shutdown" and action.node == stop.node)
    ]
    return replace(action, inputs=(*action.inputs, *awaited)) if awaited else action


def _primitive_of(action: GraphAction) -> str:
    return (action.resource or "").partition(":")[0]
