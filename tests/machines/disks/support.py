"""Shared helpers of the tests on NFS and DRBD."""

from lxml import etree

from tests.machines.cluster import Cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S


def other(node: str) -> str:
    return "n2" if node == "n1" else "n1"


def power_on(cluster: Cluster, node: str) -> None:
    """Start a machine, and wait until its daemon answers, with or without quorum."""
    machines = cluster.machines
    machines.power_on(node)

    def answers() -> bool:
        return '"quorate"' in machines.run(node, "pcsx status --json", check=False).out

    until(answers, PATIENCE_S, f"the daemon of {node} answers", 10)


def calm(cluster: Cluster) -> None:
    """Make the monitors of a running recipe rare, and its limits of time long.

    A stock agent takes seconds on these machines, and its monitors would fill all their time.
    """
    resources = etree.fromstring(cluster.run("pcsx cluster cib scope=resources"))
    for op in resources.xpath(".//primitive[@class!='stonith' and not(@provider='pcsx')]//op"):
        if op.xpath("@name='stop' and ancestor::primitive/@type='Filesystem'"):
            continue  # after a failed disk, the agent retries without a pause for all of that time
        op.set("timeout", "240s")
        if op.get("name") == "monitor":
            op.set("interval", "89s" if op.get("role") == "Unpromoted" else "300s")
    (cluster.machines.folder(cluster.first) / "calm.xml").write_bytes(etree.tostring(resources))
    cluster.run("pcsx cluster cib-push /host/calm.xml scope=resources")
