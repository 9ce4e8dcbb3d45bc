"""The types in which the daemon reports the past: events, incidents and agents' operations.

All of this JSON is released, so keys and words may be added, but not changed.
"""

from enum import StrEnum
from typing import Literal, Self, TypedDict


class _ExtensibleEnum(StrEnum):
    """Words to which a later release may add. An unknown word equals no member."""

    @classmethod
    def _missing_(cls, value: object) -> Self | None:
        # The word is kept as it is. Otherwise this node's copy of the history would differ.
        if not isinstance(value, str):
            return None
        unknown = str.__new__(cls, value)
        unknown._name_ = unknown._value_ = value
        return unknown

    def __reduce_ex__(self, protocol: object) -> tuple[type[Self], tuple[str]]:
        return type(self), (self.value,)  # copying by name would fail for an unknown word


class EventKind(_ExtensibleEnum):
    """What an event is about. Causes are listed before their effects."""

    GAP = "gap"
    CHANGE = "change"  # only in timelines, which add the changes of the configuration
    CLUSTER = "cluster"
    NODE = "node"
    FAILURE = "failure"
    DECISION = "decision"
    RESOURCE = "resource"
    FENCING = "fencing"


class EventTask(_ExtensibleEnum):
    """What happened, by kind of event. For a failure it is the operation, of any name."""

    STOPPED = "stopped"  # gap: no daemon was running from `began_ms` on
    COMMAND = "command"  # cluster
    NO_QUORUM = "no-quorum"
    READINESS_LOST = "reserve-lost"
    READINESS_RESTORED = "reserve-whole"
    PROBLEM = "problem"
    RESOLVED = "resolved"
    LOST = "lost"  # node
    LEFT = "left"
    ONLINE = "online"
    LEASE_EXPIRED = "lease-expired"
    MONITOR = "monitor"  # failure
    MIGRATE_FROM = "migrate_from"
    START = "start"  # decision
    STOP = "stop"
    RESTART = "restart"
    MOVE = "move"
    MIGRATE = "migrate"
    PROMOTE = "promote"
    DEMOTE = "demote"
    FENCE = "fence"
    FOUND = "found"  # resource: a probe found it running
    RECOVERED = "recovered"  # without a restart
    STAYED = "stayed"  # its live migration failed
    DONE = "done"  # fencing
    FAILED = "failed"
    VOID = "void"


class EventJson(TypedDict):
    """An event. `HistoryEvent` in `daemon/state/event_history.py` explains the stored fields."""

    at_ms: int
    kind: EventKind
    task: EventTask
    node: str
    resource: str
    reason: str
    who: str
    id: int
    began_ms: int
    source: str
    services: list[str]
    is_instance: bool
    result: list[int]
    away_ms: int
    ends_outage: bool
    times: int
    first_ms: int
    number: int
    service: str
    interrupts: bool
    text: str
    remark: str
    about: list[str]


class HistoryPage(TypedDict):
    """Some `events`, newest first, and facts about the whole history."""

    events: list[EventJson]
    more: int
    """The *before* that requests the next page, or 0 on the last one."""
    is_kept: bool
    """False while a node runs a release that records no events."""
    is_current: bool
    """False without quorum."""
    count: int
    """Grows with every event."""
    began_ms: int
    deleted_ms: int
    moves_deleted_ms: int
    """The events, and the routine moves, up to these times were deleted to save space."""


class OperationOutput(TypedDict):
    """An operation that failed or was traced. `evidence` is what it was doing if it hung."""

    resource: str
    task: str
    interval_ms: int
    wall_s: int
    rc: int
    status: int
    reason: str
    took_ms: int
    timeout_ms: int
    stdout: str
    stderr: str
    evidence: str
    traced: bool


class OperationTimes(TypedDict):
    """The durations of an operation. `late` counts its timeouts."""

    resource: str
    task: str
    interval_ms: int
    runs: int
    late: int
    p50_ms: int
    p99_ms: int
    timeout_ms: int
    advised_ms: int


class DiaryReply(TypedDict):
    """What a node remembers of its operations. `stories` is the released key of the outputs."""

    node: str
    stories: list[OperationOutput]
    times: list[OperationTimes]


class MessagePart(TypedDict):
    heading: str
    lines: list[str]


class ServiceDowntime(TypedDict):
    """A service was down for `away_ms`. If it `runs` again, it does so on `node`."""

    resource: str
    node: str
    away_ms: int
    runs: bool


class RemainingProblem(TypedDict):
    text: str
    next: list[str]


class IncidentMessage(TypedDict):
    """The alert about one incident, in the format `pcsx-incident/1`."""

    schema: str
    id: str
    cluster: str
    at: str
    severity: Literal["critical", "warning", "test"]
    title: str
    parts: list[MessagePart]
    away: list[ServiceDowntime]
    to_do: list[RemainingProblem]
