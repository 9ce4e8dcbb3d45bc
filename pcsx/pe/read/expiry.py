"""Decide whether a failure in the operation history has expired (`failure-timeout`).

An expired failure no longer affects placement. Its fail count is then cleared, which also happens
if the resource's parameters have changed since a start or monitor failed.
"""

from typing import Final

from pcsx.cib.evaluate import seconds_of
from pcsx.cib.objects.status import HistoryOperation
from pcsx.pe.actions.changes import parameters_changed
from pcsx.pe.actions.cleanup import clear_failures
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.read.failures import fail_count, failures_of
from pcsx.pe.read.index import PENDING

_VALID_PROBE_CODES: Final = frozenset((0, 7, 8, 190, 191))
"""OCF exit codes: running, not running, promoted, degraded, and degraded while promoted."""
_STATUS_NOT_INSTALLED: Final = 7


def check_expiry(
    work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation, status: int
) -> bool:
    """Return whether *entry* has expired, and act on it.

    This changes *work* and *rsc*: it schedules the clearing of fail counts, asks for a recheck when
    a failure will expire, and cancels the timeout of a failure with `on-fail=block`.
    """
    # A missing agent does not come back with time, so this result never expires.
    if status == _STATUS_NOT_INSTALLED:
        return False
    # Without this entry, a resource that may be running would count as stopped, and start twice.
    if _is_unfinished(entry):
        return False

    is_last_failure = entry.id.endswith("_last_failure_0")
    expired = rsc.failure_timeout_ms > 0 and _check_timeout(work, rsc, node, entry)
    clear_reason = ""

    if expired and failures_of(rsc, node).count > 0:
        # The entry is kept if a newer failure on the node has not expired yet.
        has_newer_failure = fail_count(work, rsc, node, operation=entry) != 0
        if has_newer_failure or _postpone_if_recovering(work, rsc, node):
            expired = False
        else:
            clear_reason = "it expired"
    elif expired and is_last_failure and rsc.reconnect_ms:
        clear_reason = "reconnect interval is set"

    if (
        not expired
        and is_last_failure
        and entry.task in ("start", "monitor")
        and parameters_changed(work, rsc, node, entry)
    ):
        clear_reason = "resource parameters have changed"

    if clear_reason:
        clear_failures(work, rsc, node, clear_reason)

    # A probe that found out the resource's state stays valid.
    if expired and entry.task == "monitor" and entry.interval_ms == 0:
        return entry.exit_code not in _VALID_PROBE_CODES
    return expired


def _is_unfinished(entry: HistoryOperation) -> bool:
    return entry.status == PENDING and not entry.interval_ms


def _postpone_if_recovering(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether an operation that began before the last failure timed out is still running.

    The failure then stays, because a resource whose recovery hangs would otherwise look healthy.
    A later operation must not bring back a failure, which could get the node fenced.
    If the failure stays, this schedules a recheck, so that it expires after the operation.
    """
    timeout_s = seconds_of(rsc.failure_timeout_ms)
    deadline_s = failures_of(rsc, node).last_s + timeout_s
    entries = work.history.operations(node, rsc) if work.history is not None else ()
    if not any(_is_unfinished(entry) and entry.changed_s <= deadline_s for entry in entries):
        return False
    work.recheck_by(work.now_s + timeout_s, rsc)
    return True


def _check_timeout(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> bool:
    """Return whether the failure timeout has passed since *entry*.

    If *entry* is a failure that will time out later, schedule a recheck for then.
    """
    if entry.changed_s < 0:
        return False

    # `fail_count` is called only for its side effects: it schedules a recheck, and sets
    # `rsc.failure_timeout_ms` to 0 after a failure with `on-fail=block`. So read the timeout after.
    if failures_of(rsc, node).count > 0:
        fail_count(work, rsc, node, operation=entry)
    timeout_s = seconds_of(rsc.failure_timeout_ms)
    if timeout_s == 0 or _waits_for_fencing(work, rsc, entry):
        return False

    if work.now_s < entry.changed_s + timeout_s:
        if entry.exit_code != entry.expected:
            work.recheck_by(entry.changed_s + timeout_s, rsc)
        return False
    return True


def _waits_for_fencing(work: WorkingSet, rsc: Primitive, entry: HistoryOperation) -> bool:
    """Return whether a connection's failed monitor must not expire until its node is fenced."""
    return (
        rsc.reconnect_ms > 0
        and entry.interval_ms > 0
        and work.options.fencing_enabled
        and rsc.connects is not None
        and not rsc.connects.remote_fenced
    )
