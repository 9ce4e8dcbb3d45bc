"""Raft: the replicated log of committed decisions.

`raft.py` holds `Log`, which takes the events: open it first. `state` is what its parts share,
`replication`, `elections`, `reconfiguration`, `applying`, `append_entries` and `solo_rule` are the
parts, `lease` and `entries` their arithmetic, and `wal` is the log on disk. `disk_faults` watches
the disks.
"""

from pcsx.ring.log.raft import Log, LogStatus

__all__ = ["Log", "LogStatus"]
