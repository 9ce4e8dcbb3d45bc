"""This node's resources, attributes and operation history, which it reports to the other members.

`LocalNode` is the authority on this node's status. It passes the DC's orders to the executor,
stores their results, counts failures as Pacemaker does, and returns the messages that keep the
other members up to date.

Besides the ordinary probe, which is recorded, there are three repeated ones (see `reprobes.py`):

- A *reprobe* follows maintenance. It is recorded only if it contradicts the history.
- A *search* looks for an *extra copy*, which the cluster did not start. An attribute reports it.
- A *parting* probe runs before this node leaves. Its result is kept for `parting_probes.py`.

A resource is *unprobed* if it may be running but has no history, after a daemon restart or a
cleanup. A placeholder record then tells the DC that its state is unknown (`unprobed.py`).
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from pcsx.agents.types import OperationStatus, Outcome
from pcsx.cib.document import Cib
from pcsx.cib.nodes.remote import CONNECTION
from pcsx.cib.resources.left_alone import instances_of, left_alone, nodes_left_alone
from pcsx.cib.state.start_failures import START_FAILURES
from pcsx.cib.state.status import NEVER_STARTED
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import ForgetStart, Kill, SaveAttributes, Spawn
from pcsx.daemon.executor import reprobes
from pcsx.daemon.executor.carryover import Carryover
from pcsx.daemon.executor.executor import Executor
from pcsx.daemon.executor.failed_attempts import FailedAttempts
from pcsx.daemon.executor.never_started import NeverStarted, mark_after_cleanup
from pcsx.daemon.executor.operation_log import OperationLog
from pcsx.daemon.executor.port import (
    AgentCallEnded,
    AllStopped,
    Cancelled,
    ExecutorEvent,
    Notified,
    OperationReport,
    OrderRefused,
    ProbedAgain,
    ResourceForgotten,
)
from pcsx.daemon.executor.unprobed import deleted, probes, probes_of, unprobed, unprobed_record
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.messages import (
    Acknowledged,
    AttributesChanged,
    Declined,
    HistoryDeleted,
    NodeStatus,
    OperationFinished,
    Pairs,
    ViewMessage,
)
from pcsx.daemon.state.node_states import DONE, PENDING, NodeHistory, failed
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.daemon.state.under_way import UNDER_WAY, encoded
from pcsx.pe.probing import reprobe_scopes as scopes
from pcsx.pe.transition import REPORTED
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.frames import Boot
from pcsx.text.released_texts import REPORTED_FAILURE, UNRECORDED_PROBE
from pcsx.values import INFINITY, Now, parse_bool, score_of, score_text

TOOLS: Final = "#tools"
"""Name of the attribute that says why agents cannot call Pacemaker's tools on a node."""


@dataclass(frozen=True, slots=True)
class MulticastStatus:
    """Send *message* to all members, in the view's order."""

    message: ViewMessage


LocalEffect = MulticastStatus | Spawn | Kill | ForgetStart | AllStopped | Note


