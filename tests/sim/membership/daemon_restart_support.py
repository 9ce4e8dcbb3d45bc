"""Helpers that `test_daemon_restart.py` shares with other tests."""

from pcsx.protocol import Tool
from tests.sim.cluster import Cluster

RESOURCES = """
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>
<clone id="db"><meta_attributes id="db-m"><nvpair id="db-p" name="promotable" value="true"/>
</meta_attributes><primitive id="sql" class="ocf" provider="pcsx" type="dummy"/></clone>
"""
NEEDS_PING = """
<rsc_location id="near" rsc="web"><rule id="near-r" score="-INFINITY">
  <expression id="near-e" attribute="pingd" operation="not_defined"/></rule></rsc_location>
<rsc_location id="home" rsc="web" node="n2" score="100"/>
"""
UNFENCED = (("stonith-enabled", "false"),)


def set_attribute(cluster: Cluster, id: int, name: str, *words: str, via: int = 0) -> None:
    call = cluster.ask(via or id, Tool("attrd_updater", (f"-N{f'n{id}'}", f"-n{name}", *words)))
    cluster.until(lambda: call.done, 5000)
    assert call.ok is not None and call.ok["status"] == 0, call.replies


def started(**more) -> Cluster:
    """Return a cluster in which n2 runs `web` and the primary, thanks to transient attributes."""
    cluster = Cluster(1, 3, resources=RESOURCES, constraints=NEEDS_PING, **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    for id in (2, 3):
        set_attribute(cluster, id, "pingd", "-U1")
        set_attribute(cluster, id, "master-sql", f"-U{1000 if id == 2 else 100}")
        set_attribute(cluster, id, "lsn", "-U7", "--private")
    set_attribute(cluster, 3, "fail-count-web#monitor_1000", "-U2", via=1)
    settle(cluster)
    assert cluster.active("web") == ["n2"] and cluster.machines[2].services["sql"] == "promoted"
    return cluster


def settle(cluster: Cluster) -> None:
    cluster.run(1000)
    cluster.until(cluster.at_rest, 120_000)
    cluster.run(1000)
