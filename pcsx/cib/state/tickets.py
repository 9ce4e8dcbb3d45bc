"""Multi-site tickets: their state in the status section, and changes to it.

The state of a ticket consists of attributes: `granted` and `standby` (true or false),
`last-granted` (epoch seconds), and any others that a ticket manager stores (booth: owner, expires).
A grant with `expires` and `last-renewed` is a *lease*, which the cluster ends when its time is up.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused
from pcsx.values import parse_bool, parse_count
lazy from pcsx.common.status_model import StatusTicket

type State = Mapping[str, str]
Pairs = tuple[tuple[str, str], ...]

GRANTED: Final = "granted"
STANDBY: Final = "standby"
LAST_GRANTED: Final = "last-granted"
LAST_RENEWED: Final = "last-renewed"
EXPIRES: Final = "expires"
"""booth's attribute for the end of the lease, in seconds since 1970."""
LEASE: Final = ("owner", EXPIRES, "term", LAST_RENEWED)
"""All attributes in which a lease is stored."""
_NAME: Final = re.compile(r"[A-Za-z_][\w.-]*", re.ASCII)

WORDS: Final[Mapping[str, Pairs]] = {
    "grant": ((GRANTED, "true"),),
    "revoke": ((GRANTED, "false"),),
    "standby": ((STANDBY, "true"),),
    "activate": ((STANDBY, "false"),),
}
"""The attributes that each of Pacemaker's ticket commands sets."""


@dataclass(frozen=True, slots=True)
class TicketChange:
    """Attributes of *ticket* that are set (*put*) or *dropped*. *forgotten* deletes its state."""

    ticket: str
    put: Pairs = ()
    dropped: tuple[str, ...] = ()
    forgotten: bool = False

    def findings(self) -> list[Finding]:
        """Return the errors in its names and values."""
        errors = []
        if not _NAME.fullmatch(self.ticket):
            text = (
                f"'{self.ticket}' is not a valid ticket name: use only letters, digits, '.', '-' "
                "and '_'"
            )
            errors.append(Finding.error("ticket-name", self.ticket, text))
        for name in (*dict(self.put), *self.dropped):
            if not _NAME.fullmatch(name) or name == "id":
                text = f"'{name}' is not a valid name for a ticket attribute"
                errors.append(Finding.error("ticket-attribute", name, text))
        for name, value in self.put:
            if name in (GRANTED, STANDBY) and parse_bool(value) is None:
                text = f"'{value}' is invalid: {name} must be true or false"
                errors.append(Finding.error("ticket-attribute", name, text))
            elif not value.isprintable():
                text = f"the value of {name} contains unprintable characters"
                errors.append(Finding.error("ticket-attribute", name, text))
        return errors

    def applied(self, state: State | None, wall_s: int) -> dict[str, str] | None:
        """Return the new state after this change at *wall_s*; None if the ticket has no state.

        If the ticket is newly granted, the time is stored.
        """
        if self.forgotten:
            return None
        new = dict(state or {})
        new.update(self.put)
        if is_granted(new) and not is_granted(state or {}) and LAST_GRANTED not in dict(self.put):
            new[LAST_GRANTED] = str(wall_s)
        for name in self.dropped:
            new.pop(name, None)
        return new


def change_of(word: str, ticket: str) -> TicketChange:
    """Return the change of *ticket* by the command *word* (one of `WORDS`, or `cleanup`)."""
    return TicketChange(ticket, WORDS.get(word, ()), forgotten=word == "cleanup")


def is_granted(state: State) -> bool:
    """Return whether this site holds the ticket."""
    return parse_bool(state.get(GRANTED, "")) is True


def is_standby(state: State) -> bool:
    """Return whether dependent resources should stop cleanly although the ticket is granted."""
    return parse_bool(state.get(STANDBY, "")) is True


class Lease(NamedTuple):
    """When a grant was last renewed, and when it ends, by the ticket manager's clock."""

    renewed_s: int
    expires_s: int


def lease_of(state: State) -> Lease | None:
    """Return the lease under which this site holds the ticket; None if there is none."""
    renewed_s, expires_s = (parse_count(state.get(name, "")) for name in (LAST_RENEWED, EXPIRES))
    if renewed_s is None or expires_s is None or not is_granted(state):
        return None
    return Lease(renewed_s, expires_s)