class LocalNode:
    """This node's services, operation history and transient attributes.

    *start_failure_is_fatal* returns the cluster option of this name.
    """

    def __init__(
        self, me: int, executor: Executor, start_failure_is_fatal: Callable[[], bool]
    ) -> None:
        self.executor = executor
        self.history = NodeHistory()
        self.operation_log = OperationLog()
        self.attributes: dict[str, str] = {}
        self.carryover = Carryover()
        self._attempts = FailedAttempts(self.attributes)
        if executor.host.compat_fault:
            self.attributes[TOOLS] = executor.host.compat_fault
        self.is_counted: Callable[[str], bool] = lambda _resource: True
        """Returns whether the failures of a resource count, and so may ban it from this node."""
        self.parting_results: dict[str, OpRecord] = {}
        """The result of each probe that this node has run before leaving, by resource."""
        self._me = me
        self._never_started = NeverStarted(name for name, _ in executor.host.started)
        self._saved_failures: dict[str, dict[str, str]] = {}
        """The fail counts of each resource before its monitor failed while it was unmanaged."""
        self._start_failure_is_fatal = start_failure_is_fatal
        self._failed: set[str] = set()
        """The resources that have failed since they were last started or stopped."""

    def inherit(self, saved: str, cluster: str, run: int, now: Now) -> SaveAttributes:
        """Begin the daemon's *run* with the attributes that the previous one has *saved*."""
        self.attributes.update(self.carryover.restore(saved, cluster, run, now))
        return self.carryover.save(self.attributes, now)

    def step(self, event: ExecutorEvent, now: Now) -> list[LocalEffect]:
        """Pass *event* to the executor; return the resulting messages and effects."""
        effects: list[LocalEffect] = []
        for effect in self.executor.step(event, now):
            match effect:
                case AgentCallEnded(order, exit, outcome, traced):
                    self.operation_log.record_call(order, exit, outcome, now, traced=traced)
                case OperationReport(record):
                    effects += self._record_result(record)
                case ProbedAgain(purpose, record) if purpose == scopes.PARTING:
                    self.parting_results[record.resource] = record
                case ProbedAgain(purpose, record):
                    if purpose == scopes.SEARCH:
                        effects += self._apply_search_probe(record)
                    else:
                        effects += self._apply_reprobe(record)
                case Notified(order):
                    done = Acknowledged(order.term, order.transition, order.action)
                    effects.append(MulticastStatus(done))
                case Cancelled(order):
                    meta = dict(order.meta)
                    operation = meta.get("operation", "monitor")
                    interval = order.interval_ms or int(meta.get("interval", "0") or 0)
                    key = f"{order.resource}_{operation}_{interval}"
                    self.history.drop(order.resource, key)
                    effects.append(
                        MulticastStatus(Acknowledged(*order.id, resource=order.resource, key=key))
                    )
                case ResourceForgotten(order):
                    self.operation_log.forget(order.resource)
                    effects += self._change_attributes(
                        self._start_failures_deletion(order.resource)
                    )
                    effects += self.forget(order.resource, name=order.id)
                case OrderRefused(order, why):
                    declined = Declined(order.term, order.transition, order.action, why)
                    effects.append(MulticastStatus(declined))
                case Spawn(child) if self._has_failed_resource(child):
                    effects.append(replace(effect, follows_failure=True))
                case Spawn() | Kill() | ForgetStart() | AllStopped() | Note():
                    effects.append(effect)
        return effects

    def status(self, boot: Boot, now: Now) -> NodeStatus:
        """Return the full status of this remote node. *boot* identifies the daemon's run."""
        return NodeStatus(
            boot=boot,
            wall_s=now.wall_s,
            attributes=self.status_attributes(now),
            records=self.status_records(now),
            lost=(),
            fencing=(),
            fenced=(),
            devices=(),
            applied=0,
            term=self.executor.term,
            transition=0,
        )

    def status_attributes(self, now: Now) -> Pairs:
        """Return the attributes for a status, with the operations that run now."""
        running = {UNDER_WAY: encoded(self.executor.under_way(now))}
        return tuple(sorted((self.attributes | running).items()))

    def status_records(self, now: Now) -> tuple[OpRecord, ...]:
        """Return the records for a status, with placeholders for unprobed resources."""
        recorded = set(self.history.resources)
        wall_s = now.wall_s
        unknown = [item for item in self.executor.unprobed.items() if item[0] not in recorded]
        return (
            *self.history.records(),
            *(unprobed_record(id, started, wall_s) for id, started in unknown),
        )

    def _has_failed_resource(self, child: int) -> bool:
        order = self.executor.order_of(child)
        return order is not None and order.resource in self._failed

    def _track_failure(self, record: OpRecord) -> None:
        is_probe = record.task == "monitor" and not record.interval_ms
        if record.status == PENDING or is_probe:
            return

        if failed(record):
            self._failed.add(record.resource)
        elif record.task in ("start", "stop"):
            self._failed.discard(record.resource)

    def _record_result(self, record: OpRecord) -> list[LocalEffect]:
        """Store *record*, count it if it is a failure, and report both."""
        self._save_failures(record)
        self._track_failure(record)
        self.history.take(record)
        changed = (
            *self._count_failure(record),
            *self._attempts.update(record),
            *self.carryover.scores_confirmed_by(record),
            *self._never_started.update(record, self.attributes),
        )
        self.set(changed)

        effects: list[LocalEffect] = [MulticastStatus(OperationFinished(record, changed))]
        if record.task == "demote" and record.status != PENDING:
            # A demote that is forced by an order constraint comes without a cancel. If the
            # monitor's record stayed, the scheduler would not start that monitor again after the
            # next promotion.
            ended = self._ended_monitors(record.resource)
            keys = [key for key in ended if not failed(ended[key])]
            effects += self._drop_records(record.resource, keys)

        if not record.interval_ms or failed(record):  # the scheduler knows the state from now on
            effects += self._report_extra_copy(record.resource, "")

        is_healthy_monitor = bool(record.interval_ms) and _has_succeeded(record)
        if record.status != PENDING and not is_healthy_monitor:
            code = "" if failed(record) else f"{record.task}:{record.resource}"
            effects.append(Note("executor", _journal_line(record), code=code))
        return effects

    def _save_failures(self, record: OpRecord) -> None:
        """Save the fail counts for `_apply_reprobe`, if *record* may only reflect a manual stop."""
        id = record.resource
        if not record.interval_ms and record.task != REPORTED:
            self._saved_failures.pop(id, None)  # the cluster has acted on them
        elif failed(record) and reprobes.is_unverified(
            self.attributes, self.executor.host.node, id
        ):
            counts = {name: self.attributes[name] for name, _ in self._failure_deletions(id)}
            self._saved_failures.setdefault(id, counts)

    def _apply_reprobe(self, probe: OpRecord) -> list[LocalEffect]:
        """Correct the history with the *probe* of a resource that is managed again."""
        id = probe.resource
        effects = list[LocalEffect]()
        obsolete_keys = list(self._ended_monitors(id))
        saved = self._saved_failures.pop(id, None)
        is_repaired = not self.history.may_run(id) and reprobes.extra_role(self.history, probe)
        if saved is None and is_repaired and START_FAILURES + id in self.attributes:
            # An administrator has got it running. Its old failures here would have it stopped.
            saved = dict(self._start_failures_deletion(id))
        if saved is not None and reprobes.is_conclusive(probe):
            # A manual stop is not a failure: it must not cause a restart, a ban or fencing.
            obsolete_keys.append(f"{id}_last_failure_0")
            effects += self._change_attributes(
                tuple((dict(self._failure_deletions(id)) | saved).items())
            )
        effects += self._drop_records(id, obsolete_keys)
        if not reprobes.is_confirmed(self.history, probe):
            return effects + self._record_result(probe)
        return [*effects, *self._report_extra_copy(id, ""), _not_recorded(probe)]

    def _ended_monitors(self, id: str) -> dict[str, OpRecord]:
        """Return the records of the recurring operations of *id* that have ended, by key."""
        live = self.executor.recurring_keys(id)
        slots = self.history.slots(id)
        recurring = {key: old for key, old in slots.items() if old.interval_ms and key == old.key}
        return {key: old for key, old in recurring.items() if key not in live}

    def _drop_records(self, id: str, keys: list[str]) -> list[LocalEffect]:
        for key in keys:
            self.history.drop(id, key)
        # The zeros mean that this answers no order; the members only drop the record.
        return [MulticastStatus(Acknowledged(0, 0, 0, resource=id, key=key)) for key in keys]

    def _apply_search_probe(self, probe: OpRecord) -> list[LocalEffect]:
        """Report whether *probe* has found a copy that the cluster does not know about."""
        role = reprobes.extra_role(self.history, probe)
        effects = [] if role is None else self._report_extra_copy(probe.resource, role)
        if role and effects:
            text = f"{probe.resource} was {role.lower()} on this node outside the cluster's control"
            effects.append(Note("executor", text, Priority.ERROR))
        return [*effects, _not_recorded(probe)]

    def _report_extra_copy(self, id: str, role: str) -> list[LocalEffect]:
        return self._change_attributes(reprobes.with_extra_copy(self.attributes, id, role))

    def _change_attributes(self, pairs: Pairs) -> list[LocalEffect]:
        self.set(pairs)
        return [MulticastStatus(AttributesChanged(self._me, pairs))] if pairs else []

    def fail(self, resource: str, now: Now, reason: str = "") -> list[LocalEffect]:
        """Record that *resource* was reported as failed; do nothing if it does not run here.

        Pacemaker calls this task `asyncmon`: a failed monitor that was not ordered.
        """
        effects: list[LocalEffect] = []
        for id in self.history.active:
            if not _is_instance_of(id, resource):
                continue

            # The failure is a copy of the newest one-off record, or else of the newest monitor's.
            newest = max(
                (record for record in self.history.records() if record.resource == id),
                key=lambda record: (not record.interval_ms, record.call),
            )
            failure = replace(
                newest,
                key=f"{id}_{REPORTED}_0",
                task=REPORTED,
                interval_ms=0,
                call=self.executor.next_call_id(),
                rc=1,
                status=DONE,
                target_rc=0,
                reason=reason or REPORTED_FAILURE.wording(),
                changed_s=now.wall_s,
                exec_ms=0,
                queue_ms=0,
            )

            self.operation_log.record_reported_failure(failure)
            effects += self._record_result(failure)
        return effects

    def report_unrecorded(self, now: Now) -> list[LocalEffect]:
        """Record as running each resource whose probe could not run, or whose history was deleted.

        A leaving node is not probed again, so the DC would not otherwise stop these resources.
        """
        effects: list[LocalEffect] = []
        for record in self._failed_probes():
            as_running = replace(
                record,
                call=self.executor.next_call_id(),
                rc=0,
                status=DONE,
                target_rc=0,
                reason="its probe could not run",
                changed_s=now.wall_s,
            )
            effects += self._record_result(as_running)

        for id, order in self.executor.active.items():
            if id not in self.history.resources:
                as_running = OpRecord(
                    resource=id,
                    agent=order.agent,
                    key=f"{id}_monitor_0",
                    task="monitor",
                    interval_ms=0,
                    call=self.executor.next_call_id(),
                    rc=0,
                    status=DONE,
                    reason=("its operation history was deleted"),
                    term=0,
                    transition=0,
                    action=0,
                    target_rc=0,
                    changed_s=now.wall_s,
                    exec_ms=0,
                    queue_ms=0,
                    digest="",
                )
                effects += self._record_result(as_running)
        return effects

    def report_running(self, order: ActionOrder, rc: int, why: str, now: Now) -> list[LocalEffect]:
        """Record that the probe *order* has found its resource running, with the exit code *rc*."""
        record = record_of(
            replace(order, target_rc=rc),
            Outcome(rc, OperationStatus.DONE, why),
            None,
            call=self.executor.next_call_id(),
            changed_s=now.wall_s,
            exec_ms=0,
            queue_ms=0,
        )
        return self._record_result(record)

    def _failed_probes(self) -> list[OpRecord]:
        """Return the probes that could not run, for resources without any newer record."""
        newest: dict[str, OpRecord] = {}
        for record in self.history.records():
            previous = newest.get(record.resource)
            if not record.interval_ms and (previous is None or previous.call < record.call):
                newest[record.resource] = record
        return [
            record
            for record in newest.values()
            if record.task == "monitor"
            and record.rc == 1
            and record.status not in (DONE, PENDING)
            and record.agent[0] != "stonith"
        ]

    def lacks_probes(self, cib: Cib) -> bool:
        """Return whether a resource of *cib* has no record here yet, or may run unnoticed."""
        return (
            bool(self.executor.unprobed) or next(unprobed(cib, self._primitives), None) is not None
        )

    def own_probes(self, cib: Cib) -> tuple[ActionOrder, ...]:
        """Return probes for the resources, of *cib* or deleted, that have no record here yet.

        The record of a resource that may have migrated here since does not count.
        """
        outdated = {id.partition(":")[0] for id in self.executor.incoming}
        own = probes(cib, self._primitives - outdated, self.executor.host.started)
        return (*own, *deleted(cib, self.executor.unprobed.items()))

    def thorough_probes(self, cib: Cib) -> tuple[ActionOrder, ...]:
        """Return `own_probes`, and probes for what an administrator may have started by hand."""
        stopped = [id for id in self.history.resources if not self.history.may_run(id)]
        unknown = {primitive.get("id", "") for primitive in unprobed(cib, self._primitives)}
        doubtful = self.unmanaged(cib, sorted(unknown.union(stopped)))

        orders = (*self.own_probes(cib), *probes_of(cib, doubtful))
        return tuple({order.resource: order for order in orders}.values())

    def unmanaged(self, cib: Cib, ids: list[str]) -> list[str]:
        """Return those of *ids* that are unmanaged, or were and have not been probed since."""
        name = self.executor.host.node
        unverified = set(self.attributes.get(scopes.UNVERIFIED, "").split())
        if (
            not unverified.isdisjoint((scopes.CLUSTER, scopes.node_scope(name)))
            or parse_bool(self.attributes.get("maintenance", ""))
            or nodes_left_alone(cib, (name,))
        ):
            return ids

        names = {*left_alone(cib), *map(scopes.resource_of, unverified)}
        return sorted(instances_of(names, ids) | names.intersection(ids))

    def unmonitored(self) -> list[str]:
        """Return the resources that `StopAll` has left running, with their monitors cancelled."""
        executor = self.executor
        return [
            id
            for id in (*executor.active, *executor.devices)
            if not executor.is_stopping(id) and not self._has_failed_last(id)
        ]

    def _has_failed_last(self, id: str) -> bool:
        newest = self.history.newest(id)
        return newest is not None and failed(newest)

    @property
    def _primitives(self) -> set[str]:
        return {id.partition(":")[0] for id in self.history.resources}

    def set(self, pairs: Pairs) -> None:
        """Store changed attributes of this node. An empty value deletes the attribute."""
        self.carryover.note_changes(pairs)
        for name, value in pairs:
            if value:
                self.attributes[name] = value
            else:
                self.attributes.pop(name, None)

    def forget(self, resource: str, *, name: tuple[int, int, int] = (0, 0, 0)) -> list[LocalEffect]:
        """Delete the history and failures of *resource* (of all if empty), and report that.

        *name* is the term, transition and action of the DC's order, if there is one.
        """
        ids = [resource] if resource else self.history.resources
        effects: list[LocalEffect] = [effect for id in ids for effect in self.executor.untrack(id)]
        for id in ids:
            self._saved_failures.pop(id, None)
            self._attempts.end_series(id)
            effects += self._report_extra_copy(id, "")
            if mark := self.attributes.get(NEVER_STARTED + id):
                effects += self._change_attributes(
                    ((NEVER_STARTED + id, mark_after_cleanup(mark)),)
                )
        self.history.forget(resource)
        cleared = self._failure_deletions(resource)
        self.set(cleared)
        effects.append(MulticastStatus(HistoryDeleted(resource, *name)))
        if cleared:
            effects.append(MulticastStatus(AttributesChanged(self._me, cleared)))
        return effects

    def clean(
        self,
        resource: str,
        *,
        refresh: bool,
        operation: str = "",
        interval_ms: int = -1,
        keeps_deleted: bool = True,
    ) -> list[LocalEffect]:
        """Carry out a cleanup: delete failed history, or with *refresh* all history, and report it.

        With *operation* (and *interval_ms*, unless it is negative), delete only the failures of
        that operation. *keeps_deleted* means that the cluster leaves a resource running when it is
        removed from the configuration. Otherwise a resource that may be running is reported as
        unprobed, so that it is stopped even if it is removed before its next probe.
        """
        ids = [id for id in self.history.resources if _is_instance_of(id, resource)]
        if operation:
            return self._clean_operation(ids, operation, interval_ms, keeps_deleted=keeps_deleted)
        if not refresh:
            failing = {id for id in self.history.resources if self.history.has_failed(id)}
            counted = {_resource_of(name) for name, _ in self._failure_deletions("")}
            ids = [id for id in ids if id in failing or id in counted]

        effects: list[LocalEffect] = []
        for id in ids:
            effects += self._clean_history(id, keeps_deleted=keeps_deleted, gives_up=refresh)

        # Fail counts can remain for resources that have no history.
        leftover = tuple(
            pair
            for pair in self._failure_deletions("")
            if _is_instance_of(_resource_of(pair[0]), resource)
        )
        if leftover:
            self.set(leftover)
            effects.append(MulticastStatus(AttributesChanged(self._me, leftover)))
        return effects

    def forget_failed_start(self, id: str) -> list[LocalEffect]:
        """Delete the failures of the stopped resource *id*, and its pause before a retry."""
        return [*self._change_attributes(self._start_failures_deletion(id)), *self.forget(id)]

    def _clean_history(
        self, id: str, *, keeps_deleted: bool, gives_up: bool = False
    ) -> list[LocalEffect]:
        """Delete the history of *id*, and report it as unprobed if `clean` requires that."""
        newest = self.history.newest(id)
        # Only a refresh ends the attempts to stop a resource. A cleanup would otherwise make the
        # cluster forget a deleted one that is still running.
        is_given_up = newest is None or (gives_up and newest.task == "stop" and failed(newest))
        # A connection cannot be left to itself. Nothing would close it, or drain its node.
        is_left_alone = keeps_deleted and (newest is None or newest.agent != CONNECTION)
        started = None if is_left_alone or is_given_up else self.executor.mark_unprobed(id)
        if started is None or newest is None:
            return self.forget(id)
        return [
            *self.forget(id),
            MulticastStatus(OperationFinished(unprobed_record(id, started, newest.changed_s))),
        ]

    def _clean_operation(
        self, ids: list[str], operation: str, interval_ms: int, *, keeps_deleted: bool
    ) -> list[LocalEffect]:
        effects: list[LocalEffect] = []
        for id in ids:
            all_failures = self._failure_deletions(id)
            selected = tuple(
                (name, value)
                for name, value in all_failures
                if _is_about_operation(name, operation, interval_ms)
            )
            if selected and selected == all_failures:
                effects += self._clean_history(id, keeps_deleted=keeps_deleted)
            elif selected:
                self.set(selected)
                effects.append(MulticastStatus(AttributesChanged(self._me, selected)))
        return effects

    def _failure_deletions(self, resource: str) -> Pairs:
        """Return the pairs that delete the failure attributes of *resource* (empty: of all)."""
        return tuple(
            (name, "")
            for name in sorted(self.attributes)
            if name.startswith(("fail-count-", "last-failure-"))
            and (not resource or _resource_of(name) == resource)
        )

    def _start_failures_deletion(self, id: str) -> Pairs:
        return ((START_FAILURES + id, ""),) if START_FAILURES + id in self.attributes else ()

    def _count_failure(self, record: OpRecord) -> Pairs:
        """Return the new fail count after *record*, or nothing if the result does not count.

        A failed stop sets the count to INFINITY, and so does a failed start unless
        start-failure-is-fatal is false. Probes and notifications are not counted.
        """
        probe = record.task == "monitor" and record.interval_ms == 0
        if record.status == PENDING or probe or not failed(record):
            return ()
        if not self.is_counted(record.resource):
            return ()

        # Users can set the attribute to any text, so it is read as the scheduler reads it.
        suffix = f"{record.resource}#{record.task}_{record.interval_ms}"
        old_count = score_of(self.attributes.get(f"fail-count-{suffix}"))

        fatal = record.task == "stop" or (record.task == "start" and self._start_failure_is_fatal())
        count = score_text(INFINITY if fatal else old_count + 1)
        return (
            (f"fail-count-{suffix}", count),
            (f"last-failure-{suffix}", str(record.changed_s)),
        )


