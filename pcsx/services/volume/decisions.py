"""The decisions about a volume: who may be promoted, what the record says, where the copies are.

One invariant keeps the data: **each node in the record's `current` has every acknowledged write.**

- DRBD holds back all writes when it loses its peer. They resume only after `without_peer` has been
  committed.
- A promotion commits `claimed` before the file system is mounted, which needs a current copy.
- Each revision replaces exactly the one that it was derived from. The record is read *before* DRBD
  is observed, and `without_peer` always makes a new revision. So a write that is based on an older
  observation, or that comes from a former primary, is never committed.
- `force-new` can discard revisions. A record from before it counts only if no copy has a newer one.
- A copy may have been replaced by an older version of itself. `proof.py` deals with that.
"""

from collections.abc import Collection, Mapping
from enum import Enum, auto
from typing import Final, NamedTuple

from pcsx.services.volume import proof
from pcsx.services.volume.proof import CopyDoubt
from pcsx.services.volume.record import NodeReport, VolumeCopy, VolumeRecord, loss_request
from pcsx.services.volume.settings import VolumeSettings

Reports = Mapping[str, NodeReport]
"""The reports of the instances that are running, by node."""

_SCORE: Final = 100
_LAST_RESORT_SCORE: Final = 1


class DiskState(Enum):
    """The state of a copy, as DRBD sees it."""

    UP_TO_DATE = auto()
    CONSISTENT = auto()
    """It was up to date when it was detached, and DRBD has not seen the peer since."""
    OUTDATED = auto()
    INCONSISTENT = auto()
    """It is new, or its resynchronization has not finished."""
    MISSING = auto()
    """It has failed, is not attached, or belongs to a peer that is not connected."""


class MirrorState(NamedTuple):
    """The DRBD resource on one node. The default is a resource that is down."""

    exists: bool = False
    is_primary: bool = False
    disk: DiskState = DiskState.MISSING
    peer_disk: DiskState = DiskState.MISSING
    is_connected: bool = False
    is_standalone: bool = True
    """Whether it is neither connected nor trying to connect."""
    is_suspended: bool = False
    resync_percent: int | None = None
    is_peer_primary: bool = False
    unsynced_blocks: int = 0
    """How many blocks DRBD's bitmap marks as different from the peer's."""
    verify_percent: int | None = None

    @property
    def is_in_sync(self) -> bool:
        """Whether both copies are connected, and DRBD calls both up to date."""
        return self.disk is DiskState.UP_TO_DATE and self.peer_disk is DiskState.UP_TO_DATE

    @property
    def has_data(self) -> bool:
        """Whether it can read all blocks, from its own disk or from the peer's."""
        is_being_filled = (
            self.disk is DiskState.INCONSISTENT and self.peer_disk is DiskState.UP_TO_DATE
        )
        return self.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT) or is_being_filled


class LocalCopy(NamedTuple):
    """What a node's disk says about its copy. The default is a node without one."""

    token: str = ""
    saved: VolumeRecord | None = None
    """The last record that this node has seen with its copy in it."""
    is_proven: bool = True
    counter: int | None = None
    """A value that the counter in the copy has reached. It is exact for an unproven copy."""


class NodeView(NamedTuple):
    """All that one node knows when it decides."""

    node: str
    settings: VolumeSettings
    record: VolumeRecord | None
    local: LocalCopy
    mirror: MirrorState
    reports: Reports
    """Those of the other nodes."""
    request: str = ""
    lineage: str = ""
    """The id of the cluster's log, if it is known."""

    @property
    def known_record(self) -> VolumeRecord | None:
        """The record, or if the cluster has lost it, the one that the copies agree on."""
        if self.record is not None:
            return self.record
        return recover_record({**self.reports, self.node: NodeReport(saved=self.local.saved)})

    @property
    def holds_copy(self) -> bool:
        """Whether what this node has is one of the copies, as far as anyone knows."""
        record = self.known_record or self.local.saved
        return record is not None and VolumeCopy(self.node, self.local.token) in record.copies

    @property
    def is_record_behind(self) -> bool:
        """Whether this node has seen a newer record, which the cluster's log may have lost."""
        saved = self.local.saved
        if saved is None or self.record is None or saved.origin != self.record.origin:
            return False
        return saved.revision > self.record.revision

    @property
    def is_record_inherited(self) -> bool:
        """Whether the record is from before a `force-new`, which may have discarded later ones."""
        written_in = self.record.lineage if self.record else ""
        return bool(written_in and self.lineage) and written_in != self.lineage


