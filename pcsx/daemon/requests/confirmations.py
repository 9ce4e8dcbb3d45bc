"""Requests about changes that the cluster undoes unless somebody keeps them.

A user confirms an *unconfirmed* change before its deadline. A *temporary* change belongs to a
running command, which renews its lease. The ledger calls both kinds `trials`.
"""

from functools import partial

from pcsx.cib.security.subject import Subject
from pcsx.daemon.changes.unconfirmed_changes import is_temporary
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.rights import WRITE, require_right
from pcsx.daemon.routing.leader_requests import LeaderRequest
from pcsx.daemon.state.ledger import ChangeConfirmed, DeadlineMoved, Ledger
from pcsx.daemon.state.timers import deadline_after_s
from pcsx.errors import Failed, FailureCause, NoQuorum, NotAuthorised
from pcsx.protocol import (
    Confirm,
    MoveDeadline,
    RenewLease,
)
from pcsx.ring.port import Proposed
from pcsx.values import Now


def confirm(context: RequestContext, request: Confirm, now: Now) -> list[Effect]:
    """Confirm an unconfirmed change (or all of them), so that it stays."""

    def serve(leader: Member, may_confirm_any: bool, later: Now) -> list[Effect]:
        names = _choose_changes(leader.ledger, request.change)
        if not may_confirm_any:
            names = [name for name in names if _is_author(context.subject, leader.ledger, name)]
        if not names:
            raise NotAuthorised(context.subject.name, "confirm another user's change")
        return _propose_confirmations(context, leader, names, later)

    def pass_to_leader(may_confirm_any: bool, later: Now) -> list[Effect]:
        return context.on_leader(
            lambda leader: serve(leader, may_confirm_any, later), later, lookup="pcsx history"
        )

    return context.with_rights(partial(_may_write_everything, context), pass_to_leader, now)


def _choose_changes(ledger: Ledger, name: str) -> list[str]:
    """Return the change *name*, or without a name all that wait for a user; never none."""
    if name:
        _require_unconfirmed(ledger, name)
        return [name]

    # Keeping a command's temporary change could leave a service stopped for good.
    waiting = [name for name in sorted(ledger.trials) if not is_temporary(ledger, name)]
    if not waiting:
        raise Failed("no change is waiting for confirmation", cause=FailureCause.NOTHING_TO_CONFIRM)
    return waiting


def _require_unconfirmed(ledger: Ledger, name: str) -> None:
    if name not in ledger.trials:
        text = f"change {name} is not waiting for confirmation"
        raise Failed(text, cause=FailureCause.NOTHING_TO_CONFIRM)


def _propose_confirmations(
    context: RequestContext, leader: Member, names: list[str], now: Now
) -> list[Effect]:
    """Confirm each change, and reply once all confirmations are committed."""
    pending = set(names)

    def on_proposed(name: str, proposed: Proposed, _now: Now) -> list[Effect]:
        pending.discard(name)
        if not proposed.is_committed:
            return context.fail(NoQuorum(f"the change was not confirmed: {proposed.refusal}"))
        return [] if pending else context.ok({"kept": names})

    effects: list[Effect] = []
    for name in names:
        fact = ChangeConfirmed(name, f"confirmed by {context.user}")
        effects += leader.proposals.propose(fact, now, partial(on_proposed, name))
    return effects


def move_deadline(context: RequestContext, request: MoveDeadline, now: Now) -> list[Effect]:
    """Give an unconfirmed change a new deadline. This needs the same rights as confirming it."""

    def on_proposed(proposed: Proposed, _now: Now) -> list[Effect]:
        if not proposed.is_committed:
            return context.fail(NoQuorum(f"the timer was not changed: {proposed.refusal}"))
        return context.ok({})

    def serve(leader: Member, may_move_any: bool, later: Now) -> list[Effect]:
        _require_unconfirmed(leader.ledger, request.change)
        if not (may_move_any or _is_author(context.subject, leader.ledger, request.change)):
            raise NotAuthorised(context.subject.name, "change the timer of another user's change")

        fact = DeadlineMoved(request.change, deadline_after_s(request.confirm_ms, later))
        return leader.proposals.propose(fact, later, on_proposed)

    def pass_to_leader(may_move_any: bool, later: Now) -> list[Effect]:
        return context.on_leader(
            lambda leader: serve(leader, may_move_any, later), later, repeatable=True
        )

    return context.with_rights(partial(_may_write_everything, context), pass_to_leader, now)


def renew(context: RequestContext, request: RenewLease, now: Now) -> list[Effect]:
    """Renew the lease of a command's temporary changes, here and on the leader.

    The reply does not wait for the leader. A new leader starts all leases afresh.
    """
    member = context.member
    member.timed_undo.renew(request.client, context.user, max(request.extra_ms, 0), now)
    if context.was_forwarded or member.cluster_state.leading:
        return context.ok({})
    forwarded = LeaderRequest(request, context.subject.to_text(), lambda *_: [])
    return [*member.forwards.to_leader.ask(forwarded, now), *context.ok({})]


def _may_write_everything(context: RequestContext) -> bool:
    """Return whether the user has the right that acting on other users' changes needs."""
    cib = context.member.ledger.replica.cib
    document = context.member.cluster_state.document
    try:
        require_right(cib, document, WRITE, context.request.do, context.subject)
    except NotAuthorised:
        return False
    return True


def _is_author(subject: Subject, ledger: Ledger, name: str) -> bool:
    """Return whether *subject* made the change *name*."""
    try:
        change = ledger.history.find(name).change
    except Failed:
        return False
    # A remote node can claim to be any user, so the change must also come from that node.
    is_same_node = subject.node is None or change.origin == subject.node.name
    return change.user == subject.user and is_same_node
