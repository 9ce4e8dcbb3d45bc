"""`crm_ticket`: queries and changes multi-site tickets. booth calls it to grant and revoke them."""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.properties.attributes import found_by
from pcsx.cib.state.tickets import (
    GRANTED,
    LAST_GRANTED,
    STANDBY,
    WORDS,
    TicketChange,
    dependents_of,
    is_granted,
    is_standby,
    states_of,
)
from pcsx.protocol import TicketSet
from pcsx.tools.arguments import Arguments
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import DENIED, NO_SUCH, NO_SUCH_TEXT, ToolError
from pcsx.tools.markup import element, joined, time_text
from pcsx.tools.port import ToolResult, shown
from pcsx.values import parse_count

type State = Mapping[str, str]
_QUERIES: Final = ("info", "details", "raw", "query-xml", "constraints", "get-attr")
_CHANGES: Final = (*WORDS, "cleanup", "set-attr", "delete-attr")


def crm_ticket(call: ToolCall) -> ToolResult:
    """Print, grant or revoke tickets, and change their attributes."""
    options = call.options
    if "xml-file" in options:
        return call.rerun_with({"xml-file": None}, file=options["xml-file"])

    command = options.last((*_QUERIES, *_CHANGES)) or "info"
    name = options.get("ticket", "")
    if not name and command in (*_CHANGES, "get-attr"):
        raise ToolError("missing option --ticket")
    if command == "constraints":
        return _constraints(call, name)

    states = states_of(call.facts.document())
    if command in _CHANGES:
        return _change_ticket(options, name, states.get(name, {}))
    if command == "get-attr":
        return _get_attribute(options, name, states.get(name, {}))

    if command != "query-xml":  # a ticket that appears only in a constraint is revoked
        states = {ticket: {} for ticket in dependents_of(call.facts.cib)} | states
    chosen = {ticket: states[ticket] for ticket in sorted(states) if name in ("", ticket)}
    if name and not chosen:
        raise ToolError(f"No such ticket '{name}'", NO_SUCH)

    xml = element("tickets", None, joined(_element(*item) for item in chosen.items()))
    if command == "query-xml":
        lines = joined(element("ticket_state", {"id": id, **state}) for id, state in chosen.items())
        return shown(["State XML:", "", *(lines if name else element("tickets", None, lines))], xml)
    if command == "raw":
        return shown(chosen, xml)
    return shown((_line(*item, detailed=command == "details") for item in chosen.items()), xml)


def _get_attribute(options: Arguments, ticket: str, state: State) -> ToolResult:
    name = options["get-attr"]
    if (value := state.get(name, options.get("default"))) is None:
        return ToolResult(NO_SUCH)
    attribute = element("attribute", {"name": name, "value": value})
    return shown([value], element("tickets", None, element("ticket", {"id": ticket}, attribute)))


def _change_ticket(options: Arguments, ticket: str, state: State) -> ToolResult:
    put = dict(pair for word, _ in options.pairs for pair in WORDS.get(word, ()))
    names = options.all_of("set-attr")
    values = options.all_of("attr-value")
    if len(names) > len(values):
        raise ToolError("each --set-attr requires an --attr-value")
    put |= zip(names, values, strict=False)
    dropped = tuple(options.all_of("delete-attr"))
    change = TicketChange(ticket, tuple(put.items()), dropped, "cleanup" in options)
    if findings := change.findings():
        raise ToolError(findings[0].text)
    if "force" not in options and (risk := _risk(change, state)):
        raise ToolError(f"{risk}; use --force to do it anyway", DENIED)
    return ToolResult(then=TicketSet(change.ticket, change.put, change.dropped, change.forgotten))


def _risk(change: TicketChange, state: State) -> str:
    """Return the risk of *change* for other sites or resources; empty if there is none."""
    new = change.applied(state, 0) or {}
    if is_granted(new) and not is_granted(state):
        return f"{change.ticket} may already be granted at another site"
    if is_granted(state) and not is_granted(new):
        return f"the loss-policy will be applied to the resources that depend on {change.ticket}"
    return ""


def _constraints(call: ToolCall, name: str) -> ToolResult:
    cib = call.facts.cib
    tickets = [ticket for ticket in sorted(dependents_of(cib)) if name in ("", ticket)]
    if not tickets:
        raise ToolError(f"Could not show ticket constraints: {NO_SUCH_TEXT}", NO_SUCH)
    texts = {
        ticket_id: found_by(cib, "//rsc_ticket[@ticket=$name]", name=ticket_id)
        for ticket_id in tickets
    }
    xml = (element("ticket", {"id": id}, element("constraints", None, texts[id])) for id in texts)
    lines = ["Constraints XML:", "", *joined(texts.values())]
    return shown(lines, element("tickets", None, joined(xml)))


def granted_at(state: State) -> str | None:
    """Return the time of the last grant as text, or None if it is unknown."""
    seconds = parse_count(state.get(LAST_GRANTED, ""))
    return time_text(seconds) if seconds is not None and seconds < 10**11 else None


def ticket_values(name: str, state: State) -> dict[str, object]:
    """Return the attributes that each XML element of a ticket has."""
    status = "granted" if is_granted(state) else "revoked"
    return {
        "id": name,
        "status": status,
        STANDBY: is_standby(state),
        LAST_GRANTED: granted_at(state),
    }


def _element(name: str, state: State) -> list[str]:
    values = ticket_values(name, state)
    others = {key: value for key, value in state.items() if key not in (*values, GRANTED)}
    return element("ticket", values | others)


def _line(name: str, state: State, *, detailed: bool) -> str:
    """Return a line with the time of the last grant, or with all attributes."""
    values = {
        **state,
        **({LAST_GRANTED: f"'{granted_time}'"} if (granted_time := granted_at(state)) else {}),
    }
    if detailed:
        details = f"({', '.join(f'{key}={value}' for key, value in values.items())})"
    else:
        details = f"{LAST_GRANTED}={values[LAST_GRANTED]}" if LAST_GRANTED in values else ""
    word = "granted" if is_granted(state) else "revoked"
    return f"{name}\t{word} {'[standby]' if is_standby(state) else '':9} {details}".rstrip()


PROGRAM: Final = Program(
    crm_ticket,
    """info|l details|L raw|w query-xml|q constraints|c grant|g revoke|r standby|s activate|a
    get-attr|G= set-attr|S= delete-attr|D= cleanup|C attr-value|v= default|d= force|f ticket|t=
    xml-file|x= set-name|n= nvpair|i= quiet|Q""",
    formats=("text", "xml"),
)
