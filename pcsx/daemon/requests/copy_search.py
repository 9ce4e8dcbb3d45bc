"""The request to look for extra copies of services."""

from __future__ import annotations

from pcsx.daemon.effects import Effect
from pcsx.daemon.requests.context import RequestContext
from pcsx.protocol import SearchCopies
from pcsx.ring.feature_levels import REPROBES
from pcsx.values import Now


def search(context: RequestContext, request: SearchCopies, now: Now) -> list[Effect]:
    """Have the DC probe the services where they should not run, and answer with the result."""
    member = context.member
    if member.cluster_state.config.level < REPROBES:  # an older DC does not know the request
        return member.copy_search.ask(context.answer, now)
    return context.on_leader(
        lambda dc: dc.copy_search.ask(context.answer, now), now, dc=True, repeatable=True
    )
