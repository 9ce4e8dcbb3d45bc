"""The state machine of the replicated log, and the log entries (*facts*) that it applies.

The `Ledger` holds everything that the cluster stores durably, apart from the ring's own
configuration: the CIB, fencing cases, admitted and ended boots (runs of a node's daemon), tickets,
keys, remote nodes, claims and the event history. Every node applies the same facts in the same
order, so the ledger is equal everywhere. Its `snapshot` is part of the log's snapshot.

The ledger makes no decisions. The leader decides, and commits the result as a fact.

`BootEnded`, or a fencing that powered a node off, marks its boot as *over*: nothing that the boot
started can still be running. Facts are stored and sent under their ids in `_CODEC`, and later
releases must still read them, so an id or a snapshot key must never change its meaning.
"""

import base64
import json
from dataclasses import asdict, astuple, replace
from typing import Any, Final

from pcsx.cib.changes.history import ChangeHistory, Record
from pcsx.cib.changes.replica import Change, Replica
from pcsx.cib.changes.replica import ReplicaSnapshot as StillReplica
from pcsx.cib.document import Cib, Version
from pcsx.cib.state.history_names import history_ids
from pcsx.cib.state.tickets import TicketChange
from pcsx.cib.validation.leader_checks import CHECKS
from pcsx.common.lean import dataclass
from pcsx.daemon.state.boots import Boots
from pcsx.daemon.state.broken_standbys import StandbyFailed, restore_failures
from pcsx.daemon.state.compression import packed, unpacked
from pcsx.daemon.state.data_holds import DataHold
from pcsx.daemon.state.event_history import EventHistory, HistoryEvent, HistoryWritten
from pcsx.daemon.state.failure_fencings import CausesForgotten, FailureFencings, FencingCause
from pcsx.daemon.state.incidents import IncidentComposed, IncidentDelivered, Incidents
from pcsx.daemon.state.job_records import JobRecords, JobRecordSwapped
from pcsx.daemon.state.lease_records import LEASE_DEVICE, LeaseExpired, LeaseRecord
from pcsx.daemon.state.ownership import Claim, ClaimsChanged, OwnershipRecord
from pcsx.daemon.state.remote_registry import (
    DeletedResource,
    RemoteAdded,
    RemoteKeyAdded,
    RemoteRegistry,
    RemoteRemoved,
)
from pcsx.daemon.state.removal_log import RemovalLog
from pcsx.daemon.state.tokens import (
    KeyActive,
    KeyAndTokenState,
    KeyPrepared,
    KeyRetired,
    TokenMade,
    TokenUsed,
    TrustFact,
)
from pcsx.daemon.state.watchdog_attribute import WatchdogAnnounced
from pcsx.readiness.reachability import ReachRecord
from pcsx.ring.codec import Codec
from pcsx.text import typed_json

HISTORY_MAX: Final = 500
CHANGES_MAX: Final = 1000
CHANGES_BYTES: Final = 512 << 10
"""Size limit of the older patches in the change history, which is part of each snapshot."""
_SLICE: Final = 256 * 1024
"""Bytes encoded in one step. Longer steps would block the other threads of this process."""
_EMPTY_CIB: Final = Cib.from_bytes(b"<cib/>")


@dataclass(frozen=True, slots=True)
class CibChange:
    """A change of the CIB: `cib.Change` as bytes.

    With *until_s* (since the epoch) the change is undone at that time unless it is confirmed.
    *ends* names an unconfirmed change that this change undoes.
    """

    change: bytes
    until_s: int = 0
    ends: str = ""


@dataclass(frozen=True, slots=True)
class ChangeConfirmed:
    """The change *name* is confirmed and stays. *why* names the user or the reason."""

    name: str
    why: str


@dataclass(frozen=True, slots=True)
class DeadlineMoved:
    """The unconfirmed change *name* is now undone at *until_s* (since the epoch)."""

    name: str
    until_s: int


