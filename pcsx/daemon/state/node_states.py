"""The status of each node as that node reported it: transient attributes and operation history.

`NodeHistory` holds one node's operation records in *slots*, which correspond to the CIB's
`lrm_rsc_op` entries: the last operation, the last failure, and each recurring operation.
`NodeStatusTable` adds the node's attributes, and `NodeTable` holds all nodes and becomes the CIB's
status section.

Each node is the only source of its own status, so a later report replaces the earlier one. The
status of a lost node is kept until its boot (the run of its daemon) is known to be over, because
its resources may still be running.

For the same reason, anything uncertain on a lost node counts as running: unanswered starts and most
unanswered probes, incoming migrations, and what an earlier boot ran (`NodeTable.gone`).

A record's `call` orders the operations of one boot. A *shutdown lock* (`lock_s`) is Pacemaker's
`shutdown-lock`: the resource waits for its node to return. Reported times are converted to this
member's clock.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import field, replace
from typing import Final

from pcsx.agents.outcome import (
    ARGS,
    DEGRADED,
    DEGRADED_PROMOTED,
    INSTALLED,
    NOT_RUNNING,
    OK,
    RUNNING_PROMOTED,
    UNKNOWN,
    plain,
)
from pcsx.agents.types import OperationStatus, Outcome
from pcsx.cib.state.status import (
    FACT,
    MAY_BE_PROMOTED,
    UNPROBED,
    NodeStateRecord,
    OperationRecord,
    ResourceHistory,
)
from pcsx.cib.state.transient import PRIVATE
from pcsx.common.lean import dataclass
from pcsx.daemon.state.left_running import LeftRunning
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.messages import LostNode, NodeStatus, Pairs
from pcsx.daemon.state.records import STARTS, ActionOrder, OpRecord
from pcsx.daemon.state.under_way import UNDER_WAY
from pcsx.daemon.state.watchdog_attribute import WATCHDOG, weaker_watchdog
from pcsx.pe.transition import MOVES
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.values import NodeName, Now, parse_count

FEATURE_SET: Final = "3.17.4"
"""The CIB feature set that our documents require: that of the oldest supported Pacemaker."""

SHUTDOWN: Final = "shutdown"
"""The node attribute with the time since which the node wants to leave the ring."""

LOG: Final = "#log"
"""The node attribute with the reason why the node is not fully replicating the log."""

RUNS_PACEMAKER: Final = f"{PRIVATE}#runs-pacemaker"
"""The attribute that a member sets while Pacemaker is running on its machine."""

FENCE_FAULTS: Final = f"{PRIVATE}fence-faults"
"""The attribute in which a member lists the fence devices with wrong or missing replies.