class PromotionPlan(Enum):
    """How a node would be promoted."""

    CREATE = auto()
    """There is no volume yet."""
    CLAIM = auto()
    ACCEPT_LOSS = auto()


class PromotionObstacle(Enum):
    """Why a node cannot be promoted."""

    NOT_CREATED = auto()
    """The source has yet to create the volume."""
    RECORD_LOST = auto()
    """The cluster has no record, and a node that may have a newer copy has not reported."""
    RECORD_BEHIND = auto()
    UNCONFIRMED = auto()
    """The other copy may have continued alone before a `force-new`."""
    SPARE = auto()
    COPY_MISSING = auto()
    STALE = auto()
    DISK_UNUSABLE = auto()
    ROLLED_BACK = auto()
    PEER_UNKNOWN = auto()
    PEER_IS_BETTER = auto()
    NOT_SOURCE = auto()
    """A directory has yet to be moved in, on another node."""


_DOUBTS: Final = {
    CopyDoubt.ROLLED_BACK: PromotionObstacle.ROLLED_BACK,
    CopyDoubt.PEER_UNKNOWN: PromotionObstacle.PEER_UNKNOWN,
    CopyDoubt.PEER_IS_BETTER: PromotionObstacle.PEER_IS_BETTER,
}


class CopyAction(Enum):
    """What a node that is not the primary does about its copy."""

    NONE = auto()
    ATTACH = auto()
    CREATE = auto()
    """Build a new copy in place of whatever it has. Only the blocks that differ are sent."""
    SET_ASIDE = auto()
    """The same, but what it has may include writes that no other copy has."""


def recover_record(reports: Reports) -> VolumeRecord | None:
    """Return the newest saved record, if no node that is absent can have a newer one.

    The next revision could only have been written by a node with a copy, which saves it before it
    acknowledges a write.
    """
    saved = [report.saved for report in reports.values() if report.saved is not None]
    if len({record.origin for record in saved}) != 1:
        return None

    newest = max(saved, key=lambda record: (record.revision, -len(record.current)))
    has_all_answers = all(node in reports and reports[node].saved for node in newest.nodes)
    return newest if has_all_answers else None


def discard_outdated_record(view: NodeView) -> NodeView:
    """Return *view* without an inherited record if the copies agree on a newer one."""
    if view.record is None or not view.is_record_inherited:
        return view

    without_record = view._replace(record=None)
    saved = without_record.known_record
    if saved is None or saved.origin != view.record.origin:
        return view
    return without_record if saved.revision > view.record.revision else view


def _is_confirmed_by_peer(view: NodeView, record: VolumeRecord) -> bool:
    """Return whether no other node can have written a later revision. Only a current one could."""
    for node in record.current - {view.node}:
        saved = view.reports.get(node, NodeReport()).saved
        if saved is None or saved.revision > record.revision:
            return False
    return True


def plan_promotion(view: NodeView) -> PromotionPlan | PromotionObstacle:
    """Return how the node would be promoted now, or why it cannot be."""
    obstacle = _find_obstacle(view)
    if obstacle is None:
        return PromotionPlan.CLAIM
    if obstacle is PromotionObstacle.NOT_CREATED and view.node == view.settings.source:
        return PromotionPlan.CREATE
    return PromotionPlan.ACCEPT_LOSS if _may_accept_loss(view) else obstacle


def promotion_score(view: NodeView) -> int | None:
    """Return the promotion score of a node that is not the primary, or None to forbid it."""
    plan = plan_promotion(view)
    if isinstance(plan, PromotionObstacle):
        return None
    if plan is PromotionPlan.ACCEPT_LOSS:
        return _LAST_RESORT_SCORE

    # After a restart of the cluster, the service returns to the node that it ran on.
    record = view.known_record
    return _SCORE + (record is not None and record.primary == view.node)


