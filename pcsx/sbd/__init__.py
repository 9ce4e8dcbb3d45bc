"""Fencing by shared disks in the format of sbd, and by a watchdog.

`reader` runs on each node in place of `sbd watch`, which can ask only Corosync for quorum. `fence`
is the agent for `fence_sbd` and `external/sbd`, and `service` starts and stops the reader. `disk`
reads the disks, `settings` the file /etc/default/sbd, and `program` calls sbd itself.
"""
