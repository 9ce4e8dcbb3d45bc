"""Apply the consequences of an operation history: running monitors, fencing, bans and activity.

`entries.py` first reads the history of one resource on one node. The reaction to its most severe
failure (`on-fail`) is then carried out here.
"""

from pcsx.cib.objects.status import HistoryOperation
from pcsx.pe.actions import fencing
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.explain.notes import note
from pcsx.pe.flags import OPTIONAL
from pcsx.pe.model import Node, OnFail, Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.active import add_active, block
from pcsx.pe.read.entries import PENDING, HistoryReader
from pcsx.pe.read.index import since_start
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.fence_limits import calls_for_fencing, reason_to_spare
from pcsx.pe.scores import ban


def add_running_operations(reader: HistoryReader, entries: list[HistoryOperation]) -> None:
    """Create an optional action for each recurring operation that is already running."""
    if not reader.node.online:
        return
    for entry in since_start(entries):
        if entry.interval_ms and entry.status != PENDING:
            ensure_action(
                reader.work,
                reader.rsc,
                entry.task,
                reader.node,
                required=False,
                interval_ms=entry.interval_ms,
            )


def apply_history_results(reader: HistoryReader) -> None:
    """Apply the results of one history to the resource and the node."""
    work = reader.work
    rsc = reader.rsc
    node = reader.node
    is_active = rsc.role > Role.STOPPED

    if rsc.role != Role.UNKNOWN:
        mark_known(rsc, node)
    if is_active and rsc.managed and not node.online and not node.in_maintenance:
        _fence_lost(work, rsc, node)

    severity = OnFail.IGNORE if node.unclean else reader.severity
    _ON_FAIL_HANDLERS[severity](work, rsc, node)
    if rsc.is_connection and rsc.failed and rsc.connects is not None and rsc.connects.unclean:
        rsc.connects.seen = True

    if is_active:
        add_active(work, rsc, node, failed=reader.severity != OnFail.IGNORE)
        if severity in (OnFail.DEMOTE, OnFail.BLOCK):
            rsc.failed = True
        elif severity != OnFail.IGNORE:
            rsc.failed = rsc.must_stop = True
        return
    reset_inactive(rsc, node)


def reset_inactive(rsc: Primitive, node: Node) -> None:
    """Drop the instance's history name and required stop, since *rsc* is inactive on *node*."""
    # An inactive instance gives up its numbered name, so that another instance can use it.
    if rsc.history_name is not None and ":" in rsc.history_name:
        rsc.history_name = None
    for action in rsc.actions_by_key.get(f"{rsc.id}_stop_0", ()):
        if action.node is node:
            action.flags |= OPTIONAL


def mark_known(rsc: Primitive, node: Node) -> None:
    """Record that the state of *rsc* on *node* is known, for an anonymous clone as a whole."""
    current: Resource | None = rsc
    while current is not None:
        current.known[node] = None
        if current.globally_unique:
            return
        current = current.parent


def _fence_lost(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    """Request the fencing of a lost node that may still run *rsc*."""
    reason = f"{rsc.id} is thought to be active there"
    if node.is_guest:
        rsc.failed = rsc.must_stop = True
        fencing.request(work, node, reason)
    elif work.options.fencing_enabled:
        if node.is_remote and node.connection is not None and not node.connection.failed:
            node.seen = False
            reason = (
                f"{rsc.id} is active there (fencing will be revoked if remote connection can be "
                "re-established elsewhere)"
            )
        fencing.request(work, node, reason)


# --- Handlers for each on-fail value -----------------------------------------------------------


def _ignore(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    """Do nothing."""


def _demote(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    rsc.failed = True
    ensure_action(work, rsc, "demote", node, required=True)


def _restart(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    if rsc.role > Role.STOPPED:
        rsc.failed = rsc.must_stop = True
        ensure_action(work, rsc, "stop", node, required=True)


def _reset_remote(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    rsc.failed = rsc.must_stop = True
    remote = rsc.connects
    if (
        work.options.fencing_enabled
        and remote is not None
        and remote.is_remote
        and not remote.remote_fenced
    ):
        fencing.request(work, remote, "remote connection is unrecoverable")
    if rsc.role > Role.STOPPED:
        ensure_action(work, rsc, "stop", node, required=True)
    if rsc.reconnect_ms:
        rsc.next_role = Role.STOPPED


def _restart_container(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    rsc.failed = rsc.must_stop = True
    if rsc.launcher is not None and rsc.in_bundle:
        work.containers_to_stop.append(rsc.launcher)
    elif rsc.bundle_node is not None and rsc.bundle_node.connection is not None:
        launcher = rsc.bundle_node.connection.launcher
        assert launcher is not None
        work.containers_to_stop.append(launcher)
    elif rsc.launcher is not None:
        ensure_action(work, rsc.launcher, "stop", node, required=True)
    elif rsc.role > Role.STOPPED:
        ensure_action(work, rsc, "stop", node, required=True)


def _ban(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    ban(rsc, node)
    note(work, Why.FAILED_HERE, rsc, node, "an operation", "on-fail is set to migrate")


def _block(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    block(rsc)
    why = reason_to_spare(rsc, node) if calls_for_fencing(work, rsc, node) else ""
    note(work, Why.BLOCKED, rsc, node, why or "an operation with on-fail=block failed")


def _stop(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    rsc.next_role = Role.STOPPED
    note(work, Why.STOPPED, rsc, node, "an operation with on-fail=stop failed")


def _standby(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    node.standby = node.standby_by_failure = True
    note(work, Why.STANDBY_AFTER_FAILURE, rsc, node, f"{rsc.id} failed with on-fail=standby")


def fence_for_failure(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    """Request the fencing of *node*, on which *rsc* has failed."""
    fencing.request(
        work, node, f"{rsc.id} failed there", explanation=_describe_last_failure(work, rsc, node)
    )


def _describe_last_failure(work: WorkingSet, rsc: Primitive, node: Node) -> str:
    """Return which operation of *rsc* failed last on *node*, and how."""
    entries = work.history.operations(node, rsc) if work.history is not None else ()
    failed = [
        entry for entry in entries if entry.status != PENDING and entry.exit_code != entry.expected
    ]
    if not failed:
        return f"{rsc.id} failed there"
    entry = max(failed, key=lambda entry: entry.call_id)
    how = "timed out" if entry.status == _TIMED_OUT else f"failed ({entry.exit_code})"
    reason = entry.get("exit-reason")
    return f"the {entry.task} of {rsc.id} {how}" + (f": {reason}" if reason else "")


_TIMED_OUT = 2


_ON_FAIL_HANDLERS = {
    OnFail.IGNORE: _ignore,
    OnFail.DEMOTE: _demote,
    OnFail.RESTART: _restart,
    OnFail.RESET_REMOTE: _reset_remote,
    OnFail.RESTART_CONTAINER: _restart_container,
    OnFail.BAN: _ban,
    OnFail.BLOCK: _block,
    OnFail.STOP: _stop,
    OnFail.STANDBY: _standby,
    OnFail.FENCE: fence_for_failure,
}
