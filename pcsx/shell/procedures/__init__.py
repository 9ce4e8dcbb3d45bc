"""Commands that move or restart services on purpose, and the steps that they share.

The steps are `lock`, `evacuation` or `relocation`, `health` (the one test of whether services work)
and `rollback`. `drill` and `rolling` are scripts of these steps. `blockers`, `canary` and the
`*_plan` modules are pure and make their decisions.
"""
