"""Shared helpers of the tests on NFS and DRBD."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from lxml import etree

from tests.machines.cluster import Cluster
from tests.machines.rig import Machines


def pin(machines: Machines) -> None:
    """Keep the processes of each machine on one processor, until its next boot.

    They hand over to each other at each system call. On a busy host, this is three times as fast.
    """
    processors = sorted(os.sched_getaffinity(0))
    chosen = {
        int((machines.folder(node) / "pid").read_text()): processors[at % len(processors)]
        for at, node in enumerate(machines.nodes)
    }
    for task in Path("/proc").glob("[0-9]*/task/*"):
        with contextlib.suppress(OSError, KeyError):
            os.sched_setaffinity(int(task.name), {chosen[os.getsid(int(task.name))]})


def calm(cluster: Cluster) -> None:
    """Make the monitors of a running recipe rare, and its limits of time long.

    An agent takes seconds on these machines, and the recipe's monitors would fill all their time.
    """
    resources = etree.fromstring(cluster.run("pcsx cluster cib scope=resources"))
    for op in resources.xpath(".//primitive[@class!='stonith' and @type!='checker']//op"):
        op.set("timeout", "240s")
        if op.get("name") == "monitor":
            op.set("interval", "89s" if op.get("role") == "Unpromoted" else "300s")
    (cluster.machines.folder(cluster.first) / "calm.xml").write_bytes(etree.tostring(resources))
    cluster.run("pcsx cluster cib-push /host/calm.xml scope=resources")
