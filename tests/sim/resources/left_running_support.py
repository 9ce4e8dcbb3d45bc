"""Helpers that `test_left_running.py` shares with other tests."""

from __future__ import annotations

from lxml import etree

from pcsx.daemon import events
from pcsx.status.build import status_object
from pcsx.status.model import leaves
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property


def made_of(count: int = 3, **properties: str) -> Cluster:
    words = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    made = Cluster(3, count, resources=RESOURCES, properties=words)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 40_000)
    return made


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
    wish = {"id": "wish", "rsc": resource, "node": node, "score": "1000"}
    etree.SubElement(tree.find("configuration/constraints"), "rsc_location", wish)


def maintain(made: Cluster, scope: str, id: int, *, on: bool) -> None:
    """Put the cluster, the node *id*, or its resource `db` into maintenance, or end that."""

    def change(tree: etree._Element) -> None:
        if scope == "cluster":
            set_property(tree, "maintenance-mode", str(on).lower())
        elif scope == "node":
            set_meta(tree, "node", str(id), "maintenance", str(on).lower())
        else:
            set_meta(tree, "primitive", "db", "is-managed", str(not on).lower())

    asker = next(each.id for each in made.members() if each.id != id)
    call = made.commit(asker, change)
    made.until(lambda: call.done, 5000)
    assert call.ok is not None, call.replies


def stop_daemon(made: Cluster, id: int) -> None:
    before = len(made.machines[id].quits)
    made._node(made.machines[id], events.Terminate())
    made.until(lambda: made.machines[id].quits[before:] == [0], 30_000)


def where_db_runs(made: Cluster) -> int:
    (name,) = made.active("db")
    return int(name.removeprefix("n"))


def shown(made: Cluster, resource: str) -> list[str]:
    """Return where the members' status shows *resource*."""
    cluster_state = made.members()[0].node.member.cluster_state
    state, _ = status_object(
        cluster_state.document(), None, made.machines[1].clock.now(made.now_ms).wall
    )
    (one,) = [each for each in leaves(state["resources"]) if each["id"] == resource]
    return list(one["nodes"])
