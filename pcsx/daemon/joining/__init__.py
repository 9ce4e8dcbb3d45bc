"""Setting up a cluster, joining it, and returning to it after an absence, all over TCP.

The *founder* is the node on which `pcsx cluster setup` runs (`founder`). The *acceptor* is the
other end: it authenticates incoming connections, and serves a founder while this node is waiting to
join a cluster (`acceptor`). A single node joins with a token (`join`). A node that was offline
catches up on keys and addresses (`key_recovery`, `announcements`).

All of these are state machines without I/O: stream data, key files and DNS results arrive as
events. A request over TCP is called a *question*; its type is in the field `ask`.
"""
