"""The request to commit a change of the configuration."""

from functools import partial

from pcsx.cib.changes.replica import Change, ChangeCommitted, Proposal
from pcsx.cib.document import Cib, Version
from pcsx.cib.security.change_rights import require_patch
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.checked_change import when_checked
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.dry_run import after_dry_run, needs_dry_run
from pcsx.daemon.requests.newest import unchanged
from pcsx.daemon.state.change_size import check_size
from pcsx.daemon.state.ledger import CibChange, encode
from pcsx.daemon.state.timers import deadline_after_s
from pcsx.errors import Conflict, NoQuorum, PcsxError
from pcsx.protocol import (
    Commit,
)
from pcsx.ring.port import Proposed
from pcsx.values import Now


def commit(context: RequestContext, request: Commit, now: Now) -> list[Effect]:
    """Check the change and propose it to the log. Reply when this node has applied it."""

    def pass_to_leader(later: Now) -> list[Effect]:
        return context.on_leader(
            lambda leader: _LeaderCommit(context, request, leader).validate(later),
            later,
            straight=True,
            repeatable=True,
            lookup="pcsx history",
        )

    # The node that received a forwarded request has made the next checks.
    if context.was_forwarded:
        return pass_to_leader(now)

    patch = request.patch.encode()
    check_size(patch)
    if context.subject.node is None:
        return pass_to_leader(now)

    # A remote node may change only what concerns itself.
    check = partial(require_patch, context.member.ledger.replica.cib, patch, context.subject)
    return context.with_rights(check, lambda _, later: pass_to_leader(later), now)


class _LeaderCommit:
    """The steps of one commit on the leader: validation, a dry run if needed, and the proposal.

    A valid change is *pending* in the replica, and later changes build on it. So each path that
    does not commit it must call `forget_pending`.
    """

    def __init__(self, context: RequestContext, request: Commit, leader: Member) -> None:
        self._context = context
        self._request = request
        self._leader = leader
        self._has_passed_dry_run = False

    def validate(self, now: Now) -> list[Effect]:
        """Check the user's rights and the patch, and then go on with `_on_validated`."""
        try:
            return when_checked(self._context, self._build_proposal(now), self._on_validated, now)
        except Conflict as conflict:
            # If a rival change is still pending, report the conflict only once that is decided. A
            # client that retried earlier would conflict again.
            if self._leader.ledger.replica.pending:
                fail = partial(self._context.fail, conflict)
                is_deferred = self._leader.proposals.watch_last_proposal(lambda *_: fail())
                if is_deferred:
                    return []
            raise

    def _build_proposal(self, now: Now) -> Proposal:
        request = self._request
        subject = self._context.subject
        receiver = self._context.origin or self._leader.cluster_state.name
        return Proposal(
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
            origin=subject.node.name if subject.node else receiver,
        )

    def _on_validated(self, old: Cib, change: Change | ChangeCommitted, now: Now) -> list[Effect]:
        replica = self._leader.ledger.replica
        if isinstance(change, ChangeCommitted):
            return self._reply_without_proposal(change, now)

        confirm_ms = self._request.confirm_ms
        until_s = deadline_after_s(confirm_ms, now) if confirm_ms else 0
        entry = encode(CibChange(change.to_bytes(), until_s))
        try:
            check_size(entry)
        except PcsxError:
            replica.forget_pending(change)
            raise

        new = replica.tip
        if not self._has_passed_dry_run and needs_dry_run(self._context, old, new):
            replica.forget_pending(change)
            return after_dry_run(self._context, old, new, self._on_dry_run_passed, now)

        on_proposed = partial(self._on_proposed, change)
        awaited = self._context.was_forwarded
        return list(self._leader.proposals.propose(entry, now, on_proposed, awaited=awaited))

    def _reply_without_proposal(self, known: ChangeCommitted, now: Now) -> list[Effect]:
        """Reply to a request that changes nothing, or that repeats one which has been committed."""
        reply = _build_reply(known.version, known.digest, changed=known.changed)
        if known.changed:
            return self._context.ok(reply)
        has_pending = self._leader.ledger.replica.pending > 0
        return unchanged(self._context, reply, now, after_open=has_pending)

    def _on_dry_run_passed(self, now: Now) -> list[Effect]:
        # Other changes may have been committed in the meantime.
        self._has_passed_dry_run = True
        return self.validate(now)

    def _on_proposed(self, change: Change, proposed: Proposed, _now: Now) -> list[Effect]:
        if not proposed.is_committed:
            self._leader.ledger.replica.forget_pending(change)
            return self._context.fail(NoQuorum(f"the change was not committed: {proposed.refusal}"))
        return self._context.ok(_build_reply(change.version, change.digest, changed=True))


def _build_reply(version: Version, digest: str, *, changed: bool) -> dict[str, object]:
    return {"version": str(version), "digest": digest, "changed": changed}
