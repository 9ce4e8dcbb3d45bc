"""A placeholder for a node that has lost its snapshot of the log but still knows its peers."""

from dataclasses import replace

from pcsx.cib.changes.replica import Replica
from pcsx.cib.new_cluster import first_document
from pcsx.daemon.state.ledger import Ledger
from pcsx.ring.config import RingConfig
from pcsx.ring.log.reconfiguration import LEFT, RESTORE
from pcsx.ring.port import Snapshot


def placeholder_snapshot(config: RingConfig) -> Snapshot:
    """Return a snapshot from before the first log entry, without resources.

    Only a node that is marked as having lost its log (an *amnesiac*) may start from it. Any other
    node could be elected leader, and would then erase the cluster's configuration.
    """
    nodes = [(str(node.id), str(node.name)) for node in config.nodes]
    # The real ACLs are unknown, so only root has access until they are restored.
    cib = first_document(config.name, config.cluster, nodes, properties=[("enable-acl", "true")])
    return Snapshot(index=0, term=0, config=config, state=Ledger(Replica(cib)).snapshot())


def has_same_peers(first: RingConfig, second: RingConfig) -> bool:
    """Return whether two configurations differ at most in what a restart or failover changes."""
    return _stable_part(first) == _stable_part(second)


def _stable_part(config: RingConfig) -> RingConfig:
    return replace(
        config,
        nodes=tuple(replace(node, votes=0, boot=0, over=0) for node in config.nodes),
        options=tuple(pair for pair in config.options if pair[0] not in (RESTORE, LEFT)),
    )