def has_claim(view: NodeView) -> bool:
    """Return whether the node is the primary, and the record agrees."""
    record = view.known_record or view.local.saved
    return view.mirror.is_primary and record is not None and record.primary == view.node


def primary_score(view: NodeView) -> int | None:
    """Return the promotion score of the primary, which it keeps as long as it has the data."""
    return _SCORE + 1 if has_claim(view) and view.mirror.has_data else None


def restored(view: NodeView) -> VolumeRecord | None:
    """Return the record that the primary puts back after someone has deleted or reverted it."""
    saved = view.local.saved
    is_gone = view.record is None or view.is_record_behind
    if saved is None or not is_gone or not view.mirror.is_primary or saved.primary != view.node:
        return None
    if _newest_revision(view) > saved.revision:
        return None

    # The copy that was current then may have been lost since, so `observed` must add it again.
    is_whole = view.mirror.disk is DiskState.UP_TO_DATE
    current = frozenset((view.node,)) if is_whole else saved.current
    return saved._replace(revision=saved.revision + 1, current=current)


def should_save(view: NodeView) -> bool:
    """Return whether the node stores the record beside its copy."""
    record = view.record
    if record is None or not view.holds_copy or record == view.local.saved:
        return False

    # Until DRBD has reconciled the copies, the old record is the only sign of unique writes.
    return view.node in record.current or not may_be_unique(view.local, record)


def is_current(view: NodeView) -> bool:
    """Return whether promoting the node's copy now would lose no acknowledged write."""
    return _find_obstacle(view) in (None, PromotionObstacle.NOT_SOURCE)


def _find_obstacle(view: NodeView) -> PromotionObstacle | None:
    record = view.known_record
    if record is None:
        has_existed = view.local.saved or any(report.saved for report in view.reports.values())
        return PromotionObstacle.RECORD_LOST if has_existed else PromotionObstacle.NOT_CREATED

    if view.is_record_behind:
        return PromotionObstacle.RECORD_BEHIND
    if view.node not in record.nodes:
        return PromotionObstacle.SPARE
    if not view.holds_copy:
        return PromotionObstacle.COPY_MISSING
    if view.node not in record.current:
        return PromotionObstacle.STALE
    if view.is_record_inherited and not _is_confirmed_by_peer(view, record):
        return PromotionObstacle.UNCONFIRMED
    if not view.mirror.has_data and not needs_force(record, view.mirror):
        return PromotionObstacle.DISK_UNUSABLE
    if doubt := _find_doubt(view, record):
        return _DOUBTS[doubt]

    if _has_new_directories(view, record) and view.node != view.settings.source:
        return PromotionObstacle.NOT_SOURCE
    return None


def _has_new_directories(view: NodeView, record: VolumeRecord) -> bool:
    return not set(view.settings.directories) <= set(record.directories)


def _find_doubt(view: NodeView, record: VolumeRecord) -> CopyDoubt | None:
    if view.local.is_proven or view.mirror.is_primary:
        return None

    peer = view.reports.get(record.peer_of(view.node))
    source = view.settings.source if _has_new_directories(view, record) else ""
    return proof.find_doubt(record, view.node, view.local.counter or 0, peer, source=source)


def is_damaged(view: NodeView) -> bool:
    """Return whether the node's copy is known to be no alternative to its peer's."""
    record = view.known_record
    if record is not None and _find_doubt(view, record) is CopyDoubt.ROLLED_BACK:
        return True
    return view.mirror.disk in (DiskState.INCONSISTENT, DiskState.OUTDATED)


def is_peer_unproven(view: NodeView) -> bool:
    """Return whether the other copy's node needs to know this copy's counter."""
    record = view.known_record
    peer = view.reports.get(record.peer_of(view.node)) if record else None
    return peer is not None and not peer.is_proven


def may_peer_be_primary(view: NodeView) -> bool:
    """Return whether the other copy is stale, and its node has not shown that it knows.

    A lease resets no machine, so a former primary keeps its role until its daemon has returned.
    """
    record = view.known_record
    peer = record.peer_of(view.node) if record else ""
    if record is None or not peer or peer in record.current:
        return False

    report = view.reports.get(peer)
    return report is None or report.is_current


