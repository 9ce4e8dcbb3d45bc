"""Interpret the history of one resource on one node, oldest entry first: its role and failures.

`HistoryReader` keeps the state between entries, and `consequences.py` runs after the last one. An
entry has a *status*, which says whether the agent could be run (`PENDING`, `DONE`, ...), and the
agent's OCF *exit code* (`_RC_...`). As in Pacemaker, a failed probe is *masked* if it shows only
that the agent cannot work on the node: the resource then counts as stopped there.
"""

from typing import Final

from pcsx.cib.objects.status import HistoryOperation, ResourceOperations
from pcsx.cib.state.status import FACT, MAY_BE_PROMOTED, UNPROBED
from pcsx.common.lean import dataclass
from pcsx.pe.actions.fencing import can_fence
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.explain.notes import note
from pcsx.pe.model import (
    FailedOperation,
    Node,
    OnFail,
    Primitive,
    Role,
    WorkingSet,
)
from pcsx.pe.read import migrations
from pcsx.pe.read.active import block
from pcsx.pe.read.expiry import check_expiry
from pcsx.pe.read.operations import on_fail, role_after_failure
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.fence_limits import reason_to_spare
from pcsx.pe.scores import ban, ban_everywhere
from pcsx.values import INFINITY

# Operation statuses
PENDING: Final = -1
DONE: Final = 0
_CANCELLED: Final = 1
_NOT_SUPPORTED: Final = 3
ERROR: Final = 4
_ERROR_HARD: Final = 5
_ERROR_FATAL: Final = 6
_NOT_INSTALLED: Final = 7
_NOT_CONNECTED: Final = 8
_NO_DEVICE: Final = 10
_NO_SECRETS: Final = 11

# OCF exit codes
_RC_SUCCESS: Final = 0
_RC_INVALID_PARAMETER: Final = 2
_RC_UNIMPLEMENTED: Final = 3
_RC_NO_PERMISSION: Final = 4
_RC_NOT_INSTALLED: Final = 5
_RC_NOT_CONFIGURED: Final = 6
_RC_NOT_RUNNING: Final = 7
_RC_PROMOTED: Final = 8
_RC_FAILED_PROMOTED: Final = 9
_DEGRADED_CODES: Final = {190: _RC_SUCCESS, 191: _RC_PROMOTED}

_TASKS: Final = frozenset(
    ("monitor", "start", "stop", "promote", "demote", "migrate_to", "migrate_from", "asyncmon")
)
_CLEARED_BY_SUCCESS: Final = frozenset(
    (OnFail.BLOCK, OnFail.IGNORE, OnFail.DEMOTE, OnFail.RESTART, OnFail.RESTART_CONTAINER)
)
_EXIT_CODE_TEXTS: Final = {
    1: "it failed",
    2: "its parameters are invalid",
    3: "the agent does not support it",
    4: "permission denied",
    5: "it is not installed",
    6: "the agent returned 'not configured' (exit code 6)",
    7: "it was not running",
    8: "it was promoted",
    9: "it failed while promoted",
}


