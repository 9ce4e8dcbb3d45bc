"""The request with which an administrator releases a claim of the ownership record."""

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ownership import Claim
from pcsx.errors import Failed, Finding, NoQuorum, Refused
from pcsx.protocol import ConfirmStopped
from pcsx.ring.port import Note, Priority
from pcsx.values import Now


def confirm_stopped(context: RequestContext, request: ConfirmStopped, now: Now) -> list[Effect]:
    """Release the claims of one resource on one node, on an administrator's word."""
    resource = request.resource
    node = request.node

    def serve(member: Member) -> list[Effect]:
        interlock = member.controller.runs.interlock
        if interlock is None:
            raise NoQuorum("the request was not recorded, because the cluster has no DC yet")

        state = member.cluster_state
        claims = [claim for claim in interlock.claims() if _is_meant(claim, request, state)]
        if not claims:
            raise Failed(
                f"the cluster is not waiting for {resource} to stop on {node}",
                f"To see what {resource} is waiting for, run: pcsx why {resource}",
            )

        # A node that has replaced a removed one of the same name may run the resource rightly.
        claims = [claim for claim in claims if not interlock.is_contradicted(claim)]
        if not claims:
            text = f"{node} reports that {resource} is running or starting there"
            hint = f"Stop it, and then run: pcsx resource refresh {resource}"
            raise Refused([Finding.error("is-up", resource, text, hint=hint)])

        # A start that follows from this commits the release together with its own claim.
        interlock.release(claims)
        why = f"{context.user} confirmed that {resource} is stopped on {node}"
        return [
            Note("controller", why, Priority.WARNING),
            *member.control(ReplanNeeded(why), now),
            *context.ok({"confirmed": resource, "node": node, "by": context.user}),
        ]

    return context.on_leader(serve, now, lookup="pcsx history")


def _is_meant(claim: Claim, request: ConfirmStopped, state: ClusterState) -> bool:
    """Return whether *request* is about *claim*. A primitive's id stands for all its instances."""
    names = (claim.resource, claim.resource.partition(":")[0])
    return request.resource in names and state.last_name_of(claim.node) == request.node
