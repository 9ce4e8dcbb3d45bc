"""The DC's proof that a lost node's lease has run out, and each member's answers to its queries.

The DC asks all members for how long they have granted the node nothing. If enough of them had been
silent for a whole lease when it asked, it commits `LeaseExpired` (docs/internals/leases.md).
"""

from collections.abc import Callable, Mapping
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import AskWitnessAboutLease, Effect
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    BecameLeader,
    MemberPart,
    MessageHandler,
    NewsHandler,
    WitnessGrantAge,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.lease_proof import find_sufficient_lease
from pcsx.daemon.state.lease_records import LeaseExpired, LeaseRecord
from pcsx.daemon.state.messages import GrantQuery, GrantReport, NodeStatus, ShortStatus
from pcsx.daemon.state.takeover_wait import add_drift_margin
from pcsx.ring.config import WITNESS
from pcsx.ring.port import Quorum, Regular, SendFrame
from pcsx.ring.transport.frames import AskGrantAges, GrantAges, ReachReason
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now

RETRY_MS: Final = 500
"""Interval between queries that have led to no proof, and between looks at an uncovered node."""
ANSWER_MS: Final = 1000
"""How long the scheduler waits for the answers and the commit, before it plans without them."""


@dataclass(slots=True)
class _Query:
    message: GrantQuery
    records: dict[int, LeaseRecord]
    """The lost nodes' records. A tenure has begun before its record, and so before this query."""
    silent_since_ms: dict[int, dict[int, int]] = field(default_factory=dict)
    """By lost node and member, a time on this node's clock after which it has granted nothing."""