@dataclass(slots=True)
class HistoryReader:
    """The state while one history is read."""

    work: WorkingSet
    rsc: Primitive
    node: Node
    history: ResourceOperations
    severity: OnFail = OnFail.IGNORE
    """The most severe `on-fail` value among the failures so far."""
    last_failure: HistoryOperation | None = None
    is_never_started: bool = False
    """Whether the probe failed before any start. That must not affect the other nodes."""

    def read(self, entries: list[HistoryOperation]) -> None:
        """Process all valid *entries*, oldest first."""
        for entry in entries:
            if (
                entry.task in _TASKS
                and PENDING <= entry.status <= _NO_SECRETS
                and entry.status != _CANCELLED
                and 0 <= entry.exit_code <= 255
            ):
                self.process_entry(entry)

    def process_entry(self, entry: HistoryOperation) -> None:
        """Process one entry."""
        rsc = self.rsc
        expired = check_expiry(self.work, rsc, self.node, entry, entry.status)
        is_probe = entry.task == "monitor" and entry.interval_ms == 0
        agent_cannot_work = is_probe and (
            entry.exit_code in (_RC_INVALID_PARAMETER, _RC_NOT_INSTALLED)
            or entry.status == _NOT_INSTALLED
        )
        masked = agent_cannot_work and not rsc.in_bundle

        status, code = self.remap_result(entry, masked=masked, expired=expired)
        if expired and self.should_skip_expired(entry, code, masked=masked):
            return

        if masked:
            self.process_masked_probe(entry)
        elif status == PENDING:
            self.process_pending(entry)
        elif status == DONE:
            self.process_success(entry, code)
        else:
            self.process_failure(entry, status, code)

    # --- Results --------------------------------------------------------------------------

    def remap_result(
        self, entry: HistoryOperation, *, masked: bool, expired: bool
    ) -> tuple[int, int]:
        """Return the effective status and exit code.

        This also sets the role that they imply, and blocks a resource whose stop has failed for
        good on a node that cannot be fenced.
        """
        status = entry.status
        code = entry.exit_code
        code = _DEGRADED_CODES.get(code, code)
        if masked:
            status = DONE
            code = _RC_NOT_RUNNING
        if status in (_NO_DEVICE, _NO_SECRETS):
            status = _ERROR_HARD
        if status not in (DONE, ERROR):
            return status, code

        rsc = self.rsc
        expected = entry.expected
        is_probe = entry.task == "monitor" and entry.interval_ms == 0
        status = DONE if code == expected else ERROR
        if code == _RC_SUCCESS:
            if is_probe and expected == _RC_NOT_RUNNING:
                status = DONE
        elif code == _RC_NOT_RUNNING:
            if is_probe or expected == _RC_NOT_RUNNING or not rsc.managed:
                status = DONE
                rsc.role = Role.STOPPED
                self.severity = OnFail.IGNORE
                rsc.next_role = Role.UNKNOWN
        elif code == _RC_PROMOTED:
            if is_probe and expected != _RC_PROMOTED:
                status = DONE
            if not expired or expected == _RC_PROMOTED:
                rsc.role = Role.PROMOTED
        elif code == _RC_FAILED_PROMOTED:
            if not expired:
                rsc.role = Role.PROMOTED
            status = ERROR
        elif code == _RC_NOT_CONFIGURED:
            status = _ERROR_FATAL
        elif code == _RC_UNIMPLEMENTED:
            status = _NOT_SUPPORTED if entry.interval_ms else _ERROR_HARD
            self.block_failed_stop(entry, expired=expired)
        elif code in (_RC_INVALID_PARAMETER, _RC_NO_PERMISSION, _RC_NOT_INSTALLED):
            status = _ERROR_HARD
            self.block_failed_stop(entry, expired=expired)
        else:  # an unknown code is a failure, even if it was expected
            status = ERROR
        return status, code

    def block_failed_stop(self, entry: HistoryOperation, *, expired: bool) -> None:
        """Block a resource that failed to stop if its node cannot be fenced."""
        if not expired and entry.task == "stop" and not can_fence(self.work, self.node):
            block(self.rsc)

    def should_skip_expired(self, entry: HistoryOperation, code: int, *, masked: bool) -> bool:
        """Return whether an expired entry is ignored. A probe or monitor is then run again."""
        # An old probe result is forgotten, so that the resource is probed again.
        if masked and entry.exit_code != entry.expected:
            if self.rsc.role <= Role.STOPPED:
                self.rsc.role = Role.UNKNOWN
            return True
        if code == entry.expected:
            return False
        if entry.interval_ms == 0:
            return True
        # A recurring operation must be restarted, or it would never report the failure again.
        if self.node.online and not self.node.unclean:
            self.work.outdated.add(entry)
            return True
        return False

    def process_masked_probe(self, entry: HistoryOperation) -> None:
        """Process a masked probe: one that only found that the agent cannot work on this node."""
        self.process_success(entry, entry.expected, stopped=True)
        self.record(entry, hidden=True)
        ban(self.ban_target(), self.node)
        note(
            self.work,
            Why.NOT_INSTALLED,
            self.rsc,
            self.node,
            _EXIT_CODE_TEXTS.get(entry.exit_code, ""),
        )

    def process_pending(self, entry: HistoryOperation) -> None:
        """Process an operation that is running, or was when the node last reported it."""
        last = self.last_failure
        rsc = self.rsc

        # The operation has already failed, and the pending entry is only left over.
        if (
            last is not None
            and last.task == entry.task
            and last.interval_ms == entry.interval_ms
            and last.changed_s >= entry.changed_s
        ):
            return

        if entry.task == "monitor" and entry.get(FACT) == UNPROBED:
            self.work.unprobed.append((rsc, self.node))
        elif entry.task == "start":
            rsc.start_pending = True
            self.make_active()
        elif entry.task == "promote":
            rsc.role = Role.PROMOTED
        elif entry.task == "migrate_to" and self.node.unclean:
            target = self.work.node_of(entry.get("migrate_target"))
            if target is not None:
                ensure_action(self.work, rsc, "stop", target, required=True)

        if rsc.pending_task is None and (entry.task != "monitor" or entry.interval_ms):
            rsc.pending_task = entry.task
            rsc.pending_node = self.node

    def process_success(self, entry: HistoryOperation, code: int, *, stopped: bool = False) -> None:
        """Process a successful operation."""
        rsc = self.rsc
        task = entry.task
        clears_failure = True

        if code == _RC_NOT_INSTALLED or stopped:
            rsc.role = Role.STOPPED
            clears_failure = False
        elif code == _RC_NOT_RUNNING:
            pass
        elif task == "monitor":
            if rsc.role < Role.STARTED:
                self.make_active()
            clears_failure = self.last_failure is not None and _is_same_operation(
                self.last_failure, entry
            )
            # A probe after a failed migration has replaced the start that cleared older failures.
            clears_failure = clears_failure or (
                rsc in self.work.protected and bool(entry.get("migrate_source"))
            )
        elif task in ("start", "migrate_from"):
            rsc.role = Role.STARTED
        elif task == "stop":
            rsc.role = Role.STOPPED
        elif task == "promote":
            rsc.role = Role.PROMOTED
        elif task == "demote":
            rsc.role = Role.UNPROMOTED
            clears_failure = self.severity == OnFail.DEMOTE
        elif task == "migrate_to":
            migrations.process_migrate_to(self.work, rsc, self.node, entry)
            clears_failure = rsc in self.work.protected  # this entry has replaced that start too
        else:
            if rsc.role < Role.STARTED:
                self.make_active()
            clears_failure = False

        if clears_failure:
            self.clear_failure_reaction()

    def clear_failure_reaction(self) -> None:
        """After a success, cancel the recovery that earlier failures called for."""
        if self.severity in _CLEARED_BY_SUCCESS or (
            self.severity == OnFail.RESET_REMOTE and not self.rsc.reconnect_ms
        ):
            self.severity = OnFail.IGNORE
            self.rsc.next_role = Role.UNKNOWN

    def process_failure(self, entry: HistoryOperation, status: int, code: int) -> None:
        """Process a failed operation."""
        work = self.work
        rsc = self.rsc

        result = on_fail(work, rsc, entry.task, entry.interval_ms)
        if result == OnFail.FENCE and reason_to_spare(rsc, self.node):
            result = OnFail.BLOCK
        if self.is_never_started:
            if status == _ERROR_FATAL:
                status = _ERROR_HARD
            if result == OnFail.STOP:
                result = OnFail.RESTART

        if status == _NOT_INSTALLED:
            if result == OnFail.IGNORE:
                result = OnFail.BAN
            ban(self.ban_target(), self.node)
            note(work, Why.NOT_INSTALLED, rsc, self.node, "it is not installed")
            self.fail(entry, code, result)
            return

        if status == _NOT_CONNECTED and self.node.is_pcmk_remote:
            connection = self.node.connection
            if connection is not None and connection.managed:
                connection.failed = connection.must_stop = True

        if result == OnFail.IGNORE or (result == OnFail.RESTART_CONTAINER and entry.task == "stop"):
            self.process_success(entry, entry.expected)
            rsc.failure_ignored = True
            self.record(entry)
            if result == OnFail.RESTART_CONTAINER and self.severity <= OnFail.RESTART:
                self.severity = result
            return

        self.fail(entry, code, result)
        facts = (entry.task, _EXIT_CODE_TEXTS.get(code, f"exit code {code}"))
        # A hard error bans the resource from this node, a fatal error from all nodes.
        if status == _ERROR_HARD:
            ban(self.ban_target(), self.node)
            note(work, Why.FAILED_HERE, rsc, self.node, *facts)
        elif status == _ERROR_FATAL:
            ban_everywhere(self.ban_target(), work.nodes)
            note(work, Why.FAILED_EVERYWHERE, rsc, self.node, *facts)

    def fail(self, entry: HistoryOperation, code: int, result: OnFail) -> None:
        """Record a failure whose `on-fail` value is *result*, and update the roles."""
        work = self.work
        rsc = self.rsc
        task = entry.task
        self.last_failure = entry
        if work.options.symmetric or code != _RC_NOT_INSTALLED:
            self.record(entry)
        self.severity = max(self.severity, result)

        if task == "stop":
            ban(rsc, self.node)
            note(work, Why.FAILED_STOP, rsc, self.node)
            # If this instance did not count as promoted, a second one would be promoted beside it.
            if rsc.top.promotable and entry.get(FACT) == MAY_BE_PROMOTED:
                rsc.role = Role.PROMOTED
        elif task == "migrate_to":
            migrations.process_failed_migrate_to(work, rsc, self.node, entry)
        elif task == "migrate_from":
            migrations.process_failed_migrate_from(work, rsc, self.node, entry)
        elif task == "promote":
            rsc.role = Role.PROMOTED
        elif task == "demote":
            self.fail_demote(code, result)

        if task == "monitor" and entry.interval_ms == 0 and code == _RC_NOT_INSTALLED:
            rsc.role = Role.STOPPED
        elif rsc.role < Role.STARTED:
            self.make_active()

        highest_role = role_after_failure(rsc, task, result)
        if highest_role != Role.STARTED and rsc.next_role < highest_role:
            rsc.next_role = highest_role
        if highest_role == Role.STOPPED:
            self.ban_target().allowed = dict.fromkeys(work.nodes, -INFINITY)

    def fail_demote(self, code: int, result: OnFail) -> None:
        """Set the role after a failed demote, which depends on `on-fail` and the exit code."""
        if result == OnFail.BLOCK:
            self.rsc.role = Role.PROMOTED
            self.rsc.next_role = Role.STOPPED
        elif code == _RC_NOT_RUNNING:
            self.rsc.role = Role.STOPPED
        else:
            self.rsc.role = Role.UNPROMOTED

    # --- Common methods -----------------------------------------------------------------------

    def make_active(self) -> None:
        """Set the lowest role of an active resource."""
        self.rsc.role = Role.UNPROMOTED if self.rsc.top.promotable else Role.STARTED

    def ban_target(self) -> Primitive:
        """Return the resource to ban: for an anonymous clone, the whole clone."""
        return self.rsc.anonymous_clone or self.rsc  # type: ignore[return-value]

    def record(self, entry: HistoryOperation, *, hidden: bool = False) -> None:
        """Record a failure for the status, only once: the history may contain it twice.

        Failures on an offline node are not recorded.
        """
        if not self.node.online:
            return
        if key := entry.get("operation_key"):
            recorded = self.work.failed_keys
            failure = (self.rsc, self.node, key)
            if failure in recorded:
                return
            recorded.add(failure)
        self.work.failures.append(
            FailedOperation(
                rsc=self.rsc,
                node=self.node,
                operation=entry,
                exit_code=entry.exit_code,
                status=entry.status,
                hidden_probe=hidden,
            )
        )


def _is_same_operation(left: HistoryOperation, right: HistoryOperation) -> bool:
    left_key = left.get("operation_key")
    right_key = right.get("operation_key")
    if left_key and right_key:
        return left_key == right_key
    return left.task == right.task and left.interval_ms == right.interval_ms
