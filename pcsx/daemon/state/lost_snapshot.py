"""What a node starts from if it has lost its snapshot, but still knows its peers."""

from __future__ import annotations

from dataclasses import replace

from pcsx.cib.new_cluster import first_document
from pcsx.cib.replica import Replica
from pcsx.daemon.state.ledger import Ledger
from pcsx.ring.config import RingConfig
from pcsx.ring.log.reconfiguration import LEFT, RESTORE
from pcsx.ring.port import Snapshot


def placeholder_snapshot(config: RingConfig) -> Snapshot:
    """Return a snapshot from before the first entry, without resources.

    Only an amnesiac may start from it. Any other node could be elected, and erase the cluster.
    """
    nodes = [(str(node.id), str(node.name)) for node in config.nodes]
    # The real access lists are unknown, so only root has rights until they are back.
    cib = first_document(config.name, config.cluster, nodes, properties=[("enable-acl", "true")])
    return Snapshot(0, 0, config, Ledger(Replica(cib)).snapshot())


def has_same_peers(first: RingConfig, second: RingConfig) -> bool:
    """Return whether two configurations differ at most in what a restart or failover changes."""
    return _lasting_part(first) == _lasting_part(second)


def _lasting_part(config: RingConfig) -> RingConfig:
    return replace(
        config,
        nodes=tuple(replace(node, votes=0, boot=0, over=0) for node in config.nodes),
        options=tuple(pair for pair in config.options if pair[0] not in (RESTORE, LEFT)),
    )
