"""Commands refuse steps around a maintenance that would undo the administrator's work."""

from tests.sim.cluster import Cluster

RESOURCES = """
<clone id="db"><meta_attributes id="db-m"><nvpair id="db-p" name="promotable" value="true"/>
</meta_attributes><primitive id="sql" class="ocf" provider="pcsx" type="dummy"/></clone>
<primitive id="vip" class="ocf" provider="pcsx" type="dummy"/>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""
WITH_PRIMARY = """
<rsc_colocation id="c" rsc="vip" with-rsc="db" with-rsc-role="Promoted" score="INFINITY"/>
"""


def started(typed):
    cluster = Cluster(1, 3, resources=RESOURCES, constraints=WITH_PRIMARY)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)

    def must(line):
        ran = typed(cluster, 1, f"{line} --wait=60")
        assert ran.status == 0, ran.err

    must("node attribute n2 master-sql=100")
    assert cluster.active("vip") == ["n2"]
    return cluster, must


def test_takeover_by_hand_is_not_undone_by_a_virtual_ip_in_maintenance(typed):
    cluster, must = started(typed)
    must("resource meta db maintenance=true")
    must("resource meta vip maintenance=true")
    cluster.machines[2].services["sql"] = "started"
    cluster.machines[3].services["sql"] = "promoted"
    must("node attribute n3 master-sql=150")
    must("resource refresh db")

    ran = typed(cluster, 1, "resource meta db maintenance=false")
    assert ran.status == 1 and "db would be demoted on n3" in ran.err
    must("resource meta vip maintenance=false")
    must("resource meta db maintenance=false")
    assert cluster.active("vip") == ["n3"] and cluster.machines[3].services["sql"] == "promoted"


def test_node_with_services_in_maintenance_is_not_stopped_by_its_removal(typed):
    cluster, must = started(typed)
    must("maintenance on")
    ran = typed(cluster, 1, "cluster node remove n2")
    assert ran.status == 1 and "n2 cannot stop sql, vip" in ran.err
    assert len(cluster.members()) == 3
