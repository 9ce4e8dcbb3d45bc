"""Failed live migrations of *protected* resources, and what the probes after them have found.

A protected resource, usually a virtual machine, must not be restarted just because its migration
failed. Pacemaker's rules would stop it on both nodes and start it again (`migrations.py`). Here
both nodes are probed instead, in one transition, and the probes are recorded with the source and
the target of the migration. The failure stays open until its fail count is cleared, which
`migration_recovery.py` does once nothing asks the resource to move any more.
"""

from typing import Final

from pcsx.cib.evaluate import integer_of
from pcsx.cib.objects.status import HistoryOperation
from pcsx.pe.model import (
    FailedMigration,
    MigrationOutcome,
    Node,
    OnFail,
    Primitive,
    Role,
    WorkingSet,
)
from pcsx.pe.read.active import block
from pcsx.pe.read.index import PENDING
from pcsx.pe.read.operations import on_fail
from pcsx.pe.recovery.virtual_machines import is_protected
from pcsx.pe.transition import MOVES

_RUNNING: Final = (0, 190)
_STOPPED: Final = 7
_AGENT_CANNOT_WORK: Final = range(2, 7)
"""The exit codes of an agent that lacks a program, a file, a right or a valid configuration."""


def find_failed_migrations(work: WorkingSet) -> None:
    """Fill `work.protected` and `work.failed_migrations`, before the histories are read."""
    for top in work.resources:
        for rsc in filter(is_protected, top.primitives()):
            migrations = [
                (node, entry)
                for node in work.nodes
                for entry in _operations(work, rsc, node)
                if entry.task in MOVES
            ]
            if all(_can_protect(work, rsc, entry) for _, entry in migrations):
                work.protected[rsc] = None
                _find_open_failure(work, rsc, migrations)


def _operations(work: WorkingSet, rsc: Primitive, node: Node) -> tuple[HistoryOperation, ...]:
    history = work.history.of(node.name, rsc.id)
    return () if history is None or history.is_plain_probe else history.operations


def _can_protect(work: WorkingSet, rsc: Primitive, migration: HistoryOperation) -> bool:
    """Return whether protection applies to *migration*.

    It does not if Pacemaker wrote the entry, if a remote node is involved, or if the migration
    failed and `on-fail` asks for something other than a restart.
    """
    if migration.get("crm-debug-origin") != "pcsx":
        return False
    endpoints = migration_ends(work, migration)
    if any(node.is_pcmk_remote for node in endpoints):
        return False
    return not _has_failed(migration) or on_fail(work, rsc, migration.task, 0) == OnFail.RESTART


def migration_ends(work: WorkingSet, entry: HistoryOperation) -> list[Node]:
    """Return the source and the target that *entry* names, unless they were removed."""
    names = (entry.get("migrate_source").lower(), entry.get("migrate_target").lower())
    return [work.nodes_by_name[name] for name in names if name in work.nodes_by_name]


def last_operation(work: WorkingSet, rsc: Primitive, node: Node) -> HistoryOperation | None:
    """Return the newest entry of *rsc* on *node* that is not a recurring operation."""
    entries = [entry for entry in work.history.operations(node, rsc) if not entry.interval_ms]
    return max(entries, key=lambda entry: entry.call_id, default=None)


def fail_count_attribute(rsc_id: str, task: str) -> str:
    """Return the node attribute that keeps the failure of the migration step *task* open."""
    return f"fail-count-{rsc_id}#{task}_0"


def _has_failed(entry: HistoryOperation) -> bool:
    return entry.task in MOVES and entry.status != PENDING and bool(entry.status or entry.exit_code)


def _is_verification(entry: HistoryOperation | None) -> bool:
    """Return whether *entry* is a probe that was ordered because a migration failed."""
    return entry is not None and entry.task == "monitor" and bool(entry.get("migrate_source"))


def _find_open_failure(
    work: WorkingSet, rsc: Primitive, migrations: list[tuple[Node, HistoryOperation]]
) -> None:
    for node, failure in migrations:
        # If this node is lost, it will be fenced, and the DC probes the other one.
        if not _has_failed(failure) or not node.online or node.is_lost:
            continue
        last = last_operation(work, rsc, node)
        assert last is not None
        is_counted = fail_count_attribute(rsc.id, failure.task) in node.attrs
        if last.call_id == failure.call_id or (is_counted and _is_verification(last)):
            migration = _evaluate(work, rsc, node, failure)
            previous = work.failed_migrations.get(rsc)
            if previous is None or previous.is_resolved:
                work.failed_migrations[rsc] = migration
            # An expired failure would be cleared, and the migration tried again and again.
            rsc.failure_timeout_ms = 0


