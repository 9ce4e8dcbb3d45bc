"""The part of a cleanup that the log does: fencings count no more against the resources."""

from __future__ import annotations

from collections.abc import Callable, Collection

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.state.failure_fencings import CausesForgotten
from pcsx.errors import NoQuorum
from pcsx.ring.port import Proposed
from pcsx.values import Now


def forget_fencings(
    context: RequestContext, ids: Collection[str], then: Callable[[Now], list[Effect]], now: Now
) -> list[Effect]:
    """Call *then* once no fencing counts against the resources *ids* ("": all).

    Without quorum a single fencing keeps counting, and a resource that is kept off is an error.
    """
    cluster_state = context.member.cluster_state
    fencings, names = cluster_state.ledger.failure_fencings, {id.partition(":")[0] for id in ids}
    counted = tuple(id for id in fencings.resources if names & {"", id})
    if not counted or not (cluster_state.quorum.quorate or fencings.kept_off.keys() & set(counted)):
        return then(now)

    def committed(proposed: Proposed, later: Now) -> list[Effect]:
        if not proposed.index:
            return context.fail(NoQuorum(f"nothing was cleaned up: {proposed.refusal}"))
        return then(later)

    def here(member: Member) -> list[Effect]:
        return member.proposals.decide(CausesForgotten(counted), now, committed)

    return context.on_leader(here, now, repeatable=True)
