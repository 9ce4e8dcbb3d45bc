"""A node that leaves gives its services the time that the configuration allows them."""

import pytest

from pcsx.daemon import events
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults

DB = """
<primitive id="db" class="ocf" provider="pcsx" type="dummy">
  <meta_attributes id="m"><nvpair id="m-m" name="allow-migrate" value="{}"/></meta_attributes>
  <operations>
    <op id="o1" name="stop" interval="0" timeout="300s"/>
    <op id="o2" name="migrate_to" interval="0" timeout="300s"/>
    <op id="o3" name="migrate_from" interval="0" timeout="300s"/>
  </operations>
</primitive>
<primitive id="app" class="ocf" provider="pcsx" type="dummy">
  <operations><op id="o4" name="stop" interval="0" timeout="300s"/></operations>
</primitive>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""
PLACES = """
<rsc_location id="l1" rsc="db" node="n3" score="100"/>
<rsc_location id="l2" rsc="app" node="n2" score="100"/>
<rsc_location id="l3" rsc="power" node="n1" score="100"/>
"""
ORDER = '<rsc_order id="order" first="db" then="app"/>'


def leaving(*, migrates: bool = False, order: str = "", properties=()) -> Cluster:
    """Return a cluster whose node n3, with `db`, was just told to end. Agents take 50 s."""
    resources = DB.format(str(migrates).lower())
    cluster = Cluster(1, 3, resources=resources, constraints=PLACES + order, properties=properties)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.faults = Faults(agent_ms=(50_000, 50_000))
    cluster.deliver(cluster.machines[3], events.Terminate())
    return cluster


@pytest.mark.parametrize("migrates", [False, True])
def test_a_slow_stop_or_migration_is_not_interrupted(migrates: bool):
    cluster = leaving(migrates=migrates)
    cluster.until(lambda: cluster.machines[3].quits == [0], 155_000 if migrates else 55_000)
    assert bool(cluster.moved) == migrates
    assert not cluster.judge.fencings


def test_a_service_is_not_stopped_before_its_slow_dependent_on_another_node():
    cluster = leaving(order=ORDER)
    cluster.run(45_000)
    assert cluster.active("app") == ["n2"]
    assert not cluster.machines[3].children
    cluster.until(lambda: cluster.machines[3].quits == [0], 60_000)


@pytest.mark.parametrize("limit_s", [10, 40])
def test_after_shutdown_escalation_the_node_stops_its_services_within_their_timeouts(limit_s: int):
    cluster = leaving(order=ORDER, properties=(("shutdown-escalation", f"{limit_s}s"),))
    cluster.run(1000 * (limit_s + 5))
    assert [call.timeout_ms for call in cluster.machines[3].children.values()] == [300_000]
