"""The account of the exporter reads the state, sees no parameter, and changes nothing."""

import pytest

from pcsx import protocol as ask
from tests.daemon.requests.asking import asked, code_of, user
from tests.sim.cluster import Cluster, set_property

RESOURCES = """<primitive id="power" class="stonith" type="fence_pcsx_demo">
<instance_attributes id="i"><nvpair id="p" name="pin" value="MARKER"/></instance_attributes>
</primitive>"""
OBSERVER = user("pcsx-metrics")


@pytest.mark.parametrize("lists", ["false", "true"])
def test_with_and_without_access_lists(lists):
    cluster = Cluster(1, 2, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    call = cluster.commit(1, lambda tree: set_property(tree, "enable-acl", lists))
    cluster.until(lambda: call.done and cluster.at_rest(), 20_000)
    for at in (1, 2):
        number = asked(cluster, at, ask.Transitions(), OBSERVER)["ok"]["transitions"][0]["number"]
        for request in (ask.GetStatus(), ask.GetCib(), ask.Transitions(number)):
            shown = str(asked(cluster, at, request, OBSERVER)["ok"])
            assert "fence_pcsx_demo" in shown and "MARKER" not in shown
        assert asked(cluster, at, ask.GetEvents(), OBSERVER)["ok"]["count"]
        for request in (ask.ClusterToken(), ask.Changes(), ask.Tool("cibadmin", ("-Q",))):
            assert code_of(asked(cluster, at, request, OBSERVER)) == "not-authorised"
