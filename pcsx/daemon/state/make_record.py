"""Builds the history record of an operation: its result, and digests of its parameters.

The scheduler later compares the digests to detect a changed resource definition, and to decide
whether a reload is enough.
"""

from collections.abc import Mapping

from pcsx.agents.metadata import AgentDescription
from pcsx.agents.outcome import NOT_RUNNING, OK
from pcsx.agents.types import OperationStatus, Outcome
from pcsx.daemon.state.records import RELOADED, ActionOrder, OpRecord
from pcsx.pe.digests import compared_parameters, digest_of, restart_digest_of
from pcsx.pe.transition import MOVES


def record_of(
    order: ActionOrder,
    outcome: Outcome,
    metadata: AgentDescription | None,
    *,
    call: int,
    changed_s: int,
    exec_ms: int,
    queue_ms: int,
    is_promoted: bool = False,
) -> OpRecord:
    """Return the record of *order* with the result *outcome*.

    If the agent's *metadata* is unknown, the record has no digests for reloads and private
    parameters. Then every change causes a restart, which is safe.
    """
    task = order.task
    key = order.key
    reason = outcome.reason
    if task in ("reload-agent", "reload"):
        # A successful reload counts as a new start, a failed one as a failed monitor. As a start,
        # it would hide a promotion: the DC would promote again, or stop without a demotion.
        if outcome.rc == OK or outcome.status == OperationStatus.PENDING:
            task = "promote" if is_promoted else "start"
            reason = reason or RELOADED
        else:
            task = "monitor"
        key = f"{order.resource}_{task}_0"

    meta = dict(order.meta)
    # A monitor has a migration source and target if it is a probe after a failed migration.
    has_migration_ends = order.task in MOVES or order.task == "monitor"
    compared = compared_parameters(
        dict(order.params), interval_ms=order.interval_ms, timeout_ms=order.timeout_ms
    )

    restart_params = restart_digest = secure_params = secure_digest = ""
    if metadata is not None:
        restart_params, restart_digest = _restart_digest(order, compared, metadata)
        secure_params, secure_digest = _secure_digest(compared, metadata)

    return OpRecord(
        resource=order.resource,
        agent=order.agent,
        key=key,
        task=task,
        interval_ms=order.interval_ms,
        call=call,
        rc=outcome.rc,
        status=int(outcome.status),
        reason=reason,
        term=order.term,
        transition=order.transition,
        action=order.action,
        target_rc=order.target_rc or 0,
        changed_s=changed_s,
        exec_ms=exec_ms,
        queue_ms=queue_ms,
        digest=digest_of(compared),
        restart_params=restart_params,
        restart_digest=restart_digest,
        secure_params=secure_params,
        secure_digest=secure_digest,
        migrate_source=meta.get("migrate_source", "") if has_migration_ends else "",
        migrate_target=meta.get("migrate_target", "") if has_migration_ends else "",
        lock_s=order.lock_s if _leaves_stopped(task, outcome) else 0,
    )


def _leaves_stopped(task: str, outcome: Outcome) -> bool:
    """Return whether *task* certainly leaves the resource stopped. Shutdown locks need that."""
    if outcome.status != OperationStatus.DONE:
        return False
    return (task == "stop" and outcome.rc == OK) or (
        task == "monitor" and outcome.rc == NOT_RUNNING
    )


def _restart_digest(
    order: ActionOrder, compared: Mapping[str, str], metadata: AgentDescription
) -> tuple[str, str]:
    """Return the parameters that force a restart and their digest, if a reload is possible."""
    names = metadata.restarting
    if names is None or order.interval_ms:
        return "", ""
    return _format_names(names), restart_digest_of(compared, names)


def _secure_digest(compared: Mapping[str, str], metadata: AgentDescription) -> tuple[str, str]:
    """Return the private parameters and the digest of the others, if any are private."""
    if not metadata.private:
        return "", ""
    public = [name for name in compared if name not in metadata.private]
    return _format_names(metadata.private), restart_digest_of(compared, public)


def _format_names(names: tuple[str, ...]) -> str:
    return f" {' '.join(names)} "
