"""The part of `resource cleanup` that resets a resource's count of fencings in the log.

A resource whose failures had nodes fenced twice is *kept off* until then; see
`state/failure_fencings.py`.
"""

from collections.abc import Callable, Collection

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.state.failure_fencings import CausesForgotten
from pcsx.errors import NoQuorum
from pcsx.ring.port import Proposed
from pcsx.values import Now


def forget_fencings(
    context: RequestContext, ids: Collection[str], callback: Callable[[Now], list[Effect]], now: Now
) -> list[Effect]:
    """Reset the fencing counts of the resources *ids* ("": all), then call *callback*.

    Without quorum the count cannot be reset. The cleanup then goes ahead after a single fencing,
    and fails for a resource that is kept off.
    """
    cluster_state = context.member.cluster_state
    fencings = cluster_state.ledger.failure_fencings
    names = {id.partition(":")[0] for id in ids}  # without the instance numbers of clones
    counted = tuple(id for id in fencings.resources if "" in names or id in names)
    is_kept_off = any(id in fencings.kept_off for id in counted)
    if not counted or not (cluster_state.quorum.quorate or is_kept_off):
        return callback(now)

    def on_proposed(proposed: Proposed, later: Now) -> list[Effect]:
        if not proposed.is_committed:
            return context.fail(NoQuorum(f"nothing was cleaned up: {proposed.refusal}"))
        return callback(later)

    def serve(member: Member) -> list[Effect]:
        return member.proposals.propose(CausesForgotten(counted), now, on_proposed)

    return context.on_leader(serve, now, repeatable=True)
