"""Helpers that `test_hands_off.py` shares with other tests."""

from __future__ import annotations

from lxml import etree

from tests.sim.cluster import set_property
from tests.sim.remotes.remotes_support import served
from tests.sim.remotes.world import RemoteCluster
from tests.sim.resources.left_running_support import set_meta


def maintain(made: RemoteCluster, scope: str, *, on: bool) -> None:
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

    made.edit(change)


def terminate(made: RemoteCluster) -> None:
    quits = len(made.machines[4].quits)
    made.terminate(4)
    made.until(lambda: made.machines[4].quits[quits:] == [0], 15_000)


def ended(scope: str, **more) -> RemoteCluster:
    made = served(**more)
    maintain(made, scope, on=True)
    terminate(made)
    made.run(12_000)
    assert made.active("db") == ["n4"] and not made.judge.fencings
    return made
