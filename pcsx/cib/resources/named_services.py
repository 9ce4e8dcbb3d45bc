"""The agents that find their service by the resource's id, and so lose it in a rename."""

from collections.abc import Iterator, Set

from pcsx.catalog.tables import NAMING_AGENTS
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.state.history_names import bundle_replica_ids


def service_ids(cib: Cib) -> set[str]:
    """Return the ids of the primitives of *cib*, including those that bundles imply."""
    primitives = cib.tree.iterfind("configuration/resources//primitive")
    bundles = cib.tree.iterfind("configuration/resources/bundle")
    return {primitive.get("id", "") for primitive in primitives}.union(
        *map(bundle_replica_ids, bundles)
    )


def find_replacements(cib: Cib, agent: tuple[str, str, str], new_ids: Set[str]) -> Iterator[str]:
    """Yield the resources among *new_ids* that could start a service of *agent* a second time."""
    if agent not in NAMING_AGENTS:
        return
    for primitive in cib.tree.iterfind("configuration/resources//primitive"):
        id = primitive.get("id", "")
        is_candidate = id in new_ids and agent_of(cib, id) == agent
        if is_candidate and not every_parameter(cib, id).get(NAMING_AGENTS[agent]):
            yield id
    for bundle in cib.tree.iterfind(f"configuration/resources/bundle[{agent[2]}]"):
        if set(bundle_replica_ids(bundle)) <= new_ids:
            yield bundle.get("id", "")
