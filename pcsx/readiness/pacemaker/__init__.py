"""The inputs of failover readiness for a cluster that Corosync and Pacemaker manage.

The forecast and the verdict are those of a pcsx cluster. This package has only what differs: how
votes are counted (`quorum`), and which devices the fencer uses (`fencing`). `facts` combines them.
"""
