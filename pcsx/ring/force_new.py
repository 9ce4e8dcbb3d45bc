"""Determines which nodes must rejoin after `pcsx cluster force-new`.

That command restarts a cluster from one node, and records the last boot counter of each other node.
A node has rejoined once the log records a later boot for it.
"""

from pcsx.ring.config import RingConfig
from pcsx.ring.log.reconfiguration import MUST_REJOIN, read_node_numbers


def must_rejoin(config: RingConfig, node: int) -> bool:
    """Return whether `force-new` left *node* out, and it has not rejoined since."""
    last_old_boot = read_node_numbers(config, MUST_REJOIN).get(node)
    return last_old_boot is not None and config.node(node).boot <= last_old_boot
