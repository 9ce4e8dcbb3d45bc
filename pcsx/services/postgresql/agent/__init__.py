"""The agent `ocf:pcsx:postgresql`: a primary with streaming replicas and automatic failover.

`rules`, `election`, `divergence` and `wal` are pure functions that ensure that no acknowledged
commit is lost; `evidence` stores the facts about the data directory that they need. `actions` has
the OCF actions, `primary` and `replica` the work of each role, and `candidate` the steps before a
promotion. `synchronous` manages the synchronous standbys, and `commits` observes whether clients
are served. `rebuild`, `basebackup` and `archive` run in the background. `recovery` finds out why a
standby does not open, and `lag` limits the loss with `mode=async`.

`founding`, `adoption` and `existing` bring a database into the cluster, and `release` takes it out.
`configuration` validates and applies settings and pg_hba rules, and `inspection` reports on them.
`server`, `peers` and `cluster` talk to the local server, the other servers and pcsx.
"""
