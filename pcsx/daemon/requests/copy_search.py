"""The request to search for duplicate service instances, as `pcsx cluster check` sends it."""

from pcsx.daemon.effects import Effect
from pcsx.daemon.requests.context import RequestContext
from pcsx.protocol import SearchCopies
from pcsx.values import Now


def search(context: RequestContext, request: SearchCopies, now: Now) -> list[Effect]:
    """Ask the DC to probe services where they should not be running, and reply with the result."""
    return context.on_leader(
        lambda dc: dc.copy_search.request_search(context.answer, now), now, dc=True, repeatable=True
    )
