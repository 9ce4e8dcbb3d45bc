"""Requests about the configuration: read it, change it, and wait until the cluster is idle.

`context.on_leader(serve, ...)` calls `serve` on the leader, forwarding the request if needed. A
*trial* in the ledger is a change that is undone unless it is confirmed in time. A *temporary* one
belongs to a running command, which renews its lease. `after_trial` is unrelated to both: it is the
scheduler's *dry run* on a change before that is committed.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from pcsx.cib.changes.past_secrets import PastSecrets
from pcsx.cib.changes.replica import Change, ChangeCommitted, Proposal
from pcsx.cib.document import Cib, Version
from pcsx.cib.security.access import is_limited, may_write_everything
from pcsx.cib.security.change_rights import require_patch
from pcsx.cib.security.subject import Subject
from pcsx.common.status_model import DaemonFacts
from pcsx.daemon.border import reading_input
from pcsx.daemon.changes.unconfirmed_changes import is_temporary, temporary_changes
from pcsx.daemon.effects import ComputeStatus, Effect
from pcsx.daemon.events import StatusComputed
from pcsx.daemon.member.idle_waiters import IdleWaiter
from pcsx.daemon.member.member import Member
from pcsx.daemon.readiness.readiness_facts import readiness_facts
from pcsx.daemon.requests.checked_change import when_checked
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.newest import unchanged, when_newest
from pcsx.daemon.requests.trial_plan import after_trial, must_try
from pcsx.daemon.rights import WRITE, require_right
from pcsx.daemon.routing.leader_requests import LeaderRequest
from pcsx.daemon.state.change_size import check_size
from pcsx.daemon.state.ledger import ChangeConfirmed, CibChange, DeadlineMoved, Ledger, encode
from pcsx.daemon.status.answers import cluster_of, idle_reply, nodes_of
from pcsx.errors import Conflict, Failed, FailureCause, NoQuorum, NotAuthorised, PcsxError
from pcsx.protocol import (
    Changes,
    Commit,
    Confirm,
    GetCib,
    GetState,
    GetStatus,
    MoveDeadline,
    NextChange,
    RenewLease,
    WaitIdle,
)
from pcsx.readiness.redaction import without_details
from pcsx.replies import ChangesReply
from pcsx.ring.port import Proposed
from pcsx.values import Now

SETTLE_MS = 150
"""Time in ms for a client's own changes to reach the DC before its wait can end."""


def status(context: RequestContext, _request: GetStatus, now: Now) -> list[Effect]:
    """Reply with the cluster, the nodes and the whole CIB, as this node knows them."""

    def answer(document: Cib, _: Now) -> list[Effect]:
        return context.report(
            lambda: {**_visible_state(context, document), "cib": document.packed().decode()}
        )

    return context.with_readable(context.member.cluster_state.document, answer, now)


def state(context: RequestContext, request: GetState, now: Now) -> list[Effect]:
    """Reply with the cluster's state, which a worker computes; empty while the scheduler runs."""
    if context.member.controller.is_planning:
        return context.ok({})

    def on_computed(computed: StatusComputed, _: Now) -> list[Effect]:
        return context.ok(computed.state or {})

    def compute(document: Cib, later: Now) -> list[Effect]:
        with reading_input():
            live = _visible_state(context, document)
        job = context.life_cycle.owners.number(on_computed)
        return [ComputeStatus(job, document, live, later.wall, request.hide_inactive)]

    return context.with_readable(context.member.cluster_state.document, compute, now)