def has_expired(state: State) -> bool:
    """Return whether the ticket's lease has run out, and nobody has revoked or granted it since."""
    return LAST_RENEWED in state and not is_granted(state)


def with_renewal_time(change: TicketChange, state: State, wall_s: int) -> TicketChange:
    """Return *change*, which is made to *state* at *wall_s*, with its effect on `last-renewed`."""
    requested = dict(change.put)
    new = change.applied(state, wall_s) or {}
    expires_s = parse_count(requested.get(EXPIRES, ""))

    # An `expires` in the future begins a lease, and any `expires` renews one. For a manual ticket,
    # which never expires, booth writes a time in the past, rounded.
    if expires_s and is_granted(new) and (expires_s > wall_s + 1 or lease_of(state)):
        return replace(change, put=tuple({**requested, LAST_RENEWED: str(wall_s)}.items()))

    is_still_granted = is_granted(state) and is_granted(new)
    ends_lease = EXPIRES in requested or (GRANTED in requested and not is_still_granted)
    if ends_lease and LAST_RENEWED in state:
        return replace(change, dropped=(*change.dropped, LAST_RENEWED))
    return change


def states_of(cib: Cib) -> dict[str, dict[str, str]]:
    """Return the tickets that have a state in *cib*, with their attributes."""
    return {
        str(element.get("id")): {
            str(name): str(value) for name, value in element.items() if name != "id"
        }
        for element in cib.tree.iterfind("status/tickets/ticket_state")
        if element.get("id")
    }


def dependents_of(cib: Cib) -> dict[str, list[str]]:
    """Return the tickets in constraints, with the ids of these constraints."""
    constraints: dict[str, list[str]] = {}
    if b"<rsc_ticket" not in cib.sections.get("constraints", b"<rsc_ticket"):
        return constraints  # every member asks after each change, so this must not parse the CIB
    for element in cib.tree.iterfind("configuration/constraints/rsc_ticket"):
        if name := element.get("ticket"):
            constraints.setdefault(name, []).append(element.get("id") or "")
    return constraints


def changed(cib: Cib, change: TicketChange, wall_s: int) -> Cib:
    """Return *cib* with *change* in its status section. Raise `Refused` for invalid names."""
    if errors := change.findings():
        raise Refused(errors)
    states = states_of(cib)
    new = change.applied(states.get(change.ticket), wall_s)
    if new == states.get(change.ticket):
        return cib

    if new is None:
        del states[change.ticket]
    else:
        states[change.ticket] = new

    def rewrite(root: etree._Element) -> None:
        status = root.find("status")
        if status is None:
            status = etree.SubElement(root, "status")
        for old in status.findall("tickets"):
            status.remove(old)
        if (element := tickets_element(states.items())) is not None:
            status.append(element)

    return cib.edited(rewrite)


def tickets_element(states: Iterable[tuple[str, State | Pairs]]) -> etree._Element | None:
    """Return a new `tickets` element with all *states*, or None if there are none."""
    tickets = etree.Element("tickets")
    for id, state in sorted(states, key=lambda item: item[0]):
        etree.SubElement(tickets, "ticket_state", {"id": id, **dict(state)})
    return tickets if len(tickets) else None


def plain_values(cib: Cib) -> list[StatusTicket]:
    """Return the tickets that have a state or are in a constraint, as plain values."""
    states = states_of(cib)
    constraints = dependents_of(cib)
    return [
        {
            "id": name,
            "granted": is_granted(states.get(name, {})),
            "standby": is_standby(states.get(name, {})),
            "last_granted": moment(states.get(name, {}).get(LAST_GRANTED, "")),
            "attributes": states.get(name, {}),
            "constraints": constraints.get(name, []),
        }
        for name in sorted({*states, *constraints})
    ]


def moment(seconds: str) -> str:
    """Return epoch seconds as local time in ISO 8601; other text unchanged."""
    if not (seconds.isascii() and seconds.isdigit()) or len(seconds) > 11:
        return seconds
    return datetime.fromtimestamp(int(seconds)).astimezone().isoformat(timespec="seconds")
