"""Read a resource's journal on a node, without its secrets."""

from __future__ import annotations

from typing import TypedDict

from pcsx.agents.invoke import unit_of_resource
from pcsx.cib.security.secrets import secrets_of
from pcsx.errors import Failed
from pcsx.pe.model import Primitive
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.catalog import COMMAND_AGENTS
from pcsx.shell.agents.secrets import private_in
from pcsx.shell.context import CommandContext
from pcsx.text.plain_text import one_line
from pcsx.text.redact import redacted, without_values


class ServiceJournal(TypedDict):
    """The last *lines* of the unit or syslog tag *source*."""

    resource: str
    node: str
    source: str
    lines: list[str]


def read_journal(
    run: CommandContext, primitive: Primitive, node: str, facts: MachineFacts
) -> ServiceJournal:
    """Return the journal of *primitive* from the *facts* of *node*, or raise a `PcsxError`."""
    agent = primitive.agent[2]
    if unit := unit_of_resource(primitive.agent, primitive.base_id):
        query = "unit-journal"
        source = unit if primitive.agent in COMMAND_AGENTS else agent
    else:  # the tag under which OCF agents write to syslog
        query = "tag-journal"
        source = f"{agent}({primitive.base_id})"

    output = facts.query(query, source)
    if output.status:
        raise Failed(output.err.strip() or f"journalctl exited with status {output.status}")

    private = private_in(run, run.cib())
    text = without_values(output.out.encode(), secrets_of(run.cib(), private)).decode()
    lines = [one_line(redacted(line, private)) for line in text.splitlines()]
    return {"resource": primitive.base_id, "node": node, "source": source, "lines": lines}
