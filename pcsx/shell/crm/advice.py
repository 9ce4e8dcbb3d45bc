"""Check a whole configuration against the agents' metadata.

This reports unknown agents, parameters and operations, shared values that must be unique, one BMC
or outlet for two nodes, and timeouts shorter than an agent recommends. These are only
warnings, since agents can differ between nodes. The errors that block a change are in
`shell.validation`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING, Final

from pcsx.cib.edit.read import (
    agents_everywhere,
    every_parameter,
    operations_of,
)
from pcsx.errors import Finding, Severity
from pcsx.shell.validation.change import as_warning
from pcsx.shell.validation.fence_devices import check_shared_switches
from pcsx.shell.validation.resources import check_operation_names
from pcsx.values import parse_duration_ms

if TYPE_CHECKING:
    from pcsx.agents import AgentDescription
    from pcsx.cib.document import Cib
    from pcsx.shell.agents.lookup import Agents

REFUSED: Final = frozenset(
    (
        "agent-unknown", "fence-action", "operation-name", "parameter-missing",
        "parameter-unknown", "parameter-value", "value-shared",
    )
)  # fmt: skip
"""The codes of findings that `shell.validation` already reports as errors."""


def check_agents(cib: Cib, agents: Agents, only: Collection[str] | None = None) -> list[Finding]:
    """Return the findings for all resources whose agents are known on this node.

    If *only* is given, only those resources are checked, and only their agents' metadata is read.
    """
    findings = [*_check_resources(cib, agents, only)]
    findings += map(as_warning, check_shared_switches(cib) if only is None else ())
    return [finding for finding in findings if only is None or finding.subject in only]


def changed_advice(old: Cib, new: Cib, agents: Agents) -> list[Finding]:
    """Return the warnings that *new* adds, except for what `shell.validation` refuses."""
    changed = _changed_agents(old, new)
    added = check_agents(new, agents, only=changed) if changed else []
    added = [finding for finding in added if finding.code not in REFUSED]
    known = set(check_agents(old, agents, only=changed)) if added else set()
    return [finding for finding in added if finding not in known]


def _changed_agents(old: Cib, new: Cib) -> frozenset[str]:
    """Return the resources of *new* whose agent, parameters or operations differ from *old*."""

    def settings(cib: Cib) -> dict[str, object]:
        return {
            id: (agent, every_parameter(cib, id), operations_of(cib, id))
            for id, agent in agents_everywhere(cib)
        }

    before = settings(old)
    return frozenset(id for id, current in settings(new).items() if before.get(id) != current)


def _check_resources(cib: Cib, agents: Agents, only: Collection[str] | None) -> Iterator[Finding]:
    from pcsx.agents import parse_agent
    from pcsx.shell.agents.lookup import check_new_parameters

    ids_by_unique_value: dict[tuple[str, str, str], list[str]] = {}
    resource_agents = agents_everywhere(cib)
    agents_to_check = {agent for id, agent in resource_agents if only is None or id in only}
    for id, agent in resource_agents:
        if agent not in agents_to_check:
            continue
        name = parse_agent(agent)
        if name is None:
            continue
        metadata = agents.metadata(name)
        if metadata is None:
            yield Finding.warning(
                "agent-unknown",
                id,
                f"{id}: the agent {agent} is not installed on this node",
                hint=agents.near(agent),
            )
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
        yield from _check_timeouts(cib, id, metadata)
    for (agent, parameter_name, value), ids in ids_by_unique_value.items():
        if len(ids) > 1:
            yield Finding.warning(
                "value-shared", next((id for id in ids if only and id in only), ids[0]),
                f"{', '.join(ids)} all have {parameter_name}={value}, but {agent} requires this "
                "value to be unique",
            )  # fmt: skip


def _check_timeouts(cib: Cib, id: str, metadata: AgentDescription) -> Iterator[Finding]:
    for name, timeout in operations_of(cib, id):
        action = metadata.action(name)
        recommended = parse_duration_ms(action.timeout) if action and action.timeout else None
        configured = parse_duration_ms(timeout) if timeout else None
        if recommended is not None and configured is not None and configured < recommended:
            assert action is not None
            yield Finding.warning(
                "timeout-short", id,
                f"{id}: {name} has timeout={timeout}, but its agent recommends {action.timeout}",
            )  # fmt: skip
