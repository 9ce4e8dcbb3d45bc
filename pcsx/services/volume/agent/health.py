"""Describe the state of an instance for the status, failover readiness and the metrics."""

from typing import Final, Literal, NamedTuple

from pcsx.common.health import (
    AgentHealth,
    Condition,
    ReplicaState,
    VolumeState,
    critical,
    warning,
)
from pcsx.services.filesystem.probe import WriteProbe, WriteState
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import DiskState, NodeView, PromotionObstacle
from pcsx.services.volume.integrity import IntegrityRecord

from .mounts import Space

LOW_SPACE_PERCENT: Final = 15
_LINK_GRACE_S: Final = 30
"""A new standby needs a few monitors to create its copy and to connect."""
_FREE_STEPS: Final = 200
"""The free space is rounded to this fraction of the size, so that few reports need to be sent."""


class PrimaryFacts(NamedTuple):
    """What only the primary measures. None is unknown."""

    probe: WriteProbe | None
    space: Space | None
    has_split_brain: bool
    now_s: int
    integrity: IntegrityRecord


def explain_obstacle(obstacle: PromotionObstacle, view: NodeView) -> str:
    """Return why the node cannot be promoted."""
    source = view.settings.source
    record = view.known_record
    current = " and ".join(sorted(record.current)) if record else ""
    peer = record.peer_of(view.node) if record else ""
    return {
        PromotionObstacle.NOT_CREATED: f"waiting for {source} to create the volume",
        PromotionObstacle.RECORD_LOST: "the volume's record is lost, so both copies are needed",
        PromotionObstacle.RECORD_BEHIND: "the volume's record is older than this copy",
        PromotionObstacle.UNCONFIRMED: "after force-new, the other copy may have later writes",
        PromotionObstacle.SPARE: "it has no copy",
        PromotionObstacle.COPY_MISSING: f"its copy does not exist; the data is on {current}",
        PromotionObstacle.STALE: f"its copy is stale; the latest data is on {current}",
        PromotionObstacle.DISK_UNUSABLE: "its copy is unusable until it has been resynchronized",
        PromotionObstacle.ROLLED_BACK: "its copy has been replaced by an older one",
        PromotionObstacle.PEER_UNKNOWN: (
            f"its copy was not stopped cleanly, so it waits for {peer}, which may have later writes"
        ),
        PromotionObstacle.PEER_IS_BETTER: f"its copy is to be compared with the one on {peer}",
        PromotionObstacle.NOT_SOURCE: f"waiting for {source} to move a directory into the volume",
    }[obstacle]


def describe_secondary(view: NodeView, faults: list[str], *, has_split_brain: bool) -> AgentHealth:
    """Return the health of a standby or a spare."""
    plan = decisions.plan_promotion(view)
    record = view.known_record
    is_spare = not view.holds_copy and (record is None or view.node not in record.nodes)

    if is_spare:
        health = AgentHealth("spare")
    elif view.mirror.resync_percent is not None:
        health = warning(f"standby, resynchronizing ({view.mirror.resync_percent}%)")
    elif has_split_brain:
        health = critical(_explain_split_brain(view.node))
    elif isinstance(plan, PromotionObstacle):
        health = _describe_unusable(plan, view)
    else:
        health = AgentHealth("standby, current" if decisions.is_current(view) else "standby")

    state = ReplicaState(
        serves=True,
        is_current=decisions.is_current(view),
        is_excluded=is_spare,
        is_vital=view.mirror.is_connected and _is_only_source(view),
        volume=_volume_state(view, "spare" if is_spare else "standby", None),
    )
    return health.plus(warning(*faults)).with_replica(state)


def _describe_unusable(obstacle: PromotionObstacle, view: NodeView) -> AgentHealth:
    text = explain_obstacle(obstacle, view)
    has_source = any(report.is_current for report in view.reports.values())

    # After a resync, the record follows with the primary's next monitor.
    is_catching_up = view.mirror.is_connected or view.mirror.disk is DiskState.INCONSISTENT
    if has_source and is_catching_up:
        return warning("standby, waiting for its copy to be synchronized")
    if has_source or decisions.is_current(view) or obstacle is PromotionObstacle.PEER_IS_BETTER:
        return warning(text)

    if not view.holds_copy or view.mirror.disk in (DiskState.INCONSISTENT, DiskState.MISSING):
        return critical(text)
    return critical(text, "if the other copy is gone for good, see pcsx volume promote --help")