def next_change(context: RequestContext, request: NextChange, now: Now) -> list[Effect]:
    """Reply when the state has changed."""
    changes = context.member.idle_waiters.changes
    if not request.fresh:
        return changes.add(context.answer, request.revision, request.timeout_ms, now)

    def answer(reply: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
        return context.answer(reply | {"fresh": True} if isinstance(reply, dict) else reply, last)

    wait = partial(changes.add, answer, request.revision, request.timeout_ms)
    return when_newest(context, wait, now)


def _visible_state(context: RequestContext, readable: Cib) -> DaemonFacts:
    """Return the state of the cluster and its nodes, for a user who may read *readable*."""
    member = context.member
    cluster_state = member.cluster_state
    cluster = cluster_of(
        cluster_state,
        member.controller,
        devices=member.fences.fencer.known.devices,
        version=context.life_cycle.own.me.version,
    )
    if context.subject.node is not None:
        cluster["me"] = context.subject.node.name
    cluster["rest"] = idle_reply(cluster_state, member.controller, rested=member.controller.at_rest)

    facts = readiness_facts(cluster_state, member.fences.fencer.known, member.takeover)
    nodes = nodes_of(cluster_state)

    if is_limited(cluster_state.ledger.replica.cib, context.subject):
        ids = readable.tree.iterfind("configuration/resources//*[@id]")
        for fault in cluster["alert_faults"]:
            fault["reason"] = "only an administrator can see the reason"
        readable_ids = {element.get("id", "") for element in ids}
        facts = without_details(facts, readable_ids)
        cluster["job_records"] = {
            id: record for id, record in cluster["job_records"].items() if id in readable_ids
        }
        for node in nodes:
            node["agent_health"] = {
                id: line for id, line in node["agent_health"].items() if id in readable_ids
            }
            node["health_fields"] = {
                id: fields for id, fields in node["health_fields"].items() if id in readable_ids
            }

    return {"cluster": cluster, "nodes": nodes, "reserve_facts": facts}


def cib(context: RequestContext, request: GetCib, now: Now) -> list[Effect]:
    """Reply with the CIB as XML, marked `behind` if it may be older than one shown before.

    That is the case on a node that has had no contact with a leader since it started. A node that
    lost its log has no CIB to show.
    """
    cluster_state = context.member.cluster_state
    ring = context.member.ring
    if not ring.log.caught_up and ring.log.status(now).role == "amnesiac":
        text = (
            "this node has not caught up yet: it lost its copy of the replicated log, and is "
            "fetching a new one from the other nodes"
        )
        raise Failed(text, "Try again in a moment, or run the command on another node.")

    def full_cib() -> Cib:
        if request.bare:
            return cluster_state.ledger.replica.cib
        return cluster_state.document(as_committed=True)

    def read(later: Now) -> list[Effect]:
        mark = {} if ring.log.caught_up else {"behind": True}

        def answer(document: Cib, _: Now) -> list[Effect]:
            return context.report(lambda: {"cib": document.to_bytes().decode(), **mark})

        return context.with_readable(full_cib, answer, later)

    return when_newest(context, read, now) if request.fresh else read(now)


def commit(context: RequestContext, request: Commit, now: Now) -> list[Effect]:
    """Check the change and propose it to the log. Reply when this node has applied it."""
    # A forwarded request was already checked by the node that received it.
    if not context.was_forwarded:
        check_size(request.patch.encode())
        if context.subject.node is not None:
            cib = context.member.ledger.replica.cib
            check = partial(require_patch, cib, request.patch.encode(), context.subject)
            return context.with_rights(
                check, lambda _, later: _commit(context, request, later), now
            )
    return _commit(context, request, now)


def _commit(context: RequestContext, request: Commit, now: Now) -> list[Effect]:
    """On the leader, validate the change, do a dry run if it needs one, and propose it.

    `when_checked` checks the rights and the patch. It yields a `ChangeCommitted` if there is
    nothing to log, or else a `Change`, which is then *pending* in the replica: later changes build
    on it (`replica.tip`). So each path that does not commit it must call `forget_pending`.
    """
    subject = context.subject

    def propose(member: Member, now: Now, *, is_dry_run_done: bool) -> list[Effect]:
        proposal = Proposal(
            base=Version(*request.base),
            base_digest=request.base_digest,
            patch=request.patch.encode(),
            user=subject.user,
            command=request.command,
            wall=now.wall.isoformat(timespec="seconds"),
            client_id=request.client,
            seq=request.seq,
            force=request.force,
            exact=request.exact,
            groups=subject.groups,
            origin=subject.node.name
            if subject.node
            else context.origin or member.cluster_state.name,
        )

        try:
            then = partial(on_validated, member, is_dry_run_done)
            return when_checked(context, proposal, then, now)
        except Conflict as conflict:
            # If a rival change is still pending, report the conflict only once that is decided. A
            # client that retried earlier would conflict again.
            if member.ledger.replica.pending:
                fail = partial(context.fail, conflict)
                is_deferred = member.proposals.watch_last_proposal(lambda *_: fail())
                if is_deferred:
                    return []
            raise

    def on_validated(
        member: Member,
        is_dry_run_done: bool,
        old: Cib,
        validated: Change | ChangeCommitted,
        now: Now,
    ) -> list[Effect]:
        replica = member.ledger.replica
        if isinstance(validated, ChangeCommitted):
            result = _commit_answer(validated.version, validated.digest, changed=validated.changed)
            if validated.changed:
                return context.ok(result)
            return unchanged(context, result, now, after_open=replica.pending > 0)

        change: Change = validated
        until_s = _deadline_s(request.confirm_ms, now) if request.confirm_ms else 0
        entry = encode(CibChange(change.to_bytes(), until_s))
        try:
            check_size(entry)
        except PcsxError:
            replica.forget_pending(change)
            raise

        # Run the scheduler on the new configuration first, and then validate the change again.
        if not is_dry_run_done and must_try(context, old, new := replica.tip):
            replica.forget_pending(change)
            return after_trial(
                context, old, new, partial(propose, member, is_dry_run_done=True), now
            )

        def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
            if not proposed.is_committed:
                replica.forget_pending(change)
                return context.fail(NoQuorum(f"the change was not committed: {proposed.refusal}"))
            return context.ok(_commit_answer(change.version, change.digest, changed=True))

        return list(
            member.proposals.propose(entry, now, on_proposed, awaited=context.was_forwarded)
        )

    serve = partial(propose, now=now, is_dry_run_done=False)
    return context.on_leader(serve, now, straight=True, repeatable=True, lookup="pcsx history")


def confirm(context: RequestContext, request: Confirm, now: Now) -> list[Effect]:
    """Confirm an unconfirmed change (or all of them), so that it stays.

    Users may confirm their own changes. Those of others need the right to write everything.
    """
    may_write = partial(_may_write_everything, context)
    return context.with_rights(may_write, partial(_confirm, context, request), now)


def _may_write_everything(context: RequestContext) -> bool:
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


def _nothing_to_confirm(beginning: str) -> Failed:
    return Failed(f"{beginning} waiting for confirmation", cause=FailureCause.NOTHING_TO_CONFIRM)


def _confirm(
    context: RequestContext, request: Confirm, can_confirm_any: bool, now: Now
) -> list[Effect]:
    def serve(member: Member) -> list[Effect]:
        trials = member.ledger.trials
        if request.change and request.change not in trials:
            raise _nothing_to_confirm(f"change {request.change} is not")

        # Keeping a command's temporary change could leave a service stopped for good.
        waiting = [name for name in sorted(trials) if not is_temporary(member.ledger, name)]
        names = [request.change] if request.change else waiting
        if not names:
            raise _nothing_to_confirm("no change is")
        if not can_confirm_any:
            names = [name for name in names if _is_author(context.subject, member.ledger, name)]
        if not names:
            raise NotAuthorised(context.subject.name, "confirm another user's change")

        pending = set(names)
        effects: list[Effect] = []
        for name in names:

            def on_proposed(proposed: Proposed, _: Now, name: str = name) -> list[Effect]:
                pending.discard(name)
                if not proposed.is_committed:
                    return context.fail(
                        NoQuorum(f"the change was not confirmed: {proposed.refusal}")
                    )
                return [] if pending else context.ok({"kept": names})

            effects += member.proposals.propose(
                ChangeConfirmed(name, f"confirmed by {context.user}"), now, on_proposed
            )
        return effects

    return context.on_leader(serve, now, lookup="pcsx history")


def move_deadline(context: RequestContext, request: MoveDeadline, now: Now) -> list[Effect]:
    """Give an unconfirmed change a new deadline. This needs the same rights as confirming it."""

    def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
        if not proposed.is_committed:
            return context.fail(NoQuorum(f"the timer was not changed: {proposed.refusal}"))
        return context.ok({})

    def serve(may_write: bool, later: Now, member: Member) -> list[Effect]:
        if request.change not in member.ledger.trials:
            raise _nothing_to_confirm(f"change {request.change} is not")
        if not (may_write or _is_author(context.subject, member.ledger, request.change)):
            raise NotAuthorised(context.subject.name, "change the timer of another user's change")
        fact = DeadlineMoved(request.change, _deadline_s(request.confirm_ms, later))
        return member.proposals.propose(fact, later, on_proposed)

    def on_checked(may_write: bool, later: Now) -> list[Effect]:
        return context.on_leader(partial(serve, may_write, later), later, repeatable=True)

    return context.with_rights(partial(_may_write_everything, context), on_checked, now)


def _deadline_s(after_ms: int, now: Now) -> int:
    return int(now.wall.timestamp() + max(after_ms, 0) / 1000 + 0.999)  # rounded up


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


def changes(context: RequestContext, _request: Changes, _now: Now) -> list[Effect]:
    """Reply with the recorded changes, the oldest first, and the unconfirmed ones."""
    read = partial(_list_changes, context)
    if not is_limited(context.member.ledger.replica.cib, context.subject):
        return context.report(read)
    # Filtering thousands of patches would hold up the event loop.
    return context.in_child(read, lambda reply, _: context.ok(reply))


def _list_changes(context: RequestContext) -> ChangesReply:
    ledger = context.member.ledger
    present = ledger.replica.cib
    recorded = [record.change for record in reversed(ledger.history.newest())]
    if not may_write_everything(present, context.subject):
        past = PastSecrets(present, context.subject, context.private_parameters)
        recorded = past.withhold_from_changes(recorded)

    texts = [change.to_bytes().decode() for change in recorded]
    waiting = sorted(name for name in ledger.trials if not is_temporary(ledger, name))
    trials = {name: ledger.trials[name] for name in waiting}
    return {"changes": texts, "trials": trials, "temporary": temporary_changes(ledger)}


def _commit_answer(version: Version, digest: str, *, changed: bool) -> dict[str, object]:
    return {"version": str(version), "digest": digest, "changed": changed}


def wait(context: RequestContext, request: WaitIdle, now: Now) -> list[Effect]:
    """Report progress until the cluster is idle or the timeout expires."""

    def serve(member: Member) -> list[Effect]:
        until_ms = now.ms + request.timeout_ms
        settled_ms = now.ms + SETTLE_MS
        member.idle_waiters.add(IdleWaiter(context.answer, until_ms, settled_ms))
        return []

    # This node still expects quorum, so the cluster is not idle, whatever the DC says.
    if now.ms < context.member.leader_wait.quorum_expected_ms:
        return serve(context.member)
    return context.on_leader(serve, now, dc=True, repeatable=True)
