"""Build the `Transition`: scheduled actions, their order and their inputs.

`describe.py` adds the parameters and meta attributes of each action.
"""

from collections.abc import Callable, Iterator

from pcsx.cib.validation.loops import cyclic_components
from pcsx.pe.actions import notify
from pcsx.pe.actions.base import new_action
from pcsx.pe.actions.summary import Summary
from pcsx.pe.constraints.optional_orders import drop_blocking_optional_orders
from pcsx.pe.explain.notes import reasons_of
from pcsx.pe.flags import (
    ANTI_COLOCATION,
    FIRST_FORCES_THEN_IN,
    FORCED_IN,
    FREES_CAPACITY,
    IN_GRAPH,
    MIGRATABLE,
    MIGRATION_CHAIN,
    MIN_RUNNABLE,
    OPTIONAL,
    ORDERED,
    PSEUDO,
    RUNNABLE,
    THEN_FORCES_FIRST_IN,
    UNLESS_FIRST_MIGRATES,
)
from pcsx.pe.model import Action, Bundle, Clone, OrderLink, Resource, ResourceKind, WorkingSet
from pcsx.pe.reasons import QuorumBlock
from pcsx.pe.transition import IN_A_LOOP, NEVER_RUNS, Transition
from pcsx.pe.transition import GraphAction as Step
from pcsx.pe.transitions.describe import StepDescriber

_TASKS_ON_ANY_NODE = frozenset(("stonith", "do_shutdown"))


def build(work: WorkingSet, must_wait: Callable[[Action], bool] | None = None) -> Transition:
    """Return the transition for the actions of *work*, omitting those that *must_wait*."""
    entered = [
        (action, inputs_of(action))
        for action in _ordered_actions(work)
        if not (must_wait and must_wait(action)) and _try_enter(action)
    ]

    stuck: tuple[tuple[str, str], ...] = ()
    if not _all_can_run(entered):
        inputs = drop_blocking_optional_orders(work, {action.id: ids for action, ids in entered})
        all_entered = [(action, inputs[action.id]) for action, _ in entered]
        entered = _drop_unreachable(all_entered)
        stuck = tuple(
            dict.fromkeys(_stuck_resources(entered if must_wait else all_entered, entered))
        )

    steps = _steps(work, entered)

    # Otherwise a rule would apply only at the next periodic recheck.
    for change_s in work.rule_changes_s:
        work.recheck_by(change_s)

    return Transition(
        actions=steps,
        cluster_delay_ms=work.options.cluster_delay_ms,
        fencing_timeout_ms=work.options.fencing_timeout_ms,
        batch_limit=work.options.batch_limit,
        migration_limit=work.options.migration_limit,
        failed_start_fatal=work.options.start_failure_is_fatal,
        recheck_at_s=work.recheck_at_s,
        reasons=reasons_of(work),
        notices=tuple(work.notices),
        blocked=(*_blocked_by_quorum(work), *stuck),
    )


type _Entered = tuple[Action, tuple[int, ...]]
"""An action of the transition, and the ids of the actions that it waits for."""


def _drop_unreachable(entered: list[_Entered]) -> list[_Entered]:
    """Return *entered* without actions that wait for an action that is not in the transition.

    They could never run. Pacemaker includes them nevertheless.
    """
    present = {action.id for action, _ in entered}
    while stuck := {action.id for action, inputs in entered if not present.issuperset(inputs)}:
        entered = [entry for entry in entered if entry[0].id not in stuck]
        present -= stuck
    return entered


def _all_can_run(entered: list[_Entered]) -> bool:
    """Return whether no action waits for a missing one or is part of a cycle."""
    missing_inputs = {action.id: len(inputs) for action, inputs in entered}
    followers: dict[int, list[int]] = {}
    for action, inputs in entered:
        for id in inputs:
            followers.setdefault(id, []).append(action.id)
    done = [id for id, count in missing_inputs.items() if not count]
    for id in done:  # the list grows while it is read
        for follower in followers.get(id, ()):
            missing_inputs[follower] -= 1
            if not missing_inputs[follower]:
                done.append(follower)
    return len(done) == len(missing_inputs)


def _stuck_resources(
    wanted: list[_Entered], reachable: list[_Entered]
) -> Iterator[tuple[str, str]]:
    """Yield the resources of the *wanted* actions that can never run, with the reason."""
    inputs = {action.id: ids for action, ids in reachable}
    in_cycle = {id for cycle in cyclic_components(inputs) for id in cycle}
    for action, _ in wanted:
        if action.rsc is not None and action.id in in_cycle:
            yield action.rsc.topmost.id, IN_A_LOOP
        elif action.rsc is not None and action.id not in inputs and not action.flags & PSEUDO:
            yield action.rsc.topmost.id, NEVER_RUNS


def _steps(work: WorkingSet, entered: list[_Entered]) -> tuple[Step, ...]:
    """Return the steps for the actions in *entered*.

    They are renumbered from 1 in order of creation, so that the numbers do not depend on actions
    that did not enter the transition.
    """
    describer = StepDescriber(work)
    original_ids = sorted(action.id for action, _ in entered)
    new_ids = {id: new_id for new_id, id in enumerate(original_ids, 1)}
    return tuple(
        describer.step(action, new_ids[action.id], tuple([new_ids[id] for id in inputs]))
        for action, inputs in entered
    )


def _blocked_by_quorum(work: WorkingSet) -> Iterator[tuple[str, str]]:
    """Return the resources that cannot start or be promoted without quorum, with the reason."""
    for action in work.actions:
        if (
            action.rsc is not None
            and action.task in ("start", "promote")
            and isinstance(action.reason, QuorumBlock)
            and not action.flags & RUNNABLE
        ):
            yield action.rsc.id, action.reason.value