Each line has a device, a node, and `off` (although the node is running) or `silent`.
"""

LEFT_OUT: Final = f"{PRIVATE}left-out"
"""The attribute with the reachable nodes that are excluded from the view: broken paths by id."""

ALERT_FAULTS: Final = f"{PRIVATE}alert-faults"
"""The attribute with the alerts whose last call on the node has failed: JSON, reasons by id."""

SKEW_S: Final = 2
"""Smaller clock differences are ignored, because a status takes time to arrive."""
DONE: Final = 0
PENDING: Final = -1
_PROBE_STATUSES: Final = (DONE, OperationStatus.NOT_INSTALLED)
_PROBE_RESULTS: Final = (OK, NOT_RUNNING, RUNNING_PROMOTED, DEGRADED, DEGRADED_PROMOTED, INSTALLED)
"""The statuses and exit codes with which a probe has determined the state of its resource."""
_ROLE_ENDING_TASKS: Final = ("stop", "demote", "migrate_to")


def failed(record: OpRecord) -> bool:
    """Return whether *record* is a failure: its result is not the expected one.

    A probe (a monitor at interval 0) fails only if the agent could not determine the state. A
    resource found in an unexpected state is not a failure.
    """
    if record.status == PENDING or record.task == "notify":
        return False
    if record.task == "monitor" and record.interval_ms == 0:
        return record.status not in _PROBE_STATUSES or record.rc not in _PROBE_RESULTS
    return record.status != DONE or plain(record.rc) != record.target_rc


def follows_migration(record: OpRecord) -> bool:
    """Return whether *record* is a probe that looks for a resource after its migration failed."""
    return record.task == "monitor" and bool(record.migrate_source)


class NodeHistory:
    """The operation history of one node, by resource and slot."""

    def __init__(self, records: Iterable[OpRecord] = ()) -> None:
        self._slots: dict[str, dict[str, OpRecord]] = {}
        self.moves: dict[str, OpRecord] = {}
        """The last operation of each resource, if that is a migration whose outcome is unknown.

        Either it is still running, or the resource has left this node and may be on the target.
        """
        self.stops: dict[str, OpRecord] = {}
        """The running stop of each resource, if the DC must wait for it and may not know about it.

        The resource has migrated here, its history was deleted, or the node began the stop itself.
        """
        for record in records:
            self._restore(record)
        self._xml: dict[str, ResourceHistory] = {}
        self._histories_cached: tuple[ResourceHistory, ...] | None = None

    def _restore(self, record: OpRecord) -> None:
        """Store one of the `records` of a history. A healed failure may follow its success."""
        slots = self._slots.get(record.resource, {})
        if _has_healed(record, slots):
            slots[f"{record.resource}_last_failure_0"] = record
        else:
            self._put(record)

    def _put(self, record: OpRecord) -> dict[str, OpRecord]:
        """Store *record* in its slot, and a failure in the last-failure slot too.

        While a stop, demote or `migrate_to` is pending, the previous record is kept beside it,
        because the resource keeps its old role until the operation has ended. The same holds for a
        promotion after a failure, where only the previous record shows that the resource has
        recovered.
        """
        slots = self._slots.setdefault(record.resource, {})
        slot = _slot(record)
        before = f"{record.resource}_before_0"
        failure = f"{record.resource}_last_failure_0"

        if not record.interval_ms:
            self.moves.pop(record.resource, None)
            earlier = self.stops.pop(record.resource, None)
            others = (stored for stored in slots.values() if stored != earlier)
            is_stopping = record.status == PENDING and record.task == "stop"
            is_own_stop = record.transition < 0  # -1 marks a stop that the node began itself
            if is_stopping and (is_own_stop or not _may_run(others)):
                self.stops[record.resource] = record

            has_left = record.task == "migrate_to" and not failed(record)
            if has_left or (record.status == PENDING and record.task in MOVES):
                self.moves[record.resource] = record

            previous = slots.get(slot)
            keeps_previous = record.task in _ROLE_ENDING_TASKS or (
                record.task == "promote" and failure in slots
            )
            if record.status != PENDING:
                slots.pop(before, None)
            elif keeps_previous and previous is not None and previous.status != PENDING:
                slots[before] = previous

        slots[slot] = record
        # The probes after a failed migration must not replace its failure record, which the
        # scheduler needs to interpret them.
        if failed(record) and not follows_migration(record):
            slots[failure] = record
        return slots

    def take(self, record: OpRecord) -> None:
        """Store *record*. A successful stop also deletes the recurring operations."""
        slots = self._put(record)
        if not failed(record) and record.status != PENDING and record.task == "stop":
            # Recurring operations end with the instance that they monitored.
            for slot in [s for s, old in slots.items() if old.interval_ms]:
                if not slot.endswith("_last_failure_0"):
                    del slots[slot]
        self._invalidate_xml(record.resource)

    def with_timestamp(self, record: OpRecord, wall_s: int) -> OpRecord:
        """Return *record* dated *wall_s*, or with its earlier date if this result is known."""
        stored = self._slots.get(record.resource, {}).get(_slot(record))
        if stored is not None and _is_same_outcome(stored, record):
            wall_s = stored.changed_s
        return record if record.changed_s == wall_s else replace(record, changed_s=wall_s)

    def merge(self, records: Iterable[OpRecord]) -> None:
        """Store those of *records* that are newer than the record in their slot.

        *records* come from another member, for the same boot of the same node. A record that only
        one of the two members has is kept, because the resource may still run.
        """
        for record in sorted(records, key=_sort_key):
            stored = self._slots.get(record.resource, {}).get(_slot(record))
            if stored is None or _sort_key(stored) < _sort_key(record):
                self.take(record)

    def drop(self, resource: str, key: str) -> None:
        """Delete the cancelled recurring operation *key* of *resource*."""
        slots = self._slots.get(resource, {})

        # Without the success that followed it, the failure would call for a restart after all.
        failure = self.last_failure(resource)
        if failure is not None and self._is_healed_only_by(failure, key):
            del slots[f"{resource}_last_failure_0"]

        slots.pop(key, None)
        if not slots:
            self._slots.pop(resource, None)
        self._invalidate_xml(resource)

    def _is_healed_only_by(self, failure: OpRecord, key: str) -> bool:
        """Return whether the monitor *key* has succeeded after *failure* without a restart."""
        monitor = self.slots(failure.resource).get(key)
        if monitor is None or failure.key != key or failed(monitor):
            return False
        last = self.last_action(failure.resource)
        return last is None or last.call < failure.call

    def forget(self, resource: str) -> None:
        """Delete the history of *resource*, or of all resources if that is empty."""
        if resource:
            self._slots.pop(resource, None)
            self.moves.pop(resource, None)
            self.stops.pop(resource, None)
            self._invalidate_xml(resource)
        else:
            self._slots.clear()
            self.moves.clear()
            self.stops.clear()
            self._xml.clear()
            self._histories_cached = None

    def sent_away(self, resource: str = "") -> Iterator[OpRecord]:
        """Yield the last operations that migrated *resource* (empty: any) to another node.

        A failed migration counts, because it may have moved the resource too. So does the local
        probe that followed it, because the probe on the other node may never have run.
        """
        for id in self._resources_matching(lambda record: record.task == "migrate_to"):
            last = self.last_action(id)
            is_sent = last is not None and (last.task == "migrate_to" or follows_migration(last))
            if resource in ("", id) and last is not None and is_sent:
                yield last

    def _resources_matching(self, predicate: Callable[[OpRecord], object]) -> list[str]:
        """Return the resources that have a record matching *predicate*; a cheap first filter."""
        records = [
            stored
            for slots in self._slots.values()
            for stored in slots.values()
            if predicate(stored)
        ]
        return list(dict.fromkeys(record.resource for record in records))

    def locked(self) -> tuple[OpRecord, ...]:
        """Return the records that hold a shutdown lock, numbered as if from an earlier boot."""
        locking = self._resources_matching(lambda record: record.lock_s)
        newest = (max(self._slots[id].values(), key=lambda r: r.call) for id in locking)
        return tuple(replace(record, call=0) for record in newest if record.lock_s)

    def inherit_locks(self, records: Iterable[OpRecord]) -> None:
        """Inherit the shutdown locks of an earlier boot, for resources without history."""
        for record in NodeHistory(records).locked():
            if record.resource not in self._slots:
                self.take(record)

    def reuse(self, other: NodeHistory) -> None:
        """Reuse the cached `xml` entries of *other* for the resources whose records are equal."""
        for id, slots in self._slots.items():
            if id in other._xml and other._slots[id] == slots:
                self._xml[id] = other._xml[id]

    def _invalidate_xml(self, resource: str) -> None:
        self._xml.pop(resource, None)
        self._histories_cached = None

    def has_failed(self, id: str) -> bool:
        """Return whether an operation of the resource *id* has failed, according to its history."""
        return any(failed(record) for record in self._slots.get(id, {}).values())

    def slots(self, id: str) -> Mapping[str, OpRecord]:
        """Return the records of the resource *id* by the ids that they have in the CIB."""
        return self._slots.get(id, {})

    def newest(self, id: str) -> OpRecord | None:
        """Return the record of the last operation on the resource *id*, or None."""
        return max(self._slots.get(id, {}).values(), key=_age_key, default=None)

    def last_failure(self, id: str) -> OpRecord | None:
        """Return the record of the last failed operation on the resource *id*, or None."""
        return self.slots(id).get(f"{id}_last_failure_0")

    def last_action(self, id: str) -> OpRecord | None:
        """Return the last record of the resource *id* that is not of a recurring operation."""
        records = (record for record in self.slots(id).values() if not record.interval_ms)
        return max(records, key=lambda record: record.call, default=None)

    def is_pending(self, order: ActionOrder) -> bool:
        """Return whether the operation of *order* has begun and has no result yet."""
        record = self.record_of(order.resource, order.term, order.transition, order.action)
        return record is not None and record.status == PENDING

    def record_of(self, id: str, term: int, transition: int, action: int) -> OpRecord | None:
        """Return the record of an action on the resource *id*; None if a later one replaced it."""
        records = self._slots.get(id, {}).values()
        name = (term, transition, action)
        return next((r for r in records if (r.term, r.transition, r.action) == name), None)

    def pop_unprobed(self) -> list[OpRecord]:
        """Delete and return the records of resources that may run and were not probed."""
        unprobed = [
            stored
            for slots in self._slots.values()
            for stored in slots.values()
            if is_unprobed(stored)
        ]
        for record in unprobed:
            self.forget(record.resource)
        return unprobed

    def count(self) -> int:
        """Return the number of resources with a history."""
        return len(self._slots)

    @property
    def resources(self) -> list[str]:
        """Return the ids of the resources with a history, sorted."""
        return sorted(self._slots)

    @property
    def active(self) -> list[str]:
        """Return the ids of the resources that may run according to their history, sorted."""
        return sorted(id for id in self._slots if self.may_run(id))

    def may_run(self, id: str) -> bool:
        """Return whether the resource *id* may run according to its history."""
        return _may_run(self._slots.get(id, {}).values())

    def is_running(self, id: str) -> bool:
        """Return whether the resource *id* has finished starting, and has not failed since."""
        records = (record for record in self._slots.get(id, {}).values() if record.task != "notify")
        newest = max(records, key=_age_key, default=None)
        if newest is None or failed(newest) or (newest.task, newest.status) == ("start", PENDING):
            return False
        return self.may_run(id)

    @property
    def left_running(self) -> list[str]:
        """Return the sorted ids of the resources that keep running after the daemon has exited.

        Fence devices never do: they exist only inside the daemon.
        """
        return sorted(id for id, slots in self._slots.items() if _outlives_daemon(slots.values()))

    def without_devices(self) -> NodeHistory:
        """Return this history without fence devices."""
        return NodeHistory(record for record in self.records() if record.agent[0] != "stonith")

    def records(self) -> tuple[OpRecord, ...]:
        """Return every record, so that `NodeHistory(records)` equals this history."""
        # A failure that is stored in both its own slot and the last-failure slot is listed once.
        return tuple(
            record
            for _, slots in sorted(self._slots.items())
            for slot, record in sorted(slots.items(), key=lambda item: _age_key(item[1]))
            if not (slot.endswith("_last_failure_0") and slots.get(_slot(record)) == record)
        )

    def xml(self, name: NodeName, cluster: str) -> tuple[ResourceHistory, ...]:
        """Return the history for the status section. Unchanged parts are the same objects."""
        if self._histories_cached is not None:
            return self._histories_cached
        self.prepare(name, cluster, len(self._slots))
        self._histories_cached = tuple(self._xml[id] for id in sorted(self._xml))
        return self._histories_cached

    def prepare(self, name: NodeName, cluster: str, limit: int) -> int:
        """Encode up to *limit* resources for `xml` in advance; return how many were encoded."""
        if self._histories_cached is not None:
            return 0
        missing = list(self._slots.keys() - self._xml.keys())[:limit]
        for id in missing:
            slots = self._slots[id]
            newest = max(slots.values(), key=lambda record: record.call)
            operations = tuple(
                OperationRecord(
                    slot, _xml_attributes(_dated_for_scheduler(record, slots), name, cluster)
                )
                for slot, record in sorted(slots.items())
            )
            self._xml[id] = ResourceHistory(id, newest.agent, operations, newest.lock_s)
        return len(missing)


def _may_run(records: Iterable[OpRecord]) -> bool:
    """Return whether a resource may run, according to its newest record."""
    relevant = [record for record in records if record.task != "notify"]
    newest = max(relevant, key=_age_key, default=None)
    if newest is None or (newest.task == "stop" and newest.rc == OK and newest.status == DONE):
        return False
    return not (newest.task == "monitor" and newest.rc in (INSTALLED, NOT_RUNNING))


def _is_same_outcome(first: OpRecord, second: OpRecord) -> bool:
    return (first.call, first.task, first.rc, first.status) == (
        second.call,
        second.task,
        second.rc,
        second.status,
    )


def _is_failure_time(attribute: str) -> bool:
    """Return whether *attribute* holds the time of a resource's last failure."""
    return attribute.startswith("last-failure-")


