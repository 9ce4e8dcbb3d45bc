"""Changes to the Raft configuration, whether requested by an administrator or automatic.

A change of votes uses joint consensus: a JOINT entry, followed by a CONFIG entry once the JOINT
entry is committed. Any other change is a single CONFIG entry. Only one change is in progress at a
time.

`automatic_change` computes the changes that the leader makes on its own initiative:

- A voter that has lost acknowledged entries becomes a learner until it has caught up.
- With `last_man_standing`, so does a voter that has been missing for a while. The option
  `restore_votes` records the votes of both, so that any later leader can restore them.
- The new *boot* (daemon incarnation) of a restarted member is *admitted*, that is, recorded.
- The feature level is raised by one once all nodes support the next level.
"""

from collections.abc import Collection, Mapping
from dataclasses import field, replace
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.common.releases import OLDEST_LEVEL
from pcsx.ring.config import WITNESS, RingConfig
from pcsx.ring.feature_levels import Range, speaks
from pcsx.ring.log.entries import encode_joint_payload
from pcsx.ring.log.replication import Replication
from pcsx.ring.log.state import FollowerProgress, Leading, RaftState
from pcsx.ring.log.timeout_changes import (
    track_former_timeout,
    with_former_timeout,
    without_former_timeout,
)
from pcsx.ring.port import EntryKind, Proposed
from pcsx.ring.quorum import Voters, has_quorum, is_on, is_voters_change, option, weights
from pcsx.values import Now

RESTORE: Final = "restore_votes"
"""Option that lists the votes to be restored to learners, as `id:votes` pairs."""
LEFT: Final = "left_lives"
"""Option that lists the boots in which nodes left cleanly, as `id:boot` pairs."""
MUST_REJOIN: Final = "must_rejoin"
"""Option that lists the nodes excluded by `force-new` and their last boots, as `id:boot`."""
LMS_WINDOW_MS: Final = 10_000
"""Default of `last_man_standing_window`, after which a missing voter loses its vote."""
LEARNER_LAG_MAX: Final = 64
"""Maximum number of entries by which a learner may lag when it becomes a voter."""


# --- votes in a configuration ---------------------------------------------------------------------


def read_node_numbers(config: RingConfig, name: str) -> dict[int, int]:
    """Parse the `id:number` pairs in the option *name* into a mapping by node id."""
    numbers = {}
    for pair in (option(config, name) or "").split():
        node, _, number = pair.partition(":")
        if node.isdecimal() and number.isdecimal():
            numbers[int(node)] = int(number)
    return numbers


def with_node_numbers(config: RingConfig, name: str, numbers: Mapping[int, int]) -> RingConfig:
    """Return *config* with *numbers* stored as `id:number` pairs in the option *name*."""
    options = {key: value for key, value in config.options if key != name}
    if numbers:
        options[name] = " ".join(f"{id}:{numbers[id]}" for id in sorted(numbers))
    return replace(config, options=tuple(sorted(options.items())))


def owed_votes(config: RingConfig) -> dict[int, int]:
    """Return the votes that learners get back once they have caught up, by node id."""
    return read_node_numbers(config, RESTORE)


def without_vote(config: RingConfig, node: int) -> RingConfig:
    """Return *config* with *node* as a learner that gets its votes back later."""
    owed = owed_votes(config) | {node: config.node(node).votes}
    return _with_votes(config, node, 0, owed)


def with_vote(config: RingConfig, node: int) -> RingConfig:
    """Return *config* with the votes of *node* restored."""
    owed = owed_votes(config)
    votes = owed.pop(node)
    return _with_votes(config, node, votes, owed)


def _with_votes(config: RingConfig, node: int, votes: int, owed: dict[int, int]) -> RingConfig:
    nodes = tuple(replace(n, votes=votes) if n.id == node else n for n in config.nodes)
    config = with_node_numbers(replace(config, nodes=nodes), RESTORE, owed)
    if not votes:
        return config
    boots = read_node_numbers(config, LEFT)
    boots.pop(node, None)
    return with_node_numbers(config, LEFT, boots)


