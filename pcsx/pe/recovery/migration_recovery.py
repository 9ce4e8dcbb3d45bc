"""Keep a resource running when its live migration fails, is interrupted or has no target.

This applies to *protected* resources, which virtual machines are by default (see
`virtual_machines.py`). `read/failed_migrations.py` reads the migration's state from the history.
This module schedules probes to locate the resource, pins it to its node despite the scores, and
clears the failure once nothing requires the move any more.
"""

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from typing import Final

from pcsx.pe.actions.base import key_of, new_action
from pcsx.pe.actions.cleanup import clear_failures
from pcsx.pe.assign.keeping import keep_on
from pcsx.pe.assign.partners import needs_of
from pcsx.pe.constraints.dependencies import dependency_relations
from pcsx.pe.explain.notes import note
from pcsx.pe.model import FailedMigration, MigrationOutcome, Node, Primitive, Role, WorkingSet
from pcsx.pe.read.failed_migrations import last_operation, migration_ends
from pcsx.pe.read.working_set import read
from pcsx.pe.reasons import Why
from pcsx.pe.transition import CLEARED_TASK, GraphAction, Transition
from pcsx.pe.transitions.describe import StepDescriber
from pcsx.values import INFINITY

REPROBE_DELAY_S: Final = 10
"""The delay before inconclusive probes are repeated, in seconds."""

type PlaceResources = Callable[[WorkingSet], object]
"""Runs the scheduler's stages up to the assignment of nodes."""


def keep_in_place(work: WorkingSet, place: PlaceResources) -> None:
    """Pin each resource that a move would restart to its node. The scores must be prepared."""
    if not (work.protected or work.sized_guests):
        return
    pinned = dict(_migrating_resources(work))
    stranded = _find_stranded(work, place)
    pinned |= {rsc: rsc.active[0] for rsc in stranded}
    dependencies = dependency_relations(work)[0] if pinned else {}
    for rsc, node in pinned.items():
        if not keep_on(work, rsc, node, dependencies):
            continue
        migration = work.failed_migrations.get(rsc)
        if rsc not in stranded:
            note(work, Why.MIGRATION_UNFINISHED, rsc, node)
        elif migration is not None and migration.outcome is MigrationOutcome.STAYED:
            note(work, Why.MIGRATION_FAILED, rsc, node, migration.target, migration.reason)
        else:
            note(work, Why.NO_HOST_WITH_MEMORY, rsc, node, rsc.memory.size_mib if rsc.memory else 0)


def _migrating_resources(work: WorkingSet) -> Iterator[tuple[Primitive, Node]]:
    """Yield the resources that are in the middle of a migration, each with its target.

    If another node has become preferable meanwhile, Pacemaker stops them on both nodes. Here the
    migration completes first.
    """
    for rsc in work.protected:
        target = rsc.partial_target
        if target is not None and not target.unclean and rsc.managed:
            yield rsc, target


def _find_stranded(work: WorkingSet, place: PlaceResources) -> list[Primitive]:
    """Return the running resources that should leave their node, but cannot without a restart."""
    stayed = [
        rsc
        for rsc, migration in work.failed_migrations.items()
        if migration.outcome is MigrationOutcome.STAYED and _can_stay(rsc)
    ]
    leaving = [rsc for rsc in work.sized_guests if _can_stay(rsc) and _must_leave(rsc)]
    if not (stayed or leaving):
        return []

    # A resource is None in a placement if it gets no node, and missing if it restarts.
    placement = _trial_placement(work, place)
    unplaced = [
        rsc
        for rsc in dict.fromkeys((*stayed, *leaving))
        if rsc.id in placement and placement[rsc.id] is None
    ]

    # These would be moved, although their migration has just failed.
    stranded = [rsc for rsc in stayed if placement.get(rsc.id) not in (None, rsc.active[0].name)]
    if unplaced:
        # A resource that has no node for another reason, such as a lost ticket, has to stop.
        hosts = [rsc.active[0].name for rsc in stayed]
        relaxed_placement = _trial_placement(work, place, ignores_memory=True, not_in_standby=hosts)
        stranded += [rsc for rsc in unplaced if relaxed_placement.get(rsc.id)]
    return stranded


def _can_stay(rsc: Primitive) -> bool:
    if len(rsc.active) != 1 or rsc.failed or not rsc.managed or rsc.target_role == Role.STOPPED:
        return False
    node = rsc.active[0]
    return node.online and not (node.unclean or node.shutting_down)


def _must_leave(rsc: Primitive) -> bool:
    node = rsc.active[0]
    partners = (partner for partner, _ in needs_of((rsc, False)))
    return not node.available or any(partner.allowed.get(node, 0) < 0 for partner in partners)