def _may_accept_loss(view: NodeView) -> bool:
    is_requested = view.request == loss_request(view.record)
    is_whole = view.mirror.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT, DiskState.OUTDATED)
    has_better_copy = any(report.is_current for report in view.reports.values())
    is_candidate = view.holds_copy and not is_current(view)
    return is_requested and is_candidate and is_whole and not has_better_copy


def needs_force(record: VolumeRecord, mirror: MirrorState) -> bool:
    """Return whether DRBD must be overruled, because the copy that it waits for was given up."""
    return len(record.copies) == 1 and mirror.disk is DiskState.OUTDATED


def created(node: str, token: str) -> VolumeRecord:
    """Return the first record of a volume, whose first copy has *token*."""
    copies = frozenset((VolumeCopy(node, token),))
    return VolumeRecord(token, 1, node, copies, frozenset((node,)))


def with_loss_accepted(view: NodeView) -> VolumeRecord:
    """Return the record in which the node's stale copy is the only one."""
    record = view.known_record or view.local.saved
    assert record is not None, "only a node with a copy can accept a loss"

    other_tokens = {copy.token for copy in record.copies if copy.node != view.node}
    return record._replace(
        revision=_newest_revision(view) + 1,
        primary=view.node,
        copies=frozenset((VolumeCopy(view.node, view.local.token),)),
        current=frozenset((view.node,)),
        lost_since=0,
        counter=0,
        stale_since=0,
        given_up=record.given_up | other_tokens,
    )


def stamped(record: VolumeRecord, view: NodeView) -> VolumeRecord:
    """Return *record* with what each new revision notes about the log and the volume's counter."""
    counter = max(record.counter, view.local.counter or 0)
    return record._replace(lineage=view.lineage, counter=counter)


def _newest_revision(view: NodeView) -> int:
    """Return the highest revision that any node has seen, even if the cluster's log has lost it."""
    records = (view.record, view.local.saved, *(report.saved for report in view.reports.values()))
    return max((record.revision for record in records if record is not None), default=0)


def claimed(view: NodeView) -> VolumeRecord | None:
    """Return the record in which the node is the primary, or None if it must not be."""
    record = view.known_record
    if record is None or _find_obstacle(view) is not None:
        return None

    # A directory that has left the volume may have changed since, so it is moved in again.
    directories = tuple(path for path in record.directories if path in view.settings.directories)
    return record._replace(
        revision=record.revision + 1,
        primary=view.node,
        current=_current_nodes(record, view.node, view.mirror),
        directories=directories,
        lost_since=0,
    )


def without_peer(view: NodeView) -> VolumeRecord | None:
    """Return the record that lets the node write without its peer, or None if it must not."""
    record = view.known_record
    if record is None or view.is_record_behind or not view.holds_copy:
        return None

    is_whole = view.mirror.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT)
    if not is_whole and not needs_force(record, view.mirror):
        return None

    # A primary whose disk has just caught up may not have recorded that yet.
    if view.node not in record.current and not has_claim(view):
        return None
    if _find_doubt(view, record):
        return None

    return record._replace(
        revision=record.revision + 1, primary=view.node, current=frozenset((view.node,))
    )


def observed(view: NodeView, now_s: int) -> VolumeRecord | None:
    """Return the record with what the primary sees now, or None if nothing is to be changed."""
    record = view.record
    if record is None or not has_claim(view):
        return None

    is_lost = bool(record.peer_of(view.node)) and view.mirror.peer_disk is DiskState.MISSING

    # A time in the future comes from a clock that has been set back since.
    lost_since = min(record.lost_since or now_s, now_s) if is_lost else 0
    current = _current_nodes(record, view.node, view.mirror)
    stale_since = 0 if current == record.nodes else record.stale_since or lost_since

    revision = _newest_revision(view)
    updated = record._replace(
        revision=revision,
        current=current,
        lost_since=lost_since,
        stale_since=stale_since,
        lineage=view.lineage,
    )
    return None if updated == record else updated._replace(revision=revision + 1)


def _current_nodes(record: VolumeRecord, node: str, mirror: MirrorState) -> frozenset[str]:
    disks = {node: mirror.disk, record.peer_of(node): mirror.peer_disk}
    up_to_date = {name for name, disk in disks.items() if name and disk is DiskState.UP_TO_DATE}

    # Without any good disk, nothing can be written, so the record remains true.
    return frozenset(up_to_date) or record.current


