"""Detect configuration changes of active resources: agent, parameters, operations, maintenance.

Each operation is recorded with a digest of its parameters. If that differs from the digest of the
current configuration, the resource is restarted or reloaded, or the monitor is replaced.
"""

from enum import Enum
from typing import Final

from pcsx.cib.objects.status import HistoryOperation, ResourceOperations
from pcsx.cib.resources.agents import is_successor
from pcsx.cib.security.access import HIDDEN_DIGEST
from pcsx.pe.actions.base import key_of, matching_actions
from pcsx.pe.actions.cleanup import clear_failures, delete_history
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.actions.parameters import public_parameters
from pcsx.pe.actions.recurring import cancel
from pcsx.pe.actions.unfencing import require_unfencing
from pcsx.pe.constraints.stored import order, order_after_action, order_before_action
from pcsx.pe.digests import compared_parameters, digest_of, restart_digest_of
from pcsx.pe.explain.notes import note
from pcsx.pe.flags import ORDERED, RESCHEDULE, THEN_CANCELS_FIRST
from pcsx.pe.model import Node, Primitive, Resource, WorkingSet
from pcsx.pe.read.failures import fail_count
from pcsx.pe.read.index import in_order, since_start
from pcsx.pe.read.operations import find_op, op_options, op_params
from pcsx.pe.read.parameters import params_of
from pcsx.pe.reasons import Why

_COMPARED_TASKS: Final = frozenset(("monitor", "start", "promote", "migrate_from"))
_ADDRESS_OF_HOST: Final = "#uname"


class DefinitionChange(Enum):
    """The difference between a recorded operation and the configuration."""

    NONE = "none"
    UNKNOWN = "unknown"
    """The record has no digest."""
    PARAMETERS = "parameters"
    RESTART = "restart"
    """Parameters that cannot be reloaded, or parameters of the operation itself, have changed."""
    PRIVATE = "private"
    """Only secret parameters differ, which a sanitised CIB does not contain."""


# --- Comparison -----------------------------------------------------------------------------------


def compare(
    work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation
) -> DefinitionChange:
    """Return the difference between *entry* and the configuration.

    The first entry compared for an operation decides whether restart digests are compared for it.
    """
    expired = entry in work.outdated
    operation = (rsc, node, entry.task, entry.interval_ms)
    has_restart = expired or bool(entry.get("op-restart-digest"))
    restarts = work.compares_restart.setdefault(operation, has_restart)
    if expired and restarts:
        return DefinitionChange.RESTART
    compared, has_own = current_digest_parameters(work, rsc, node, entry.task, entry.interval_ms)
    change = _compare_digests(compared, entry, has_own=has_own, restarts=restarts)
    if (
        change is not DefinitionChange.NONE
        and work.sanitized
        and (secure := entry.get("op-secure-digest"))
    ):
        public_params = public_parameters(rsc, compared, set(entry.get("op-secure-params").split()))
        if digest_of(public_params) == secure:
            return DefinitionChange.PRIVATE
    return change


def current_digest_parameters(
    work: WorkingSet, rsc: Primitive, node: Node, task: str, interval_ms: int
) -> tuple[dict[str, str], bool]:
    """Return the parameters that a digest covers now, and whether the operation adds any."""
    op = find_op(rsc, task, interval_ms)
    own = op_params(work, rsc, op, node)
    params = {**own, **params_of(work, rsc, node)}
    if params.get("addr") == _ADDRESS_OF_HOST and (host := _host_of(rsc)) is not None:
        params["addr"] = host.name
    timeout_ms = None
    if interval_ms:
        timeout_ms = int(op_options(work, rsc, op, task, interval_ms)["timeout"])
    return compared_parameters(params, interval_ms=interval_ms, timeout_ms=timeout_ms), bool(own)


def _compare_digests(
    compared: dict[str, str], entry: HistoryOperation, *, has_own: bool, restarts: bool
) -> DefinitionChange:
    if entry.get("op-digest") == HIDDEN_DIGEST:
        return DefinitionChange.NONE
    restart_digest = entry.get("op-restart-digest")
    if restart_digest and restarts:
        restart_params = entry.attributes.get("op-force-restart")
        names = list(compared) if restart_params is None else restart_params.split()
        if restart_digest_of(compared, names) != restart_digest:
            return DefinitionChange.RESTART
    digest = entry.get("op-digest")
    if not digest:
        return DefinitionChange.UNKNOWN
    if digest == digest_of(compared):
        return DefinitionChange.NONE
    if has_own and not entry.interval_ms:
        return DefinitionChange.RESTART
    return DefinitionChange.PARAMETERS


