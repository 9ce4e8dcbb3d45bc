"""The scheduler's entry point: run its stages in order, from a CIB to a `Transition`.

The stages read the constraints, compute scores, assign each resource to a node, create the actions
that get it there, order them, and build the graph.
"""

from collections.abc import Callable, Collection
from dataclasses import replace
from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.pe.actions import changes, fencing_orders, probes, remote, removals
from pcsx.pe.actions.collective import create_actions
from pcsx.pe.assign import bundle, clone, group, primitive
from pcsx.pe.assign.initial_scores import prepare_scores
from pcsx.pe.assign.network_checks import apply_network_checks
from pcsx.pe.assign.order import assign_all
from pcsx.pe.constraints import apply, colocation, internal, location
from pcsx.pe.model import Action, WorkingSet
from pcsx.pe.probing import reprobes
from pcsx.pe.probing.unknown import unprobed_first
from pcsx.pe.read.working_set import read_constraints, working_set
from pcsx.pe.recovery import migration_recovery, unfinished_migrations
from pcsx.pe.recovery.standby_stops import with_standby_stops, with_stops
from pcsx.pe.recovery.start_retries import retry_failed_starts
from pcsx.pe.recovery.surplus_copies import due_stops, find_surplus_copies
from pcsx.pe.recursion import deep_recursion
from pcsx.pe.transition import Transition
from pcsx.pe.transitions import graph
from pcsx.pe.transitions.waiting import build_wait_predicate

_ASSIGNERS: Final = (primitive, group, clone, bundle)
"""The modules that assign each kind of resource. They register themselves on import."""


def schedule(cib: Cib, wall: datetime, busy: Collection[tuple[str, str]] = ()) -> Transition:
    """Return the actions that bring the cluster to the state configured in *cib*.

    The same CIB at the same time gives the same transition, byte for byte.
    """
    return decide(working_set(cib, wall), busy)


def decide(work: WorkingSet, busy: Collection[tuple[str, str]] = ()) -> Transition:
    """Schedule a freshly read working set, which keeps the intermediate results.

    *busy* lists (resource, node) for operations that are still running. The transition omits the
    actions that may depend on them.
    """
    with deep_recursion():
        return _decide(work, busy)


def _prepare(work: WorkingSet) -> removals.Waiting:
    """Run the stages before the assignment of nodes. Return the resources that await a removal."""
    location.read_health(work)
    read_constraints(work)
    prepare_scores(work)
    apply_network_checks(work)
    for rsc in work.resources:
        colocation.add_implicit_colocations(work, rsc)
        internal.order_internally(work, rsc)
    changes.check_changes(work)
    return removals.apply_removals(work)


def _place(work: WorkingSet) -> None:
    _prepare(work)
    assign_all(work)


def _decide(work: WorkingSet, busy: Collection[tuple[str, str]]) -> Transition:
    awaiting_removal = _prepare(work)
    reprobe_targets = reprobes.due_reprobes(work)
    surplus = find_surplus_copies(work, unverified={target.rsc for target in reprobe_targets})
    unfinished = list(unfinished_migrations.find(work))

    # Choose the nodes.
    migration_recovery.keep_in_place(work, _place)
    assign_all(work)
    migration_recovery.close_failed_migrations(work)
    retry_failed_starts(work, _place)

    # Create the actions, and order them.
    changes.check_deferred(work)
    probes.create_probes(work)
    changes.clear_removed_failures(work)
    for rsc in work.resources:
        create_actions(work, rsc)
    removals.postpone_starts(awaiting_removal)
    remote.order_remote_actions(work)
    fencing_orders.fence_and_shut_down(work)
    apply.apply_orderings(work)
    removals.order_restarts(work)

    # Determine what has to wait for a later transition.
    waiting = (
        *busy,
        *reprobes.as_busy(work, reprobe_targets),
        *migration_recovery.waiting_resources(work),
        *((rsc.id, node.name) for rsc, node in surplus),
    )
    delayed = {name for name, _ in waiting}
    unfinished = [migration for migration in unfinished if migration.rsc.id not in delayed]
    waiting += tuple(unfinished_migrations.waiting_resources(work, unfinished))
    # A resource with a running operation is probed after it, in a later transition.
    running = {name for name, _ in busy}
    migration_probes = migration_recovery.due_probes(work, running)
    running.update(rsc.id for rsc, _ in migration_probes)

    # Build the transition, and add the probes and stops that are planned outside the working set.
    transition = graph.build(work, _wait_predicate(work, waiting, awaiting_removal))
    if stuck := removals.stuck_resources(work, awaiting_removal):
        transition = replace(transition, blocked=(*transition.blocked, *stuck))
    ready = [
        target for target in reprobe_targets if reprobes.history_name(target.rsc) not in running
    ]
    transition = with_standby_stops(work, transition, busy)
    transition = with_stops(work, transition, due_stops(surplus, busy))
    transition = reprobes.with_reprobes(work, unprobed_first(work, transition), ready)
    if unfinished:
        transition = unfinished_migrations.with_remaining_steps(work, transition, unfinished)
    return migration_recovery.with_probes(work, transition, migration_probes)


def _wait_predicate(
    work: WorkingSet, busy: Collection[tuple[str, str]], awaiting_removal: removals.Waiting
) -> Callable[[Action], bool] | None:
    """Return a predicate for the actions that are left to a later transition; None if none are."""
    if not (busy or awaiting_removal):
        return None
    postponed = removals.postponed_actions(awaiting_removal)
    is_behind_operation = build_wait_predicate(work, busy) if busy else lambda _action: False
    return lambda action: action in postponed or is_behind_operation(action)
