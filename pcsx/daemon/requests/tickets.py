"""Requests about geo-cluster tickets, whose state is in the replicated log.

As in Pacemaker, a ticket allows the resources that depend on it to run at one site. Its state is a
set of attributes, such as `granted=true`. This cluster cannot know whether another site holds the
ticket. The user or a ticket manager such as booth must make sure that only one does.

A revocation, a standby or a renewal that cannot be committed still takes effect in this partition
(`cib/state/uncommitted_tickets.py`).
"""

from collections.abc import Mapping
from dataclasses import replace

from pcsx.cib.state.tickets import TicketChange, with_renewal_time
from pcsx.cib.state.uncommitted_tickets import UncommittedChange, without_commit
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.ports.member import ReplyCallback
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.newest import unchanged
from pcsx.daemon.state.ledger import TicketDecided
from pcsx.errors import NoQuorum, PcsxError, Refused
from pcsx.protocol import TicketSet
from pcsx.ring.port import Proposed
from pcsx.values import Now


def change(context: RequestContext, request: TicketSet, now: Now) -> list[Effect]:
    """Change the state of a ticket. Reply when this node has applied the change.

    The request sets attributes (`put`), deletes some (`dropped`), or deletes the whole state
    (`forgotten`). The reply has the new attributes as `state`, or None if it has no state. If the
    change applies only to this partition so far, the reply also has `uncommitted`.
    """
    ticket_change = TicketChange(request.ticket, request.put, request.dropped, request.forgotten)
    if findings := ticket_change.findings():
        raise Refused(findings)
    if not context.was_forwarded:
        # This is the ticket manager's node, so `expires` and the renewal time are by one clock.
        committed = context.member.ledger.tickets.get(request.ticket, {})
        ticket_change = with_renewal_time(ticket_change, committed, now.wall_s)
        context.request = replace(request, put=ticket_change.put, dropped=ticket_change.dropped)
        if fallback := without_commit(ticket_change, committed, now.wall_s):
            context.answer = _with_fallback(context, fallback)

    def serve(member: Member) -> list[Effect]:
        current = member.ledger.tickets.get(ticket_change.ticket)
        wall_s = now.wall_s
        state = ticket_change.applied(current, wall_s)
        if state == current:
            # Nothing to commit. `unchanged` replies once it is sure that this node still leads.
            return unchanged(context, {"state": state}, now)

        def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
            if not proposed.is_committed:
                return context.fail(NoQuorum(f"the ticket was not changed: {proposed.refusal}"))
            return context.ok({"changed": True, "state": state})

        # The log entry holds the change, not the resulting state.
        fact = TicketDecided(
            ticket=ticket_change.ticket,
            put=ticket_change.put,
            dropped=ticket_change.dropped,
            forgotten=ticket_change.forgotten,
            by=context.user,
            wall_s=wall_s,
        )
        return list(member.proposals.propose(fact, now, on_proposed))

    return context.on_leader(serve, now)


def _with_fallback(context: RequestContext, fallback: UncommittedChange) -> ReplyCallback:
    """Return a reply callback that applies *fallback* if the change cannot be committed."""
    member = context.member
    answer = context.answer

    def on_reply(reply: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
        if not isinstance(reply, NoQuorum) or member.gone or member.shutdown.leaving:
            return answer(reply, last)
        before = member.cluster_state.tickets.get(fallback.ticket, {})
        state = fallback.applied(before)
        return [
            *member.ticket_keeper.publish((fallback,), context.life_cycle.now),
            *answer({"changed": state != before, "state": dict(state), "uncommitted": True}, True),
        ]

    return on_reply
