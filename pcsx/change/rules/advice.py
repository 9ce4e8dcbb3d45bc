"""Check a whole configuration against the agents' metadata.

This reports unknown agents, parameters and operations, shared values that must be unique, one BMC
or outlet for two nodes, and timeouts shorter than an agent recommends. These are only
warnings, since agents can differ between nodes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.agents.names import parse_agent
from pcsx.change.facts import AgentCatalog
from pcsx.change.policy import as_warning
from pcsx.change.rules.fence_devices import check_shared_switches
from pcsx.change.rules.parameters import check_new_parameters
from pcsx.change.rules.resources import check_operation_names
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agents_everywhere, every_parameter, operations_of
from pcsx.errors import Finding, Severity
from pcsx.values import parse_duration_ms

REFUSED: Final = frozenset(
    (
        "agent-unknown",
        "fence-action",
        "operation-name",
        "parameter-missing",
        "parameter-unknown",
        "parameter-value",
        "value-shared",
    )
)
"""The codes of findings that are errors if a change introduces them."""


def check_agents(cib: Cib, agents: AgentCatalog) -> Iterator[Finding]:
    """Yield the warnings for all resources."""
    ids_by_unique_value: dict[tuple[str, str, str], list[str]] = {}
    for id, agent in agents_everywhere(cib):
        if (name := parse_agent(agent)) is None:
            continue
        if (metadata := agents.metadata(name)) is None:
            text = f"{id}: the agent {agent} is not installed on this node"
            yield Finding.warning("agent-unknown", id, text, hint=agents.unknown(name).hint)
            continue
        if name.standard not in ("ocf", "stonith"):
            continue

        params = every_parameter(cib, id)
        kind = "stonith" if name.standard == "stonith" else "resource"
        for finding in check_new_parameters(name, metadata, params, kind=kind):
            if finding.severity is Severity.ERROR:
                yield Finding.warning(finding.code, id, f"{id}: {finding.text}", hint=finding.hint)
        for finding in check_operation_names(list(dict(operations_of(cib, id))), metadata):
            yield Finding.warning(finding.code, id, f"{id}: {finding.text}")

        for parameter in metadata.parameters:
            if parameter.unique and (value := params.get(parameter.name)):
                ids_by_unique_value.setdefault((agent, parameter.name, value), []).append(id)

    yield from check_timeouts(cib, agents)

    for (agent, parameter_name, value), ids in ids_by_unique_value.items():
        if len(ids) > 1:
            yield Finding.warning(
                "value-shared",
                ids[0],
                f"{', '.join(ids)} all have {parameter_name}={value}, but {agent} requires this "
                "value to be unique",
            )

    yield from map(as_warning, check_shared_switches(cib))


def check_timeouts(cib: Cib, agents: AgentCatalog, old: Cib | None = None) -> Iterator[Finding]:
    """Warn of each timeout that is shorter than its agent recommends, unless *old* has it too."""
    old_agents = dict(agents_everywhere(old)) if old else {}
    for id, agent in agents_everywhere(cib):
        known = operations_of(old, id) if old and old_agents.get(id) == agent else ()
        added = [operation for operation in operations_of(cib, id) if operation not in known]
        name = parse_agent(agent) if added and agent.startswith(("ocf:", "stonith:")) else None
        if name is None or (metadata := agents.metadata(name)) is None:
            continue
        for task, timeout in added:
            advised = action.timeout if (action := metadata.action(task)) else ""
            timeout_ms = parse_duration_ms(timeout) if timeout and advised else None
            if timeout_ms is not None and timeout_ms < (parse_duration_ms(advised) or 0):
                text = f"{id}: {task} has timeout={timeout}, but its agent recommends {advised}"
                yield Finding.warning("timeout-short", id, text)
