"""Helpers that `test_left_running.py` shares with other tests."""

from lxml import etree

from pcsx.common.status_model import leaves
from pcsx.daemon import events
from pcsx.status.build import status_object
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property


def start_cluster(count: int = 3, **properties: str) -> Cluster:
    words = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    cluster = Cluster(3, count, resources=RESOURCES, properties=words)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def set_meta(tree: etree._Element, kind: str, id: str, name: str, value: str) -> None:
    """Set a meta attribute of a resource, or an attribute of a node."""
    (found,) = tree.xpath(f"configuration//{kind}[@id='{id}']")
    part = "instance_attributes" if kind == "node" else "meta_attributes"
    block = found.find(part)
    if block is None:
        block = etree.Element(part, id=f"of-{id}-{part}")
        found.insert(0, block)
    pair = next((each for each in block if each.get("name") == name), None)
    if pair is None:
        pair = etree.SubElement(block, "nvpair", id=f"of-{id}-{name}", name=name)
    pair.set("value", value)


def prefer(tree: etree._Element, resource: str, node: str) -> None:
    location = {"id": "wish", "rsc": resource, "node": node, "score": "1000"}
    etree.SubElement(tree.find("configuration/constraints"), "rsc_location", location)


def maintain(cluster: Cluster, scope: str, id: int, *, on: bool) -> None:
    """Put the cluster, the node *id*, or its resource `db` into maintenance, or end that."""

    def change(tree: etree._Element) -> None:
        if scope == "cluster":
            set_property(tree, "maintenance-mode", str(on).lower())
        elif scope == "node":
            set_meta(tree, "node", str(id), "maintenance", str(on).lower())
        else:
            set_meta(tree, "primitive", "db", "is-managed", str(not on).lower())

    asker = next(each.id for each in cluster.members() if each.id != id)
    call = cluster.commit(asker, change)
    cluster.until(lambda: call.done, 5000)
    assert call.ok is not None, call.replies


def stop_daemon(cluster: Cluster, id: int) -> None:
    before = len(cluster.machines[id].quits)
    cluster._step_node(cluster.machines[id], events.Terminate())
    cluster.until(lambda: cluster.machines[id].quits[before:] == [0], 30_000)


def where_db_runs(cluster: Cluster) -> int:
    (name,) = cluster.active("db")
    return int(name.removeprefix("n"))


def shown(cluster: Cluster, resource: str) -> list[str]:
    """Return where the members' status shows *resource*."""
    cluster_state = cluster.members()[0].node.member.cluster_state
    state, _ = status_object(
        cluster_state.document(), None, cluster.machines[1].clock.now(cluster.now_ms).wall
    )
    (one,) = [each for each in leaves(state["resources"]) if each["id"] == resource]
    return list(one["nodes"])
