"""Check a whole configuration against the agents' metadata, as `verify` does.

All findings are warnings, because agents can differ between nodes. The rules for a change are
stricter (`parameters.py`), and refuse most of the same mistakes if the change introduces them.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from pcsx.agents.metadata import AgentDescription
from pcsx.agents.names import AgentName, parse_agent
from pcsx.change.facts import AgentCatalog
from pcsx.change.policy import as_warning
from pcsx.change.rules.fence_devices import check_shared_switches
from pcsx.change.rules.parameters import check_new_parameters
from pcsx.change.rules.resources import check_operation_names
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agents_everywhere, every_parameter, operations_of
from pcsx.errors import Finding, Severity
from pcsx.values import parse_duration_ms

REFUSED_IN_CHANGES: Final = frozenset(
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
"""The codes of those mistakes."""
_STANDARDS_WITH_METADATA: Final = ("ocf", "stonith")


class _DescribedResource(NamedTuple):
    id: str
    agent: AgentName
    metadata: AgentDescription


def check_agents(cib: Cib, agents: AgentCatalog) -> Iterator[Finding]:
    """Yield the warnings for all resources."""
    resources = []
    for id, agent in _list_agents(cib):
        metadata = agents.metadata(agent)
        if metadata is None:
            text = f"{id}: the agent {agent} is not installed on this node"
            yield Finding.warning("agent-unknown", id, text, hint=agents.unknown(agent).hint)
        elif agent.standard in _STANDARDS_WITH_METADATA:
            resources.append(_DescribedResource(id, agent, metadata))
            yield from _check_resource(cib, resources[-1])

    yield from check_timeouts(cib, agents)
    yield from _check_unique_values(cib, resources)
    yield from map(as_warning, check_shared_switches(cib))


def check_timeouts(cib: Cib, agents: AgentCatalog, old: Cib | None = None) -> Iterator[Finding]:
    """Warn of each timeout that is shorter than its agent recommends, unless *old* has it too."""
    old_agents = dict(_list_agents(old)) if old is not None else {}

    for id, agent in _list_agents(cib):
        operations = list(operations_of(cib, id))
        if old is not None and old_agents.get(id) == agent:
            known = list(operations_of(old, id))
            operations = [operation for operation in operations if operation not in known]

        # Reading metadata may run the agent, so it is left until it is needed.
        if not operations or agent.standard not in _STANDARDS_WITH_METADATA:
            continue
        if (metadata := agents.metadata(agent)) is None:
            continue

        for task, timeout in operations:
            action = metadata.action(task)
            if action is not None and _is_shorter(timeout, action.timeout):
                advice = f"its agent recommends {action.timeout}"
                text = f"{id}: {task} has timeout={timeout}, but {advice}"
                yield Finding.warning("timeout-short", id, text)


def _list_agents(cib: Cib) -> Iterator[tuple[str, AgentName]]:
    """Yield each primitive's id with its agent. The validation reports an invalid name."""
    for id, text in agents_everywhere(cib):
        if (agent := parse_agent(text)) is not None:
            yield id, agent


def _check_resource(cib: Cib, resource: _DescribedResource) -> Iterator[Finding]:
    id, agent, metadata = resource

    kind = "stonith" if agent.standard == "stonith" else "resource"
    for finding in check_new_parameters(agent, metadata, every_parameter(cib, id), kind=kind):
        if finding.severity is Severity.ERROR:
            yield Finding.warning(finding.code, id, f"{id}: {finding.text}", hint=finding.hint)

    tasks = list(dict.fromkeys(task for task, _ in operations_of(cib, id)))
    for finding in check_operation_names(tasks, metadata):
        yield Finding.warning(finding.code, id, f"{id}: {finding.text}")


def _check_unique_values(cib: Cib, resources: list[_DescribedResource]) -> Iterator[Finding]:
    users: dict[tuple[AgentName, str, str], list[str]] = {}
    for id, agent, metadata in resources:
        params = every_parameter(cib, id)
        for parameter in metadata.parameters:
            if parameter.unique and (value := params.get(parameter.name)):
                users.setdefault((agent, parameter.name, value), []).append(id)

    for (agent, name, value), ids in users.items():
        if len(ids) > 1:
            text = f"{', '.join(ids)} all have {name}={value}, but {agent} requires this value"
            yield Finding.warning("value-shared", ids[0], f"{text} to be unique")


def _is_shorter(timeout: str, advised: str) -> bool:
    timeout_ms = parse_duration_ms(timeout)
    advised_ms = parse_duration_ms(advised)
    return timeout_ms is not None and advised_ms is not None and timeout_ms < advised_ms
