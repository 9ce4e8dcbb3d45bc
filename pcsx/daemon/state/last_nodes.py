"""The record of where each resource has run last, which outlasts a stop of all nodes.

Operation history is lost with the daemons. Without this record, a program that keeps files on its
node could come back on another. It is only a preference (`pe/assign/last_node.py`).
"""

from collections.abc import Mapping

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.state.status import LAST_NODE_OF
from pcsx.daemon.state.ledger import LastNodesChanged
from pcsx.daemon.state.node_states import NodeStatusTable

type Places = Mapping[str, tuple[int, int]]
"""A node and its boot, by resource."""


def find_changes(
    places: Places, cib: Cib, members: Mapping[int, NodeStatusTable]
) -> LastNodesChanged | None:
    """Return the entry that brings *places* up to date with the *members*, if one is needed."""
    singles = _single_resources(cib)
    holders: dict[str, list[tuple[int, int]]] = {}
    for id, node in members.items():
        for resource in singles.intersection(node.history.active):
            holders.setdefault(resource, []).append((id, node.boot.counter))

    running = []
    for resource, (place, *others) in sorted(holders.items()):
        node_id, boot = place
        # A node on which it has failed to start does not have its newest files.
        is_settled = not others and members[node_id].history.is_running(resource)
        if is_settled and places.get(resource) != place:
            running.append((resource, node_id, boot))

    deleted = sorted(places.keys() - singles)
    return LastNodesChanged(tuple(running), tuple(deleted)) if running or deleted else None


def last_node_attributes(
    places: Places, nodes: Mapping[int, NodeStatusTable]
) -> dict[int, dict[str, str]]:
    """Return the attribute `LAST_NODE_OF` by node.

    It lists only the resources that have not run since that node's daemon was started, so it plays
    no part in a running cluster's recoveries and moves.
    """
    returning: dict[int, list[str]] = {}
    for resource, (id, boot) in places.items():
        if id not in nodes or nodes[id].boot.counter == boot:
            continue
        if not any(node.history.may_run(resource) for node in nodes.values()):
            returning.setdefault(id, []).append(resource)
    return {id: {LAST_NODE_OF: " ".join(sorted(ids))} for id, ids in returning.items()}


@by_sections("resources")
def _single_resources(cib: Cib) -> frozenset[str]:
    """Return the primitives that are neither fence devices, nor in a clone or a bundle."""
    paths = ("configuration/resources/primitive", "configuration/resources/group/primitive")
    primitives = (primitive for path in paths for primitive in cib.tree.iterfind(path))
    return frozenset(rsc.get("id", "") for rsc in primitives if rsc.get("class") != "stonith")
