"""Runs tools on a CIB file instead of a cluster: reads its state, and applies a tool's changes."""

import platform
from collections.abc import Iterator
from datetime import datetime

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import transient_attributes, with_transient_attribute
from pcsx.cib.security.secrets import with_secrets
from pcsx.cib.state.status import placed
from pcsx.cib.state.tickets import TicketChange, changed
from pcsx.cib.state.transient import Update
from pcsx.pe.model import Role, WorkingSet
from pcsx.pe.output.report import shown_name
from pcsx.pe.read.working_set import working_set
from pcsx.protocol import TicketSet
from pcsx.tools.port import NodeFacts, Running, ToolFacts, ToolResult
from pcsx.values import parse_count


def facts_of(cib: Cib, wall: datetime, file: str = "") -> ToolFacts:
    """Return the facts from the configuration and the status section of *cib*."""
    work = working_set(cib, wall)
    nodes_by_is_remote: dict[bool, list[NodeFacts]] = {False: [], True: []}
    for number, node in enumerate(work.nodes, 1):
        id = -number if (numeric_id := parse_count(node.id)) is None else numeric_id
        attributes = transient_attributes(cib, node.name)
        facts = NodeFacts(id, node.name, node.online, attributes, dc=node.is_dc)
        nodes_by_is_remote[node.is_pcmk_remote].append(facts)
    return ToolFacts(
        me=platform.node(),
        nodes=tuple(nodes_by_is_remote[False]),
        remotes=tuple(nodes_by_is_remote[True]),
        quorate=work.quorate,
        cib=cib,
        document=lambda: cib,
        running=lambda: tuple(_running(work)),
        wall=wall,
        file=file,
        work=work,
    )


def _running(work: WorkingSet) -> Iterator[Running]:
    for top in work.resources:
        for primitive in top.primitives():
            promoted = primitive.role == Role.PROMOTED
            yield from (
                Running(shown_name(primitive), node.name, promoted) for node in primitive.active
            )


def changed_file(facts: ToolFacts, result: ToolResult) -> Cib:
    """Return the file's CIB with the changes of *result*."""
    new = facts.cib if result.cib is None else with_secrets(result.cib, facts.cib)
    if (request := result.then) is not None:
        assert isinstance(request, TicketSet), "other requests need the running cluster"
        change = TicketChange(request.ticket, request.put, request.dropped, request.forgotten)
        new = changed(new, change, int(facts.wall.timestamp()))
    names = {node.id: node.name for node in (*facts.nodes, *facts.remotes)}
    for update in result.transient:
        assert isinstance(update, Update), "delays need the running cluster"
        block, name = placed(update.name)
        new = with_transient_attribute(new, names[update.node], name, update.value, block=block)
    return new
