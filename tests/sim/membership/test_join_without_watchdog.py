"""A cluster that relies on watchdogs admits only a node that it could fence."""

from pcsx.protocol import RemoteAdd
from tests.sim.cluster import Cluster
from tests.sim.fencing.watchdog_commands_support import ENABLE, unarmed


def add_machine(cluster: Cluster, hardware) -> int:
    newcomer = cluster.add()
    cluster.hardware[newcomer.id] = hardware
    cluster.boot(newcomer.id)
    cluster.run(500)
    return newcomer.id


def test_node_without_a_watchdog_is_refused_and_can_retry_with_the_same_token(typed):
    cluster = unarmed()
    typed(cluster, 1, ENABLE)
    join = f"cluster join {typed(cluster, 1, 'cluster token').out.strip()} 10.0.0.4"
    newcomer = add_machine(cluster, {})

    refused = typed(cluster, newcomer, join)
    assert refused.status == 1
    assert "n4 cannot join, because n4 has no watchdog" in refused.err and "modprobe" in refused.err
    assert cluster.machines[1].member.cluster_state.config.named("n4") is None
    assert cluster.machines[newcomer].node.member is None

    del cluster.hardware[newcomer]
    joined = typed(cluster, newcomer, join)
    assert joined.status == 0 and "Warning" not in joined.err


def test_remote_node_without_a_fence_device_is_refused_before_it_is_contacted(typed):
    cluster = unarmed()
    typed(cluster, 1, ENABLE)

    refused = typed(cluster, 1, "cluster node add-remote worker1 10.0.0.4")
    assert refused.status and "cannot fence the remote node worker1" in refused.err
    assert not any(isinstance(request, RemoteAdd) for request in typed.requests)