def _evaluate(
    work: WorkingSet, rsc: Primitive, node: Node, failure: HistoryOperation
) -> FailedMigration:
    """Return what is known after *failure* on *node*."""
    # Nothing runs on a node that was fenced or has left. Any other node must answer.
    ends = [
        end for end in migration_ends(work, failure) if end.online or end.unclean or end.pending
    ]
    last_operations = {end: last_operation(work, rsc, end) for end in ends}
    probes = {end: last for end, last in last_operations.items() if last and _is_verification(last)}
    migration = FailedMigration(node, failure, ends, probes, MigrationOutcome.UNPROBED)

    # The other node may still have the probe that followed an earlier failure. Only a probe from
    # the same transition as this node's is certainly newer than this failure.
    if len(probes) < len(ends) or len({probe.transition for probe in probes.values()}) != 1:
        is_waiting = any(end.is_lost for end in ends)  # perhaps for an administrator
        migration.outcome = MigrationOutcome.UNKNOWN if is_waiting else MigrationOutcome.UNPROBED
        return migration

    running = [end for end in ends if _has_result(probes[end], _RUNNING)]
    stopped = [end for end in ends if _has_result(probes[end], (_STOPPED,))]
    if failure.exit_code in _AGENT_CANNOT_WORK and node in stopped:
        # Without its XML file, VirtualDomain answers "not running" for a guest that runs.
        stopped.remove(node)

    has_unclear_probe = len(running) + len(stopped) < len(ends)
    if len(running) > 1 or has_unclear_probe:
        must_stop = rsc.target_role == Role.STOPPED or any(end.shutting_down for end in ends)
        migration.outcome = MigrationOutcome.ABANDONED if must_stop else MigrationOutcome.UNKNOWN
    elif not running:
        migration.outcome = MigrationOutcome.STOPPED
    elif running[0].name.lower() == migration.source.lower():
        migration.outcome = MigrationOutcome.STAYED
    else:
        migration.outcome = MigrationOutcome.ARRIVED
    return migration


def _has_result(probe: HistoryOperation, exit_codes: tuple[int, ...]) -> bool:
    return probe.status == 0 and probe.exit_code in exit_codes


def split_history(
    work: WorkingSet, rsc: Primitive, node: Node, entries: list[HistoryOperation]
) -> tuple[list[HistoryOperation], HistoryOperation | None]:
    """Split off a failed migration from the *entries* that are to be read by the usual rules."""
    failure = next((entry for entry in reversed(entries) if _has_failed(entry)), None)
    migration = work.failed_migrations.get(rsc)
    if migration is not None and node in migration.ends and migration.is_in_doubt:
        return [], failure

    if failure is None:
        return _without_ended_monitors(entries), None

    # The usual rules also read a failure that is neither open nor obsolete.
    if migration is None and not is_superseded(work, rsc, node, failure):
        return _without_ended_monitors(entries), None

    others = [entry for entry in entries if not _has_failed(entry)]
    return _without_ended_monitors(others), failure


def is_superseded(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> bool:
    """Return whether a later operation has finished on *node*, which makes *entry* obsolete."""
    return any(
        other.call_id > entry.call_id and not other.interval_ms and other.status != PENDING
        for other in work.history.operations(node, rsc)
    )


def _without_ended_monitors(entries: list[HistoryOperation]) -> list[HistoryOperation]:
    """Drop the monitors that a failed migration has ended. Otherwise they would never run again."""
    last_probe_call = max(
        (entry.call_id for entry in entries if _is_verification(entry)), default=-1
    )
    return [entry for entry in entries if not entry.interval_ms or entry.call_id > last_probe_call]


def presumed_role(work: WorkingSet, rsc: Primitive, node: Node) -> Role | None:
    """Return the role of *rsc* on *node* if a failed migration decides it, else None."""
    migration = work.failed_migrations.get(rsc)
    if migration is None or node not in migration.ends or not migration.is_in_doubt:
        return None
    # Report it as running on one node only, or `multiple-active` would stop it on both.
    return Role.STARTED if node is migration.node else Role.STOPPED


def apply_failed_migrations(work: WorkingSet) -> None:
    """Apply the outcomes that need more than the histories, after these were read."""
    for rsc, migration in work.failed_migrations.items():
        if migration.outcome is MigrationOutcome.UNKNOWN:
            block(rsc)
        elif migration.outcome is MigrationOutcome.STAYED and _was_last_attempt(migration):
            rsc.allow_migrate = False


def is_stuck(migration: FailedMigration) -> bool:
    """Return whether the resource still runs on its source, with no retry planned."""
    return migration.outcome is MigrationOutcome.STAYED and not migration.ends[0].shutting_down


def _was_last_attempt(migration: FailedMigration) -> bool:
    """Return whether the migration failed during the shutdown of its source, which cannot wait."""
    source = migration.ends[0]
    began_s = integer_of(source.attrs.get("shutdown")) or 0
    return source.shutting_down and migration.failure.changed_s >= began_s