def without_leaver(config: RingConfig, node: int, boot: int) -> RingConfig:
    """Return *config* after *node* has left cleanly in its boot *boot*.

    The node loses its vote in a two-node cluster, and with `allow_downscale` or
    `last_man_standing`. It regains the vote after it restarts.
    """
    voters = Voters(config)
    loses_vote = bool(voters.pair) or any(
        is_on(config, name) for name in ("allow_downscale", "last_man_standing")
    )
    if not loses_vote or node not in voters.ids or len(voters.ids) == 1:
        return config
    if config.node(node).votes:
        config = without_vote(config, node)
    return with_node_numbers(config, LEFT, read_node_numbers(config, LEFT) | {node: boot})


# --- automatic changes ----------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class LeaderFacts:
    """Facts about the nodes from which a leader derives its automatic changes."""

    boots: Mapping[int, int]
    """Boot counters of the view's members."""
    amnesiacs: Collection[int]
    """Members that have lost their logs, or whose disks have failed."""
    gone: Collection[int]
    """Voters that left the view longer ago than `last_man_standing_window`."""
    caught_up: Collection[int]
    """Members that have all committed entries on disk."""
    speaks: Mapping[int, Range] = field(default_factory=dict)
    """Feature levels that the members have reported since they last started."""
    oldest_level: int = OLDEST_LEVEL
    """The lowest feature level that the leader speaks."""


def automatic_change(config: RingConfig, facts: LeaderFacts) -> tuple[RingConfig, str] | None:
    """Return the next automatic configuration change and its reason, or None."""
    voters = weights(config)
    # Demote a voter that has lost its log only if the intact voters are a quorum. Otherwise the
    # change could never be committed, and the pending entry would prevent the survivor of a
    # two-node cluster from continuing alone.
    can_commit = has_quorum(config, voters.keys() - set(facts.amnesiacs))
    for node in sorted(voters):
        if node == WITNESS:
            continue
        if node in facts.amnesiacs and can_commit:
            reason = (
                f"node {node} has lost its disk or its copy of the replicated log, and cannot "
                "vote until it has recovered"
            )
            return without_vote(config, node), reason
        # The last step, from two voters to one, needs fencing (the solo rule).
        if node in facts.gone and len(voters) > 2 and is_on(config, "last_man_standing"):
            reason = f"node {node} has left, and cannot vote until it has caught up"
            return without_vote(config, node), reason

    departed_boots = read_node_numbers(config, LEFT)
    for node in sorted(owed_votes(config)):
        # A daemon that has left is about to exit, and would take the restored vote with it.
        if node in facts.caught_up and facts.boots.get(node, 0) > departed_boots.get(node, -1):
            return with_vote(config, node), f"node {node} has caught up, and is voting again"

    nodes = tuple(
        replace(node, boot=max(node.boot, facts.boots.get(node.id, 0))) for node in config.nodes
    )
    if nodes != config.nodes:
        return replace(config, nodes=nodes), "admitting restarted nodes"

    # Absent nodes are not awaited. This leader's entries need that level already, and only the
    # stored level keeps a node of an older release from receiving them.
    if config.level < facts.oldest_level:
        reason = f"raising the stored feature level {config.level} to {facts.oldest_level}"
        return replace(config, level=facts.oldest_level), reason

    level = config.level + 1
    if not held_back(config, facts.boots, facts.speaks, level):
        reason = f"all nodes support feature level {level}; activating it"
        return replace(config, level=level), reason
    return None


def held_back(
    config: RingConfig, members: Collection[int], features_by_node: Mapping[int, Range], level: int
) -> dict[int, str]:
    """Return the nodes that prevent the cluster from reaching *level*, with the reasons.

    This considers voters, learners that are owed votes, and members. After the change, the cluster
    would refuse any of them that does not support the level.
    """
    owed = owed_votes(config)
    reasons = {}
    for node in config.nodes:
        if node.id not in members:
            if node.votes or node.id in owed:
                reasons[node.id] = "is offline"
        elif node.id not in features_by_node:
            reasons[node.id] = "has not reported its feature levels yet"
        elif not speaks(features_by_node[node.id], level):
            reasons[node.id] = f"only supports levels up to {features_by_node[node.id][1]}"
    return reasons


