"""Advice on a cluster that Pacemaker manages, from `--pacemaker` or from its files.

`Evidence` (`evidence.py`) is read from this node (`local.py`) or from files (`reports.py`), and
`source.py` offers it to all commands. `cluster.py` is what status, why, history and cluster check
work with. Nothing here changes anything, or runs an agent.
"""
