"""Limit what a failover can lose with `mode=async`.

The primary takes its WAL position with it when it fails. So while a replica lags, the primary keeps
storing its position in the cluster, and a replica that is too far behind that must be forced.
"""

import os
from typing import Final

from .cluster import Cluster
from .health import age_of
from .policy import read_policy
from .rules import DatabaseRecord, lsn_of, slot_of
from .server import LocalServer
from .synchronous import Senders
from .wal import ORIGIN, WalPoint

STORE_S: Final = 5
"""The interval at which the position is stored while all replicas lag."""
RELAXED_STORE_S: Final = 60
"""The interval while only some do. Each write to the cluster runs the scheduler."""
_STORED: Final = "position-stored"


def required_position(cluster: Cluster, record: DatabaseRecord) -> WalPoint:
    """Return the position that a replica must have reached to be promoted without force."""
    lag_max = read_policy().lag_max
    if lag_max is None or not record.is_async:
        return ORIGIN
    timeline, lsn = cluster.primary_position(record)
    return WalPoint(timeline, max(lsn - lag_max, 0))


def is_beyond_limit(
    server: LocalServer, cluster: Cluster, record: DatabaseRecord, replayed: WalPoint
) -> bool:
    """Return whether a streaming replica has received too little WAL to be promoted."""
    if replayed >= (required := required_position(cluster, record)):
        return False
    received = lsn_of(server.sql("SELECT pg_last_wal_receive_lsn()")[0][0])
    return (replayed.timeline, received) < required


def track_lag(
    server: LocalServer, cluster: Cluster, record: DatabaseRecord, senders: Senders
) -> None:
    """Store the primary's position, unless the stored one leads to the same decisions."""
    if (lag_max := read_policy().lag_max) is None:
        return
    stored = cluster.primary_position(record)
    current = WalPoint(record.timeline, senders.flushed)
    is_lagging = [
        current.lsn - senders.ends.get(node, 0) > lag_max
        for node in cluster.addresses
        if node in senders.ends or os.path.isdir(f"{server.data}/pg_replslot/{slot_of(node)}")
    ]
    interval_s = STORE_S if all(is_lagging) else RELAXED_STORE_S
    is_due = any(is_lagging) and age_of(f"{server.state_dir}/{_STORED}") >= interval_s
    # A replica that has missed a promotion has no slot here, and its timeline rules it out.
    if stored.timeline != current.timeline or (is_due and current.lsn - stored.lsn > lag_max // 10):
        cluster.store_primary_position(record, current)
        server.mark(_STORED)