def _is_only_source(view: NodeView) -> bool:
    """Return whether the peer depends on this copy, because its own is being filled."""
    return (
        view.mirror.disk is DiskState.UP_TO_DATE
        and view.mirror.peer_disk is not DiskState.UP_TO_DATE
    )


def describe_primary(
    view: NodeView, facts: PrimaryFacts, faults: list[str], failure: str
) -> AgentHealth:
    """Return the health of the primary. *failure* is why it must be recovered, if it must."""
    is_full = facts.probe is not None and facts.probe.state is WriteState.FULL
    if failure:
        health = critical(failure)
    elif view.mirror.is_suspended:
        text = "writes are suspended until the cluster has recorded that the standby is stale"
        health = critical(text).having(Condition.SUSPENDED)
    else:
        health = _describe_mirror(view, facts).plus(
            _describe_space(view, facts),
            warning(facts.integrity.describe_differences()),
            warning(*faults),
        )

    state = ReplicaState(
        serves=not (failure or is_full or view.mirror.is_suspended),
        is_current=view.mirror.has_data,
        volume=_volume_state(view, "primary", facts.space),
    )
    return health.with_replica(state)


def _describe_mirror(view: NodeView, facts: PrimaryFacts) -> AgentHealth:
    record = view.record
    peer = record.peer_of(view.node) if record else ""
    percent = view.mirror.resync_percent

    if not view.local.token:
        return critical("the files of the only copy have been deleted; back up the data now")
    if record is None or not peer:
        return warning("primary with the only copy, because no other node is ready for one")
    if view.mirror.disk is not DiskState.UP_TO_DATE:
        return warning(f"primary, reading from {peer} until its own copy is resynchronized")
    if view.mirror.peer_disk is DiskState.UP_TO_DATE:
        return AgentHealth(f"primary, mirrored to {peer}")
    if percent is not None:
        return warning(f"primary with the only current copy, {percent}% copied to {peer}")
    if facts.has_split_brain:
        return critical(_explain_split_brain(peer))

    standby = view.reports.get(peer)
    is_lasting = 0 < record.lost_since < facts.now_s - _LINK_GRACE_S
    if standby is not None and standby.is_ready and is_lasting:
        port = view.settings.port
        traffic = f"UDP and TCP port {port}" if view.settings.is_encrypted else f"TCP port {port}"
        return warning(f"primary with the only current copy; it cannot reach {peer} ({traffic})")
    return warning(f"primary with the only current copy, waiting for {peer}")


def _explain_split_brain(node: str) -> str:
    return (
        f"both copies have changed, so DRBD does not connect them. To set the one on {node} aside "
        f"and build a new one, run: pcsx volume rebuild ID {node}"
    )


def _describe_space(view: NodeView, facts: PrimaryFacts) -> AgentHealth:
    directory = view.settings.directories[0]
    if facts.probe is not None and facts.probe.state is WriteState.FULL:
        return critical(facts.probe.describe(directory)).having(Condition.LOW_SPACE)
    if facts.probe is not None and facts.probe.state is not WriteState.WRITABLE:
        return warning(facts.probe.describe(directory))
    if facts.space is None:
        return AgentHealth()

    free_percent = 100 * facts.space.free_bytes // max(1, facts.space.size_bytes)
    percent, what = min((free_percent, "space"), (facts.space.free_inodes_percent, "inodes"))
    if percent >= LOW_SPACE_PERCENT:
        return AgentHealth()
    text = f"only {percent}% of the volume's {what} left; see pcsx volume grow"
    return warning(text).having(Condition.LOW_SPACE)


def _volume_state(
    view: NodeView, role: Literal["primary", "standby", "spare"], space: Space | None
) -> VolumeState:
    step = max(1, space.size_bytes // _FREE_STEPS) if space else 1
    return VolumeState(
        name=view.settings.name,
        role=role,
        size_bytes=space.size_bytes if space else None,
        free_bytes=space.free_bytes // step * step if space else None,
        resync_percent=view.mirror.resync_percent,
        is_encrypted=view.settings.is_encrypted,
        verify_percent=view.mirror.verify_percent,
    )
