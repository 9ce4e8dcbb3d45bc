"""What was done by hand during maintenance is found before the cluster acts again."""

from datetime import timedelta

import pytest
from lxml import etree

from pcsx.cib.state.transient import Update
from pcsx.pe.probing.reprobe_scopes import UNVERIFIED
from pcsx.protocol import Cleanup
from tests.sim.cluster import set_property
from tests.sim.resources.left_running_support import prefer, set_meta
from tests.sim.resources.reprobes_support import Site, leave_alone, slow
from tests.sim.roles import RoleCluster


@pytest.mark.parametrize("scope", ["cluster", "node", "members", *map(slow, ("group", "defaults"))])
def test_service_moved_by_hand_is_found_without_restart_or_failure(monkeypatch, scope):
    site = Site(monkeypatch)
    node = site.host("vip").id
    site.edit(leave_alone(scope, node, on=True))
    target = site.move_by_hand("vip", "web")
    site.cluster.run(6000)  # the monitor of an unmanaged resource sees the stop
    site.edit(leave_alone(scope, node, on=False))
    site.cluster.run(6000)
    assert site.changes == [] and not site.has_failures()
    assert site.attributes(UNVERIFIED) == []
    site.host("vip").services.pop("vip")
    site.cluster.until(lambda: site.cluster.active("vip") == [target], 10_000)


def test_node_that_is_spared_its_fencing_is_probed_afterwards(monkeypatch):
    site = Site(monkeypatch)
    cluster = site.cluster
    host = site.host("vip")
    site.edit(lambda tree: prefer(tree, "db", host.name))
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "false"))
    del host.services["db"]

    # The maintenance ends while the cluster tries in vain to fence the node.
    cluster.switch.dead.add(host.id)
    site.exits["stop", "web", host.name] = 1
    del host.services["vip"]
    cluster.until(lambda: f"fencing of {host.name} failed" in cluster.tail(), 60_000)
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "true"), settle=False)
    cluster.run(10_000)

    site.exits.clear()
    cluster.ask(host.id, Cleanup())
    cluster.until(lambda: bool(cluster.active("db")), 30_000)
    assert not cluster.judge.fencings


def test_start_waits_for_the_probes(monkeypatch):
    site = Site(monkeypatch)
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "target-role", "Stopped"))
    site.edit(leave_alone("cluster", 0, on=True))
    site.cluster.machines[3].services["db"] = "started"
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "target-role", "Started"))
    site.calls.clear()
    site.edit(leave_alone("cluster", 0, on=False))
    assert site.changes == [] and site.cluster.active("db") == ["n3"]


def test_maintenance_between_two_plans_is_noticed(monkeypatch):
    site = Site(monkeypatch)
    site.edit(lambda tree: set_property(tree, "transition-delay", "3s"))
    site.edit(leave_alone("members", 0, on=True), settle=False)
    site.move_by_hand("vip", "web")
    site.edit(leave_alone("members", 0, on=False), settle=False)
    site.cluster.run(15_000)
    assert site.changes == [] and not site.has_failures()


def test_expired_rule_ends_maintenance_with_probes(monkeypatch):
    site = Site(monkeypatch)
    start = site.cluster.machines[site.dc].clock.now(site.cluster.now_ms).wall
    start, end = (f"{start + timedelta(seconds=s):%Y-%m-%d %H:%M:%S}Z" for s in (4, 10))
    block = f"""<meta_attributes id="window"><rule id="during" score="1">
      <date_expression id="hours" operation="in_range" start="{start}" end="{end}"/></rule>
      <nvpair id="window-off" name="maintenance" value="true"/></meta_attributes>"""
    site.edit(lambda tree: tree.find(".//group").insert(0, etree.fromstring(block)))
    site.cluster.run(6000)
    site.calls.clear()
    site.move_by_hand("vip", "web")
    site.cluster.run(8000)
    assert ("monitor", "web", site.host("web").name) in site.calls
    assert site.changes == [] and not site.has_failures()


@pytest.mark.slow
def test_transient_maintenance_of_a_node_ends_with_probes(monkeypatch):
    site = Site(monkeypatch)
    machine = site.host("vip")

    def set_maintenance(value) -> None:
        now = machine.clock.now(site.cluster.now_ms)
        effects = machine.node.member.set_attributes(Update(machine.id, "maintenance", value), now)
        site.cluster._perform(machine, effects)
        site.settle()

    set_maintenance("true")
    site.move_by_hand("vip", "web")
    set_maintenance(None)
    site.cluster.run(6000)
    assert site.changes == [] and not site.has_failures()


