"""Decide whether a standby can be promoted, and whether a running primary is legitimate.

These are pure functions. They compare the servers' WAL positions with the *record*, the cluster
property that lists the last primary, its timeline and its synchronous standbys. A server is
*unordered* if it has run as a primary without being promoted by the cluster. The record is
*outdated* if a server knows of a later promotion by the cluster, because it was turned back.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from . import rules
from .rules import NO_NODES, DatabaseRecord, Nodes, WalPosition
from .wal import ORIGIN, WalPoint, parse_point

# The bases for a promotion: why it is allowed.
FROM_PRIMARY: Final = "primary"
"""The former primary has responded, so no other server can have more WAL."""
SYNCHRONOUS: Final = "synchronous"
"""Enough synchronous standbys have responded, so WAL that they lack was never acknowledged."""
ASYNC: Final = "async"
FORCED: Final = "forced"


class ServerSurvey(NamedTuple):
    """The WAL positions that a candidate has collected from the servers of its database."""

    seen: Mapping[str, WalPosition]
    """The servers that know where their WAL ends."""
    replaying: Mapping[str, WalPosition | None]
    """The servers that are still replaying their local WAL, with their progress if known."""
    conflicting: Nodes = NO_NODES
    """The servers whose WAL differs from another server's, or cannot be compared with it."""
    quorum: int = 1
    """How many of the recorded replicas are sure to have each acknowledged commit."""
    unverified: Nodes = NO_NODES
    """If the record is from a backup, the nodes that may have become the primary since."""
    stray_timeline: int = 0
    """The newest timeline that the cluster knows to have been abandoned."""
    required: WalPoint = ORIGIN
    """With `mode=async`, the position below which a promotion must be forced."""


class PromotionVerdict(NamedTuple):
    """The result of `assess`. Either *basis* or *obstacle* is set."""

    basis: str = ""
    obstacle: str = ""
    source: str = ""
    """The node whose WAL the candidate must fetch. If empty, it cannot even be forced."""
    abandoned: Nodes = NO_NODES
    """The running servers that have WAL which *source* lacks."""
    newest: str = ""
    """If the record is outdated, the node that an administrator should promote."""


def assess(record: DatabaseRecord | None, survey: ServerSurvey, me: str) -> PromotionVerdict:
    """Return whether *me* can get every acknowledged commit, and from which node."""
    seen = survey.seen
    if primaries := sorted(node for node, wal in seen.items() if wal.is_primary):
        # A second primary would cause split brain.
        return PromotionVerdict(
            obstacle=f"cannot be promoted while {primaries[0]} is running as a primary"
        )
    if me not in seen:
        return PromotionVerdict(obstacle="has not replayed its WAL yet")

    unrecorded_timeline = find_unrecorded_timeline(record, survey)
    # Against an outdated record, the servers with the newest commits would look as if they had
    # been promoted manually, and a former primary would win.
    history = (
        record._replace(timeline=unrecorded_timeline) if record and unrecorded_timeline else record
    )
    trusted = {node: seen[node] for node in seen if _is_trusted(node, history, survey)}
    source = _choose_source(seen, trusted, me)

    absent = sorted(survey.unverified - set(seen))
    # An outdated record does not say which servers have all commits, and a restored one may be
    # outdated without any of the responding servers knowing it.
    basis = "" if unrecorded_timeline or absent else _find_basis(record, survey, trusted)

    for node, progress in sorted(survey.replaying.items()):
        is_ahead = progress is not None and progress.position > seen[source].position
        # Its WAL may hold commits that would be lost needlessly, so a forced promotion waits too.
        if not basis or (is_ahead and basis != SYNCHRONOUS):
            hint = f"To continue without that node: pcsx node standby {node}"
            return PromotionVerdict(obstacle=f"is waiting for {node} to replay its WAL. {hint}")

    if record is None:
        obstacle = "cannot be promoted, because the cluster has no record of this database"
    elif unrecorded_timeline:
        obstacle = (
            f"cannot be promoted, because the cluster's record (timeline {record.timeline}) is "
            f"older than the servers' data (timeline {unrecorded_timeline})"
        )
    elif me not in trusted:
        obstacle = (
            "cannot be promoted, because its data came from a primary that the cluster did not "
            "promote"
        )
    elif absent:
        obstacle = (
            f"is waiting for {' and '.join(absent)}, because the cluster's record was restored "
            "from a backup and the database may have failed over since"
        )
    elif not basis:
        obstacle = _describe_missing(record, survey, trusted)
    elif (best := rules.most_advanced_node(trusted, me)) != source:
        obstacle = (
            f"cannot fetch the newer WAL from {best}, and will be rebuilt once a primary is running"
        )
    else:
        return PromotionVerdict(basis, source=source)

    # What a forced promotion would give up, for its preview.
    abandoned = frozenset(node for node in trusted if _has_extra_wal(seen[node], seen[source]))
    newest = rules.most_advanced_node(trusted, "") if unrecorded_timeline and trusted else ""
    return PromotionVerdict(obstacle=obstacle, source=source, abandoned=abandoned, newest=newest)


