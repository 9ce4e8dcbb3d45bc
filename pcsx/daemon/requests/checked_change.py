"""Validates a configuration change on the leader, including the author's permissions.

A user's XPath can be arbitrarily slow, so a check that needs one runs in a child process.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from pcsx.cib.changes.replica import Change, ChangeCommitted, Proposal
from pcsx.cib.document import Cib
from pcsx.cib.security.access import uses_xpath
from pcsx.cib.validation.acl_checks import check_permissions
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import NotLeading
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import Failed
from pcsx.values import Now

TRIES_MAX: Final = 200
"""Maximum checks of one change. A check is repeated if another change was accepted meanwhile."""


def when_checked(
    context: RequestContext,
    proposal: Proposal,
    callback: Callable[[Cib, Change | ChangeCommitted, Now], list[Effect]],
    now: Now,
    tries: int = 1,
) -> list[Effect]:
    """Validate *proposal*, then call *callback* with the previous CIB and the result.

    The result is a new `Change`, or `ChangeCommitted` if there is nothing left to commit.
    """
    member = context.member
    subject = context.subject
    old = member.ledger.replica.tip
    if not (uses_xpath(old, subject) or b"xpath" in proposal.patch):
        with reading_input():  # `judge` changes the replica only in its last step
            result = member.ledger.replica.judge(proposal, subject.node)
        return callback(old, result, now)

    def on_checked(result: Change | ChangeCommitted, later: Now) -> list[Effect]:
        replica = member.ledger.replica
        if not member.cluster_state.leading:
            raise NotLeading(f"{member.cluster_state.name} is no longer the leader")
        # The result is valid only for the configuration and ACLs that the child saw.
        if replica.tip is not old:
            if tries >= TRIES_MAX:
                text = (
                    "the configuration is changing faster than permissions can be checked; "
                    "nothing was saved"
                )
                raise Failed(text, "Try again in a moment.")
            return when_checked(context, proposal, callback, later, tries + 1)
        if isinstance(result, Change):
            replica.accept(result)
        return callback(old, result, later)

    # The child judges a copy, so `on_checked` has to pass the result to the real replica.
    copy = member.ledger.replica.copy(lambda before, new, *_: check_permissions(new, before))
    return context.in_child(partial(copy.judge, proposal, subject.node), on_checked)
