"""Acts a transition out on a scenario, and names the mandatory constraints that it breaks.

It knows only the constraints' meaning in the manual, and the actions with their inputs.
"""

from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from itertools import pairwise

from pcsx.pe.transition import GraphAction, Transition
from tests.pe.mandatory.scenarios import ANY, PROMOTED, Scenario

CHANGES = ("start", "stop", "promote", "demote")
OPPOSITE = {"start": "stop", "promote": "demote"}


def changes_of(transition: Transition) -> list[GraphAction]:
    """Return the actions that change a service or fence a node, in an order that can happen."""
    actions = {action.id: action for action in transition.actions}
    order = TopologicalSorter({id: action.inputs for id, action in actions.items()}).static_order()
    return [
        action
        for action in map(actions.get, order)
        if action.task == "stonith"
        or (action.task in CHANGES and action.kind == "rsc_op" and action.resource != "fence")
    ]


def act_out(scenario: Scenario, transition: Transition) -> None:
    """Change the state in *scenario* as if every action had succeeded."""
    for action in changes_of(transition):
        place = (action.resource, action.node)
        if action.task == "stonith":
            scenario.running = {k: v for k, v in scenario.running.items() if k[1] != action.node}
            scenario.lost.discard(action.node)
            scenario.standby.add(action.node)
        elif action.task == "stop":
            scenario.running.pop(place, None)
            scenario.failed.discard(place)
        else:
            scenario.running[place] = action.task == "promote"


def violations(scenario: Scenario, transition: Transition) -> Iterator[str]:
    """Yield what is wrong in *scenario* after *transition* was acted out.

    A start or a promotion must be allowed in the state after it. A service that already ran against
    a constraint may need another transition, but not if this one has nothing to do.
    """
    changes = changes_of(transition)
    gained = {(a.resource, a.node, a.task) for a in changes if a.task in OPPOSITE}

    def is_blamed(id: str, node: str, *tasks: str) -> bool:
        members = scenario.members_of(id)
        return not changes or any((m, node, task) in gained for m in members for task in tasks)

    for id, node, role in _bans(scenario):
        if node in _nodes(scenario, id, role) and is_blamed(id, node, _task_of(role)):
            yield f"{id} {role} is on {node}, where it is banned"
    for id, role, primary, primary_role, together in _colocations(scenario):
        hosts = _nodes(scenario, primary, primary_role, whole=together)
        for node in _nodes(scenario, id, role):
            if (node in hosts) != together and is_blamed(id, node, _task_of(role)):
                word = "without" if together else "with"
                yield f"{id} {role} is on {node} {word} {primary} {primary_role}"
    for first, first_task, then, then_task in _orders(scenario):
        if not _nodes(scenario, first, _role_of(first_task), whole=True):
            for node in _nodes(scenario, then, _role_of(then_task)):
                if is_blamed(then, node, then_task):
                    yield f"{then} has had its {then_task} without a {first_task} of {first}"
    yield from _sequence_violations(scenario, transition)


def _task_of(role: str) -> str:
    return "promote" if role == PROMOTED else "start"


def _role_of(task: str) -> str:
    return PROMOTED if task == "promote" else ANY


def _nodes(scenario: Scenario, id: str, role: str, *, whole: bool = False) -> set[str]:
    """Return the nodes on which any member of *id* has *role*; if *whole*, all members."""

    def has_role(member: str, node: str) -> bool:
        is_promoted = scenario.running.get((member, node))
        return is_promoted is not None and (role == ANY or is_promoted == (role == PROMOTED))

    # A cloned group counts as active on a node as soon as it has begun there.
    combine = all if whole and not scenario.service_of(id).is_clone else any
    members = scenario.members_of(id)
    return {node for node in scenario.nodes if combine(has_role(m, node) for m in members)}


def _bans(scenario: Scenario) -> Iterator[tuple[str, str, str]]:
    yield from scenario.bans
    yield from ((member, node, ANY) for member, node in sorted(scenario.exhausted))
    for node in sorted(scenario.standby):
        yield from ((service.id, node, ANY) for service in scenario.services)


def _colocations(scenario: Scenario) -> Iterator[tuple[str, str, str, str, bool]]:
    yield from scenario.colocations
    for service in scenario.services:
        yield from ((b, ANY, a, ANY, True) for a, b in pairwise(service.members))


def _orders(scenario: Scenario) -> Iterator[tuple[str, str, str, str]]:
    yield from scenario.orders
    for service in scenario.services:
        yield from ((a, "start", b, "start") for a, b in pairwise(service.members))


def _sequence_violations(scenario: Scenario, transition: Transition) -> Iterator[str]:
    """Yield each pair of actions that an order puts in sequence, and the transition does not."""
    inputs = {action.id: action.inputs for action in transition.actions}
    changes = changes_of(transition)

    @cache
    def predecessors(id: int) -> frozenset[int]:
        return frozenset(inputs[id]).union(*map(predecessors, inputs[id]))

    def actions_of(id: str, task: str) -> list[GraphAction]:
        return [a for a in changes if a.task == task and a.resource in scenario.members_of(id)]

    for first, first_task, then, then_task in _orders(scenario):
        one = scenario.service_of(first)
        other = scenario.service_of(then)
        is_interleaved = "interleave" in one.meta + other.meta
        is_per_node = one.is_clone and other.is_clone and (one is other or is_interleaved)
        # Nothing waits for an instance of a cloned group of which only some members can start.
        whole = [
            action
            for action in actions_of(first, first_task)
            if all(
                (member, action.node) in scenario.running for member in scenario.members_of(first)
            )
        ]
        for earlier, later in (
            (whole, actions_of(then, then_task)),
            (actions_of(then, OPPOSITE[then_task]), actions_of(first, OPPOSITE[first_task])),
        ):
            for a, b in ((a, b) for a in earlier for b in later):
                if a.id not in predecessors(b.id) and not (is_per_node and a.node != b.node):
                    yield f"{b.task} {b.resource} on {b.node} does not wait for {a.key} on {a.node}"