def _to_local_clock(status: NodeStatus, known: NodeStatusTable | None, wall_s: int) -> NodeStatus:
    """Return *status* with its times converted to the local clock, which shows *wall_s*.

    Results that are already in *known*, the stored status of the same boot, keep their times.
    """
    ahead_s = status.wall_s - wall_s
    if abs(ahead_s) <= SKEW_S:
        ahead_s = 0

    def convert_times(attributes: Pairs) -> Pairs:
        return tuple(
            (name, _shifted_time(value, ahead_s, wall_s) if _is_failure_time(name) else value)
            for name, value in attributes
        )

    attributes = convert_times(status.attributes)
    if known is not None:
        counts = dict(status.attributes)
        old = known.attributes
        attributes = tuple(
            (name, old[name] if _is_known_failure(name, counts, old) else value)
            for name, value in attributes
        )

    records = tuple(_shifted_record(record, ahead_s, wall_s) for record in status.records)
    if known is not None:
        records = tuple(
            known.history.with_timestamp(record, record.changed_s) for record in records
        )

    lost = status.lost
    if ahead_s:
        lost = tuple(
            replace(
                node,
                attributes=convert_times(node.attributes),
                records=tuple(_shifted_record(record, ahead_s, wall_s) for record in node.records),
            )
            for node in lost
        )
    return replace(status, attributes=attributes, records=records, lost=lost)


