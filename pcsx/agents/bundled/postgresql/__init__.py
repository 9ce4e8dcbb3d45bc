"""The agent `ocf:pcsx:postgresql`: a primary, and replicas that copy, rewind and follow it.

`rules`, `election`, `divergence` and `wal` are pure, and say why no acknowledged commit is lost;
`evidence` keeps the facts that they need about the data directory. `actions` has the
agent's actions, `primary` and `replica` the work of each role, `candidate` the steps before a
promotion, and `synchronous` the changes of the synchronous standbys. `rebuild`, `basebackup` and
`archive` work in the background.
`configuration` validates and applies settings and pg_hba rules, and `inspection` reports on them.
`server`, `peers` and `cluster` reach the local server, the other servers and pcsx. The package
uses only the standard library, and is imported without the rest of pcsx.
"""
