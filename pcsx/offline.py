"""Run one of Pacemaker's tools (`crm_attribute`, …) on a configuration in a file.

CIB_file or CIB_shadow names the file, as for the original tools. Calls that need a running cluster,
such as fencing, are refused.
"""

from __future__ import annotations

import os
import platform
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from pcsx.cib import Cib
from pcsx.cib.attributes import (
    is_promotable,
    transient_attributes,
    with_transient_attribute,
)
from pcsx.cib.element_edits import emptied
from pcsx.cib.patch import diff, rebase
from pcsx.cib.secrets import with_secrets
from pcsx.cib.status import bare, placed
from pcsx.cib.tickets import TicketChange, changed
from pcsx.daemon.executor.attributes import Update
from pcsx.daemon.tools.cibadmin import erases
from pcsx.daemon.tools.port import NodeFacts, Running, ToolFacts, ToolResult
from pcsx.daemon.tools.table import answer
from pcsx.errors import PcsxError
from pcsx.plain_text import command_line
from pcsx.protocol import TicketSet
from pcsx.redact import redacted_words
from pcsx.served_tools import WITHOUT_CIB
from pcsx.shell.compat.launcher import NO_INPUT, with_data
from pcsx.shell.sources import shadows
from pcsx.shell.sources.file import FileSource
from pcsx.values import parse_bool

if TYPE_CHECKING:
    from pcsx.pe.model import Primitive, WorkingSet

DISCONNECTED = 102
"""The exit status of Pacemaker's tools if the CIB cannot be accessed."""


def main(tool: str, words: Sequence[str]) -> int:
    """Run *tool* once and return its exit status."""
    try:
        return _called(tool, tuple(words))
    except PcsxError as error:
        print(f"{tool}: {error}", file=sys.stderr)
        return DISCONNECTED


def _called(tool: str, words: tuple[str, ...]) -> int:
    if tool == "cibadmin":
        try:
            words = tuple(with_data(list(words)))
        except OSError as error:
            print(f"{tool}: {error}", file=sys.stderr)
            return NO_INPUT
    path = shadows.file_in_use()
    if path is None and tool == "cibadmin" and not WITHOUT_CIB.isdisjoint(words):
        return _printed(answer(tool, words, dict(os.environ), _facts(Cib.from_bytes(b"<cib/>"))))
    if path is None:
        print(f"{tool}: neither CIB_file nor CIB_shadow names a file", file=sys.stderr)
        return DISCONNECTED
    source = FileSource(path)
    cib = source.cib()
    facts = _facts(cib)
    said = answer(tool, words, dict(os.environ), facts)
    new = _changed(cib, said, facts)
    if new is None or (tool == "attrd_updater" and said.transient):
        print(f"{tool}: this needs the running cluster; {path} is in use", file=sys.stderr)
        return DISCONNECTED
    if tool == "cibadmin" and said.cib is not None and erases(words):
        new = emptied(cib)
    new = with_secrets(new, cib)
    if new != cib:
        source.commit(cib, new, command_line(redacted_words([tool, *words])))
    return _printed(said)


def _printed(said: ToolResult) -> int:
    sys.stdout.write(said.stdout)
    sys.stderr.write(said.stderr)
    return said.status


def _changed(cib: Cib, said: ToolResult, facts: ToolFacts) -> Cib | None:
    """Return the file's configuration after the call, or None if that needs a cluster."""
    if isinstance(wish := said.then, TicketSet):
        change = TicketChange(wish.ticket, wish.put, wish.dropped, wish.forgotten)
        return changed(cib, change, int(facts.wall.timestamp()))
    if said.then is not None:
        return None
    new = cib if said.cib is None else rebase(cib, diff(bare(cib), said.cib))  # keep the status
    names = {node.id: node.name for node in facts.nodes}
    for event in said.transient:
        if not isinstance(event, Update):
            return None
        block, name = placed(event.name)
        new = with_transient_attribute(new, names[event.node], name, event.value, block=block)
    return new


def _facts(cib: Cib) -> ToolFacts:
    """Return the facts from the configuration and the status section of a file."""
    from pcsx.pe.read.working_set import working_set

    wall = datetime.now(UTC)
    work = working_set(cib, wall)
    dc = cib.tree.get("dc-uuid")
    nodes = tuple(
        NodeFacts(
            int(node.id) if node.id.isdigit() else number,
            node.name,
            node.online,
            transient_attributes(cib, node.name),
            clean=not node.unclean,
            standby=node.standby,
            maintenance=node.in_maintenance,
            dc=node.id == dc,
        )
        for number, node in enumerate(work.nodes, 1)
    )
    return ToolFacts(
        me=platform.node(),
        nodes=nodes,
        quorate=parse_bool(cib.tree.get("have-quorum", "")) is True,
        cib=bare(cib),
        document=lambda: cib,
        running=lambda: tuple(_running(cib, work)),
        wall=wall,
    )


def _role(cib: Cib, primitive: Primitive) -> str:
    """Return the role as Pacemaker names it: Unpromoted if the instance could be promoted."""
    label = primitive.role.label
    name = primitive.id if primitive.anonymous_clone is None else primitive.base_id
    return "Unpromoted" if label == "Started" and is_promotable(cib, name) else label


def _running(cib: Cib, work: WorkingSet) -> list[Running]:
    """Return the running resources; instances of an anonymous clone have the resource's id."""
    return [
        Running(
            primitive.id if primitive.anonymous_clone is None else primitive.base_id,
            primitive.agent,
            node.name,
            _role(cib, primitive),
            failed=bool(primitive.failed),
        )
        for resource in work.resources
        for primitive in resource.primitives()
        for node in primitive.active
    ]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