def _shifted_record(record: OpRecord, ahead_s: int, wall_s: int) -> OpRecord:
    moment = min(record.changed_s - ahead_s, wall_s)
    return record if moment == record.changed_s else replace(record, changed_s=moment)


def _shifted_time(moment: str, ahead_s: int, wall_s: int) -> str:
    moment_s = parse_count(moment)
    return moment if moment_s is None else str(min(moment_s - ahead_s, wall_s))


def _is_known_failure(name: str, counts: Mapping[str, str], old: Mapping[str, str]) -> bool:
    """Return whether *name* is the time of a failure that was already received and counted."""
    if not _is_failure_time(name) or name not in old:
        return False
    count = name.replace("last-failure-", "fail-count-", 1)
    return counts.get(count) == old.get(count)


def _outlives_daemon(records: Iterable[OpRecord]) -> bool:
    """Return whether a resource runs according to its *records*, as the scheduler reads them."""
    relevant = [record for record in records if record.task != "notify"]
    newest = max(relevant, key=_age_key, default=None)
    if newest is None or newest.agent[0] == "stonith" or not _may_run(relevant):
        return False
    # A probe that is still running, or that cannot work on this node, has found nothing.
    is_probe = newest.task == "monitor" and not newest.interval_ms
    return not (is_probe and (newest.status == PENDING or newest.rc == ARGS))


