"""The stages that read a CIB into a working set, in order."""

from datetime import datetime

from pcsx.cib.document import Cib
from pcsx.cib.evaluate import RuleContext, integer_of, passes, truth_of
from pcsx.cib.objects.constraints import (
    Constraint,
    LocationConstraint,
    OrderConstraint,
    TicketConstraint,
)
from pcsx.cib.objects.document import Document
from pcsx.cib.pacemaker.upgrade import upgraded
from pcsx.cib.state.status import AS_PACEMAKER
from pcsx.pe.constraints import colocation, location, ordering, tickets
from pcsx.pe.model import WorkingSet
from pcsx.pe.probing.unseen_remotes import read_unseen
from pcsx.pe.read.guest_memory import read_guest_memory
from pcsx.pe.read.history import read_histories
from pcsx.pe.read.nodes import read_nodes
from pcsx.pe.read.options import read_options
from pcsx.pe.read.resources import read_resources
from pcsx.pe.read.states import read_states, read_tickets


def working_set(cib: Cib, wall: datetime, *, sanitized: bool = False) -> WorkingSet:
    """Return the working set of *cib* at the time *wall*, including the state.

    If *sanitized*, the secrets in *cib* were replaced, which must not count as changed parameters.
    """
    return read(Document(upgraded(cib)), wall, sanitized=sanitized)


def read(
    document: Document, wall: datetime, *, sanitized: bool = False, devices: bool = False
) -> WorkingSet:
    """Return the working set of *document*. *devices* says that a fence device exists elsewhere."""
    work = WorkingSet(document, wall, int(wall.timestamp()))
    work.sanitized = sanitized
    context = RuleContext(now=wall, turns=work.rule_changes_s)
    attributes = document.attributes
    work.as_pacemaker = AS_PACEMAKER in attributes
    work.quorate = truth_of(attributes.get("have-quorum"))
    work.quorum_panic = bool(integer_of(attributes.get("no-quorum-panic")))
    work.dc_id = attributes.get("dc-uuid", "")
    read_options(work)
    work.has_fencing_hardware |= devices
    read_nodes(work, context)
    read_resources(work)
    _read_tags(work)
    read_tickets(work)
    read_states(work, context)
    read_histories(work, context)
    read_unseen(work)
    read_guest_memory(work)
    return work


def _read_tags(work: WorkingSet) -> None:
    for tag in work.cib.tags:
        if tag.id:
            refs = work.tags.setdefault(tag.id, [])
            refs += [ref.id for ref in tag.refs if ref.id and ref.id not in refs]


def read_constraints(work: WorkingSet) -> None:
    """Read the configured constraints of all kinds in the order of the CIB."""
    for constraint in work.cib.constraints:
        if not _is_within_lifetime(work, constraint):
            continue
        if isinstance(constraint, LocationConstraint):
            location.read(work, constraint)
        elif isinstance(constraint, OrderConstraint):
            ordering.read(work, constraint)
        elif isinstance(constraint, TicketConstraint):
            tickets.read(work, constraint)
        else:
            colocation.read(work, constraint)


def _is_within_lifetime(work: WorkingSet, constraint: Constraint) -> bool:
    """Return whether *constraint* applies now: it has no lifetime, or a lifetime rule is true."""
    if isinstance(constraint, TicketConstraint) or constraint.lifetime is None:
        return True
    rules = constraint.lifetime.rules
    context = RuleContext(now=work.wall, turns=work.rule_changes_s)
    return not rules or any(passes(rule, context, work.cib) for rule in rules)