def find_unrecorded_timeline(record: DatabaseRecord | None, survey: ServerSurvey) -> int:
    """Return the newest timeline that the cluster created after *record* was written, or 0.

    Each promotion is recorded before it begins, so such a timeline proves *record* outdated.
    """
    if record is None or record.timeline == 0:  # no server is distrusted for its timeline
        return 0
    servers = (*survey.seen.values(), *filter(None, survey.replaying.values()))
    newest = max((wal.ordered_timeline for wal in servers), default=0)
    return newest if newest > max(record.timeline, survey.stray_timeline) else 0


def _is_trusted(node: str, record: DatabaseRecord | None, survey: ServerSurvey) -> bool:
    """Return whether all of the WAL on *node* belongs to the database's recorded history."""
    wal = survey.seen[node]
    if record is None:
        return True
    if record.timeline > 0 and wal.timeline > record.timeline:
        return False  # a manually promoted server has the newest timeline, and would always win
    if not wal.is_unordered:
        return True
    # The recorded primary may have been restarted manually, and have served clients since. But if
    # older data was restored first, it continues the timeline without the replicas' commits.
    others = (other for other in survey.seen.values() if not other.is_unordered)
    is_ahead = all(wal.position >= other.replay_position for other in others)
    return node == record.primary and node not in survey.conflicting and is_ahead


def _has_extra_wal(wal: WalPosition, source: WalPosition) -> bool:
    """Return whether *wal* has WAL, replayed or not, that *source* lacks."""
    return wal.position > source.position or not rules.can_follow(wal, source)


def _choose_source(
    seen: Mapping[str, WalPosition], trusted: Mapping[str, WalPosition], me: str
) -> str:
    """Return the most advanced server from which *me* can fetch WAL, which may be *me*."""
    own = seen[me]
    if own.is_unordered and me not in trusted:
        return me

    if me in trusted:
        candidates = trusted
    else:
        candidates = {node: wal for node, wal in seen.items() if not wal.is_unordered}

    reachable = {
        node: wal
        for node, wal in candidates.items()
        if node == me or (rules.can_follow(own, wal) and not rules.is_wal_gone(own, wal))
    }
    return rules.most_advanced_node(reachable, me)


def is_rolled_back(record: DatabaseRecord, node: str, wal: WalPosition) -> bool:
    """Return whether *node* has less WAL than it once had, as after restoring a backup."""
    # Replicas are recorded only once they and the primary have WAL of the recorded timeline.
    was_on_timeline = bool(record.replicas) and node in (record.primary, *record.replicas)
    is_on_older = was_on_timeline and wal.timeline < record.timeline
    return is_on_older or wal.position < wal.reached


def _find_covered_nodes(
    record: DatabaseRecord, survey: ServerSurvey, trusted: Mapping[str, WalPosition]
) -> set[str]:
    """Return the nodes whose commits the most advanced trusted server is certain to have."""
    covered = {node for node in trusted if not is_rolled_back(record, node, trusted[node])}
    best = max((wal.position for wal in trusted.values()), default=None)
    for node, wal in survey.seen.items():
        # A standby that was promoted manually has acknowledged nothing past its fork point.
        if best is not None and node not in trusted and record.timeline in wal.forks:
            fork = WalPoint(record.timeline, wal.forks[record.timeline])
            if wal.reached <= fork <= best:
                covered.add(node)
    return covered


