"""Ends the leases of tickets, and keeps the ticket changes that could not be committed.

Each member times a lease on its monotonic clock, so that a jump of the wall clock does not revoke a
ticket. `cib/state/uncommitted_tickets.py` has the rules for the changes.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from pcsx.cib.state.tickets import Lease, State, lease_of
from pcsx.cib.state.uncommitted_tickets import (
    UNCOMMITTED_TICKETS,
    UncommittedChange,
    changes_in,
    encode_changes,
    expiry,
)
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import (
    LedgerRestored,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import TicketDecided
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.ring.port import Note, Priority, Proposed
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now

CHECK_MS: Final = 1_000
CATCH_UP_MS: Final = 20_000
"""How long a daemon has to learn of the renewals that it missed while it was not running."""


class TicketKeeper(MemberPart):
    """Publishes this member's uncommitted ticket changes. The leader commits those of all."""

    def __init__(
        self,
        cluster_state: ClusterState,
        local: LocalNode,
        own_report: OwnReport,
        proposals: Proposals,
        member_port: MemberPort,
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._own_report = own_report
        self._proposals = proposals
        self._member_port = member_port
        self._lease_ends_ms: dict[Lease, int] = {}
        self._check_ms: int | None = 0
        self._is_committing = False

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the members' changes."""
        return {AttributesChanged: self._on_attributes}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of the news that can change a ticket."""
        return dict.fromkeys((TicketDecided, LedgerRestored, StatusStored), self._on_news)

    @property
    def deadline_ms(self) -> int | None:
        """Return when to check the tickets; None if there are no leases and no changes."""
        return self._check_ms

    def _on_news(self, _news: object, _now: Now) -> list[Effect]:
        if self._cluster_state.ledger.tickets:
            self._check_ms = 0
        return []

    def _on_attributes(self, _sender: int, changed: AttributesChanged, now: Now) -> list[Effect]:
        if UNCOMMITTED_TICKETS not in dict(changed.attributes):
            return []
        self._check_ms = 0
        return self._member_port.control(ReplanNeeded("a ticket changed", anew=True), now)

    def lease_left_ms(self, state: State, now: Now) -> int | None:
        """Return how long a ticket in this *state* is still held; None if it has no lease."""
        lease = lease_of(state)
        if lease is None:
            return None
        if lease not in self._lease_ends_ms:
            left_ms = (lease.expires_s - lease.renewed_s) * 1000
            if not self._cluster_state.is_shown_online(self._cluster_state.me):
                # The log is being replayed, and only the wall clock knows the lease's age.
                left_ms = max(min(left_ms, (lease.expires_s - now.wall_s) * 1000), CATCH_UP_MS)
            self._lease_ends_ms[lease] = now.ms + left_ms
        return max(0, self._lease_ends_ms[lease] - now.ms)

    def publish(self, changes: Iterable[UncommittedChange], now: Now) -> list[Effect]:
        """Add *changes* to this member's, and drop those that are committed or outdated."""
        committed = self._cluster_state.ledger.tickets
        pending = []
        for change in (*changes_in(self._local.attributes), *changes):
            state = committed.get(change.ticket, {})
            if change.applied(state) != state:
                pending.append(change)
        return self._own_report.send({UNCOMMITTED_TICKETS: encode_changes(pending)}, now)

    def tick(self, now: Now) -> list[Effect]:
        """End the leases that have run out, and pass on the uncommitted changes."""
        cluster_state = self._cluster_state
        effects = list[Effect]()
        states = cluster_state.tickets
        changes = cluster_state.uncommitted_tickets

        leases = {lease for state in states.values() if (lease := lease_of(state))}
        self._lease_ends_ms = {
            lease: end_ms for lease, end_ms in self._lease_ends_ms.items() if lease in leases
        }
        self._check_ms = now.ms + CHECK_MS if leases or changes else None

        # Without quorum every member keeps a copy, so that a change outlives its first node.
        own = [] if cluster_state.quorum.quorate else changes
        for name, state in states.items():
            if self.lease_left_ms(state, now) == 0 and cluster_state.in_charge:
                own.append(expiry(name, state))
                effects.append(Note("cib", f"ticket {name} has expired", Priority.WARNING))

        # Publish nothing before the log has been replayed, because any change would look outdated.
        if cluster_state.view is None:
            return effects
        return [*effects, *self.publish(own, now), *self._commit_next(now)]

    def _commit_next(self, now: Now) -> list[Effect]:
        """Propose the changes of one ticket, if this node is the leader."""
        cluster_state = self._cluster_state
        # Wait for all members' statuses. One that has not been heard yet may have a renewal that
        # outdates an expiry.
        is_ready = (
            cluster_state.leading and cluster_state.quorum.quorate and cluster_state.all_heard
        )
        if not is_ready or self._is_committing:
            return []
        for name, state in cluster_state.tickets.items():
            committed = cluster_state.ledger.tickets[name]
            if state != committed:
                put = tuple(sorted(state.items() - committed.items()))
                dropped = tuple(sorted(committed.keys() - state.keys()))
                by = cluster_author(cluster_state.name)
                self._is_committing = True
                fact = TicketDecided(name, put, dropped, forgotten=False, by=by, wall_s=now.wall_s)
                return self._proposals.propose(fact, now, self._on_proposed)
        return []

    def _on_proposed(self, _proposed: Proposed, _now: Now) -> list[Effect]:
        self._is_committing = False
        return []
