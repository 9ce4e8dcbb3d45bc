"""The ownership record: where each resource that must run only once may be running.

Operation history lives in memory, and a refresh, a restart or a removal erases it. The scheduler
then takes a resource for stopped. A *claim* is in the log, and only evidence releases it: a stop,
demotion or probe on its node (the *holder*), or the end of that machine. Missing history is never
evidence. `controller/interlock.py` holds back the actions that contradict a claim.

This module knows nothing of the scheduler.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import Final

from pcsx.agents.outcome import (
    ARGS,
    FAILED_PROMOTED,
    INSTALLED,
    NOT_RUNNING,
    OK,
    RUNNING_PROMOTED,
    plain,
)
from pcsx.agents.types import OperationStatus
from pcsx.common.lean import dataclass
from pcsx.daemon.state.records import STARTS, OpRecord

type Role = tuple[str, bool]
"""What only one node may have: a resource, and whether it is that resource's promoted role."""
type ClaimKey = tuple[str, bool, int]
"""What identifies a claim: its resource, whether it is for the promoted role, and its holder."""

_FOUND_PROMOTED: Final = (RUNNING_PROMOTED, FAILED_PROMOTED)
_FOUND_STOPPED: Final = (NOT_RUNNING, INSTALLED, ARGS)
"""The exit codes of a probe that has found nothing, or nothing that could work on its node."""


def role_of(resource: str, *, promoted: bool) -> Role:
    """Return the role of *resource*. All instances of a clone compete for one promoted role."""
    return (resource.partition(":")[0] if promoted else resource), promoted


@dataclass(frozen=True, slots=True)
class Claim:
    """*resource* may be running on *node*, or with *promoted* may be promoted there."""

    resource: str
    promoted: bool
    node: int
    term: int
    transition: int
    """With *term*, the first transition whose results are newer than the claim."""
    is_incoming: bool = False
    """Whether the resource may arrive by live migration, which leaves no history on *node*."""

    @property
    def key(self) -> ClaimKey:
        """Return what identifies the claim."""
        return self.resource, self.promoted, self.node

    @property
    def role(self) -> Role:
        """Return what is claimed."""
        return role_of(self.resource, promoted=self.promoted)


@dataclass(frozen=True, slots=True)
class ClaimsChanged:
    """Log entry: the claims in *added* are stored or replaced, and those in *released* deleted."""

    added: tuple[Claim, ...]
    released: tuple[Claim, ...]


class OwnershipRecord:
    """A set of claims, with at most one for each resource, role and node."""

    def __init__(self, claims: Iterable[Claim] = ()) -> None:
        self._by_role: dict[Role, dict[ClaimKey, Claim]] = {}
        for claim in claims:
            self.add(claim)

    def __iter__(self) -> Iterator[Claim]:
        return (claim for claims in self._by_role.values() for claim in claims.values())

    def add(self, claim: Claim) -> None:
        """Store *claim*, in place of one with the same key."""
        self._by_role.setdefault(claim.role, {})[claim.key] = claim

    def release(self, claim: Claim) -> None:
        """Delete the claim with the key of *claim*, if there is one."""
        claims = self._by_role.get(claim.role, {})
        claims.pop(claim.key, None)
        if not claims:
            self._by_role.pop(claim.role, None)

    def apply(self, change: ClaimsChanged) -> None:
        """Apply a committed log entry."""
        for claim in change.released:
            self.release(claim)
        for claim in change.added:
            self.add(claim)

    def claims_to(self, role: Role) -> list[Claim]:
        """Return the claims to *role*."""
        return list(self._by_role.get(role, {}).values())

    def find(self, claim: Claim) -> Claim | None:
        """Return the stored claim with the key of *claim*, or None."""
        return self._by_role.get(claim.role, {}).get(claim.key)

    def conflicts(self, wanted: Sequence[Claim]) -> list[Claim]:
        """Return the claims that forbid an action, which needs the claims *wanted* to one role."""
        keys = {claim.key for claim in wanted}
        return [claim for claim in self.claims_to(wanted[0].role) if claim.key not in keys]

    def covers(self, claim: Claim) -> bool:
        """Return whether *claim* would add nothing, as for a restart on the same node."""
        stored = self.find(claim)
        return stored is not None and stored.is_incoming == claim.is_incoming

    def changes_to(self, wanted: OwnershipRecord) -> ClaimsChanged | None:
        """Return the log entry that turns this record into *wanted*; None if none is needed."""
        added = tuple(claim for claim in wanted if not self.covers(claim))
        released = tuple(claim for claim in self if wanted.find(claim) is None)
        return ClaimsChanged(added, released) if added or released else None


class Holder(Enum):
    """What the DC knows about a node."""

    MEMBER = auto()
    """A member, whose reports arrive in one sequence with the orders to it."""
    CONNECTED = auto()
    """A connected remote node. Its history may lag behind its orders."""
    DRAINED = auto()
    """Unreachable, but it was shutting down, so it was given no more starts."""
    UNREACHABLE = auto()
    DOWN = auto()
    """Nothing can be running on it."""

    @property
    def is_reachable(self) -> bool:
        """Return whether the node can be probed."""
        return self in (Holder.MEMBER, Holder.CONNECTED)


def shows_active(record: OpRecord, *, promoted: bool) -> bool:
    """Return whether *record* calls for a claim to its resource, or to the *promoted* role.

    A failed probe does not: many agents fail on a node that has never run their resource.
    """
    if record.task != "monitor":
        return record.task == "promote" if promoted else record.task in STARTS
    codes = _FOUND_PROMOTED if promoted else (OK, *_FOUND_PROMOTED)
    return record.status == OperationStatus.DONE and plain(record.rc) in codes


def shows_inactive(record: OpRecord, *, promoted: bool) -> bool:
    """Return whether *record* proves that its resource was stopped, or was not *promoted*."""
    if record.status not in (OperationStatus.DONE, OperationStatus.NOT_INSTALLED):
        return False
    if plain(record.rc) == OK:
        return record.task == "stop" or (promoted and record.task in ("demote", "monitor"))
    # A service that has failed its recurring monitor may have left processes behind.
    return record.task == "monitor" and not record.interval_ms and record.rc in _FOUND_STOPPED


def ends_unpromoted(record: OpRecord) -> bool:
    """Return whether a probe that confirms *record* has found its resource running unpromoted.

    The record alone does not prove that, because the start of a promoted instance succeeds too.
    """
    is_success = record.status == OperationStatus.DONE and plain(record.rc) == OK
    return is_success and record.task in ("start", "migrate_from")


def is_released(claim: Claim, holder: Holder, last: OpRecord | None, *, has_moved: bool) -> bool:
    """Return whether there is evidence that ends *claim*.

    *last* is the holder's newest record of the resource; None if it has none, or if a start may be
    on its way there. *has_moved*: another node has been given a claim since.
    """
    if holder is Holder.DOWN:
        return True
    if last is None or not shows_inactive(last, promoted=claim.promoted):
        return False
    if holder in (Holder.MEMBER, Holder.DRAINED) and not claim.is_incoming:
        return True
    # A restart needs no commit, so a former DC may have started the resource again after this stop.
    if holder is Holder.UNREACHABLE and not has_moved:
        return False
    # An older record only shows that the resource was stopped before it came to this node.
    return (last.term, last.transition) >= (claim.term, claim.transition)
