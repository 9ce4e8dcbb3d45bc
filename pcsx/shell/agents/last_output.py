"""Find the last line that a failed service has written to the journal, which is usually its error.

The line is fetched with the caller's rights, and is never part of the status, which more users can
read than the logs.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from pcsx.agents.invoke import unit_of_resource
from pcsx.errors import PcsxError
from pcsx.pe.model import WorkingSet
from pcsx.shell.agents.journal import read_journal
from pcsx.shell.agents.machine_facts import facts_of
from pcsx.shell.context import CommandContext

SERVICES_MAX: Final = 3
TIMEOUT_MS: Final = 3000
LINE_MAX: Final = 300
_ENTRY: Final = re.compile(r"\d{4}-\S+ \S+ (?!systemd\[1\]:)\S+: +(\S.*)")
"""An entry in journalctl's format `short-iso` that is not from the service manager."""


def last_output_lines(run: CommandContext, work: WorkingSet, ids: Iterable[str]) -> list[str]:
    """Return a line for each of the units *ids* that has failed and is running nowhere."""
    down = {
        id for id in ids if all(rsc.failed or not rsc.active for rsc in work.by_base_id.get(id, ()))
    }
    return output_of_failed(run, work, down)


def output_of_failed(run: CommandContext, work: WorkingSet, ids: Collection[str]) -> list[str]:
    """Return a line for each of the units *ids* that has failed, from where it failed last."""
    newest = {
        failure.rsc.base_id: failure
        for failure in sorted(work.failures, key=lambda failure: failure.operation.changed_s)
        if failure.rsc.base_id in ids and failure.node.online
        if unit_of_resource(failure.rsc.agent, failure.rsc.base_id)
    }
    lines = []
    for id, failure in list(newest.items())[:SERVICES_MAX]:
        node = failure.node.name
        facts = facts_of(node, lambda ask: run.source.call(replace(ask, timeout_ms=TIMEOUT_MS)))
        try:
            journal = read_journal(run, failure.rsc, node, facts)
        except PcsxError:
            continue  # the user may not read it, or `pcsx logs` reports why it cannot be read
        if message := last_message(journal["lines"]):
            lines.append(f"Last output of {id} on {node}: {message[:LINE_MAX]}")
    return lines


def last_message(journal: Iterable[str]) -> str:
    """Return the last message in a unit's *journal* that its own processes have written."""
    messages = [entry[1] for line in journal if (entry := _ENTRY.fullmatch(line))]
    return messages[-1] if messages else ""
