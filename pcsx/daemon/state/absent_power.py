"""The power state of absent nodes that are not being fenced, shared as a node attribute.

A node whose daemon was stopped for maintenance is not fenced. One member polls its fence devices
instead (`fencing/unattended_nodes.py`), and publishes the result here for the leader.
"""

import json
from collections.abc import Mapping
from typing import Final

from pcsx.cib.state.transient import PRIVATE
from pcsx.common.status_model import Power
from pcsx.daemon.state.cluster_state import ClusterState

ABSENT_POWER: Final = f"{PRIVATE}absent-power"
"""The polling member's attribute: JSON with `on` or `off` for each `node:boot`.

The boot (run of the daemon) is part of the key, so that an old report never applies to a node that
has restarted.
"""


def encode_powers(cluster_state: ClusterState, powers: Mapping[int, str]) -> str:
    """Return the value of the attribute for *powers*, which are by node id."""
    by_boot = {_key(cluster_state, node): power for node, power in sorted(powers.items())}
    return json.dumps(by_boot) if by_boot else ""


def reported_power(cluster_state: ClusterState, node: int) -> Power:
    """Return `on` or `off` for the last boot of the absent *node*, or "" if nobody knows."""
    powers = set()
    for id in cluster_state.members:
        member = cluster_state.node_table.nodes.get(id)
        if member is not None and (report := member.attributes.get(ABSENT_POWER)):
            powers.add(json.loads(report).get(_key(cluster_state, node)))
    if "on" in powers:  # if members disagree, this is the safe assumption
        return "on"
    return "off" if "off" in powers else ""


def _key(cluster_state: ClusterState, node: int) -> str:
    return f"{node}:{cluster_state.newest_boot(node)}"