def _is_probe(order: ActionOrder) -> bool:
    return order.task == "monitor" and not order.interval_ms


def is_unprobed(record: OpRecord) -> bool:
    """Return whether *record* is a placeholder for a resource that may run and was not probed."""
    return record.status == PENDING and record.call == 0  # real calls are counted from 1


def _as_start(record: OpRecord) -> OpRecord:
    return replace(record, task="start", key=f"{record.resource}_start_0", reason="")


def _slot(record: OpRecord) -> str:
    if record.interval_ms:
        return record.key
    return f"{record.resource}_last_0"


def _age_key(record: OpRecord) -> tuple[int, bool]:
    """Return the key that sorts the records of one history, oldest first.

    A monitor keeps its call number. If a history has both its failure and its success, the success
    came later, because a failure would have replaced it.
    """
    return record.call, not failed(record)


def _has_healed(record: OpRecord, slots: Mapping[str, OpRecord]) -> bool:
    """Return whether *record* is the failure of a monitor that has succeeded since."""
    latest = slots.get(record.key) if record.interval_ms and failed(record) else None
    if latest is None or failed(latest):
        return False
    return (latest.call, latest.transition) == (record.call, record.transition)


def _dated_for_scheduler(record: OpRecord, slots: Mapping[str, OpRecord]) -> OpRecord:
    """Return *record*, dated before its monitor's success if it is a failure that has healed.

    The scheduler orders the two by their times, which can be equal or come from different clocks.
    """
    if not _has_healed(record, slots):
        return record
    return replace(record, changed_s=min(record.changed_s, slots[record.key].changed_s - 1))


def _sort_key(record: OpRecord) -> tuple[int, bool]:
    """Return the sort key of a record: its call number, then whether the operation has ended."""
    return record.call, record.status != PENDING


def _xml_attributes(record: OpRecord, name: str, cluster: str) -> Pairs:
    uuid = f"{cluster[:8]}-{cluster[8:12]}-{cluster[12:16]}-{cluster[16:20]}-{cluster[20:32]}"
    key = f"{record.action}:{record.transition}:{record.target_rc}:{uuid}"
    pairs = [
        ("operation_key", record.key),
        ("operation", record.task),
        ("crm-debug-origin", "pcsx"),
        ("crm_feature_set", FEATURE_SET),
        ("transition-key", key),
        ("transition-magic", f"{record.status}:{record.rc};{key}"),
        ("exit-reason", record.reason),
        ("on_node", name),
        ("call-id", str(record.call)),
        ("rc-code", str(record.rc)),
        ("op-status", str(record.status)),
        ("interval", str(record.interval_ms)),
        ("last-rc-change", str(record.changed_s)),
        ("exec-time", str(record.exec_ms)),
        ("queue-time", str(record.queue_ms)),
        ("op-digest", record.digest),
    ]

    if is_unprobed(record):
        pairs.append((FACT, UNPROBED))
    elif record.may_be_promoted:
        pairs.append((FACT, MAY_BE_PROMOTED))
    if record.restart_digest:
        pairs.append(("op-force-restart", record.restart_params))
        pairs.append(("op-restart-digest", record.restart_digest))
    if record.secure_digest:
        pairs.append(("op-secure-params", record.secure_params))
        pairs.append(("op-secure-digest", record.secure_digest))
    if record.migrate_source:
        pairs.append(("migrate_source", record.migrate_source))
        pairs.append(("migrate_target", record.migrate_target))
    return tuple(pairs)


