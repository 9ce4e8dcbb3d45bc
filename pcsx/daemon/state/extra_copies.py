"""Resources that a node found running or promoted although the cluster did not start them there.

Each node publishes such *extra copies* in a private attribute, which this module reads.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.state.transient import PRIVATE
from pcsx.common.status_model import ExtraCopy
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.text.json_input import json_object

EXTRA_COPIES: Final = f"{PRIVATE}#extra-copies"
"""The node attribute with these services: JSON, the role by resource."""
STARTED: Final = "Started"
PROMOTED: Final = "Promoted"


def copies_in(attributes: Mapping[str, str]) -> dict[str, str]:
    """Return the role of each extra copy in a node's *attributes*. An invalid value has none."""
    if EXTRA_COPIES not in attributes:
        return {}
    try:
        copies = json_object(attributes[EXTRA_COPIES])
    except ValueError:
        return {}
    return {name: role for name, role in copies.items() if role in (STARTED, PROMOTED)}


def extra_copies_of(cluster_state: ClusterState) -> list[ExtraCopy]:
    """Return each extra copy on a node that is in the cluster."""
    return [
        {"resource": resource, "node": cluster_state.name_of(id), "role": role}
        for id, node in sorted(cluster_state.node_table.nodes.items())
        if node.is_shown
        for resource, role in sorted(copies_in(node.attributes).items())
    ]