def _trial_placement(
    work: WorkingSet,
    place: PlaceResources,
    *,
    ignores_memory: bool = False,
    not_in_standby: Collection[str] = (),
) -> dict[str, str | None]:
    """Return where each primitive would be placed without pinning; omit those that restart."""
    trial = read(work.cib, work.wall, sanitized=work.sanitized, devices=work.has_fencing_hardware)
    for node in trial.nodes:
        if ignores_memory:
            node.memory = None
        if node.name in not_in_standby:
            node.standby = False
    place(trial)
    restarted = {id for why, id, _, _ in trial.notes if why is Why.RESTARTED}
    return {
        rsc.id: rsc.assigned.name if rsc.assigned is not None else None
        for top in trial.resources
        for rsc in top.primitives()
        if rsc.id not in restarted
    }


def close_failed_migrations(work: WorkingSet) -> None:
    """Clear the fail count of each failed migration that no longer prevents a move.

    The next reason to move the resource then leads to a new attempt.
    """
    for rsc, migration in work.failed_migrations.items():
        prevents_move = migration.outcome is MigrationOutcome.STAYED and (
            rsc.kept_on is not None or rsc.assigned not in rsc.active
        )
        if migration.is_resolved and not prevents_move:
            is_clearing_all = bool(rsc.actions_by_key.get(key_of(rsc, "clear_failcount")))
            action = clear_failures(
                work, rsc, migration.node, "its failed migration has been resolved"
            )
            if not is_clearing_all:
                action.meta[CLEARED_TASK] = migration.failure.task


def waiting_resources(work: WorkingSet) -> list[tuple[str, str]]:
    """Return (resource, node) for each resource whose location must be determined first.

    `waiting.build_wait_predicate` delays the actions that depend on them.
    """
    waiting = []
    for rsc, migration in work.failed_migrations.items():
        if migration.outcome is MigrationOutcome.UNPROBED:
            note(work, Why.MIGRATION_UNPROBED, rsc, migration.node, *migration.facts)
            waiting += [(rsc.id, node.name) for node in migration.ends]
        elif migration.outcome is MigrationOutcome.UNKNOWN:
            note(work, Why.MIGRATION_UNKNOWN, rsc, migration.node, *migration.facts)
    lost = [node for node in work.nodes if node.unclean and not node.online]
    if lost:
        for rsc in work.protected:
            for source in lost:
                # It may have reached the target. A probe there will show that after the fencing;
                # now it would count as active on both nodes and be restarted.
                last = last_operation(work, rsc, source)
                if last is not None and last.task == "migrate_to":
                    note(work, Why.MIGRATION_INTERRUPTED, rsc, source, last.get("migrate_target"))
                    waiting += [(rsc.id, node.name) for node in migration_ends(work, last)]
    return waiting


def due_probes(work: WorkingSet, running: Collection[str]) -> list[tuple[Primitive, Node]]:
    """Return the probes to schedule now, except for resources with a *running* operation."""
    due = []
    for rsc, migration in work.failed_migrations.items():
        if rsc.id not in running and _is_probe_due(work, rsc, migration):
            due += [(rsc, node) for node in migration.ends]
    return due


def _is_probe_due(work: WorkingSet, rsc: Primitive, migration: FailedMigration) -> bool:
    """Return whether to probe *rsc* now. For a repeated probe, also schedule a recheck."""
    are_reachable = (node.online and not (node.pending or node.is_lost) for node in migration.ends)
    if not migration.is_in_doubt or not all(are_reachable):
        return False
    if migration.outcome is MigrationOutcome.UNPROBED:
        return True
    retry_at_s = max(probe.changed_s for probe in migration.probes.values()) + REPROBE_DELAY_S
    work.recheck_by(retry_at_s, rsc)
    return retry_at_s <= work.now_s


def with_probes(
    work: WorkingSet, transition: Transition, probes: list[tuple[Primitive, Node]]
) -> Transition:
    """Return *transition* with the *probes* from `due_probes` added, without dependencies."""
    if not probes:
        return transition
    first_id = len(transition.actions) + 1
    added = (_make_probe(work, rsc, node, id) for id, (rsc, node) in enumerate(probes, first_id))
    return replace(transition, actions=(*transition.actions, *added))


def _make_probe(work: WorkingSet, rsc: Primitive, node: Node, id: int) -> GraphAction:
    migration = work.failed_migrations[rsc]
    action = new_action(work, rsc, key_of(rsc, "monitor"), "monitor", node, required=True)
    action.meta |= {"migrate_source": migration.source, "migrate_target": migration.target}
    action.meta["op_target_rc"] = "0" if node is migration.node else "7"
    # The result of one probe aborts the transition. This priority makes the other one run anyway.
    action.priority = INFINITY
    return StepDescriber(work).step(action, id, ())