def lms_window_ms(config: RingConfig) -> int | None:
    """Return `last_man_standing_window` in ms, or None if `last_man_standing` is off."""
    if not is_on(config, "last_man_standing"):
        return None
    window = option(config, "last_man_standing_window") or ""
    return int(window[:9]) if window.isdecimal() else LMS_WINDOW_MS


# --- the leader -----------------------------------------------------------------------------------


class Reconfiguration:
    """Changes the configuration while this node is the leader."""

    def __init__(self, state: RaftState, replication: Replication) -> None:
        self._state = state
        self._replication = replication

    def reconfigure(
        self, ticket: int, config: RingConfig, *, base: RingConfig | None = None
    ) -> None:
        """Change the configuration to *config*, unless it has changed since *base*."""
        state = self._state
        leading = self._state.role
        if (
            state.is_leading
            and base is not None
            and (state.is_changing or base != state.voters.newest)
        ):
            text = "the configuration has changed in the meantime"
            state.out.emit(Proposed(ticket, 0, text, is_outdated=True))
        elif refusal := self._check_change(config):
            state.out.emit(Proposed(ticket, 0, refusal))
        # Two changes at once could have quorums that do not intersect.
        elif state.is_changing:
            assert isinstance(leading, Leading)
            leading.queued_change = (ticket, config)
        else:
            self._append_change(with_former_timeout(config, state.voters.newest), ticket)

    def _check_change(self, config: RingConfig) -> str:
        """Return why *config* must be refused, or an empty string if it is acceptable."""
        state = self._state
        leading = self._state.role
        # A change before the first commit of a term could compete with an uncommitted change of an
        # earlier leader, and the two could have disjoint quorums.
        if not isinstance(leading, Leading) or not leading.noop_committed:
            return "this node is not the leader"

        # A change may queue behind an automatic one, but not behind another requested one. Only
        # requested changes have tickets.
        was_requested = leading.queued_change is not None or any(
            index >= state.entries.voters_index
            and state.entries.at(index).kind is not EntryKind.APP
            for index in (*state.tickets, *state.joint_tickets)
        )
        if state.is_changing and was_requested:
            return "a configuration change is in progress"

        current = state.voters.newest
        # Without voters no leader could be elected, and in another lineage no node could connect.
        if config.lineage != current.lineage or not weights(config):
            return "the configuration belongs to a different cluster or has no voters"
        # Replaced in one step, the old and the new witness could each vote under the same id.
        if config.witness and current.witness and not config.witness.is_same(current.witness):
            return "the old witness must be removed first"
        if config.witness is not None and is_on(config, "auto_tie_breaker"):
            return "a witness cannot be combined with a tie-breaker; turn auto_tie_breaker off"
        # Nodes that do not support the level would be refused, which could cost quorum.
        if config.level > current.level:
            return "the feature level is raised automatically once all nodes support the next one"

        old_voters = weights(current)
        for node in weights(config):
            if node not in old_voters and node not in (state.me, WITNESS):
                progress = leading.progress.get(node)
                if progress is None:
                    return f"node {node} must receive the replicated log before it can vote"
                # A voter that is far behind would block commits until it has caught up.
                if (
                    progress.match + LEARNER_LAG_MAX < state.commit_index
                    or node not in state.members
                ):
                    return f"node {node} has not caught up with the replicated log"
        return ""

    def _append_change(self, config: RingConfig, ticket: int) -> None:
        state = self._state
        leading = self._state.role
        assert isinstance(leading, Leading)

        current = state.voters.newest
        admitted = {node.id: node.boot for node in current.nodes}
        config = replace(
            config,
            # An edit of an older configuration must not lower the level or admit an old boot again.
            level=max(config.level, current.level),
            nodes=tuple(
                replace(node, boot=max(node.boot, admitted.get(node.id, 0)))
                for node in sorted(config.nodes, key=lambda node: node.id)
            ),
        )

        # In one step, the old and the new voters could each elect a leader.
        if is_voters_change(current, config):
            payload = encode_joint_payload(current, config)
            entry = self._replication.append(leading, EntryKind.JOINT, payload)
        else:
            entry = self._replication.append(leading, EntryKind.CONFIG, config.to_bytes())

        if ticket:
            state.tickets[entry.index] = (state.term, ticket)
        self.update_followers(leading)

    def finish_change(self, leading: Leading) -> None:
        """Append the CONFIG entry that follows the committed JOINT entry."""
        state = self._state
        joint_index = state.entries.voters_index
        config = state.voters.newest
        entry = self._replication.append(leading, EntryKind.CONFIG, config.to_bytes())
        if joint_index in state.joint_tickets:
            state.tickets[entry.index] = (state.term, state.joint_tickets.pop(joint_index))
        self.update_followers(leading)

    def next_change(self, leading: Leading) -> None:
        """Start the queued change, or the next automatic one."""
        if leading.queued_change is not None and not self._state.is_changing:
            ticket, config = leading.queued_change
            leading.queued_change = None
            self.reconfigure(ticket, config)
        else:
            self.make_automatic_changes()

    def update_followers(self, leading: Leading) -> None:
        """Replicate to all nodes of the newest configurations, and to no others."""
        state = self._state
        wanted = [node.id for node in state.voters.nodes if node.id != state.me]
        if state.voters.has_witness:
            wanted.append(WITNESS)
        for node in wanted:
            if node not in leading.progress:
                first = 1 if node == WITNESS else state.flushed_index + 1
                leading.progress[node] = FollowerProgress(first)
                leading.heard_ms[node] = 0
        for node in [node for node in leading.progress if node not in wanted]:
            del leading.progress[node]
            del leading.heard_ms[node]
            leading.rounds.forget(node)

    def make_automatic_changes(self) -> None:
        """Start the next automatic change, and send snapshots to learners that have no log."""
        state = self._state
        leading = self._state.role
        if not isinstance(leading, Leading) or not leading.noop_committed:
            return

        reports = state.log_states.items()
        amnesiacs = {node for node, log in reports if log.amnesiac and node in state.members}
        failed = set(filter(state.has_failed_disk, state.failed_disks))
        learners = {node.id for node in state.committed_config.nodes if node.votes == 0}
        for node in sorted((amnesiacs - failed) & learners & set(leading.progress)):
            progress = leading.progress[node]
            if not progress.snapshot and not progress.match:
                progress.begin_snapshot(state.snapshot.index, 0)

        if state.is_changing:
            return
        facts = LeaderFacts(
            boots={node: boot.counter for node, boot in state.members.items()},
            amnesiacs=amnesiacs | failed,
            gone=leading.gone,
            caught_up=[
                node
                for node, progress in leading.progress.items()
                if node in state.members and progress.match >= state.commit_index
            ],
            speaks=state.spoken,
            oldest_level=state.features[0],
        )

        change = automatic_change(state.voters.newest, facts)
        if change is not None:
            config, reason = change
            state.note(reason)
            self._append_change(config, 0)

    def disk_failed(self, node: int) -> None:
        """Remove the vote of *node*, whose disk has failed. It is sent entries, but no snapshot."""
        state = self._state
        leading = self._state.role
        if isinstance(leading, Leading) and node in leading.progress:
            leading.progress[node] = FollowerProgress(state.flushed_index + 1)
            self.make_automatic_changes()

    def expire_former_timeout(self, leading: Leading, now: Now) -> None:
        """Remove the record of a longer failure timeout once no node can be using it."""
        if track_former_timeout(self._state, leading, now):
            self._state.note("all nodes are using the shorter failure timeout")
            self._append_change(without_former_timeout(self._state.voters.newest), 0)

    def track_missing_voters(self, leading: Leading, now: Now) -> None:
        """With `last_man_standing`, start a timer for each voter that is missing from the view."""
        state = self._state
        window_ms = lms_window_ms(state.voters.newest)
        missing: list[int] = []
        if window_ms is not None:
            missing = [
                node for node in state.voters.ids if node not in state.members and node != WITNESS
            ]

        leading.gone &= set(missing)
        leading.gone_at_ms = {
            node: leading.gone_at_ms.get(node, now.ms + (window_ms or 0))
            for node in missing
            if node not in leading.gone
        }
