"""Ticket constraints: resources that need a ticket, and the effect of losing it."""

from pcsx.cib.objects.constraints import TicketConstraint
from pcsx.pe.actions.fencing import request
from pcsx.pe.constraints.names import resolve_names, set_members
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Primitive, Resource, Role, Ticket, TicketEffect, WorkingSet
from pcsx.pe.read.meta import role_of
from pcsx.pe.reasons import Why
from pcsx.pe.scores import ban_everywhere


def read(work: WorkingSet, constraint: TicketConstraint) -> None:
    """Make the resources that *constraint* names depend on its ticket."""
    if not constraint.ticket:
        return
    ticket = work.tickets.setdefault(constraint.ticket, Ticket(constraint.ticket))
    for rsc in resolve_names(work, (constraint.rsc,)):
        _add_ticket_dependency(work, constraint, rsc, ticket, constraint.rsc_role)
    for resource_set, rsc in set_members(work, constraint.id, constraint.sets):
        _add_ticket_dependency(work, constraint, rsc, ticket, resource_set.role)


def _add_ticket_dependency(
    work: WorkingSet,
    constraint: TicketConstraint,
    rsc: Resource,
    ticket: Ticket,
    role_text: str | None,
) -> None:
    role = role_of(role_text) or Role.UNKNOWN
    if role == Role.STARTED:
        role = Role.UNKNOWN
    policy = _loss_policy(work, constraint.loss_policy, role)
    dependency = TicketEffect(constraint.id or "", rsc, ticket, policy, role)
    rsc.tickets.append(dependency)
    if ticket.granted and not ticket.standby:
        return
    for primitive in rsc.primitives():
        _apply_loss_policy(work, dependency, primitive)


def _loss_policy(work: WorkingSet, text: str | None, role: Role) -> str:
    default = "demote" if role == Role.PROMOTED else "stop"
    policy = (text or default).lower()
    if policy == "fence" and not work.options.fencing_enabled:
        return "stop"
    return policy if policy in ("stop", "demote", "fence", "freeze") else default


def _apply_loss_policy(work: WorkingSet, dependency: TicketEffect, rsc: Primitive) -> None:
    """Apply the loss policy of a missing ticket to *rsc*."""
    ticket = dependency.ticket
    policy = dependency.loss_policy
    state = "in standby" if ticket.granted else "not granted"

    # The ticket is only in standby, or the resource is inactive: no fencing or freezing is needed.
    if ticket.granted or not rsc.active:
        banned = dependency.role != Role.PROMOTED or policy == "stop"
    elif policy == "stop":
        banned = True
    elif policy == "demote":
        banned = dependency.role != Role.PROMOTED
    elif dependency.role not in (Role.UNKNOWN, rsc.role):
        return
    else:
        banned = policy == "fence"
        if banned:
            for node in list(rsc.active):
                request(work, node, "deadman ticket was lost")
        else:
            rsc.managed = False
            rsc.blocked = True
            note(work, Why.BLOCKED, rsc, None, f"the ticket {ticket.id} is {state}")

    if banned:
        ban_everywhere(rsc, work.nodes)
        note(work, Why.TICKET, rsc, None, ticket.id, dependency.id, state)
