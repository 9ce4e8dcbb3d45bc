"""Works out by when the resources on this member and on remote nodes must stop.

The deadlines come from tickets and from `no-quorum-policy`. Each node enforces its own
(`executor/own_stops.py`), so a remote node keeps to them after it has lost all contact.
"""

from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import Final

from pcsx.cib.resources import required_stops
from pcsx.cib.resources.left_alone import configured_ids, nodes_left_alone
from pcsx.cib.resources.stop_time import stop_rules_of
from pcsx.cib.state import tickets
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.executor.own_stops import CHECK_MS, OwnStops, StopDeadline
from pcsx.daemon.member.ticket_keeper import TicketKeeper
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import CibApplied, MemberPart, NewsHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.port import Quorum
from pcsx.values import Now

QUORUM_WAIT_MS: Final = 10_000
"""How long quorum is missing before remote nodes stop. The other nodes may just be starting."""
_STOPPING_TASKS: Final = ("stop", "demote", "notify")


class StopDeadlines(MemberPart):
    """Computes the deadlines, and enforces those of this member."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ticket_keeper: TicketKeeper,
        local: LocalNode,
        member_port: MemberPort,
    ) -> None:
        self._cluster_state = cluster_state
        self._ticket_keeper = ticket_keeper
        self._member_port = member_port
        self._own_stops = OwnStops(local, lambda: stop_rules_of(cluster_state.effective_cib))
        self._no_quorum_since_ms: int | None = None
        self._check_ms: int | None = None
        self._read_configuration()

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of a change of quorum."""
        return {CibApplied: self._on_configuration, Quorum: self._on_quorum}

    def _on_configuration(self, _news: CibApplied, _now: Now) -> list[Effect]:
        self._read_configuration()
        return []

    def _read_configuration(self) -> None:
        cib = self._cluster_state.ledger.replica.cib
        self._tickets = sorted(tickets.dependents_of(cib))
        self._without_ticket = cache(partial(required_stops.without_ticket, cib))
        self._without_quorum = cache(partial(required_stops.without_quorum, cib))
        if self._tickets and self._check_ms is None:
            self._check_ms = 0

    def _on_quorum(self, quorum: Quorum, now: Now) -> list[Effect]:
        if quorum.quorate:
            self._no_quorum_since_ms = None
        elif self._no_quorum_since_ms is None:
            self._no_quorum_since_ms = now.ms
        return []

    @property
    def deadline_ms(self) -> int | None:
        """Return when to check this member's resources; None if none needs a ticket."""
        return self._check_ms

    def tick(self, now: Now) -> list[Effect]:
        """Stop the resources here that are overdue."""
        state = self._cluster_state
        # A daemon that is catching up with the log may not have seen the newest grant.
        is_current = state.is_shown_online(state.me) and not (state.awaits_leader or state.diverged)
        self._own_stops.set_deadlines(self.for_node(state.me, now) if is_current else (), now.ms)
        stops = self._own_stops.tick(now)
        next_ms = self._own_stops.deadline_ms or now.ms + CHECK_MS
        self._check_ms = next_ms if self._tickets else None
        return self._member_port.apply_local_effects(stops, now)

    def for_node(self, id: int, now: Now) -> list[StopDeadline]:
        """Return the deadlines for the node *id*, which is this member or a remote node."""
        state = self._cluster_state
        deadlines = list(self._ticket_deadlines(now))
        if id != state.me and self._no_quorum_since_ms is not None:
            left_ms = max(0, self._no_quorum_since_ms + QUORUM_WAIT_MS - now.ms)
            resources = self._without_quorum(state.no_quorum_policy)
            deadlines.append(StopDeadline(left_ms, "the cluster has no quorum", resources))
        if not deadlines:
            return []
        # The maintenance of a member extends to the remote nodes that it is connected to.
        names = (state.name_of(id), state.name_of(state.attended.get(id, id)))
        return [] if nodes_left_alone(state.effective_cib, names) else deadlines

    def _ticket_deadlines(self, now: Now) -> Iterator[StopDeadline]:
        for name in self._tickets:
            state = self._cluster_state.tickets.get(name, {})
            is_granted = tickets.is_granted(state)
            left_ms = self._ticket_keeper.lease_left_ms(state, now) if is_granted else 0
            if left_ms is not None:
                yield self._ticket_deadline(name, left_ms, now, is_standby=False)
            # With quorum, a standby can wait for the DC: no other site has the ticket yet.
            if is_granted and tickets.is_standby(state) and not self._cluster_state.quorum.quorate:
                yield self._ticket_deadline(name, 0, now, is_standby=True)

    def _ticket_deadline(
        self, name: str, left_ms: int, now: Now, *, is_standby: bool
    ) -> StopDeadline:
        resources = self._without_ticket(name, is_standby=is_standby)
        nodes = self._cluster_state.node_table.nodes
        affected = resources.stopped + resources.demoted
        # While the DC is stopping them, a node must not stop what a slow stop elsewhere needs.
        for sent in self._cluster_state.open_orders.orders:
            is_running = sent.node in nodes and nodes[sent.node].is_shown
            is_stop = is_running and sent.order.task in _STOPPING_TASKS
            if is_stop and not configured_ids(sent.order.resource).isdisjoint(affected):
                left_ms = max(left_ms, sent.until_ms - now.ms)
        why = f"the ticket {name} is {'in standby' if is_standby else 'revoked or has expired'}"
        return StopDeadline(left_ms, why, resources)
