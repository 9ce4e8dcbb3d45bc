"""The solo rule: how the survivor of a two-node cluster continues without quorum.

Neither node of a two-node cluster (a *pair*) is a quorum on its own. The survivor may continue
alone once it has *proof*, normally a successful fencing, that its partner is dead. The proof
applies to one *boot* (daemon incarnation) of the partner, and no clock is involved. Only an
*admitted* node may use it: one whose current boot both nodes have committed to the log.
docs/internals/ring.md, section 7, has the full rule.

With `ForceNew`, an administrator can similarly restart a cluster of any size from one node.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from pcsx.ring.config import RingConfig
from pcsx.ring.log.elections import Elections
from pcsx.ring.log.reconfiguration import (
    MUST_REJOIN,
    RESTORE,
    owed_votes,
    with_node_numbers,
    without_vote,
)
from pcsx.ring.log.state import Candidate, Leading, RaftState
from pcsx.ring.port import EntryKind, FenceIntentRecorded, ForceNew, LogEntry, Proposed, SoloIntent
from pcsx.ring.quorum import Voters, has_quorum
from pcsx.values import Now

# --- the rule as pure functions -------------------------------------------------------------------


def find_partner(voters: Voters, me: int) -> int:
    """Return the other node if the newest configuration is a pair that includes *me*, else 0.

    During a change, the new voters count: a pair that is re-forming may lose a node again, and the
    other one must be able to continue. `is_admitted` decides whether it may.
    """
    if me not in voters.pair:
        return 0
    return voters.pair[1] if voters.pair[0] == me else voters.pair[0]


def is_admitted(me: int, boot: int, known: RingConfig | None, later: Iterable[Voters]) -> bool:
    """Return whether both nodes of the pair have admitted *me* in its boot *boot*.

    *known* is the newest configuration committed during this boot, and *later* are the voters of
    the entries after it. None of them may have a quorum without this node.
    """
    # A restarted node cannot know whether its partner has continued alone in the meantime. If it
    # fenced the partner and became the leader, it would lose the changes made since.
    if known is None:
        return False
    configs = [known]
    for voters in later:
        configs += [config for config in (voters.config, voters.joint) if config is not None]
    return all(
        # If any of these configurations has a quorum without this node, the partner may have
        # committed entries that this node lacks.
        _lists_as_voter(config, me, boot)
        and not has_quorum(config, [node.id for node in config.nodes if node.id != me])
        for config in configs
    )


def _lists_as_voter(config: RingConfig, me: int, boot: int) -> bool:
    return any(node.id == me and node.boot == boot and node.votes > 0 for node in config.nodes)


def alone(config: RingConfig, me: int, partner: int) -> RingConfig:
    """Return *config* with *me* as the only voter; *partner* gets its votes back later."""
    assert find_partner(Voters(config), me) == partner
    return without_vote(config, partner)


def forced(
    config: RingConfig, me: int, *, boot: int, lineage: int, over: Mapping[int, int]
) -> RingConfig:
    """Return *config* after `force-new`: in the new *lineage*, with *me* as the only voter.

    *over* has the last boot of each other node that is to be refused. These nodes remain as
    learners, and regain their votes after `pcsx cluster rejoin`. Any witness is removed.
    """
    for node in config.nodes:
        if node.id != me:
            if node.votes:
                config = without_vote(config, node.id)
            config = config.with_over(node.id, max(node.boot, over.get(node.id, 0)))
    owed = owed_votes(config)
    votes = config.node(me).votes or owed.pop(me, 0) or 1
    nodes = tuple(
        replace(node, votes=votes, boot=boot) if node.id == me else node for node in config.nodes
    )
    new_config = replace(config, lineage=lineage, nodes=nodes, witness=None)
    left_out = {node.id: node.over for node in nodes if node.id != me}
    return with_node_numbers(with_node_numbers(new_config, RESTORE, owed), MUST_REJOIN, left_out)


# --- applied to this node's log -------------------------------------------------------------------


class SoloRule:
    """Makes this node the sole leader, under the solo rule or through `force-new`."""

    def __init__(self, state: RaftState, elections: Elections) -> None:
        self._state = state
        self._out = state.out
        self._elections = elections

    @property
    def partner(self) -> int:
        """The other voter if the newest configuration is a pair, else 0."""
        return find_partner(self._state.voters, self._state.me)

    @property
    def target(self) -> tuple[int, int] | None:
        """The lost node and boot that must be fenced for this node to continue alone, or None.

        The caller adds the delay that prevents a fence race, and does not fence while this node is
        recovering from a stall.
        """
        subject = self.subject
        if subject is None or self.partner in self._state.members or not self._state.members:
            return None
        return subject

    @property
    def subject(self) -> tuple[int, int] | None:
        """The node and boot that a proof must be about, or None if this node may not use one."""
        partner = self.partner
        if not partner or not self._state.can_vote or not self.is_admitted:
            return None
        return partner, self._state.voters.newest.node(partner).boot

    @property
    def is_admitted(self) -> bool:
        """Whether both nodes of the pair have admitted this boot, so that it may fence."""
        state = self._state
        later = state.entries.voters_after(state.commit_index)
        return is_admitted(state.me, state.boot.counter, state.config_of_this_boot, later)

    def record_fence_intent(self, ticket: int, node: int, boot: int) -> None:
        """Record on disk that this node is about to fence *node*, and then answer *ticket*."""
        # The partner may be back, or this node no longer admitted, since fencing was planned.
        if self.target != (node, boot):
            self._out.emit(
                FenceIntentRecorded(ticket, "the target is not the lost peer in a two-node cluster")
            )
            return
        self._out.intend(SoloIntent(node, boot, self._state.boot.counter))
        # Answer only once the intent is on disk. Otherwise a crash during fencing would leave no
        # record that the partner may be off.
        self._out.emit_durable(FenceIntentRecorded(ticket))

    def go_solo_if_partner_lost_log(self, now: Now) -> None:
        """Continue alone if the partner has restarted without its log.

        Its earlier boot has exited, and its vote does not count until it has copied the log.
        """
        subject = self.subject
        if subject is None:
            return
        partner, boot = subject
        member = self._state.members.get(partner)
        # Only a later boot proves that the admitted one has exited and can no longer lead.
        if member is not None and member.counter > boot and self._state.is_amnesiac(partner):
            self.go_solo(0, partner, boot, b"", now)

    def go_solo_if_partner_lost_disk(self, now: Now) -> None:
        """Continue alone if the partner has reported that its disk has failed.

        That boot will never vote, lead or use a proof again, and a later one is not admitted. The
        node remains a member and keeps its resources, so it is not fenced.
        """
        subject = self.subject
        if subject is not None and self._state.has_failed_disk(self.partner):
            self._lead_alone(0, self.partner, b"", "has a failed disk", now)

    def go_solo(self, ticket: int, node: int, boot: int, fact: bytes, now: Now) -> None:
        """Lead alone from now on, given proof that the partner *node* is dead in its boot *boot*.

        The proof is valid even if *node* is still a member, because messages from a dead boot can
        be delayed. It is rejected if a later boot is a member with an intact log, or holds this
        node's promise, because that boot may already be the leader. *fact* is the daemon's record
        of the fencing.
        """
        state = self._state
        refusal = ""
        member = state.members.get(node)
        # A proof about an earlier boot says nothing about a later one, which may be leading alone.
        if self.subject != (node, boot):
            refusal = "the fencing does not apply to the lost peer in a two-node cluster"
        elif member is not None and member.counter > boot and not state.is_amnesiac(node):
            refusal = "that node has since restarted and is online"
        elif state.promises.holds_later_boot(node, boot, now.ms):
            refusal = "that node has since restarted and may still hold the leader lease"
        if refusal:
            self._out.emit(Proposed(ticket, 0, refusal))
            return
        self._lead_alone(ticket, node, fact, "is confirmed dead", now)

    def _lead_alone(self, ticket: int, node: int, fact: bytes, reason: str, now: Now) -> None:
        state = self._state
        state.note(f"node {node} {reason}; continuing as the only voter")
        state.promises.void_boot(node)
        config = alone(state.voters.newest, state.me, node)
        self._append_and_campaign(ticket, config, (fact,) if fact else (), now)

    def force_new(self, event: ForceNew, now: Now) -> None:
        """Restart the cluster with this node as its only voter.

        The administrator has confirmed that all other nodes are off. Every entry in this log is
        kept, committed or not. Entries that only other nodes had are lost.
        """
        state = self._state
        refusal = ""
        # The new cluster would start from a log with unknown gaps.
        if not state.can_vote:
            refusal = (
                "this node's copy of the replicated log is damaged, so force-new cannot restart "
                "the cluster from it"
            )
        elif isinstance(state.role, Leading):
            refusal = "this node is the leader of a quorate partition"
        # The administrator has confirmed that all others are off, which is evidently wrong.
        elif any(node != state.me for node in state.members):
            refusal = "other nodes are online"
        if refusal:
            self._out.emit(Proposed(event.ticket, 0, refusal))
            return

        state.note(f"restarting the cluster with the new history ID {event.lineage:016x}")
        state.blocked = False
        state.known_commit_index = 0
        for node, _ in event.boots:
            state.promises.void_boot(node)

        config = forced(
            state.voters.newest,
            state.me,
            boot=state.boot.counter,
            lineage=event.lineage,
            over=dict(event.boots),
        )
        self._append_and_campaign(event.ticket, config, event.facts, now)

    def _append_and_campaign(
        self, ticket: int, config: RingConfig, facts: Iterable[bytes], now: Now
    ) -> None:
        """Append *config*, in which this node is a quorum, and *facts*; then campaign."""
        state = self._state
        self._elections.follow(0, now)
        # Begin a new term. In the old one, these entries could be mistaken for others at the same
        # index.
        self._out.remember(term=state.term + 1, voted_for=state.me)
        first = state.last_index + 1
        entries = [LogEntry(first, state.term, EntryKind.CONFIG, config.to_bytes())]
        for index, fact in enumerate(facts, first + 1):
            entries.append(LogEntry(index, state.term, EntryKind.APP, fact))
        state.entries.append(entries)
        self._out.append(entries)
        if ticket:
            state.tickets[first] = (state.term, ticket)
        # This node's own vote is the quorum, once it is on disk.
        give_up_ms = now.ms + state.down_ms
        state.role = Candidate(
            state.term, pre=False, resigned=0, give_up_ms=give_up_ms, resend_ms=give_up_ms
        )
