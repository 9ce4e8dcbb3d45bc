"""Requests of applications to the services in `daemon/services`, and for ring statistics.

The services are process groups, locks and a key-value store like Corosync's cmap. The statistics
come from the *heart*, the process that sends and receives the cluster's packets.
"""

from pcsx.daemon.effects import Effect
from pcsx.daemon.requests.context import RequestContext
from pcsx.protocol import Request, RingStats, StoreGet
from pcsx.ring.port import SendFrame
from pcsx.ring.transport.frames import AskStats
from pcsx.values import Now


def ask(context: RequestContext, request: Request, _now: Now) -> list[Effect]:
    """Pass the request to the service that handles it."""
    assert not context.was_forwarded, "services are served by the client's own node"
    return context.member.services.handle_request(
        context.client, context.pid, request, context.answer
    )


def stats(context: RequestContext, _request: RingStats, _now: Now) -> list[Effect]:
    """Request the statistics from the heart, and reply with them."""
    context.member.stats_waits.append(context.answer)
    return [SendFrame(AskStats())]


def store_get(context: RequestContext, request: StoreGet, _now: Now) -> list[Effect]:
    """Reply with the entries of the key-value store whose keys begin with the request's prefix."""
    store = context.member.services.store

    def read() -> dict[str, object]:
        entries = [[entry.key, entry.kind, entry.value] for entry in store.read(request.prefix)]
        return {"entries": entries, "revision": store.changes.revision}

    can_match_stats = request.prefix.startswith("stats.") or "stats.".startswith(request.prefix)
    if not can_match_stats or not request.prefix:
        return context.report(read)
    # The prefix can match keys under `stats.`, so wait for fresh values from the heart.
    context.member.stats_waits.append(lambda _stats, _last: context.report(read))
    return [SendFrame(AskStats())]
