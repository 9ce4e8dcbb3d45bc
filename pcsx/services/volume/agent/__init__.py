"""The agent `ocf:pcsx:volume`, which carries out the decisions of `decisions.py`.

It runs as a promotable clone. Two nodes hold a *copy*: the *primary* mounts it, and the *standby*
receives each write. On the other nodes, the *spares*, it only waits to be given a copy.
"""
