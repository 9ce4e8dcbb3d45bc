"""Linearizable replies: those that are true only for the newest committed state.

An example is "nothing to change". Such a reply waits for a Raft read barrier.
"""

from collections.abc import Callable

from pcsx.daemon.effects import Effect
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import NoQuorum, PcsxError
from pcsx.ring.port import Proposed, ReadBarrierResult
from pcsx.values import Now


def when_newest(
    context: RequestContext, callback: Callable[[Now], list[Effect]], now: Now
) -> list[Effect]:
    """Call *callback* once this node has applied all committed entries, or fail with `NoQuorum`."""
    cluster_state = context.member.cluster_state

    def on_barrier(barrier: ReadBarrierResult, later: Now) -> list[Effect]:
        if barrier.refusal or cluster_state.diverged:
            text = barrier.refusal or "this node's state does not match the replicated log"
            return context.fail(NoQuorum(f"cannot determine the latest configuration: {text}"))
        try:
            return callback(later)
        except PcsxError as error:
            return context.fail(error)

    return list(context.member.proposals.after_read_barrier(on_barrier, now))


def unchanged(
    context: RequestContext, answer: dict[str, object], now: Now, *, after_open: bool = False
) -> list[Effect]:
    """Reply with *answer* to a change without effect, once this node is confirmed as the leader.

    A leader that is cut off does not notice at once, and its successor may have changed the
    configuration. *after_open*: the change was compared with pending proposals, so these must be
    committed first.
    """

    def answer_when_current(later: Now) -> list[Effect]:
        return when_newest(context, lambda _: context.ok({**answer, "changed": False}), later)

    def on_proposed(proposed: Proposed, later: Now) -> list[Effect]:
        if not proposed.is_committed:
            return context.fail(NoQuorum(f"the change was not committed: {proposed.refusal}"))
        return answer_when_current(later)

    return (
        []
        if after_open and context.member.proposals.watch_last_proposal(on_proposed)
        else answer_when_current(now)
    )
