"""The tickets in the status, and their problems: an expired lease, and services that ignore it."""

from collections.abc import Iterator

from pcsx.cib.document import Cib
from pcsx.cib.resources.required_stops import bound_to_ticket
from pcsx.cib.state.tickets import EXPIRES, has_expired, moment, plain_values
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status, StatusTicket
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.text.listing import listed


def ticket_users(cib: Cib, work: WorkingSet, ticket: str, *, is_standby: bool) -> list[Primitive]:
    """Return the instances that have yet to be stopped or demoted if *ticket* is given up."""
    steps = bound_to_ticket(cib, ticket, is_standby=is_standby)
    return [
        rsc
        for top in work.resources
        for rsc in top.primitives()
        if rsc.active and not rsc.internal
        if any(
            (id, "stop") in steps or ((id, "demote") in steps and rsc.role == Role.PROMOTED)
            for id in (rsc.base_id, top.id)
        )
    ]


def ticket_objects(cib: Cib, work: WorkingSet) -> list[StatusTicket]:
    """Return the tickets as JSON."""
    tickets = plain_values(cib)
    for ticket in tickets:
        users = [] if ticket["granted"] else ticket_users(cib, work, ticket["id"], is_standby=False)
        if users:
            ticket["still_running"] = sorted({rsc.base_id for rsc in users})
    return tickets


def ticket_problems(status: Status) -> Iterator[Problem]:
    """Report expired tickets, and resources that are running without theirs."""
    for ticket in status["tickets"]:
        name = ticket["id"]
        state = ticket["attributes"]
        if has_expired(state):
            text = (
                f"Ticket {name} was not renewed, and expired at {moment(state.get(EXPIRES, ''))}."
            )
            yield new_problem(kinds.TICKET_EXPIRED, text, ticket=name)
        if ids := ticket.get("still_running"):
            text = (
                f"This site does not hold ticket {name}, but is still running {listed(ids)}. "
                "Another site might be running a second copy."
            )
            yield new_problem(kinds.RUNNING_WITHOUT_TICKET, text, resources=ids)
