"""`pcsx ticket`: grant and revoke the tickets of this site in a multi-site cluster.

`pcsx constraint ticket` binds resources to a ticket. Tickets are granted manually here, or by a
ticket manager that calls `crm_ticket`.
"""

import time
from datetime import UTC, datetime

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.state import tickets
from pcsx.errors import Failed, Finding, NoQuorum
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.pe.read.working_set import working_set
lazy from pcsx.protocol import TicketSet
lazy from pcsx.shell.output.status import ticket_line
lazy from pcsx.status.ticket_status import ticket_users

command = CommandGroup(
    "ticket",
    """Grant and revoke tickets. A resource that depends on a ticket runs only at the site that
    holds it.

    \b
    Example: let this site run the resources that need the ticket sales
        pcsx ticket grant sales --force
    Example: stop those resources cleanly, and then revoke the ticket
        pcsx ticket standby sales --wait
        pcsx ticket revoke sales
    """,
    default="show",
)

_STILL_RUNNING_HINT = "Do not grant the ticket at another site until that resource has stopped."


def _change(run: Run, words: list[str], word: str) -> bool:
    """Change the ticket as the command *word* says, and return whether anything changed."""
    if len(words) != 1:
        raise args.misused(run.usage)
    change = tickets.change_of(word, words[0])
    run.judge(change.findings())
    run.judge(_risks(run.cib(), change))
    if run.is_live and word in ("revoke", "cleanup"):
        run.judge(_stuck_findings(run.cib(), change.ticket))
    if not run.is_live or run.flag("dry-run"):
        return run.change(lambda cib: tickets.changed(cib, change, int(time.time())))

    request = TicketSet(change.ticket, change.put, change.dropped, change.forgotten)
    reply = run.source.call(request)
    run.mark_changed_if(bool(reply["changed"]))
    if reply.get("uncommitted"):
        # Success would tell a script that it can grant the ticket at another site.
        raise NoQuorum(
            f"the nodes that are online have given up the ticket {change.ticket}, but they have no "
            "quorum. Make sure that the other nodes are off before you grant it elsewhere"
        )
    if word in ("grant", "activate"):
        run.wanted.names.update(tickets.dependents_of(run.cib()).get(change.ticket, ()))
    elif word == "standby" or run.wait_s is not None:
        _require_stopped(run, change.ticket, is_standby=word == "standby")
    return bool(reply["changed"])


def _stuck_findings(cib: Cib, ticket: str) -> list[Finding]:
    """Return an error for each resource that would keep running if *ticket* were revoked."""
    if cib.tree.get("have-quorum") != "1":
        return []  # the nodes that are online must still stop, and the command fails afterwards
    texts = _describe_users(cib, ticket, is_standby=False, only_stuck=True)
    return [
        Finding.error("ticket-loss", ticket, text, hint=_STILL_RUNNING_HINT, force="ticket-loss")
        for text in texts
    ]


def _require_stopped(run: Run, ticket: str, *, is_standby: bool) -> None:
    """Fail if a resource that needs *ticket* will not stop, or has not stopped after `--wait`."""
    running = _describe_users(run.cib(), ticket, is_standby=is_standby, only_stuck=True)
    if not running and run.wait_s is not None:
        run.settle()
        run.reread()
        running = _describe_users(run.cib(), ticket, is_standby=is_standby, only_stuck=False)
    if running:
        raise Failed("\n".join(running), _STILL_RUNNING_HINT)


def _describe_users(cib: Cib, ticket: str, *, is_standby: bool, only_stuck: bool) -> list[str]:
    """Return a sentence for each running resource that needs *ticket*.

    With *only_stuck*, leave out those that the cluster is able to stop.
    """
    sentences = []
    work = working_set(cib, datetime.now(UTC))
    for rsc in ticket_users(cib, work, ticket, is_standby=is_standby):
        nodes = ", ".join(node.name for node in rsc.active)
        if any(node.is_lost or not node.online for node in rsc.active):
            sentences.append(f"{rsc.base_id} might still be running on the lost node {nodes}")
        elif not rsc.managed:
            why = "in maintenance" if rsc.maintenance else "unmanaged"
            if rsc.blocked:
                why = "blocked"
            sentences.append(f"{rsc.base_id} keeps running on {nodes}, because it is {why}")
        elif not only_stuck:
            sentences.append(f"{rsc.base_id} is still running on {nodes}")
    return sentences