def _host_of(rsc: Primitive) -> Node | None:
    launcher = rsc.launcher
    if launcher is None:
        return None
    return launcher.assigned or (launcher.active[0] if launcher.active else None)


def _waits_for_host(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether the parameters of *rsc* are unknown until its container has a node."""
    return rsc.is_connection and params_of(work, rsc, None).get("addr") == _ADDRESS_OF_HOST


def parameters_changed(
    work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation
) -> bool:
    """Return whether the parameters changed since *entry* failed, so that it can be retried."""
    if _waits_for_host(work, rsc):
        work.deferred_checks.append((rsc, node, entry, True))
        return False
    return compare(work, rsc, node, entry) in (
        DefinitionChange.PARAMETERS,
        DefinitionChange.RESTART,
        DefinitionChange.PRIVATE,
    )


# --- Changes of active resources ------------------------------------------------------------------


def check_changes(work: WorkingSet) -> None:
    """Compare the histories of all working nodes with the configuration, and act on differences."""
    states = {state.uname.lower(): state for state in work.cib.states if state.uname}
    by_history_id: dict[str, list[Primitive]] = {}
    unprobed = set(work.unprobed)
    for node in work.nodes:
        state = states.get(node.name.lower())
        if state is None or not (node.in_maintenance or node.available):
            continue
        for history in state.histories:
            resources = by_history_id.get(history.id)
            if resources is None:
                resources = by_history_id[history.id] = _primitives_named(work, history.id)
            if not resources:
                continue
            recorded = history.agent
            for rsc in resources:
                needs_check = rsc.removed or node in rsc.active or rsc.agent != recorded
                if needs_check and (rsc, node) not in unprobed:
                    _check_history(work, rsc, node, history, recorded)


def check_deferred(work: WorkingSet) -> None:
    """Do the comparisons that had to wait until the containers had nodes."""
    for rsc, node, entry, failed in work.deferred_checks:
        if failed:
            if compare(work, rsc, node, entry) in (
                DefinitionChange.PARAMETERS,
                DefinitionChange.RESTART,
            ):
                clear_failures(work, rsc, node, "resource parameters have changed")
        else:
            _check_entry(work, rsc, node, entry)


def _primitives_named(work: WorkingSet, name: str) -> list[Primitive]:
    """Return each primitive that has *name* as its id or as its name in histories."""
    matches: dict[Resource, None] = {}
    if (first := work.by_id.get(name)) is not None:
        matches[first] = None
    for rsc in work.by_base_id.get(name, ()):
        if rsc.id == name:
            matches[rsc] = None
    for rsc in work.by_history_name.get(name, ()):
        if rsc.history_name == name:
            matches[rsc] = None
    return [rsc for rsc in matches if isinstance(rsc, Primitive)]


def _check_history(
    work: WorkingSet,
    rsc: Primitive,
    node: Node,
    history: ResourceOperations,
    recorded: tuple[str, str, str],
) -> None:
    if history.is_empty:
        return

    if rsc.removed:
        # The service in a removed replica has the same history name as those in the remaining ones.
        is_shared = any(
            not other.removed and node in other.active for other in _primitives_named(work, rsc.id)
        )
        if not is_shared and (rsc.anonymous_clone is None or _is_last_of_removed_clone(work, rsc)):
            delete_history(work, rsc, node)
        return

    active = node in rsc.active
    if is_successor(rsc.agent, recorded):
        delete_history(work, rsc, node)  # the probe that follows finds the running service
        return
    if rsc.agent != recorded:
        _switch_agent(work, rsc, node, active=active)
        delete_history(work, rsc, node)

    if not active:
        return
    ordered = in_order(history.operations)
    entries = since_start(ordered)
    if _is_stopped(ordered, entries):
        return

    for entry in entries:
        if entry.interval_ms and (rsc.maintenance or node.in_maintenance):
            _cancel(work, rsc, node, entry)
        elif entry.interval_ms or entry.task in _COMPARED_TASKS:
            if _waits_for_host(work, rsc):
                work.deferred_checks.append((rsc, node, entry, False))
            else:
                _check_entry(work, rsc, node, entry)


def _is_last_of_removed_clone(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether *rsc* is the one instance that deletes the histories of its removed clone.

    All instances share the name of the history, so none may delete it while another is active.
    """
    instances = _primitives_named(work, rsc.base_id)
    return rsc.top.removed and rsc is instances[-1] and not any(other.active for other in instances)


def _is_stopped(ordered: list[HistoryOperation], entries: list[HistoryOperation]) -> bool:
    """Return whether *entries*, the end of *ordered*, follow a stop without a new start."""
    if not entries:
        return True
    before = len(ordered) - len(entries) - 1
    if before < 0 or ordered[before].task != "stop" or ordered[before].status != 0:
        return False
    return entries[0].task not in _COMPARED_TASKS | {"demote"}


def _switch_agent(work: WorkingSet, rsc: Primitive, node: Node, *, active: bool) -> None:
    """Prepare the change to another agent. An active resource stops first."""
    if rsc.is_fence_device:
        require_unfencing(work, node, "Device definition changed")
    if active:
        ensure_action(work, rsc, "stop", node, required=True)
        rsc.start_pending = True
        note(work, Why.RESTARTED, rsc, node, "its agent was changed")


def _check_entry(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> None:
    has_changed = _handle_change(work, rsc, node, entry)
    if has_changed and fail_count(work, rsc, node):
        clear_failures(work, rsc, node, "action definition changed")


def _handle_change(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> bool:
    """Schedule what a change of *entry* requires. Return whether there was a change."""
    if entry.interval_ms and (
        find_op(rsc, entry.task, entry.interval_ms, only_enabled=True) is None
    ):
        if work.options.cancel_removed_actions:
            _cancel(work, rsc, node, entry)
        return True

    match compare(work, rsc, node, entry):
        case DefinitionChange.NONE:
            return False
        case DefinitionChange.PRIVATE:
            work.notices.append(
                f"Only 'private' parameters to {entry.interval_ms}ms-interval {entry.task} for "
                f"{rsc.id} on {node.name} changed: {entry.get('transition-magic')}"
            )
            return False
        case DefinitionChange.RESTART:
            _restart(work, rsc, node, entry)
        case _ if entry.interval_ms:
            _unfence_if_device(work, rsc, node, "Device parameters changed (reschedule)")
            reschedule(work, rsc, node, entry)
        case _ if entry.get("op-restart-digest"):
            _unfence_if_device(work, rsc, node, "Device parameters changed (reload)")
            _reload(work, rsc, node)
        case _:
            _restart(work, rsc, node, entry)
    return True


def reschedule(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> None:
    """Schedule a recurring operation again although it is already running."""
    action = ensure_action(
        work, rsc, entry.task, node, required=False, interval_ms=entry.interval_ms
    )
    action.flags |= RESCHEDULE


def _unfence_if_device(work: WorkingSet, rsc: Primitive, node: Node, reason: str) -> None:
    if rsc.is_fence_device:
        require_unfencing(work, node, reason)


def _cancel(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> None:
    action = cancel(work, rsc, entry.task, entry.interval_ms, node)
    action.meta["call_id"] = str(entry.call_id)
    order_before_action(work, rsc, "stop", action, ORDERED)


def _restart(work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation) -> None:
    task = entry.task
    if not entry.interval_ms and task in _COMPARED_TASKS:
        task = "start"
    action = ensure_action(work, rsc, task, None, required=True, interval_ms=entry.interval_ms)
    action.reason = "resource definition change"
    note(work, Why.RESTARTED, rsc, node, "its definition changed")
    _unfence_if_device(work, rsc, node, "Device parameters changed")


def _reload(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    if not rsc.managed or rsc.failed:
        return
    if rsc.start_pending:
        ensure_action(work, rsc, "stop", node, required=True)
        return
    rsc.reload = True
    is_new = not matching_actions(rsc, key_of(rsc, "reload-agent"), node)
    action = ensure_action(work, rsc, "reload-agent", node, required=True)
    if action.reason is None:
        action.reason = "resource definition change"
    note(work, Why.RELOADED, rsc, node)
    if is_new:
        for task in ("stop", "demote"):
            order_after_action(work, action, rsc, task, ORDERED | THEN_CANCELS_FIRST)


# --- Removed resources ----------------------------------------------------------------------------


def clear_removed_failures(work: WorkingSet) -> None:
    """Clear the failures of resources that were removed from the configuration."""
    if not work.options.stop_removed_resources:
        return
    for rsc in work.resources:
        if not rsc.removed:
            continue
        for node in work.nodes:
            if node.online and fail_count(work, rsc, node):
                clear_failures(work, rsc, node, "it was removed from the configuration")
                order(work, rsc, "clear_failcount", rsc, "stop", ORDERED)
