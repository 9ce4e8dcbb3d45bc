"""The inputs of failover readiness for a cluster that Corosync and Pacemaker manage.

The verdict is that of a pcsx cluster. This package has only what differs: how a node's loss unfolds
(`losses`), how votes are counted (`quorum`), which devices the fencer uses (`fencing`), and what a
split does (`split`). `facts` combines them, and `unchecked` lists what they leave open.
"""
