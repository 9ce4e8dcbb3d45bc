"""Read a resource's journal on a node, without its secrets."""

import json
from typing import TypedDict

from pcsx.agents.command_unit import hook_unit_name
from pcsx.agents.invoke import unit_of_resource
from pcsx.catalog.tables import (
    COMMAND_AGENTS,
    CONTAINER_AGENTS,
    DEPLOYMENT_AGENTS,
    SCHEDULED_AGENTS,
)
from pcsx.cib.edit.read import every_parameter
from pcsx.cib.security.secrets import secrets_of
from pcsx.errors import Failed
from pcsx.pe.model import Primitive
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.job.config import command_unit, runner_unit
from pcsx.shell.agents.secrets import private_in
from pcsx.shell.context import CommandContext
from pcsx.text.plain_text import one_line
from pcsx.text.redact import redacted, without_values
from pcsx.text.typed_json import decode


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
    if folder := CONTAINER_AGENTS.get(primitive.agent):
        request = {**every_parameter(run.cib(), primitive.base_id), "query": "logs"}
        lines = decode(list[str], facts.inspect(folder, json.dumps(request)))
        return _redact(run, primitive, node, "its containers", "\n".join(lines))

    agent = primitive.agent[2]
    if unit := unit_of_resource(primitive.agent, primitive.base_id):
        query = "unit-journal"
        source = unit if primitive.agent in COMMAND_AGENTS else agent
    else:  # the tag under which OCF agents write to syslog
        query = "tag-journal"
        source = f"{agent}({primitive.base_id})"
    return _read_source(run, primitive, node, facts, query, source)


def read_journals(
    run: CommandContext, primitive: Primitive, node: str, facts: MachineFacts
) -> list[ServiceJournal]:
    """Return that journal, and for a job or a timer, that of the service that does the work."""
    id = primitive.base_id
    if primitive.agent in SCHEDULED_AGENTS:
        timer = every_parameter(run.cib(), id).get("timer")
        units = [_find_triggered_unit(facts, timer) if timer else command_unit(id), runner_unit(id)]
        return [_read_source(run, primitive, node, facts, "unit-journal", unit) for unit in units]

    if primitive.agent in DEPLOYMENT_AGENTS:
        unit = hook_unit_name(every_parameter(run.cib(), id).get("app", ""))
        return [_read_source(run, primitive, node, facts, "unit-journal", unit)]

    journals = [read_journal(run, primitive, node, facts)]
    if (unit := unit_of_resource(primitive.agent, id)).endswith(".timer"):
        service = _find_triggered_unit(facts, unit)
        journals.append(_read_source(run, primitive, node, facts, "unit-journal", service))
    return journals


def _find_triggered_unit(facts: MachineFacts, timer: str) -> str:
    default = timer.removesuffix(".timer") + ".service"
    return facts.unit_properties("unit", timer).get("Unit") or default


def _read_source(
    run: CommandContext,
    primitive: Primitive,
    node: str,
    facts: MachineFacts,
    query: str,
    source: str,
) -> ServiceJournal:
    output = facts.query(query, source)
    if output.status:
        raise Failed(output.err.strip() or f"journalctl exited with status {output.status}")
    return _redact(run, primitive, node, source, output.out)


def _redact(
    run: CommandContext, primitive: Primitive, node: str, source: str, output: str
) -> ServiceJournal:
    lines = redact_lines(run, output)
    return {"resource": primitive.base_id, "node": node, "source": source, "lines": lines}


def redact_lines(run: CommandContext, output: str) -> list[str]:
    """Return the lines of *output* without the configuration's secrets and control characters."""
    private = private_in(run, run.cib())
    text = without_values(output.encode(errors="replace"), secrets_of(run.cib(), private)).decode()
    return [one_line(redacted(line, private)) for line in text.splitlines()]
