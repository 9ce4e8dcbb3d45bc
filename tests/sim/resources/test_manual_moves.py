"""A service that was moved by hand is not started twice when a node is lost or leaves."""

import pytest
from lxml import etree

from pcsx.protocol import Cleanup, ConfirmFence
from tests.sim.cluster import set_property
from tests.sim.resources.left_running_support import prefer, shown, stop_daemon
from tests.sim.resources.reprobes_support import Site, leave_alone, slow


def move_to_second_choice(site: Site, *resources: str) -> str:
    """Move *resources* by hand, and have the scheduler prefer the third node for a new start."""
    source = site.host(resources[0])
    target = site.move_by_hand(*resources)
    (third,) = {"n1", "n2", "n3"} - {source.name, target}
    location = {"id": "third", "rsc": resources[0], "node": third, "score": "5"}
    site.edit(lambda tree: etree.SubElement(tree.find(".//constraints"), "rsc_location", location))
    return target


def starts_of(site: Site, resource: str) -> list[str]:
    return [node for task, id, node in site.calls if (task, id) == ("start", resource)]


@pytest.mark.parametrize("loss", ["power", *map(slow, ("dc", "stopped", "unfenced", "refresh"))])
def test_resource_of_a_lost_node_in_maintenance_is_probed_before_it_starts(monkeypatch, loss):
    site = Site(monkeypatch)
    cluster = site.cluster
    if loss == "dc":
        site.edit(lambda tree: prefer(tree, "db", f"n{site.dc}"))
    if loss == "unfenced":
        site.edit(lambda tree: set_property(tree, "stonith-enabled", "false"))
    source = site.host("db")
    site.edit(leave_alone("node", source.id, on=True))
    site.calls.clear()
    target = move_to_second_choice(site, "db")
    if loss == "refresh":
        cluster.ask(source.id, Cleanup("db", source.name, refresh=True))
    else:
        if loss == "stopped":
            stop_daemon(cluster, source.id)
        cluster.power_off(source.id)
    if loss in ("stopped", "unfenced"):
        cluster.run(5000)
        cluster.ask(cluster.members()[0].id, ConfirmFence(source.name))
    cluster.run(25_000)
    assert starts_of(site, "db") == []
    assert cluster.active("db") == shown(cluster, "db") == [target]


def test_failover_of_a_managed_resource_needs_no_probe_while_another_node_is_in_maintenance(
    monkeypatch,
):
    site = Site(monkeypatch)
    lost = site.host("db")
    site.edit(leave_alone("node", site.host("vip").id, on=True))
    site.calls.clear()
    site.cluster.power_off(lost.id)
    site.cluster.until(lambda: site.cluster.active("db") != [], 30_000)
    assert next(task for task, id, _ in site.calls if id == "db") == "start"


def test_blocked_resource_is_probed_on_all_nodes_after_its_cleanup(monkeypatch):
    site = Site(monkeypatch)
    source = site.host("db")
    stop = '<operations><op id="blocks" name="stop" interval="0" on-fail="block"/></operations>'
    site.edit(lambda tree: tree.find(".//*[@id='db']").append(etree.fromstring(stop)))
    site.exits["stop", "db", source.name] = 1
    ban = {"id": "ban", "rsc": "db", "node": source.name, "score": "-INFINITY"}
    site.edit(lambda tree: etree.SubElement(tree.find(".//constraints"), "rsc_location", ban))
    target = move_to_second_choice(site, "db")
    site.exits.clear()
    site.cluster.ask(source.id, Cleanup("db", source.name))
    site.settle()
    assert starts_of(site, "db") == [] and shown(site.cluster, "db") == [target]


@pytest.mark.parametrize("scope", ["cluster", *map(slow, ("members", "node"))])
def test_node_that_leaves_reports_a_service_started_there_by_hand(monkeypatch, scope):
    site = Site(monkeypatch)
    cluster = site.cluster
    source = site.host("vip").id
    site.edit(leave_alone(scope, source, on=True))
    target = site.move_by_hand("vip", "web")
    stop_daemon(cluster, int(target[1:]))
    cluster.run(3000)
    assert target in shown(cluster, "web")
    site.edit(leave_alone(scope, source, on=False), settle=False)
    cluster.until(lambda: cluster.active("web") not in ([], [target]), 40_000)
    assert len(cluster.active("web")) == 1
    assert [name for _, name, _ in cluster.judge.fencings] == [target]


@pytest.mark.parametrize(("code", "is_reported"), [(1, True), (7, False)])
def test_node_that_leaves_counts_a_failed_probe_as_running(monkeypatch, code, is_reported):
    site = Site(monkeypatch)
    passive = next(m for m in site.cluster.members() if m is not site.host("db"))
    site.edit(leave_alone("cluster", 0, on=True))
    site.exits["monitor", "db", passive.name] = code
    stop_daemon(site.cluster, passive.id)
    site.cluster.run(3000)
    assert (passive.name in shown(site.cluster, "db")) == is_reported


def test_node_that_leaves_outside_of_maintenance_probes_nothing(monkeypatch):
    site = Site(monkeypatch)
    passive = next(m for m in site.cluster.members() if m is not site.host("db"))
    stop_daemon(site.cluster, passive.id)
    assert ("monitor", "db", passive.name) not in site.calls
