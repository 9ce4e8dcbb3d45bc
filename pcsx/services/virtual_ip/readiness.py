"""Check that a node has an interface for a virtual IP."""

from collections.abc import Iterator
from typing import Final

from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.catalog.virtual_ip import SERVICE
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
)
from pcsx.readiness.start_checks import StartCheck


def _check_virtual_ip(_check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    if params.get("network_namespace"):
        yield Unmet("its network namespace was not checked", is_unknown=True)
    else:
        yield from needs.interface(node, virtual_ip_in(params), params.get("nic", ""))


_AGENTS: Final = tuple(agent.name for agent in SERVICE.agents if agent.type in ADDRESS_AGENTS)
CHECKS: Final = ServiceChecks(needs=dict.fromkeys(_AGENTS, _check_virtual_ip), portable=_AGENTS)
