"""Limits the account `pcsx-metrics` to a few read-only requests, with or without ACLs."""

from typing import Final

from pcsx import protocol as ask
from pcsx.cib.security.subject import Subject
from pcsx.errors import NotAuthorised

_ALLOWED_REQUESTS: Final = frozenset(
    (
        ask.GetStatus,
        ask.GetState,
        ask.NextChange,
        ask.GetCib,
        ask.Transitions,
        ask.FenceHistory,
        ask.RingStats,
        ask.QuorumInfo,
        ask.GetEvents,
    )
)


def check_observer_request(request: ask.Request, subject: Subject) -> None:
    """Raise `NotAuthorised` if *subject* is that account, and may not make *request*."""
    if subject.is_observer and type(request) not in _ALLOWED_REQUESTS:
        raise NotAuthorised(
            subject.name, f"send the request '{request.do}'; it can only read metrics"
        )