# --- Actions and their order ----------------------------------------------------------------------


def _ordered_actions(work: WorkingSet) -> Iterator[Action]:
    """Return all actions in the order of the transition: by resource, then the remaining ones."""
    for rsc in work.resources:
        yield from _actions_of_resource(work, rsc)
    _add_maintenance(work)
    for action in reversed(work.actions):
        if not action.flags & IN_GRAPH:
            yield action


def _actions_of_resource(work: WorkingSet, rsc: Resource) -> Iterator[Action]:
    if isinstance(rsc, Clone):
        summary = Summary()
        for action in rsc.actions:
            summary.flags_of(action)
        notify.complete_notifications(work, rsc)
        for child in rsc.children:
            yield from _actions_of_resource(work, child)
        yield from reversed(rsc.actions)
    elif isinstance(rsc, Bundle):
        if rsc.inner is not None:
            yield from _actions_of_resource(work, rsc.inner)
        for replica in rsc.replicas:
            for part in (replica.ip, replica.container, replica.connection):
                if part is not None:
                    yield from _actions_of_resource(work, part)
    else:
        yield from reversed(rsc.actions)
        for child in rsc.children:
            yield from _actions_of_resource(work, child)


def _add_maintenance(work: WorkingSet) -> None:
    """Add an action that reports changed maintenance states to remote nodes and stores them."""
    changed = [
        node
        for node in work.nodes
        if node.is_pcmk_remote and node.in_maintenance != node.recorded_maintenance
    ]
    if changed:
        name = "maintenance_nodes"
        action = new_action(work, None, name, name, None, required=True)
        action.flags |= PSEUDO | FORCED_IN
        for node in changed:
            action.extra[node.id] = "1" if node.in_maintenance else "0"


def _try_enter(action: Action) -> bool:
    """Add *action* to the transition if it qualifies, and return whether it was added."""
    merge_links(action)
    if action.flags & IN_GRAPH or not enters(action):
        return False
    action.flags |= IN_GRAPH
    return True


def enters(action: Action) -> bool:
    """Return whether *action* will run: it is runnable, required, and its node can run it."""
    flags = action.flags
    if not flags & RUNNABLE or (flags & OPTIONAL and not flags & FORCED_IN):
        return False
    rsc = action.rsc
    if rsc is not None and not rsc.managed and action.task != "monitor" and not action.interval_ms:
        return False
    if flags & PSEUDO or action.task in _TASKS_ON_ANY_NODE:
        return True
    node = action.node
    if node is None:
        return False
    if action.task == "lrm_delete" or (node.is_guest and not node.to_be_reset):
        return True
    return node.online and not node.unclean


# --- Inputs ---------------------------------------------------------------------------------------


def merge_links(action: Action) -> None:
    """Sort the links before *action* by id, and merge links from the same action."""
    links = action.before
    if len(links) < 2:
        return
    merged: dict[int, OrderLink] = {}
    for link in sorted(links, key=lambda link: link.first.id):
        known = merged.setdefault(link.first.id, link)
        if known is not link:
            known.kind |= link.kind
    action.before = list(merged.values())


def inputs_of(action: Action) -> tuple[int, ...]:
    """Return the ids of the actions that *action* waits for, in ascending order."""
    ids = []
    for link in action.before:
        if is_input(action, link):
            link.in_graph = True
            ids.append(link.first.id)
    return tuple(ids)


_ORDERING_ONLY = ORDERED | FIRST_FORCES_THEN_IN | THEN_FORCES_FIRST_IN


def is_input(action: Action, link: OrderLink) -> bool:
    """Return whether *action* waits for the first action of *link*. Drop an invalid link."""
    kind = link.kind
    first = link.first
    if not kind:
        return False

    # Do not wait for an action that cannot run if the link only orders the two, or if it is
    # counted or part of a migration.
    flags = first.flags
    if not flags & RUNNABLE and (
        not kind & ~_ORDERING_ONLY or kind & (MIN_RUNNABLE | MIGRATION_CHAIN)
    ):
        return False

    # Nor for an action that a live migration replaces.
    if flags & MIGRATABLE and (
        kind & UNLESS_FIRST_MIGRATES or (kind == ORDERED and first.key.endswith("_stop_0"))
    ):
        return False

    if kind == FREES_CAPACITY:
        return _frees_capacity(action, link)
    if kind == ANTI_COLOCATION:
        are_on_different_nodes = (
            first.node is not None and action.node is not None and first.node is not action.node
        )
        if are_on_different_nodes or flags & OPTIONAL:
            link.kind = 0
        return link.kind != 0

    # A clone does not wait for the stop of another resource that is failed and unmanaged.
    if (
        first.rsc is not None
        and first.rsc is not action.rsc
        and first.rsc.failed
        and not first.rsc.managed
        and first.key.endswith("_stop_0")
        and action.rsc is not None
        and action.rsc.kind == ResourceKind.CLONE
    ):
        return False

    return bool(not flags & OPTIONAL or flags & (FORCED_IN | IN_GRAPH) or enters(first))


def _frees_capacity(action: Action, link: OrderLink) -> bool:
    """Return whether *link* frees capacity on the node that needs it. If not, drop the link."""
    first = link.first
    if action.rsc is not None and action.task == "migrate_to":
        if first.node is not action.rsc.assigned:
            link.kind = 0
    elif first.node is not action.node or first.flags & OPTIONAL:
        link.kind = 0
    return link.kind != 0