@dataclass(frozen=True, slots=True)
class FenceIntent:
    """Opens a fencing case: *action* is to end the boots of *target* up to *boot*.

    The entry's index is the number of the case. *lost* means that the node is fenced because it was
    lost; the case is then void if the node returns before an agent starts. Otherwise the reason is
    a failure on the node, or a request of the operator *by*.
    """

    target: int
    boot: int
    action: str
    limit_ms: int
    lost: bool
    by: str
    wall_s: int
    delay_ms: int = 0
    """Delay before this side fences, so that the side with more important resources wins."""


@dataclass(frozen=True, slots=True)
class FenceClosed:
    """The result of fencing *case*: `done`, `failed` or `void`, by *device* on node *executor*."""

    case: int
    verdict: str
    reason: str
    device: str
    executor: int
    took_ms: int
    wall_s: int


LEFT: Final = "left"
"""The reason of a boot that ended with a clean shutdown."""


@dataclass(frozen=True, slots=True)
class BootEnded:
    """The boots of *node* up to *boot* are over without fencing.

    *why* is `left`, or describes the takeover wait that has expired.
    """

    node: int
    boot: int
    why: str


@dataclass(frozen=True, slots=True)
class Admitted:
    """The boots of *node* up to *boot* are admitted, so the node gets work."""

    node: int
    boot: int


@dataclass(frozen=True, slots=True)
class FencedAlone:
    """The survivor of a two-node cluster fenced *target*'s boots up to *boot* without quorum.

    The intent was on the survivor's disk only, so this entry holds the whole case and its index is
    the case's number. *device* is `MANUAL_DEVICE` if *by* confirmed that the node is off.
    """

    target: int
    boot: int
    action: str
    device: str
    executor: int
    took_ms: int
    by: str
    began_s: int
    ended_s: int


@dataclass(frozen=True, slots=True)
class Unblocked:
    """The administrator *by* cancelled `wait_for_all` before this leader was elected."""

    by: str
    wall_s: int


@dataclass(frozen=True, slots=True)
class ForcedNew:
    """The administrator *by* ran `force-new` after quorum was lost.

    *lineage* distinguishes the new cluster from nodes that still have the old log.
    """

    by: str
    lineage: int
    wall_s: int


@dataclass(frozen=True, slots=True)
class FencesForgotten:
    """The administrator *by* deleted the closed fencings of *target* (0: of all nodes)."""

    target: int
    by: str
    wall_s: int


@dataclass(frozen=True, slots=True)
class TicketDecided:
    """The user *by* changed a ticket at *wall_s*; see `cib.tickets`.

    The attributes in *put* are set and those in *dropped* are deleted. With *forgotten*, the
    ticket's whole state is deleted.
    """

    ticket: str
    put: tuple[tuple[str, str], ...]
    dropped: tuple[str, ...]
    forgotten: bool
    by: str
    wall_s: int

    @property
    def change(self) -> TicketChange:
        """Return the change of the ticket's state."""
        return TicketChange(self.ticket, self.put, self.dropped, self.forgotten)


@dataclass(frozen=True, slots=True)
class UnprovenChecks:
    """The keys of health checks that are new (*added*), and that have passed or are gone."""

    added: tuple[str, ...]
    dropped: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class LastNodesChanged:
    """Each resource in *running* runs on a node in a boot; the *deleted* ones are gone."""

    running: tuple[tuple[str, int, int], ...]
    deleted: tuple[str, ...]


Fact = (
    CibChange
    | FenceIntent
    | FenceClosed
    | BootEnded
    | Admitted
    | ChangeConfirmed
    | DeadlineMoved
    | FencedAlone
    | Unblocked
    | ForcedNew
    | FencesForgotten
    | TicketDecided
    | TrustFact
    | RemoteAdded
    | RemoteKeyAdded
    | RemoteRemoved
    | FencingCause
    | CausesForgotten
    | StandbyFailed
    | UnprovenChecks
    | HistoryWritten
    | IncidentComposed
    | IncidentDelivered
    | ClaimsChanged
    | ReachRecord
    | LastNodesChanged
    | JobRecordSwapped
    | WatchdogAnnounced
    | DataHold
    | LeaseRecord
    | LeaseExpired
)

