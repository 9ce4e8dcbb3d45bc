"""A remote node keeps others from starting a service, as a member does."""

import pytest
from lxml import etree

from pcsx.daemon.effects import GuardUnits
from pcsx.daemon.executor.outside_starts import REPAIR_INTERVAL_MS
from pcsx.protocol import RemoteRemove
from tests.sim.cluster import Cluster
from tests.sim.remotes.remotes_support import served
from tests.sim.resources.left_running_support import set_meta
from tests.sim.resources.reprobes_support import leave_alone

# The simulator cannot start units, and a disabled one has its guard too.
UNIT = """<primitive id="bill" class="systemd" type="bill"><meta_attributes id="bill-meta">
<nvpair id="bill-role" name="target-role" value="Stopped"/></meta_attributes></primitive>"""
STACK = """<primitive id="stack" class="ocf" provider="pcsx" type="compose"><operations>
<op id="stack-monitor" name="monitor" interval="10s"/></operations></primitive>"""
UNDISCOVERED = """<rsc_location id="nodes" rsc="bill" resource-discovery="never">
<rule id="rule" score="-INFINITY">
<expression id="kind" attribute="#kind" operation="eq" value="remote"/></rule></rsc_location>"""


def add(section: str, xml: str):
    return lambda tree: tree.find(f"configuration/{section}").append(etree.fromstring(xml))


class RemoteSite:
    """A cluster with a remote node, whose guards are recorded."""

    def __init__(self, monkeypatch) -> None:
        self.cluster = served()
        (name,) = self.cluster.active("db")
        self.remote = next(node for node in self.cluster.machines.values() if node.name == name)
        self.orders: list[GuardUnits] = []
        perform = Cluster._perform_one

        def record(cluster, machine, effect):
            if isinstance(effect, GuardUnits) and machine is self.remote:
                self.orders.append(effect)
            perform(cluster, machine, effect)

        monkeypatch.setattr(Cluster, "_perform_one", record)

    def edit(self, change) -> None:
        call = self.cluster.commit(1, change)
        self.cluster.run(3000)
        assert call.ok is not None, call.replies

    @property
    def blocked(self) -> frozenset[str]:
        return self.orders[-1].units - self.orders[-1].lifted


@pytest.mark.parametrize(
    "change",
    [
        leave_alone("cluster", 0, on=True),
        lambda tree: set_meta(tree, "primitive", "bill", "is-managed", "false"),
        add("constraints", UNDISCOVERED),
    ],
)
def test_unit_is_guarded_until_the_cluster_leaves_it_alone(monkeypatch, change):
    site = RemoteSite(monkeypatch)
    site.edit(add("resources", UNIT))
    assert site.blocked == site.orders[-1].managed_units == {"bill.service"}

    site.edit(change)
    assert site.blocked == set()


def test_guards_survive_a_reboot_and_are_repaired(monkeypatch):
    site = RemoteSite(monkeypatch)
    site.edit(add("resources", UNIT))
    site.orders.clear()
    site.cluster.run(REPAIR_INTERVAL_MS)
    assert len(site.orders) == 1

    site.cluster.power_off(site.remote.id)
    site.cluster.power_on(site.remote.id)
    site.cluster.until(lambda: len(site.orders) > 1, 180_000)
    assert {order.units for order in site.orders} == {frozenset({"bill.service"})}


def test_deleted_node_removes_its_guards(monkeypatch):
    site = RemoteSite(monkeypatch)
    site.edit(add("resources", UNIT))

    def delete_node(tree) -> None:
        name = site.remote.name
        for element in tree.xpath(f"//primitive[@id='{name}'] | //rsc_location[@node='{name}']"):
            element.getparent().remove(element)

    site.edit(delete_node)
    assert site.blocked

    site.cluster.ask(1, RemoteRemove("n4", "10.0.0.4"))
    site.cluster.until(lambda: not site.orders[-1].units, 20_000)


@pytest.mark.parametrize("is_first_remote", [True, False])
def test_second_stack_is_killed_and_the_first_keeps_running(monkeypatch, is_first_remote):
    site = RemoteSite(monkeypatch)
    cluster = site.cluster
    first = site.remote if is_first_remote else cluster.machines[2]
    second = cluster.machines[2] if is_first_remote else site.remote
    site.edit(add("resources", STACK))
    cluster.prefer("stack", first.name)
    cluster.until(lambda: cluster.active("stack") == [first.name], 20_000)

    second.services["stack"] = "started"
    cluster.run(60_000)
    assert cluster.active("stack") == [first.name]