def _find_basis(
    record: DatabaseRecord | None, survey: ServerSurvey, trusted: Mapping[str, WalPosition]
) -> str:
    if record is None:
        return ""
    covered = _find_covered_nodes(record, survey, trusted)
    # Without this, a standby could be promoted while only absent servers have the last commits.
    if rules.has_all_commits(record, covered, survey.quorum):
        return FROM_PRIMARY if record.primary in covered else SYNCHRONOUS
    # Without the limit, a replica that was cut off for days would be promoted unasked.
    is_recent = any(wal.position >= survey.required for wal in trusted.values())
    return ASYNC if record.is_async and is_recent else ""


def _describe_missing(
    record: DatabaseRecord, survey: ServerSurvey, trusted: Mapping[str, WalPosition]
) -> str:
    covered = _find_covered_nodes(record, survey, trusted)
    awaited = rules.describe_awaited_nodes(record, covered)
    text = f"is waiting for {awaited}, which may have acknowledged commits"
    if record.is_async:
        text += "; the replicas were further behind than maximum_lag_on_failover allows"
    for node in sorted({record.primary, *record.replicas} & set(survey.seen) - covered):
        if node in trusted:
            text += f"; {node} has less WAL than before"
        else:
            text += f"; {node} ran as a primary without being promoted by the cluster"
    return text


class ForcePreview(NamedTuple):
    """What a forced promotion of a node would do. `pcsx postgresql promote` shows it.

    The command copies the text into the force attribute, so that the administrator's consent
    applies only to this situation.
    """

    record: str
    """The digest of the record."""
    position: WalPoint
    source: str
    target: WalPoint
    """The position after the WAL of *source* has been fetched."""
    abandoned: Nodes

    def text(self) -> str:
        """Return the preview as the value of a node attribute."""
        return (
            f"record={self.record} position={self.position.text()} source={self.source} "
            f"target={self.target.text()} abandoned={','.join(sorted(self.abandoned))}"
        )


def parse_preview(text: str) -> ForcePreview | None:
    """Return the preview in *text*, or None."""
    pattern = r"record=(\S+) position=(\S+) source=(\S+) target=(\S+) abandoned=(\S*)"
    if (match := re.fullmatch(pattern, text.strip())) is None:
        return None
    abandoned = frozenset(filter(None, match[5].split(",")))
    return ForcePreview(match[1], parse_point(match[2]), match[3], parse_point(match[4]), abandoned)


def is_force_set(value: str) -> bool:
    """Return whether *value* of the force attribute asks for a forced promotion."""
    return value.lower() in ("yes", "true", "1") or parse_preview(value) is not None


def is_force_valid(value: str, current: ForcePreview) -> bool:
    """Return whether the force attribute's *value* accepts every loss that *current* implies."""
    if (accepted := parse_preview(value)) is None:
        # A plain `yes` accepts only the loss of what the absent nodes have.
        return is_force_set(value) and not current.abandoned
    return (
        accepted.record == current.record  # else another primary has acknowledged commits since
        and accepted.target <= current.target  # else the source is no longer available
        and accepted.abandoned >= current.abandoned
    )


class RunningPrimary(NamedTuple):
    """What the agent knows about a primary that is running on its node."""

    node: str
    system: str
    timeline: int
    was_promoted: bool
    """Whether the agent has promoted this data to this timeline."""
    is_rolled_back: bool = False


ACCEPT: Final = "accept"
REPAIR: Final = "repair"
"""Accept it, and rewrite the record, which is missing or was restored from an older version."""
REJECT: Final = "reject"


def judge_primary(record: DatabaseRecord | None, primary: RunningPrimary) -> str:
    """Return whether a running primary is the one that the cluster promoted."""
    if primary.is_rolled_back:
        return REJECT
    if record is None:
        return REPAIR if primary.was_promoted else REJECT
    if record.system != primary.system:
        return REJECT
    if record.primary == primary.node and record.timeline == primary.timeline:
        return ACCEPT
    is_initial_primary = record.primary == primary.node and record.timeline == 0
    # Each promotion first records a higher timeline, so a lower one cannot be from a successor.
    is_record_old = primary.was_promoted and record.timeline < primary.timeline
    return REPAIR if is_initial_primary or is_record_old else REJECT