@dataclass(slots=True)
class NodeStatusTable:
    """A node's last known state. *present*: it is in the view and has sent its status."""

    boot: Boot
    history: NodeHistory = field(default_factory=NodeHistory)
    attributes: dict[str, str] = field(default_factory=dict)
    present: bool = False
    why: ReachReason = ReachReason.HEARD
    """The reason why the node is not present; `HEARD` means that no failure was detected."""
    since_s: int = 0
    fencing: tuple[int, ...] = ()
    """The numbers of the fencing requests that the node is carrying out."""
    devices: tuple[str, ...] = ()
    """The ids of the fence devices that are started on the node."""
    earlier: tuple[OpRecord, ...] = ()
    """Records of an earlier boot whose resources may run until this boot has probed them."""
    sent_away: tuple[OpRecord, ...] = ()
    """Outgoing migrations that are no longer in the history, but may have reached their target."""
    recalled: bool = False
    """Whether this status comes from the log, because no current member has seen this boot."""
    stayed: bool = False
    """Whether the node was in the last view, and its status for the current one is on its way."""
    _unanswered: dict[tuple[int, int, int], ActionOrder] = field(default_factory=dict)
    """The starts and probes that were ordered and have no result, by term, transition and action.
    """

    @property
    def is_shown(self) -> bool:
        """Return whether status output shows the node as a member. Decisions must use `present`."""
        return self.present or self.stayed

    def remember_orders(self, orders: Iterable[ActionOrder]) -> None:
        """Remember that *orders* were sent to the node, which may start resources from now on."""
        for order in orders:
            if order.task in STARTS or _is_probe(order):
                self._unanswered[order.id] = order

    @property
    def starting(self) -> list[str]:
        """Return the ids of the resources whose start was ordered, and has no result yet."""
        return [order.resource for order in self._unanswered.values() if order.task in STARTS]

    def store_result(self, record: OpRecord, changed: Pairs, wall_s: int) -> None:
        """Store a result and the attributes that it *changed*, received at *wall_s*.

        The receiving member's clock gives the time, whatever the node's own clock shows.
        """
        record = self.history.with_timestamp(record, wall_s)
        self.history.take(record)
        changed_at = str(record.changed_s)
        self.set(
            tuple(
                (name, changed_at if _is_failure_time(name) and value else value)
                for name, value in changed
            )
        )

    def remember_migrations(self, resource: str = "") -> None:
        """Remember the outgoing migrations of *resource* (empty: any), to probe their targets."""
        tracked = {(record.resource, record.migrate_target) for record in self.sent_away}
        self.sent_away += tuple(
            record
            for record in self.history.sent_away(resource)
            if (record.resource, record.migrate_target) not in tracked
        )

    def assume_arrived(self, migration: OpRecord) -> None:
        """Treat the resource that another node's *migration* has sent here as starting here."""
        if not self.history.may_run(migration.resource):
            call = max((record.call for record in self.history.records()), default=0) + 1
            start = replace(migration, call=call, rc=UNKNOWN, status=PENDING)
            self.history.take(_as_start(start))

    @property
    def assumed_arrivals(self) -> tuple[OpRecord, ...]:
        """Return the migrations to this node that count as starts, because it is absent."""
        return tuple(r for r in self.history.records() if r.task == "start" and r.migrate_target)

    def forget(self, resource: str) -> None:
        """Delete the history of *resource*, or of all resources if that is empty."""
        self.remember_migrations(resource)
        self.history.forget(resource)

    def shift(self, ahead_s: int, wall_s: int) -> None:
        """Subtract *ahead_s* from each time. No time becomes later than *wall_s*."""
        records = (_shifted_record(record, ahead_s, wall_s) for record in self.history.records())
        self.history = NodeHistory(records)
        for name, value in self.attributes.items():
            if _is_failure_time(name):
                self.attributes[name] = _shifted_time(value, ahead_s, wall_s)

    def answered(self, term: int, transition: int, action: int) -> None:
        """Record that the node has replied to an order."""
        self._unanswered.pop((term, transition, action), None)

    @property
    def left_running(self) -> list[str]:
        """Return the ids of the resources that keep running after the daemon was stopped.

        A node with the attribute `shutdown` was drained first, and its last reports of stops may be
        lost. Unmanaged resources that keep running there are recorded in the log.
        """
        if self.present or self.why is not ReachReason.LEFT or SHUTDOWN in self.attributes:
            return []
        return self.history.left_running

    def restore_earlier_records(self) -> None:
        """Add the resources that an earlier boot left running and this boot has not probed."""
        probed = set(self.history.resources)
        for record in self.earlier:
            if record.resource not in probed:
                self.history.take(record)
        self.earlier = ()

    def assume_orders_ran(self, wall_s: int, runs_elsewhere: Callable[[str], bool]) -> None:
        """Treat unanswered orders as started, because the node will never report their results.

        Even a resource that was only being probed may be running there, left by an earlier daemon,
        unless the node left cleanly or the resource runs elsewhere. A resource that was migrating
        to the node may be running there too.
        """
        records = self.history.records() if self._unanswered else ()
        last = max((record.call for record in records), default=0)
        for call, order in enumerate(self._unanswered.values(), last + 1):
            if _is_probe(order):
                if self.why is ReachReason.LEFT or runs_elsewhere(order.resource):
                    continue
                if self.history.may_run(order.resource):
                    continue  # the record may show the promoted role
                key = f"{order.resource}_start_0"
                order = replace(order, task="start", key=key)

            self.history.take(
                record_of(
                    order,
                    Outcome(UNKNOWN, OperationStatus.PENDING),
                    None,
                    call=call,
                    changed_s=wall_s,
                    exec_ms=0,
                    queue_ms=0,
                )
            )

        for record in list(self.history.moves.values()):
            if record.task == "migrate_from":
                self.history.take(_as_start(record))
        self._unanswered.clear()

    def merge_watchdog(self, reported: Mapping[str, str]) -> None:
        """Rely on this lost node's watchdog only as far as the *reported* attributes do too.

        A member that was away has missed that the watchdog was withdrawn or given a longer timeout.
        """
        if not reported or WATCHDOG not in self.attributes:
            return  # a member without any attributes never had the status of this boot

        value = weaker_watchdog(self.attributes[WATCHDOG], reported.get(WATCHDOG, ""))
        self.set(((WATCHDOG, value),))

    def set(self, pairs: Pairs) -> None:
        """Store changed attributes. An empty value deletes an attribute."""
        for name, value in pairs:
            if value:
                self.attributes[name] = value
            else:
                self.attributes.pop(name, None)

    @property
    def status_attributes(self) -> Pairs:
        """Return the attributes for the status section, by name."""
        attributes = sorted(self.attributes.items())
        return tuple(pair for pair in attributes if not pair[0].startswith(PRIVATE))