class LeaseExpiry(MemberPart):
    """Ends the boots of lost nodes whose lease has run out.

    *holds_locks* returns whether programs on a node hold locks. They are not silenced.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        member_port: MemberPort,
        holds_locks: Callable[[int], bool],
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._holds_locks = holds_locks

        self._due_ms: int | None = None
        self._query: _Query | None = None
        self._majority_since_ms: int | None = None
        """Since when this node's views have had enough votes for quorum."""

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of queries, of their answers, and of the members' status."""
        return {
            GrantQuery: self._on_query,
            GrantReport: self._on_report,
            NodeStatus: lambda _sender, _status, now: self._look_soon(now),
            ShortStatus: lambda _sender, _status, now: self._look_soon(now),
        }

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of all that can make a lost node's lease worth a look."""
        return {
            Regular: lambda _view, now: self._look_soon(now),
            Quorum: self._on_quorum,
            BecameLeader: lambda _news, now: self._look_soon(now),
            LeaseRecord: lambda _record, now: self._look_soon(now),
            GrantAges: self._on_ages,
            WitnessGrantAge: self._on_witness_answer,
        }

    @property
    def deadline_ms(self) -> int | None:
        """Return when the members are next asked."""
        return self._due_ms

    def expected_ms(self, node: int) -> int | None:
        """Return by when the lease of the lost *node* will have ended its boot; None: it won't."""
        record = self._find_lease(node)
        if record is None:
            return None

        # A node that is excluded while it is still heard has had grants until it left the view.
        lost_ms = self._cluster_state.lost_ms.get(node, 0)
        expired_ms = lost_ms + add_drift_margin(add_drift_margin(record.duration_ms))
        return max(expired_ms, self._earliest_takeover_ms(node)) + ANSWER_MS

    def _on_quorum(self, quorum: Quorum, now: Now) -> list[Effect]:
        if not (quorum.quorate or quorum.votes >= quorum.needed > 0):
            self._majority_since_ms = None
        elif self._majority_since_ms is None:
            self._majority_since_ms = now.ms
        return self._look_soon(now)

    def _look_soon(self, now: Now) -> list[Effect]:
        if self._cluster_state.leading and self._list_lost_holders():
            self._due_ms = now.ms
        return []

    # --- the DC -----------------------------------------------------------------------------------

    def _list_lost_holders(self) -> list[int]:
        state = self._cluster_state
        return [
            node
            for node in sorted(state.ledger.leases)
            if node not in state.members and state.ledger.find_lease(node) and state.knows(node)
        ]

    def _find_lease(self, node: int) -> LeaseRecord | None:
        """Return the lease of *node* if the node is lost, and its expiry would allow a takeover."""
        state = self._cluster_state
        if node in state.members or state.ledger.find_lease(node) is None:
            return None

        # Only together do the members know all that was running there.
        if not (state.quorum.quorate and state.all_heard):
            return None

        status = state.node_table.nodes.get(node)
        has_left = status is not None and status.why is ReachReason.LEFT
        if has_left or self._holds_locks(node):
            return None
        return find_sufficient_lease(state, node)

    def _earliest_takeover_ms(self, node: int) -> int:
        """Return until when *node* may return and keep its services, although it has no lease."""
        state = self._cluster_state
        down_ms = state.config.timers.down_ms
        majority_since_ms = self._majority_since_ms or 0
        if state.is_unseen(node):
            return majority_since_ms + state.options.dc_deadtime_ms

        # After an outage of the whole network, one node is always the last to return.
        earliest_ms = majority_since_ms + down_ms

        # A daemon that has crashed is restarted at once.
        peer = state.reach.get(node)
        if peer is not None and peer.why in (ReachReason.DIED, ReachReason.REBOOTED):
            earliest_ms = max(earliest_ms, peer.since_ms + down_ms)
        return earliest_ms

    def tick(self, now: Now) -> list[Effect]:
        """Ask the members about the lost nodes whose lease would allow a takeover."""
        state = self._cluster_state
        self._query = None
        self._due_ms = None
        lost = self._list_lost_holders()
        if not state.leading or not lost:
            return []

        self._due_ms = now.ms + RETRY_MS
        records = {}
        for node in lost:
            earliest_ms = self._earliest_takeover_ms(node)
            if now.ms < earliest_ms:
                self._due_ms = min(self._due_ms, earliest_ms)
            elif (record := self._find_lease(node)) is not None:
                records[node] = record
        if not records:
            return []

        message = GrantQuery(state.me, state.term, now.ms, tuple(records))
        self._query = _Query(message, records)
        witness_questions = [AskWitnessAboutLease(now.ms, node) for node in records]
        return [*witness_questions, *self._member_port.multicast(message, now)]

    def _on_witness_answer(self, answer: WitnessGrantAge, now: Now) -> list[Effect]:
        query = self._query
        if query is None or answer.asked_ms != query.message.asked_ms:
            return []
        ages = ((answer.node, answer.age_ms),)
        return self._on_report(WITNESS, GrantReport(query.message, ages), now)

    def _on_report(self, sender: int, report: GrantReport, now: Now) -> list[Effect]:
        # An answer that was measured before this query would hide the grants in between.
        query = self._query
        if query is None or report.query != query.message:
            return []

        effects: list[Effect] = []
        for node, age_ms in report.ages:
            if node in query.records:
                # The answer was measured no later than now, by a clock that may be 1 % fast.
                since_ms = now.ms - age_ms * 99 // 100
                query.silent_since_ms.setdefault(node, {})[sender] = since_ms
                effects += self._conclude(query, node, now)
        return effects

    def _conclude(self, query: _Query, node: int, now: Now) -> list[Effect]:
        """Commit the expiry if the answers so far prove it, or else ask again once they would."""
        record = query.records[node]
        expired_ms = find_expiry_ms(record, query.silent_since_ms[node])
        if expired_ms is None:
            return []

        # All answers must cover one moment, or the node could have renewed from each in turn.
        if expired_ms > query.message.asked_ms:
            self._due_ms = min(self._due_ms or expired_ms, expired_ms + 2)
            return []

        # The node may be back, and have been ordered to start something that no lease covers.
        state = self._cluster_state
        if not state.leading or self._find_lease(node) != record:
            return []

        del query.records[node]
        expired = LeaseExpired(
            node=node,
            boot=record.boot,
            serial=record.serial,
            newest_boot=state.newest_boot(node),
            by=cluster_author(state.name),
            wall_s=now.wall_s,
        )
        return self._proposals.propose(expired, now)

    # --- every member -----------------------------------------------------------------------------

    def _on_query(self, _sender: int, query: GrantQuery, _now: Now) -> list[Effect]:
        return [SendFrame(AskGrantAges(query.asker, query.term, query.asked_ms, query.nodes))]

    def _on_ages(self, answer: GrantAges, now: Now) -> list[Effect]:
        asked = answer.question
        query = GrantQuery(asked.asker, asked.term, asked.asked_ms, asked.nodes)
        return self._member_port.multicast(GrantReport(query, answer.ages), now)


def find_expiry_ms(record: LeaseRecord, silent_since_ms: Mapping[int, int]) -> int | None:
    """Return when the lease runs out if these members stay silent; None if it need not."""
    silent = set[int]()
    for member, since_ms in sorted(silent_since_ms.items(), key=lambda item: item[1]):
        silent.add(member)
        if not record.can_renew_without(silent):
            return since_ms + add_drift_margin(record.duration_ms)
    return None