def _risks(cib: Cib, change: tickets.TicketChange) -> list[Finding]:
    """Return the risks of *change* that only the user can rule out."""
    name = change.ticket
    known = tickets.states_of(cib)
    state = known.get(name, {})
    new = change.applied(state, 0) or {}
    dependents = tickets.dependents_of(cib).get(name, [])

    findings = []
    if name not in known and not dependents and not change.forgotten:
        text = f"No constraint refers to the ticket {name}"
        findings.append(Finding.warning("ticket-unused", name, text))

    if tickets.is_granted(new) and not tickets.is_granted(state):
        text = (
            f"Make sure that no other site holds the ticket {name}. If two sites hold it, they "
            "can run the same service twice and corrupt its data"
        )
        findings.append(Finding.error("ticket-elsewhere", name, text, force="ticket-elsewhere"))

    lost = tickets.is_granted(state) and not tickets.is_granted(new)
    if lost and dependents and not tickets.is_standby(state):
        text = (
            f"If this site loses the ticket {name}, its loss-policy applies immediately "
            f"(constraint {', '.join(dependents)})"
        )
        hint = (
            f"To stop the affected resources cleanly first, run pcsx ticket standby {name} --wait."
        )
        findings.append(Finding.error("ticket-loss", name, text, hint=hint, force="ticket-loss"))
    return findings


@command.verb("grant", usage="TICKET")
def grant(run: Run, words: list[str]) -> None:
    """Grant a ticket to this site.

    \b
    Example:
        pcsx ticket grant sales --force
    """
    _change(run, words, "grant")


@command.verb("revoke", usage="TICKET")
def revoke(run: Run, words: list[str]) -> None:
    """Revoke a ticket from this site. The loss-policy is applied to the dependent resources.

    \b
    Example:
        pcsx ticket revoke sales
    """
    _change(run, words, "revoke")


@command.verb("standby", usage="TICKET")
def standby(run: Run, words: list[str]) -> None:
    """Cleanly stop or demote the resources that depend on a ticket, before you revoke it.

    \b
    Example:
        pcsx ticket standby sales --wait
    """
    _change(run, words, "standby")


@command.verb("activate", "unstandby", usage="TICKET")
def activate(run: Run, words: list[str]) -> None:
    """Take a ticket out of standby.

    \b
    Example:
        pcsx ticket activate sales
    """
    _change(run, words, "activate")


@command.verb("cleanup", "delete", "remove", usage="TICKET", intent=Intent.DELETES)
def cleanup(run: Run, words: list[str]) -> None:
    """Delete the state of a ticket. The ticket is then treated as not granted.

    \b
    Example:
        pcsx ticket cleanup sales
    """
    _change(run, words, "cleanup")


@command.verb("show", "status", "list", "config", usage="[TICKET]", intent=Intent.READS)
def show(run: Run, words: list[str]) -> None:
    """Show the tickets, when they were granted to this site, and the constraints that use them.

    \b
    Example:
        pcsx ticket show
    """
    rows = tickets.plain_values(run.cib())
    if words:
        rows = [row for row in rows if row["id"] == words[0]]
        if not rows:
            text = f"The ticket {words[0]} does not exist, and no constraint refers to it"
            run.judge([Finding.error("no-such-ticket", words[0], text)])
    run.give(rows)
    run.print("\n".join(map(ticket_line, rows)) if rows else "There are no tickets.")


@command.verb("time", usage="TICKET", intent=Intent.READS)
def last_time(run: Run, words: list[str]) -> None:
    """Show when a ticket was last granted to this site.

    \b
    Example:
        pcsx ticket time sales
    """
    at = tickets.states_of(run.cib()).get(words[0], {}).get(tickets.LAST_GRANTED, "")
    run.give({"id": words[0], "last_granted": tickets.moment(at)})
    run.print(tickets.moment(at) or f"There is no record of {words[0]} being granted to this site.")
