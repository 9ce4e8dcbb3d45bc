"""The agent `ocf:pcsx:redis`: a Redis or Valkey primary with replicas and automatic failover.

Every server starts as a replica of nobody. Each node publishes the state of its copy (`cluster`).
When there is no primary, the replicas detach, so that their offsets are final, and `election`
compares them. `history` knows the position of the local copy, even after a restart. `actions` has
the OCF actions, and `process` runs the server. It is queried as in `services/redis/adapter.py`.
`snapshot` converts the data files, `existing` inspects a server before its adoption, and
`release` hands it back. `isolation` pauses the writes of a primary that is cut off, and
`encryption` sets up TLS for replication.
"""