def choose_standby(view: NodeView, members: Collection[str], now_s: int) -> str:
    """Return the node on which the primary should have a new copy built, or "".

    *members* are all nodes of the cluster, whether online or not.
    """
    record = view.record
    if record is None or not has_claim(view) or view.mirror.disk is not DiskState.UP_TO_DATE:
        return ""

    peer = record.peer_of(view.node)
    ready = sorted(node for node, report in view.reports.items() if report.is_ready)
    for node in ready:
        is_served = node == peer and view.reports[node].token != record.token_of(node)
        if view.reports[node].wants_copy and not is_served:
            return node

    # The bitmap of an unproven copy may not cover all that the standby lacks.
    if peer in ready and not view.local.is_proven:
        return peer

    # If the standby is healthy, the link is at fault, and another node would fare no better.
    is_overdue = 0 < record.lost_since <= now_s - view.settings.rebuild_after_s
    if peer in members and (peer in ready or not is_overdue):
        return ""

    spares = [node for node in ready if node != peer]
    return view.settings.standby if view.settings.standby in spares else min(spares, default="")


def with_standby(view: NodeView, standby: VolumeCopy) -> VolumeRecord:
    """Return the record in which the primary has a new, empty *standby* copy."""
    record = view.record
    assert record is not None, "a standby is chosen from the record"
    return record._replace(
        revision=_newest_revision(view) + 1,
        copies=frozenset((VolumeCopy(view.node, record.token_of(view.node)), standby)),
        current=frozenset((view.node,)),
        lost_since=0,
        stale_since=0,
    )


def with_directory(view: NodeView, directory: str) -> VolumeRecord | None:
    """Return the record in which the primary has moved *directory* into the volume."""
    record = view.record
    if record is None or not has_claim(view):
        return None

    directories = (*record.directories, directory)
    return record._replace(revision=record.revision + 1, directories=directories)


def plan_copy(view: NodeView) -> CopyAction:
    """Return what a node that is not the primary does about its copy."""
    record = view.record
    is_trusted = view.holds_copy and view.local.is_proven
    if record is None or is_trusted or not can_replace_copy(view):
        return CopyAction.ATTACH if view.holds_copy else CopyAction.NONE

    is_unique = may_be_unique(view.local, record)
    if view.holds_copy:
        # A snapshot can be from a time when this was the only current copy. The record still lists
        # it, so the other copy has got those writes since, unless a `force-new` came in between.
        saved = view.local.saved
        is_unique = is_unique and saved is not None and saved.lineage != record.lineage
    return CopyAction.SET_ASIDE if is_unique else CopyAction.CREATE


def can_replace_copy(view: NodeView) -> bool:
    """Return whether the node may begin a new copy in place of what it has."""
    record = view.record
    if record is None or view.is_record_behind or view.node not in record.nodes:
        return False

    # An empty copy must never count as current, and an old one is better than none. So what the
    # node has is replaced only while a good copy is there to fill the new one.
    source = view.reports.get(record.peer_of(view.node))
    if view.node in record.current or source is None or not source.is_current:
        return False

    # An unproven source connects only to a copy with a new token, which it has yet to record.
    return source.is_proven or not view.holds_copy


def needed_bytes(view: NodeView) -> int:
    """Return the size that a new copy must have."""
    sizes = (report.capacity_bytes for report in view.reports.values() if report.is_current)
    return min(sizes, default=0)


def is_catching_up(view: NodeView) -> bool:
    """Return whether the node's stale copy is connected to a current one, or is about to be."""
    is_connecting = view.mirror.exists and not view.mirror.is_standalone
    return is_connecting and can_replace_copy(view)


def may_be_unique(local: LocalCopy, record: VolumeRecord) -> bool:
    """Return whether an old copy may have writes that the copies in *record* never got."""
    if local.token in record.given_up:
        return True

    saved = local.saved
    if saved is None:
        return False
    current_tokens = {saved.token_of(node) for node in saved.current}
    return saved.origin != record.origin or current_tokens == {local.token}
