"""`crm_ticket`: tickets."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Final

from pcsx.cib.attributes import found_by
from pcsx.cib.tickets import (
    LAST_GRANTED,
    WORDS,
    TicketChange,
    is_granted,
    is_standby,
    states_of,
)
from pcsx.daemon.tools.port import NO_SUCH, NO_SUCH_TEXT, ToolFacts, ToolResult, Wrong, no_such
from pcsx.daemon.tools.words import Options, parsed
from pcsx.pe.digests import escaped
from pcsx.protocol import TicketSet
from pcsx.values import parse_count

NOT_ALLOWED: Final = 4
TIME: Final = "%a %b %e %H:%M:%S %Y"


def crm_ticket(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, _ = parsed(
        words,
        """info|l details|L raw|w query-xml|q constraints|c grant|g revoke|r standby|s activate|a
        get-attr|G= set-attr|S= delete-attr|D= cleanup|C attr-value|v= default|d= force|f
        ticket|t= quiet|Q verbose|V""",
    )
    states = states_of(facts.document())
    name = options.get("ticket", "")
    if not options.keys() & _TICKET_CHANGES and "get-attr" not in options:
        return _shown_tickets(options, states, facts)
    if not name:
        raise Wrong("missing option --ticket")
    state = states.get(name, {})
    if (asked := options.get("get-attr")) is not None:
        value = state.get(asked, options.get("default"))
        return ToolResult(NO_SUCH) if value is None else ToolResult(stdout=f"{value}\n")
    change = _ticket_change(name, options)
    if found := change.findings():
        raise Wrong(found[0].text)
    if "force" not in options and (why := _risk(change, state)):
        return ToolResult(NOT_ALLOWED, stderr=f"crm_ticket: {why}; use --force to do it anyway\n")
    return ToolResult(then=TicketSet(change.ticket, change.put, change.dropped, change.forgotten))


_TICKET_CHANGES: Final = {*WORDS, "cleanup", "set-attr", "delete-attr"}


def _ticket_change(name: str, options: Options) -> TicketChange:
    put = dict(pair for word in WORDS if word in options for pair in WORDS[word])
    if "set-attr" in options:
        if "attr-value" not in options:
            raise Wrong("--attr-value is missing")
        put[options["set-attr"]] = options["attr-value"]
    dropped = (options["delete-attr"],) if "delete-attr" in options else ()
    return TicketChange(name, tuple(put.items()), dropped, "cleanup" in options)


def _risk(change: TicketChange, state: Mapping[str, str]) -> str:
    """Return the risk of *change* for other sites or resources; empty if there is none."""
    new = change.applied(state, 0) or {}
    if is_granted(new) and not is_granted(state):
        return f"{change.ticket} may be granted at another site"
    if is_granted(state) and not is_granted(new):
        return f"resources that need {change.ticket} follow its loss-policy"
    return ""


def _shown_tickets(
    options: Options, states: Mapping[str, Mapping[str, str]], facts: ToolFacts
) -> ToolResult:
    name = options.get("ticket", "")
    if "constraints" in options:
        texts = found_by(facts.cib, "//rsc_ticket[not($name) or @ticket=$name]", name=name)
        if texts:
            return ToolResult(stdout="\n".join(["Constraints XML:\n", *texts, ""]))
        return no_such(f"crm_ticket: Could not show ticket constraints: {NO_SUCH_TEXT}")
    if name and name not in states:
        return no_such(f"crm_ticket: {NO_SUCH_TEXT}")
    chosen = {one: states[one] for one in sorted(states) if name in ("", one)}
    if "raw" in options:
        return ToolResult(stdout="".join(f"{one}\n" for one in chosen))
    if "query-xml" in options:
        return ToolResult(stdout="".join(map(_element, chosen.items())))
    whole = "details" in options
    lines = [_ticket_line(one, state, whole=whole) for one, state in chosen.items()]
    return ToolResult(stdout="".join(f"{line}\n" for line in lines))


def _ticket_line(name: str, state: Mapping[str, str], *, whole: bool) -> str:
    """Return a line with the time of the last grant, or with all attributes."""
    told = dict(state)
    granted_s = parse_count(told.get(LAST_GRANTED, ""))
    if granted_s is not None and granted_s < 10**11:
        told[LAST_GRANTED] = f"'{time.strftime(TIME, time.localtime(granted_s))}'"
    if whole:
        details = f"({', '.join(f'{key}={value}' for key, value in told.items())})"
    else:
        details = f"{LAST_GRANTED}={told[LAST_GRANTED]}" if LAST_GRANTED in told else ""
    words = "granted" if is_granted(state) else "revoked"
    return f"{name}\t{words} {'[standby]' if is_standby(state) else '':9} {details}".rstrip()


def _element(known: tuple[str, Mapping[str, str]]) -> str:
    pairs = {"id": known[0], **known[1]}
    told = "".join(f' {name}="{escaped(value)}"' for name, value in pairs.items())
    return f"<ticket_state{told}/>\n"