class NodeTable:
    """The last known state of each node, by id."""

    def __init__(self) -> None:
        self.nodes: dict[int, NodeStatusTable] = {}
        self.has_unshared_records = False
        """Whether this node has records from a lost node's earlier boot that others may lack."""
        self._booted_s: int | None = None
        """When this machine booted, according to the wall clock that dated the stored records."""

    def correct_clock_jump(self, now: Now) -> None:
        """Correct all stored times if this machine's clock has jumped."""
        booted_s = now.wall_s - now.ms // 1000
        if self._booted_s is None:
            self._booted_s = booted_s
        ahead_s = self._booted_s - booted_s
        if abs(ahead_s) <= SKEW_S:
            return
        self._booted_s = booted_s
        for node in self.nodes.values():
            node.shift(ahead_s, now.wall_s)

    def take(self, node: int, status: NodeStatus, wall_s: int | None = None) -> None:
        """Store the full status of *node*, and any news that it has about lost nodes.

        With *wall_s*, this member's time, the times in the status are converted to this clock.
        """
        before = self.nodes.get(node)
        if wall_s is not None:
            same_boot = before is not None and before.boot == status.boot
            status = _to_local_clock(status, before if same_boot else None, wall_s)

        history = NodeHistory(status.records)
        if before is not None and before.boot < status.boot:
            history.inherit_locks(before.history.records())
        elif before is not None:
            history.reuse(before.history)

        earlier = before.earlier if before is not None else ()
        if before is not None and before.boot < status.boot:
            before.remember_migrations()
            # If only the daemon restarted, its resources keep running until the new boot probes
            # them.
            before.history.pop_unprobed()
            earlier = (*earlier, *before.history.records())

        self.nodes[node] = NodeStatusTable(
            status.boot,
            history,
            {name: value for name, value in status.attributes if name != UNDER_WAY},
            present=True,
            fencing=status.fencing,
            devices=status.devices,
            earlier=earlier,
            sent_away=before.sent_away if before is not None else (),
        )

        for lost in status.lost:
            known = self.nodes.get(lost.node)
            # The sender's report is of the lost boot that we know, of the predecessor of a present
            # boot, or of a lost boot that is new to us.
            if known is not None and not known.present and known.boot == lost.boot:
                known.history.merge(lost.records)
                known.merge_watchdog(dict(lost.attributes))
            elif known is not None and known.present and lost.boot < known.boot:
                known.history.inherit_locks(lost.records)
            elif known is None or (not known.present and known.boot < lost.boot):
                # A boot that was lost before it was probed may run what an earlier one started.
                earlier = known.history.records() if known is not None else ()
                self.has_unshared_records |= bool(earlier)
                self.nodes[lost.node] = NodeStatusTable(
                    lost.boot,
                    NodeHistory((*earlier, *lost.records)),
                    dict(lost.attributes),
                    why=lost.why,
                    since_s=lost.since_s,
                )
                self.nodes[lost.node].remember_migrations()

    def store_short_status(self, node: int, status: NodeStatus, wall_s: int) -> None:
        """Store a short *status* of *node*, which has no records, and keep the known history."""
        history = self.nodes[node].history
        self.take(node, status, wall_s)
        self.nodes[node].history = history

    def gone(self, node: int, boot: Boot, why: ReachReason, wall_s: int) -> None:
        """Mark *node* as outside the view, and record all that may be running there as running.

        Its state stays until the boot is known to be over.
        """
        node_state = self.nodes.setdefault(node, NodeStatusTable(boot))
        if boot >= node_state.boot:
            node_state.boot = boot
            node_state.present = False
            node_state.why = why
            node_state.since_s = wall_s
            node_state.fencing = ()
            node_state.stayed = False

            node_state.remember_migrations()
            unprobed = node_state.history.pop_unprobed()
            count = node_state.history.count()
            node_state.restore_earlier_records()
            has_restored_records = node_state.history.count() > count
            if has_restored_records or node_state.history.locked():
                self.has_unshared_records = True

            for record in unprobed:
                # Unless the node left cleanly, what it had not probed may be running there.
                if why is not ReachReason.LEFT and not node_state.history.may_run(record.resource):
                    node_state.history.take(_as_start(record))
            node_state.assume_orders_ran(wall_s, self._runs_on_present_node)
            if why is ReachReason.LEFT:
                node_state.history = node_state.history.without_devices()

    def _runs_on_present_node(self, resource: str) -> bool:
        """Return whether *resource* may run on a node that is present."""
        return any(node.present and node.history.may_run(resource) for node in self.nodes.values())

    def store_left_running(self, record: LeftRunning) -> None:
        """Store a record from the log about resources that a stopped daemon left running."""
        node_state = self.nodes.get(record.node)
        if node_state is not None and node_state.present:
            if node_state.boot.counter > record.boot.counter:
                node_state.earlier = record.records
        elif node_state is None or node_state.boot.counter < record.boot.counter:
            self.nodes[record.node] = NodeStatusTable(
                record.boot,
                NodeHistory(record.records),
                why=ReachReason.LEFT,
                since_s=record.since_s,
                recalled=True,
            )
        elif node_state.boot.counter == record.boot.counter and SHUTDOWN in node_state.attributes:
            # `left_running` ignores a node with `shutdown`, so use the log's records and drop that.
            node_state.history = NodeHistory((*node_state.history.locked(), *record.records))
            del node_state.attributes[SHUTDOWN]

    def over(self, node: int, boot_counter: int, *, fenced: bool = False) -> None:
        """Delete the state of *node*'s boots up to *boot_counter*, which are over.

        Shutdown locks stay unless the node was *fenced*: their resources wait for the node.
        """
        node_state = self.nodes.get(node)
        if (
            node_state is not None
            and not node_state.present
            and node_state.boot.counter <= boot_counter
        ):
            node_state.history = NodeHistory(() if fenced else node_state.history.locked())
            node_state.attributes.clear()

    def is_locked(self, node: int, resource: str) -> bool:
        """Return whether *resource*, or any resource if empty, waits for the absent *node*."""
        node_state = self.nodes.get(node)
        return (
            node_state is not None
            and not node_state.present
            and any(resource in ("", record.resource) for record in node_state.history.locked())
        )

    def unlock(self, node: int, resource: str) -> bool:
        """Delete the locks of *resource* (empty: all) to *node* (0: any).

        Return whether any lock existed.
        """
        has_unlocked = False
        for id, node_state in self.nodes.items():
            if node in (0, id) and self.is_locked(id, resource):
                has_unlocked = True
                for record in node_state.history.locked():
                    if resource in ("", record.resource):
                        node_state.history.forget(record.resource)
        return has_unlocked

    def lost(self) -> tuple[LostNode, ...]:
        """Return the nodes outside the view, in the form in which members report them."""
        return tuple(
            LostNode(
                node=id,
                boot=node.boot,
                why=node.why,
                since_s=node.since_s,
                attributes=tuple(sorted(node.attributes.items())),
                records=node.history.records(),
            )
            for id, node in sorted(self.nodes.items())
            if not node.present
        )

    def state(
        self, id: int, name: NodeName, cluster: str, *, clean_down: bool, online: bool
    ) -> NodeStateRecord | None:
        """Return the node's entry of the status section, or None if nothing is known about it.

        *online*: it may run resources. *clean_down*: its last boot is certainly over.
        """
        node = self.nodes.get(id)
        if node is None:
            if not clean_down:
                return None
            return NodeStateRecord(
                str(id), name, in_ccm=False, online=False, join="down", expected="down"
            )

        attributes = node.status_attributes
        history = node.history.xml(name, cluster)
        if node.is_shown:
            join = "member" if online else "down"
            return NodeStateRecord(
                str(id),
                name,
                in_ccm=True,
                online=online,
                join=join,
                expected="member",
                attributes=attributes,
                resources=history,
            )

        expected = "down" if clean_down or node.why is ReachReason.LEFT else "member"
        return NodeStateRecord(
            str(id),
            name,
            in_ccm=False,
            online=False,
            join="down",
            expected=expected,
            attributes=attributes,
            resources=history,
        )
