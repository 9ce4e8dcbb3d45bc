"""Ticket changes that take effect before they are committed, because they cannot wait for quorum.

Another site gets a ticket whether or not this one can commit its loss. Members therefore publish
such changes in a node attribute, and the next leader commits them. None of them starts anything.
"""

import json
from collections.abc import Iterable, Mapping
from enum import IntEnum
from typing import Final, NamedTuple

from pcsx.cib.state import tickets
from pcsx.cib.state.tickets import LAST_GRANTED, LAST_RENEWED, Pairs, State, TicketChange
from pcsx.cib.state.transient import PRIVATE
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode
from pcsx.values import count_of

UNCOMMITTED_TICKETS: Final = f"{PRIVATE}pcsx-tickets"
"""The node attribute with a member's uncommitted changes."""


class ChangeKind(IntEnum):
    """The kinds of changes, in the order in which they are applied."""

    RENEWAL = 1
    STANDBY = 2
    REVOCATION = 3
    EXPIRY = 4


class UncommittedChange(NamedTuple):
    """Sets the attributes *put* of *ticket*, unless it was granted again or renewed since."""

    ticket: str
    kind: ChangeKind
    at_s: int
    last_granted: str
    put: Pairs

    def applied(self, state: State) -> State:
        """Return *state* after this change."""
        # Otherwise a node that returns from a partition would revoke a newer grant, or renew a
        # ticket that the others have given up.
        if not tickets.is_granted(state) or state.get(LAST_GRANTED, "") != self.last_granted:
            return state
        if self.kind is not ChangeKind.STANDBY and self.at_s < _renewed_s(state):
            return state
        new = {**state, **dict(self.put)}
        if self.kind is ChangeKind.REVOCATION:
            new.pop(LAST_RENEWED, None)
        return new


def without_commit(change: TicketChange, state: State, wall_s: int) -> UncommittedChange | None:
    """Return what *change* can do to the committed *state* without quorum; None if nothing."""
    if not tickets.is_granted(state):
        return None
    requested = dict(change.put)
    lease = tuple(pair for pair in change.put if pair[0] in tickets.LEASE)
    if not tickets.is_granted(change.applied(state, wall_s) or {}):
        kind = ChangeKind.REVOCATION
        put = (*tickets.WORDS["revoke"], *lease)
    elif tickets.is_standby(requested):
        kind = ChangeKind.STANDBY
        put = tickets.WORDS["standby"]
    elif LAST_RENEWED in requested:
        # booth ignores a failed call and keeps the ticket, so no other site would take over.
        kind = ChangeKind.RENEWAL
        put = lease
    else:
        return None
    at_s = max(wall_s, _renewed_s(state))
    return UncommittedChange(change.ticket, kind, at_s, state.get(LAST_GRANTED, ""), put)


def expiry(ticket: str, state: State) -> UncommittedChange:
    """Return the change that ends the lease in *state*, and no later one."""
    grant = state.get(LAST_GRANTED, "")
    put = tickets.WORDS["revoke"]
    return UncommittedChange(ticket, ChangeKind.EXPIRY, _renewed_s(state), grant, put)


def apply_changes(
    states: Mapping[str, State], changes: Iterable[UncommittedChange]
) -> dict[str, State]:
    """Return the committed *states* of all tickets after *changes*."""
    result = dict(states)
    for change in sorted(changes):
        if change.ticket in result:
            result[change.ticket] = change.applied(result[change.ticket])
    return result


def encode_changes(changes: Iterable[UncommittedChange]) -> str:
    """Return the attribute's value, with each ticket's newest change of each kind."""
    newest = {(change.ticket, change.kind): change for change in sorted(changes)}
    return json.dumps([*newest.values()]) if newest else ""


def changes_in(attributes: Mapping[str, str]) -> list[UncommittedChange]:
    """Return the changes in a node's *attributes*; none if the value is invalid."""
    if UNCOMMITTED_TICKETS not in attributes:
        return []
    try:
        changes = decode(list[UncommittedChange], json_value(attributes[UNCOMMITTED_TICKETS]))
    except ValueError:
        return []
    return [change for change in changes if not TicketChange(change.ticket, change.put).findings()]


def _renewed_s(state: State) -> int:
    return count_of(state.get(LAST_RENEWED, ""))
