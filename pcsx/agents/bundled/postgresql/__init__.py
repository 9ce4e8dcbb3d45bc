"""The agent `ocf:pcsx:postgresql`: a primary, and replicas that copy, rewind and follow it.

`rules` decides, and has the reasons why no acknowledged commit is lost. `actions` has the agent's
actions, `primary` and `replica` the work of each role, and `rebuild` the work in the background.
`configuration` validates and applies settings and pg_hba rules, and `inspection` reports on them.
`server`, `peers` and `cluster` reach the local server, the other servers and pcsx. The package
uses only the standard library, and is imported without the rest of pcsx.
"""
