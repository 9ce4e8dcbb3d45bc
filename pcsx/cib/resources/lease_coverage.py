"""Which configured resources the end of a node's lease would silence, judged by their agents."""

from collections.abc import Mapping
from typing import NamedTuple

from pcsx.catalog.model import AgentKey, LeaseScope, parse_key
from pcsx.catalog.tables import lease_scope_of
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit.read import agents_everywhere
from pcsx.cib.nodes.remote import NodeKind, implied_nodes
from pcsx.cib.resources.duplicable import duplicable_resources

type Agents = Mapping[str, AgentKey]
"""The agent of each primitive."""


class LeaseCoverage(NamedTuple):
    """The primitives that must not run twice and that run on the nodes themselves, by scope."""

    filtered: Agents
    """Those whose processes or address get the lease's filter."""
    harmless: frozenset[str]
    """Those that need none."""
    uncovered: frozenset[str]
    """Those that need fencing."""
    has_bundles: bool
    """Whether there are bundles, whose containers are not primitives and need fencing too."""


def needs_filter(agent: AgentKey) -> bool:
    """Return whether the lease covers a resource of *agent* by silencing something."""
    return lease_scope_of(agent) in (LeaseScope.PROCESSES, LeaseScope.ADDRESS)


@by_sections("resources", "constraints", "tags", "rsc_defaults")
def read_lease_coverage(cib: Cib) -> LeaseCoverage:
    """Return the coverage of the resources in *cib*."""
    bundles = cib.tree.findall("configuration/resources/bundle")
    bundled = {element.get("id") for bundle in bundles for element in bundle.iter("primitive")}
    exempt = bundled | duplicable_resources(cib)
    agents = {id: parse_key(name) for id, name in agents_everywhere(cib) if id not in exempt}

    # A guest's packets pass the filter of the process that runs it.
    guests = {node.resource for node in implied_nodes(cib).values() if node.kind is NodeKind.GUEST}
    scopes = {id: lease_scope_of(agent) for id, agent in agents.items()}
    scopes |= dict.fromkeys(guests, LeaseScope.UNKNOWN)

    def select(scope: LeaseScope) -> frozenset[str]:
        return frozenset(id for id in scopes if scopes[id] is scope)

    return LeaseCoverage(
        filtered={
            id: agents[id] for id in select(LeaseScope.PROCESSES) | select(LeaseScope.ADDRESS)
        },
        harmless=select(LeaseScope.NOTHING),
        uncovered=select(LeaseScope.UNKNOWN),
        has_bundles=bool(bundles),
    )
