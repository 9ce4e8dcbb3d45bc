"""Failover readiness: would every service recover if any one node failed now?

Released commands and JSON call it `reserve`. This package has all of its rules, as pure functions.
`daemon/readiness/` collects and publishes their inputs, and `daemon/io/` runs the checks.

**Inputs** (`model`, `decoding`). The members share four kinds of reports:

- `StartReport`: whether the node could start each resource. `start_checks` and `machine/` say what
  to check, `check_results` classifies what is found, and `rounds` builds the report. `comparison`
  adds how the node's disks and files differ from those of the active node.
- `ForecastReport`: the DC's simulation of each node's loss (`forecast`, `partial_forecast`).
- `TargetEvidence`: how the fence devices responded (`fence_results`).
- `OwnFaults`: bad links (`link_quality`), a failing state disk, an unreachable witness.

**Rules.** `obstacles` and `fence_readiness` decide whether the others keep quorum without a node,
and can fence it. Their results and the reports make up `ReadinessFacts`, which the daemon sends to
clients, after `redaction` for users with limited rights. From these, `reports` and `drift` compare
the nodes, and `takeovers` grades each service on each standby (`common/assessment.py`).
`replicas` adds what a replicated service reports about its copies, and `local_data` the
directories that a program would leave behind. `reachability` judges whether other nodes can connect
to the `endpoints` of the services, and `reach_ratings` applies that.

**Outputs.** `verdict` returns `Readiness` for the status, the metrics and the web UI. `findings`
has the warnings that commands print.

`prechecks` answers the change guard (`pcsx.change`). `known_faults` passes faults to the scheduler.
"""
