"""Raft: the replicated log of committed decisions.

Start with `raft.py`, whose `Log` receives the events and dispatches them to `elections`,
`replication`, `append_entries`, `reconfiguration`, `applying` and `solo_rule` (two-node clusters).
These share the data in `state`. `lease` computes the leader's lease, `entries` holds the log in
memory, `wal` is its format on disk, and `disk_faults` tracks hung and failed disks.
"""