_CODEC: Final[Codec[Fact]] = Codec(
    1,
    {
        1: CibChange,
        2: FenceIntent,
        3: FenceClosed,
        4: BootEnded,
        5: Admitted,
        6: ChangeConfirmed,
        7: FencedAlone,
        8: Unblocked,
        9: ForcedNew,
        10: FencesForgotten,
        11: TicketDecided,
        20: TokenMade,
        21: TokenUsed,
        22: KeyPrepared,
        23: KeyActive,
        24: KeyRetired,
        # Committed from feature level 2 on (`ring/feature_levels.py`):
        30: RemoteAdded,
        31: RemoteRemoved,
        32: RemoteKeyAdded,  # from level 4 on
        # From level 3 on:
        50: FencingCause,
        51: CausesForgotten,
        60: HistoryWritten,
        61: IncidentComposed,
        62: IncidentDelivered,
        # From level 5 on:
        75: DeadlineMoved,
        76: StandbyFailed,
        83: UnprovenChecks,
        # From level 6 on:
        95: ClaimsChanged,
        # From level 7 on:
        104: ReachRecord,
        105: LastNodesChanged,
        111: JobRecordSwapped,
        # From level 8 on:
        120: WatchdogAnnounced,
        125: DataHold,
        # From level 9 on:
        130: LeaseRecord,
        131: LeaseExpired,
    },
)


def encode(fact: Fact) -> bytes:
    """Return *fact* as the payload of a log entry."""
    return packed(_CODEC.encode(fact))


def decode(data: bytes) -> Fact:
    """Return the fact in the payload of a log entry."""
    return _CODEC.decode(unpacked(data))


@dataclass(frozen=True, slots=True)
class Fencing:
    """A fencing case, from its intent to its result. An empty *verdict* means that it is open."""

    case: int
    target: int
    boot: int
    action: str
    limit_ms: int
    lost: bool
    by: str
    began_s: int
    verdict: str = ""
    reason: str = ""
    device: str = ""
    executor: int = 0
    took_ms: int = 0
    ended_s: int = 0
    delay_ms: int = 0


def _to_row(value: HistoryEvent | IncidentComposed | Claim) -> list[object]:
    """Return the fields of *value*. Unlike `astuple`, this takes no time to copy them."""
    return [getattr(value, name) for name in value.__slots__]


