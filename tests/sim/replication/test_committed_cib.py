"""Users see and edit the configuration as it was committed, not as the scheduler reads it."""

from lxml import etree

from pcsx.protocol import GetCib
from tests.sim.cluster import Cluster
from tests.sim.resources.remote_node_configuration_support import REMOTE


def shown(cluster: Cluster, id: int) -> etree._Element:
    call = cluster.ask(id, GetCib())
    cluster.until(lambda: call.done, 10_000)
    return etree.fromstring(call.ok["cib"].encode())


def test_a_lone_node_of_a_pair_shows_the_policy_that_was_set():
    cluster = Cluster(1, 2, properties=(("no-quorum-policy", "stop"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.faults.fence_fails = 1.0
    cluster.power_off(2)
    cluster.run(8_000)
    assert not cluster.machines[1].node.member.cluster_state.quorum.quorate
    assert shown(cluster, 1).xpath("//nvpair[@name='no-quorum-policy']/@value") == ["stop"]


def test_a_remote_node_in_the_configuration_is_in_what_users_edit():
    cluster = Cluster(1, 3, resources=REMOTE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    assert shown(cluster, 2).find("configuration/resources/primitive[@id='rem1']") is not None
