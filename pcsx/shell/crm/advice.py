"""Check a whole configuration against the agents' metadata.

This reports unknown agents, parameters and operations, shared values that must be unique, one fence
device address for two nodes, and timeouts shorter than an agent recommends. These are only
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
    parameters,
)
from pcsx.errors import Finding, Severity
from pcsx.shell.validation.resources import check_operation_names
from pcsx.values import parse_duration_ms

if TYPE_CHECKING:
    from pcsx.agents import AgentDescription
    from pcsx.cib.document import Cib
    from pcsx.shell.agents import Agents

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
    findings = [*_check_resources(cib, agents, only), *_check_shared_addresses(cib)]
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
    from pcsx.shell.agents import check_new_parameters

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


def _check_shared_addresses(cib: Cib) -> Iterator[Finding]:
    """Warn if fence devices for different nodes share an address: each would fence the same host.

    A device with outlets (`plug`, `port`, or a host map) can serve several nodes.
    """
    by_address: dict[tuple[str, str], dict[str, str]] = {}
    for id, agent in agents_everywhere(cib):
        params = parameters(cib, id)
        address = next((params[name] for name in _ADDRESS_PARAMETERS if params.get(name)), "")
        if (
            agent.startswith("stonith:")
            and address
            and not any(params.get(n) for n in _OUTLET_PARAMETERS)
        ):
            port = params.get("ipport", "")
            by_address.setdefault((address, port), {})[id] = params.get("pcmk_host_list", "")
    for (address, _), devices in by_address.items():
        if len({hosts for hosts in devices.values() if hosts}) > 1:
            listed = ", ".join(f"{id} ({hosts or 'any node'})" for id, hosts in devices.items())
            yield Finding.warning(
                "switch-shared", next(iter(devices)),
                f"fence devices for different nodes share the address {address}: {listed}",
                hint="Give each device its own address, or set plug for each node.",
            )  # fmt: skip


_ADDRESS_PARAMETERS: Final = ("ip", "ipaddr")
_OUTLET_PARAMETERS: Final = ("plug", "port", "pcmk_host_map")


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
