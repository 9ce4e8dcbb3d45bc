"""Helpers that `test_hands_off.py` shares with other tests."""

from lxml import etree

from tests.sim.cluster import set_property
from tests.sim.remotes.remotes_support import served
from tests.sim.remotes.world import RemoteCluster
from tests.sim.resources.left_running_support import set_meta


def maintain(cluster: RemoteCluster, scope: str, *, on: bool) -> None:
    def change(tree: etree._Element) -> None:
        if scope == "cluster":
            set_property(tree, "maintenance-mode", str(on).lower())
        elif scope == "node":
            nodes = tree.find("configuration/nodes")
            if nodes.find("node[@id='n4']") is None:
                etree.SubElement(nodes, "node", id="n4", uname="n4", type="remote")
            set_meta(tree, "node", "n4", "maintenance", str(on).lower())
        else:
            id = "db" if scope == "resource" else "n4"
            set_meta(tree, "primitive", id, "is-managed", str(not on).lower())

    cluster.edit(change)


def terminate(cluster: RemoteCluster) -> None:
    quits = len(cluster.machines[4].quits)
    cluster.terminate(4)
    cluster.until(lambda: cluster.machines[4].quits[quits:] == [0], 15_000)


def ended(scope: str, **more) -> RemoteCluster:
    cluster = served(**more)
    maintain(cluster, scope, on=True)
    terminate(cluster)
    cluster.run(12_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings
    return cluster