def _not_recorded(probe: OpRecord) -> MulticastStatus:
    """Return the answer that completes the DC's order for *probe* without a history record."""
    return MulticastStatus(Declined(probe.term, probe.transition, probe.action, UNRECORDED_PROBE))


def _has_succeeded(record: OpRecord) -> bool:
    return not failed(record)


def _journal_line(record: OpRecord) -> str:
    """Return the result of an operation as a line of the journal."""
    operation = f"{record.resource} {record.task}"
    if not failed(record):
        code = "ok" if record.rc == 0 else f"rc={record.rc}"
        return f"{operation} {code} {record.exec_ms} ms"
    reason = f": {record.reason}" if record.reason else ""
    return f"{operation} failed rc={record.rc} status={record.status} {record.exec_ms} ms{reason}"


def _resource_of(attribute: str) -> str:
    """Return `web` for `fail-count-web#start_0` or `last-failure-web#start_0`."""
    return attribute.split("-", 2)[2].rpartition("#")[0]


def _is_about_operation(attribute: str, operation: str, interval_ms: int) -> bool:
    """Return whether a failure *attribute* is for *operation* with *interval_ms* (-1: any)."""
    _, _, suffix = attribute.rpartition("#")  # OPERATION_INTERVAL
    name, _, interval = suffix.rpartition("_")
    return name == operation and (interval_ms == -1 or interval == str(interval_ms))


def _is_instance_of(id: str, resource: str) -> bool:
    return not resource or id == resource or id.partition(":")[0] == resource
