"""Shared helpers of the tests on NFS and DRBD."""

from __future__ import annotations

from lxml import etree

from tests.machines.cluster import Cluster


def calm(cluster: Cluster) -> None:
    """Make the monitors of a running recipe rare, and its limits of time long.

    An agent takes seconds on these machines, and the recipe's monitors would fill all their time.
    """
    resources = etree.fromstring(cluster.run("cibadmin --query --scope resources"))
    for op in resources.xpath(".//primitive[@class!='stonith' and @type!='checker']//op"):
        op.set("timeout", "240s")
        if op.get("name") == "monitor":
            op.set("interval", "89s" if op.get("role") == "Unpromoted" else "300s")
    (cluster.machines.folder(cluster.first) / "calm.xml").write_bytes(etree.tostring(resources))
    cluster.run("cibadmin --replace --scope resources --xml-file /host/calm.xml")
