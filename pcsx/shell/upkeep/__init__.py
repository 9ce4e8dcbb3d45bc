"""Drills and rolling updates: work that uses the reserve on purpose, one step at a time.

`hindrances`, `drill_plan` and `rolling_plan` are pure and decide. `drill` and `rolling` act through
`session`; `outages` measures, and `machine` has this machine's part of an update.
"""
