"""An agent's report on the health of its resource on one node.

Any agent can set the private node attribute `pcsx-health-ID` to a *line* for people, which begins
with `warning: ` or `critical: ` if there is a problem. The bundled agents also set `pcsx-report-ID`
to the *fields* that programs act on. A line without fields has only its severity.

The fields include `ReplicaState`, the contract for replicated services. For a stock agent, an
adapter reports in its place (a service's `adapter.py`).

The bundled agents import this module at every action, so its own imports must stay cheap.
"""

import json
import zlib
from enum import StrEnum
from typing import Final, Literal, NamedTuple, NotRequired, TypedDict

HealthSeverity = Literal["", "warning", "critical"]
STABLE_S: Final = 5.0
"""How long a service must stay up after its start before it counts as working, in seconds."""
OFFSET_PREFIX: Final = "pcsx-offset-"
"""The private attribute with what a primary has written, or a following replica has applied."""
CAUSE_PREFIX: Final = "pcsx-cause:"
"""Begins a line on which a failed `validate-all` prints a code for its exit reason."""
SETTINGS_REJECTED: Final = "settings-rejected"
"""The code for settings that the server itself does not accept."""
WAKE_PREFIX: Final = "pcsx-wake-"
"""When this private attribute changes, the other nodes monitor the resource that it names."""
_SEVERITIES: Final[tuple[HealthSeverity, ...]] = ("", "warning", "critical")


class Condition(StrEnum):
    """A state of an instance that a program acts on."""

    FOLLOWING = "following"
    """The replica streams from the primary, and no requested rebuild has failed recently."""
    REPLAY_STALLED = "replay-stalled"
    DATA_PRESERVED = "data-preserved"
    """The replica has diverged, and keeps its data until an administrator decides."""
    NO_FAILOVER = "no-failover"
    """The administrator has excluded this instance from promotions."""
    LOW_SPACE = "low-space"
    """A lack of disk space prevents a promotion or a base backup."""
    MIGRATING = "migrating"
    SUSPENDED = "suspended"
    """The storage holds back all writes for now, so whatever uses it is waiting, not failing."""
    NEEDS_REMOUNT = "needs-remount"
    """The file system has shut down or become read-only."""
    MOVING_ADDRESS = "moving-address"
    """The resource has started, but its first attempt to move the address has not ended yet."""


class VolumeState(TypedDict):
    """What one instance of a mirrored volume knows about it. Null is unknown."""

    name: str
    role: Literal["primary", "standby", "spare"]
    size_bytes: int | None
    """The size of the file system, on the primary."""
    free_bytes: int | None
    resync_percent: int | None
    """How much of the data the copy that is being resynchronized has. Null without a resync."""
    is_encrypted: bool
    verify_percent: int | None
    """How far a verification has come. Null without one."""


class ReplicaState(TypedDict, total=False):
    """What one instance of a replicated service knows about itself, whether promoted or not.

    A key that is missing or null is unknown, and unknown never counts as healthy.
    """

    serves: bool | None
    """Whether it does the work of its role now. A promoted instance must accept writes."""
    is_current: bool | None
    """Whether promoting its copy would lose no more than the service's mode of replication allows.

    A primary's copy is current.
    """
    position: list[int] | None
    """How much of the history it has, such as [generation, offset]. A greater list is ahead."""
    needs: int | None
    """How many current copies, including the primary's, the service needs to accept writes."""
    is_asynchronous: bool
    """Whether writes never wait for it, so that it counts towards `needs` only as the primary."""
    members: int
    """How many instances commit together with it, itself included. Only primaries report it."""
    is_vital: bool
    """Whether the others would lose the service's own quorum if this instance crashed now."""
    is_only_copy: bool
    """Whether this primary knows that no other instance is current, whatever those report."""
    is_excluded: bool
    """Whether it is meant never to be promoted, as a delayed replica is."""
    lost_slots: list[str]
    """The logical slots that a switchover from this primary, or to this replica, would drop."""
    volume: VolumeState


class HealthFields(TypedDict):
    """The JSON in `pcsx-report-ID`. Later releases may add keys and conditions."""

    line_checksum: int
    severity: HealthSeverity
    conditions: list[str]
    replica: NotRequired[ReplicaState]


class AgentHealth(NamedTuple):
    """The health of one instance. Decisions never read *text*."""

    text: str = ""
    severity: HealthSeverity = ""
    conditions: frozenset[Condition] = frozenset()
    replica: ReplicaState | None = None
    """None unless the service is replicated."""

    @classmethod
    def from_line(cls, line: str, fields: HealthFields | None = None) -> AgentHealth:
        """Return the health that *line* and its *fields*, if it has any, describe."""
        if fields is not None:
            severity = fields["severity"]
            codes = fields["conditions"]
            text = line.removeprefix(f"{severity}: ") if severity else line
        else:
            first_word, _, rest = line.partition(": ")
            severity = next((known for known in _SEVERITIES if known == first_word), "")
            text = rest if severity else line
            codes = []
        conditions = frozenset(known for known in Condition if known in codes)
        return cls(text, severity, conditions, fields.get("replica") if fields else None)

    @property
    def line(self) -> str:
        return f"{self.severity}: {self.text}" if self.severity else self.text

    def attribute_values(self) -> tuple[str, str]:
        """Return the line and its fields, for the two attributes. Both are empty without a text."""
        line = " ".join(self.line.split())
        fields = HealthFields(
            line_checksum=checksum_of(line),
            severity=self.severity,
            conditions=sorted(self.conditions),
        )
        if self.replica is not None:
            fields["replica"] = self.replica
        return line, line and json.dumps(fields, separators=(",", ":"))

    def having(self, condition: Condition) -> AgentHealth:
        return self._replace(conditions=self.conditions | {condition})

    def with_replica(self, replica: ReplicaState) -> AgentHealth:
        """Return this health with the keys of *replica* added to its own."""
        return self._replace(replica={**(self.replica or {}), **replica})

    def plus(self, *others: AgentHealth) -> AgentHealth:
        """Return this health with *others* appended. It has the worst of their severities."""
        parts = (self, *others)
        health = AgentHealth(
            "; ".join(part.text for part in parts if part.text),
            max((part.severity for part in parts), key=_SEVERITIES.index),
            self.conditions.union(*(other.conditions for other in others)),
        )
        for part in parts:
            health = health if part.replica is None else health.with_replica(part.replica)
        return health


def warning(*texts: str) -> AgentHealth:
    """Return a warning that lists *texts*; without any, the empty health."""
    return AgentHealth("; ".join(texts), "warning" if any(texts) else "")


def critical(*texts: str) -> AgentHealth:
    """Return a critical health that lists *texts*."""
    return AgentHealth("; ".join(texts), "critical")


def checksum_of(line: str) -> int:
    """Return the checksum that ties fields to their *line*."""
    return zlib.crc32(line.encode(errors="replace"))


def format_offset(offset: int, *, is_primary: bool) -> str:
    """Return the value of an `OFFSET_PREFIX` attribute."""
    return f"{'written' if is_primary else 'applied'} {offset}"


def parse_offset(text: str, *, is_primary: bool) -> int | None:
    """Return the offset in such a value; None if there is none, or it is from the other role."""
    digits = text.rpartition(" ")[2]
    if not (digits.isascii() and digits.isdigit() and len(digits) <= 20):
        return None
    return int(digits) if text == format_offset(int(digits), is_primary=is_primary) else None