class LedgerSnapshot:
    """A frozen copy of a ledger, which is encoded without blocking the event loop.

    `slices` does the first part in small steps, and `to_bytes` the rest in a thread. Most of the
    data is a `cib.replica.ReplicaSnapshot`, which works the same way.
    """

    def __init__(
        self,
        plain: dict[str, object],
        cases: tuple[Fencing, ...],
        changes: tuple[Change, ...],
        replica: StillReplica,
    ) -> None:
        self._plain = plain
        self._cases = cases
        self._changes = changes
        self._replica = replica
        self.slices = replica.slices
        """Encodes the copy step by step; see `cib.replica.ReplicaSnapshot`."""

    def to_bytes(self) -> bytes:
        """Return the bytes that `Ledger.restored` reads. All `slices` must be done."""
        plain = self._plain | {
            "fencings": [asdict(case) for case in self._cases],
            "history": [change.to_bytes().decode() for change in self._changes],
        }
        to_json = json.JSONEncoder(sort_keys=True, default=_to_row).encode
        # The large replica is spliced into the JSON at its sorted place, as base64. It is encoded
        # in multiples of three bytes, so that the pieces join without padding.
        before = to_json({k: v for k, v in plain.items() if k < "replica"})
        after = to_json({k: v for k, v in plain.items() if k > "replica"})
        data = self._replica.to_bytes()
        offsets = range(0, len(data), _SLICE // 4 * 3)
        text = b"".join(
            base64.b64encode(data[offset : offset + _SLICE // 4 * 3]) for offset in offsets
        )
        return packed(
            b"".join((before[:-1].encode(), b', "replica": "', text, b'", ', after[1:].encode()))
        )


class Ledger:
    """The state that results from applying all log entries up to `index`."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.history = ChangeHistory(limit=CHANGES_MAX, bytes_max=CHANGES_BYTES)
        self.trials: dict[str, int] = {}
        """Unconfirmed changes (*trials*), and when each is undone (seconds since the epoch)."""
        self.trial_ends: dict[str, Version] = {}
        """The CIB's version when each recent trial ended, to tell which checkpoints contain it."""
        self.removals = RemovalLog()

        self.trust = KeyAndTokenState()
        self.index = 0
        self.boots = Boots()
        self.claims = OwnershipRecord()
        self.last_nodes: dict[str, tuple[int, int]] = {}
        """The node on which each resource has run last, and its boot (`last_nodes.py`)."""
        self.data_holds: dict[str, DataHold] = {}
        """The applications that stay on the node with their local data."""
        self.tickets: dict[str, dict[str, str]] = {}
        """The state of each ticket known at this site."""
        self.remotes = RemoteRegistry()
        self.job_records = JobRecords()

        self.fencings: dict[int, Fencing] = {}
        """Cases by number: the open ones, and the newest `HISTORY_MAX` closed ones."""
        self.watchdogs: dict[int, WatchdogAnnounced] = {}
        """What each node has last announced about its watchdog, once it has made a promise."""
        self.leases: dict[int, LeaseRecord] = {}
        """The newest record of each node's lease."""
        self.failure_fencings = FailureFencings()
        self.standby_failures: dict[int, StandbyFailed] = {}
        """The last failure for which each node was fenced as a broken standby."""
        self.unproven_checks: set[str] = set()
        """The keys of the health checks that have not passed since they were added or changed."""
        self.reach_records: dict[str, ReachRecord] = {}
        """The evidence about each virtual IP, by its address."""

        self.event_history = EventHistory()
        """The event history, which `pcsx history` shows. `history` holds the CIB's changes."""
        self.incidents = Incidents()

    def apply(self, index: int, fact: Fact) -> None:
        """Apply the *fact* at *index*. Each fact is applied once, in order."""
        assert index > self.index, f"entry {index} after {self.index}"
        self.index = index

        match fact:
            case CibChange(change, until_s, ends):
                self._apply_change(Change.from_bytes(change), until_s, ends)
            case ChangeConfirmed(name):
                self._end_trial(name)
            case DeadlineMoved(name, until_s) if name in self.trials:
                self.trials[name] = until_s
            case TokenMade() | TokenUsed() | KeyPrepared() | KeyActive() | KeyRetired():
                self.trust.apply(fact)
            case FenceIntent():
                self.fencings[index] = Fencing(
                    case=index,
                    target=fact.target,
                    boot=fact.boot,
                    action=fact.action,
                    limit_ms=fact.limit_ms,
                    lost=fact.lost,
                    by=fact.by,
                    began_s=fact.wall_s,
                    delay_ms=fact.delay_ms,
                )
            case FenceClosed():
                self._close_case(fact)
            case BootEnded(node, boot, _):
                self.boots.end(node, boot)
            case FencedAlone():
                self._apply_solo_fencing(index, fact)
            case FencesForgotten(target):
                for number, fencing in list(self.fencings.items()):
                    if fencing.verdict and target in (0, fencing.target):
                        del self.fencings[number]
            case FencingCause() | CausesForgotten():
                self.failure_fencings.apply(fact)
                self._forget_deleted_resources()
            case WatchdogAnnounced(node) if fact.is_newer_than(self.watchdogs.get(node)):
                self.watchdogs[node] = fact
            case LeaseRecord(node) if fact.is_newer_than(self.leases.get(node)):
                self.leases[node] = fact
            case LeaseExpired():
                self._apply_lease_expiry(index, fact)
            case StandbyFailed(node):
                self.standby_failures[node] = fact
            case UnprovenChecks(new_keys, dropped):
                self.unproven_checks = self.unproven_checks.union(new_keys).difference(dropped)
            case ReachRecord(address, resource=""):
                self.reach_records.pop(address, None)
            case ReachRecord(address):
                self.reach_records[address] = fact
            case HistoryWritten():
                added = self.event_history.apply(fact)
                self.incidents.add(added if fact.is_reported else ())
            case IncidentComposed() | IncidentDelivered():
                self.incidents.apply(fact)
            case ClaimsChanged():
                self.claims.apply(fact)
            case LastNodesChanged(running, deleted):
                for resource in deleted:
                    self.last_nodes.pop(resource, None)
                self.last_nodes |= {resource: (node, boot) for resource, node, boot in running}
            case DataHold(resource, directories=()):
                self.data_holds.pop(resource, None)
            case DataHold(resource):
                self.data_holds[resource] = fact
            case JobRecordSwapped():
                self.job_records.apply(index, fact)
            case TicketDecided():
                self._change_ticket(fact)
            case RemoteKeyAdded():
                self.remotes.add_key(fact)
            case RemoteAdded() | RemoteRemoved():
                self.remotes.apply(index, fact)
            case Unblocked() | ForcedNew():
                pass  # these entries exist only as an audit trail
            case Admitted(node, boot):
                self.boots.admit(node, boot)

    def _apply_change(self, change: Change, until_s: int, ends: str) -> None:
        before = self.replica.cib
        self.replica.apply(change)
        self.remotes.remember_machines(before, self.replica.cib)
        self.removals.record(self.index, change, before, self.replica.cib)
        self.history.add(change)
        self._end_trial(ends)
        self._forget_deleted_resources()
        if until_s:
            self.trials[Record(change).name] = until_s

    def _end_trial(self, name: str) -> None:
        if self.trials.pop(name, None) is not None:
            self.trial_ends[name] = self.replica.cib.version
            if len(self.trial_ends) > CHANGES_MAX:
                del self.trial_ends[next(iter(self.trial_ends))]

    def _forget_deleted_resources(self) -> None:
        if self.failure_fencings.resources:
            self.failure_fencings.retain_only(history_ids(self.replica.cib))
        if self.job_records:
            self.job_records.retain_only(history_ids(self.replica.cib))

    def _change_ticket(self, fact: TicketDecided) -> None:
        new = fact.change.applied(self.tickets.get(fact.ticket), fact.wall_s)
        if new is None:
            self.tickets.pop(fact.ticket, None)
        else:
            self.tickets[fact.ticket] = new

    def _apply_lease_expiry(self, index: int, fact: LeaseExpired) -> None:
        # With a newer record, the node has returned first, and its services are running again.
        record = self.find_lease(fact.node)
        if record is None or (record.boot, record.serial) != (fact.boot, fact.serial):
            return

        case = FencedAlone(
            target=fact.node,
            boot=fact.newest_boot,
            action="off",
            device=LEASE_DEVICE,
            executor=0,
            took_ms=0,
            by=fact.by,
            began_s=fact.wall_s,
            ended_s=fact.wall_s,
        )
        self._apply_solo_fencing(index, case)

    def _apply_solo_fencing(self, index: int, fact: FencedAlone) -> None:
        self.fencings[index] = Fencing(
            index,
            fact.target,
            fact.boot,
            fact.action,
            limit_ms=0,
            lost=True,
            by=fact.by,
            began_s=fact.began_s,
        )
        self._close_case(
            FenceClosed(
                case=index,
                verdict="done",
                reason="",
                device=fact.device,
                executor=fact.executor,
                took_ms=fact.took_ms,
                wall_s=fact.ended_s,
            )
        )

        for case in self.open_cases():
            if case.target == fact.target and case.boot <= fact.boot and case.action != "on":
                # This text is replicated state, so nodes of all releases must produce the same.
                reason = f"done by case {index}"
                self._close_case(
                    FenceClosed(
                        case=case.case,
                        verdict="done",
                        reason=reason,
                        device=fact.device,
                        executor=fact.executor,
                        took_ms=0,
                        wall_s=fact.ended_s,
                    )
                )

    def _close_case(self, fact: FenceClosed) -> None:
        case = self.fencings.get(fact.case)
        if case is None or case.verdict:
            return
        self.fencings[fact.case] = replace(
            case,
            verdict=fact.verdict,
            reason=fact.reason,
            device=fact.device,
            executor=fact.executor,
            took_ms=fact.took_ms,
            ended_s=fact.wall_s,
        )

        # Only a confirmed power-off or reboot ends a boot. After a failed or void case the node may
        # still be running its resources.
        if fact.verdict == "done" and case.action != "on":
            self.boots.end(case.target, case.boot)
            self.failure_fencings.fenced(case.target, case.boot, fact.wall_s)

        closed = [number for number, fencing in self.fencings.items() if fencing.verdict]
        for number in closed[:-HISTORY_MAX]:
            del self.fencings[number]

    def recorded_watchdog(self, node: int) -> WatchdogAnnounced | None:
        """Return what *node* has announced about its watchdog, unless a later boot is admitted."""
        announced = self.watchdogs.get(node)
        if announced is None or announced.boot < self.boots.admitted.get(node, 0):
            return None
        return announced

    def find_lease(self, node: int) -> LeaseRecord | None:
        """Return the lease whose expiry would end all boots of *node* that have run anything."""
        record = self.leases.get(node)
        if record is None or record.is_withdrawal or self.boots.is_over(node, record.boot):
            return None

        # A later boot may have started services on a kernel without the filters.
        return record if record.boot >= self.boots.admitted.get(node, 0) else None

    def open_cases(self) -> list[Fencing]:
        """Return the open fencing cases, the oldest first."""
        return [case for _, case in sorted(self.fencings.items()) if not case.verdict]

    @property
    def being_fenced(self) -> set[int]:
        """Return the nodes that an open case powers off or reboots."""
        return {case.target for case in self.open_cases() if case.action != "on"}

    def fenced_since(self, wall_s: int) -> bool:
        """Return whether a node was being fenced at *wall_s* or later."""
        return any(
            case.action != "on" and (not case.verdict or case.ended_s >= wall_s)
            for case in self.fencings.values()
        )

    def open_case(self, target: int) -> Fencing | None:
        """Return the open fencing case of *target*, or None."""
        return next((case for case in self.open_cases() if case.target == target), None)

    def still(self) -> LedgerSnapshot:
        """Return a frozen copy of the ledger."""
        plain = {
            "index": self.index,
            "over": sorted(self.boots.over.items()),
            "admitted": sorted(self.boots.admitted.items()),
            "trials": sorted(self.trials.items()),
            "trust": self.trust.to_json(),
            "tickets": [(name, dict(state)) for name, state in sorted(self.tickets.items())],
        }

        if self.trial_ends:
            plain["trial_ends"] = [(name, astuple(end)) for name, end in self.trial_ends.items()]
        if self.removals.entries:
            plain["removals"] = self.removals.to_json()
        if self.remotes:
            plain["remotes"] = self.remotes.to_json()
        if self.remotes.machines:
            plain["guest_machines"] = sorted(self.remotes.machines.items())
        if self.remotes.deleted:
            plain["deleted_remote_resources"] = sorted(self.remotes.deleted.items())
        if self.failure_fencings.resources:
            plain["failure_fencings"] = self.failure_fencings.to_json()
        if self.standby_failures:
            failures = sorted(self.standby_failures.items())
            plain["standby_failures"] = [astuple(failure) for _, failure in failures]
        if self.watchdogs:
            plain["watchdogs"] = [astuple(entry) for _, entry in sorted(self.watchdogs.items())]
        if self.leases:
            plain["leases"] = [astuple(record) for _, record in sorted(self.leases.items())]
        if self.unproven_checks:
            plain["unproven_checks"] = sorted(self.unproven_checks)
        if self.reach_records:
            records = sorted(self.reach_records.items())
            plain["reach_records"] = [astuple(record) for _, record in records]
        if claims := sorted(self.claims, key=lambda claim: claim.key):
            plain["claims"] = claims
        if self.last_nodes:
            plain["last_nodes"] = sorted(self.last_nodes.items())
        if self.data_holds:
            plain["data_holds"] = [astuple(hold) for _, hold in sorted(self.data_holds.items())]
        if self.job_records:
            plain["job_records"] = self.job_records.to_json()
        if self.event_history.count:
            plain["story"] = self.event_history.to_json()  # the key that release 0.3 chose
            plain["incidents"] = self.incidents.to_json()

        cases = tuple(case for _, case in sorted(self.fencings.items()))
        changes = tuple(record.change for record in reversed(self.history.newest()))
        return LedgerSnapshot(plain, cases, changes, self.replica.still())

    def snapshot(self) -> bytes:
        """Return the ledger as bytes."""
        frozen = self.still()
        for _ in frozen.slices():
            pass
        return frozen.to_bytes()

    @classmethod
    def restored(cls, data: bytes) -> Ledger:
        """Return the ledger that `snapshot` encoded."""
        plain: dict[str, Any] = json.loads(unpacked(data))
        text = plain["replica"]
        replica = Replica(_EMPTY_CIB, checks=CHECKS)
        offsets = range(0, len(text), _SLICE)
        replica.restore(
            b"".join(base64.b64decode(text[offset : offset + _SLICE]) for offset in offsets)
        )

        ledger = cls(replica)
        ledger.index = plain["index"]
        for text in plain["history"]:
            ledger.history.add(Change.from_bytes(text.encode()))

        ledger.trials = dict(plain["trials"])
        ledger.trial_ends = {name: Version(*end) for name, end in plain.get("trial_ends", ())}
        ledger.removals = RemovalLog(*plain.get("removals", ()))
        ledger.trust = KeyAndTokenState.from_json(plain.get("trust", {}))
        ledger.tickets = {name: dict(state) for name, state in plain.get("tickets", ())}
        ledger.remotes = RemoteRegistry.from_json(plain.get("remotes", ()))
        ledger.remotes.machines = dict(plain.get("guest_machines", ()))
        ledger.remotes.deleted = {
            id: DeletedResource(tuple(agent), tuple(map(tuple, params)))
            for id, (agent, params) in plain.get("deleted_remote_resources", ())
        }

        ledger.job_records = JobRecords(plain.get("job_records", ()))
        ledger.failure_fencings = FailureFencings(plain.get("failure_fencings", ()))
        ledger.standby_failures = restore_failures(plain.get("standby_failures", ()))
        watchdogs = (WatchdogAnnounced(*row) for row in plain.get("watchdogs", ()))
        ledger.watchdogs = {announced.node: announced for announced in watchdogs}
        leases = map(LeaseRecord.from_row, plain.get("leases", ()))
        ledger.leases = {record.node: record for record in leases}
        ledger.unproven_checks = set(plain.get("unproven_checks", ()))
        records = typed_json.decode(list[ReachRecord], plain.get("reach_records", []))
        ledger.reach_records = {record.address: record for record in records}
        ledger.claims = OwnershipRecord(Claim(*row) for row in plain.get("claims", ()))
        ledger.last_nodes = {id: (node, boot) for id, (node, boot) in plain.get("last_nodes", ())}
        for id, node, directories in plain.get("data_holds", ()):
            ledger.data_holds[id] = DataHold(id, node, tuple(directories))
        if "story" in plain:
            ledger.event_history = EventHistory.from_json(plain["story"])
            ledger.incidents = Incidents(plain["incidents"])

        ledger.boots = Boots(plain["admitted"], plain["over"])
        ledger.fencings = {case["case"]: Fencing(**case) for case in plain["fencings"]}
        return ledger
