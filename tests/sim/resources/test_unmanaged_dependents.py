"""A node that leaves does not stop what an unmanaged resource needs."""

import pytest
from lxml import etree

from pcsx.daemon import events
from tests.sim.resources.left_running_support import prefer, set_meta
from tests.sim.resources.reprobes_support import Site


@pytest.mark.parametrize(("kind", "is_kept"), [("Mandatory", True), ("Optional", False)])
def test_leaving_node_keeps_the_dependencies_of_an_unmanaged_resource(monkeypatch, kind, is_kept):
    site = Site(monkeypatch)
    machine = site.host("web")
    order = {"id": "db-first", "first": "db", "then": "service", "kind": kind}
    site.edit(lambda tree: prefer(tree, "db", machine.name))
    site.edit(lambda tree: etree.SubElement(tree.find(".//constraints"), "rsc_order", order))
    site.edit(lambda tree: set_meta(tree, "primitive", "web", "is-managed", "false"))
    site.calls.clear()
    site.cluster.deliver(machine, events.Terminate())
    site.cluster.until(lambda: machine.quits == [0], 60_000)
    stopped = {id for task, id, node in site.calls if (task, node) == ("stop", machine.name)}
    assert stopped == ({"sentry"} if is_kept else {"sentry", "db"})


def test_cluster_stop_is_refused_until_the_dependency_is_unmanaged_too(monkeypatch, typed):
    site = Site(monkeypatch)
    cluster = site.cluster
    name = site.host("web").name
    other = next(machine.id for machine in cluster.members() if machine.name != name)
    site.edit(lambda tree: set_meta(tree, "primitive", "web", "is-managed", "false"))
    ran = typed(cluster, other, f"cluster stop {name}")
    assert (
        ran.status == 1
        and f"vip cannot be stopped on {name}, because it is required by web, which is unmanaged"
        in ran.err
    )
    assert "pcsx resource unmanage vip" in ran.err and len(cluster.members()) == 3
    assert typed(cluster, other, "resource unmanage vip").status == 0
    assert typed(cluster, other, f"cluster stop {name}").status == 0
    cluster.run(5000)
    assert cluster.active("vip") == cluster.active("web") == [name]
    assert not cluster.judge.fencings
