"""An operation on a remote node keeps its orders while the member that is connected changes."""

import pytest
from lxml import etree

from tests.sim.remotes.remotes_support import calls_of, served
from tests.sim.remotes.world import append_to

STORE = """<clone id="stores"><meta_attributes id="m">
<nvpair id="p" name="promotable" value="true"/>
</meta_attributes><primitive id="store" class="ocf" provider="pcsx" type="dummy"/></clone>"""
APP = '<primitive id="app" class="ocf" provider="pcsx" type="dummy"/>'
CONSTRAINTS = (
    """<rsc_location id="l" rsc="stores"><rule id="r" role="Promoted" score="10">
    <expression id="e" attribute="#uname" operation="eq" value="n4"/></rule></rsc_location>""",
    '<rsc_location id="far" rsc="app" node="n4" score="-INFINITY"/>',
    '<rsc_order id="o" first="stores" first-action="promote" then="app" then-action="start"/>',
)


@pytest.mark.parametrize("loses_host", (True, False))
def test_a_dependent_waits_for_a_promotion_on_a_remote_node(loses_host: bool, monkeypatch):
    cluster = served()
    remote = cluster.machines[4]
    spawn = cluster._spawn

    def slow(machine, child, invocation):
        if invocation.argv[-1] == "promote":
            cluster._schedule_call(machine, 15_000, lambda: cluster._continue_child(machine, child))
        else:
            spawn(machine, child, invocation)

    def change(tree: etree._Element) -> None:
        for resource in (STORE, APP):
            append_to(tree, "configuration/resources", resource)
        for constraint in CONSTRAINTS:
            append_to(tree, "configuration/constraints", constraint)

    monkeypatch.setattr(cluster, "_spawn", slow)
    cluster.edit(change)
    cluster.until(
        lambda: any(each.argv[-1] == "promote" for each in remote.children.values()), 9000
    )
    since = len(cluster.trace)
    hosts = {"n4" in each.node.member.local.history.active: each.id for each in cluster.members()}
    cluster.power_off(hosts[loses_host])
    cluster.until(lambda: bool(cluster.active("app")), 17_000)
    assert remote.services["store"] == "promoted"
    assert sum("store promote" in each for each in calls_of(cluster, "n4", since)) == 1