@pytest.mark.parametrize("after_ms", [0, *map(slow, (15, 30, 45, 60, 90))])
def test_new_dc_completes_the_probes(monkeypatch, after_ms):
    site = Site(monkeypatch)
    dc = site.dc
    site.edit(leave_alone("cluster", 0, on=True))
    target = site.move_by_hand("vip", "web", avoid=dc)
    site.edit(leave_alone("cluster", 0, on=False), settle=False)
    site.cluster.run(after_ms)
    site.cluster.power_off(dc)
    site.cluster.run(25_000)
    assert site.cluster.active("vip") == site.cluster.active("web") == [target]
    assert [call for call in site.changes if call[1] in ("vip", "web")] == []


def test_parameter_changed_during_maintenance_still_restarts(monkeypatch):
    site = Site(monkeypatch)
    site.edit(leave_alone("cluster", 0, on=True))
    params = '<instance_attributes id="p"><nvpair id="x" name="x" value="1"/></instance_attributes>'
    site.edit(lambda tree: tree.find(".//primitive[@id='db']").append(etree.fromstring(params)))
    site.edit(leave_alone("cluster", 0, on=False))
    assert [call[:2] for call in site.changes] == [("stop", "db"), ("start", "db")]


def test_role_changed_by_hand_never_gives_two_primaries(monkeypatch):
    site = Site(monkeypatch, RoleCluster)
    (old,) = site.cluster.promoted()
    site.edit(leave_alone("cluster", 0, on=True))
    new = site.cluster.machines[int(site.move_by_hand("app")[1:])]
    old.services["store"] = "started"
    new.services["store"] = "promoted"
    site.edit(leave_alone("cluster", 0, on=False))
    site.cluster.run(8000)
    assert site.cluster.promoted() == [new]
    assert site.changes == [] and not site.has_failures()


@pytest.mark.parametrize("code", [slow(5), 6])
def test_passive_node_without_the_files_changes_nothing(monkeypatch, code):
    site = Site(monkeypatch)
    passive = next(m.name for m in site.cluster.members() if m is not site.host("db"))
    site.edit(leave_alone("cluster", 0, on=True))
    site.exits["monitor", "db", passive] = code
    site.edit(leave_alone("cluster", 0, on=False))
    assert ("monitor", "db", passive) in site.calls
    assert site.changes == [] and not site.has_failures()


def test_probe_that_always_fails_on_a_passive_node_restarts_nothing(monkeypatch):
    site = Site(monkeypatch)
    passive = next(m.name for m in site.cluster.members() if m is not site.host("db"))
    site.edit(lambda tree: prefer(tree, "db", site.host("db").name))
    site.exits["monitor", "db", passive] = 1
    site.cluster.ask(1, Cleanup("db", passive, refresh=True))
    site.settle()
    site.calls.clear()
    site.edit(leave_alone("cluster", 0, on=True))
    site.edit(leave_alone("cluster", 0, on=False))
    assert ("monitor", "db", passive) in site.calls and site.changes == []


def test_service_stopped_by_hand_on_a_node_in_maintenance_stays_stopped(monkeypatch):
    site = Site(monkeypatch)
    machine = site.host("db")
    site.edit(leave_alone("node", machine.id, on=True))
    del machine.services["db"]
    site.edit(leave_alone("cluster", 0, on=True))
    site.edit(leave_alone("cluster", 0, on=False))
    assert site.changes == []
    site.edit(leave_alone("node", machine.id, on=False))
    assert len(site.cluster.active("db")) == 1


def test_demote_forced_by_an_order_does_not_lose_the_monitor(monkeypatch):
    site = Site(monkeypatch, RoleCluster)
    order = {"id": "db-store", "first": "db", "then": "stores", "then-action": "promote"}
    site.edit(lambda tree: etree.SubElement(tree.find(".//constraints"), "rsc_order", order))
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "target-role", "Stopped"))
    assert site.cluster.promoted() == [] and site.cluster.active("app") == []
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "target-role", "Started"))
    (primary,) = site.cluster.promoted()
    assert primary.node.member.local.executor.recurring_keys("store") == {"store_monitor_7000"}
