"""Containers of bundles on remote nodes serve like those on cluster nodes."""

import pytest

from tests.sim.chaos import RESOURCES
from tests.sim.remotes.bundles_support import host_of, promoted
from tests.sim.remotes.remotes_support import UNFENCED
from tests.sim.remotes.world import RemoteCluster


def nested(**more) -> tuple[RemoteCluster, int]:
    """Return a cluster with a replica on each of two remote nodes, and the promoted one's host."""
    cluster = RemoteCluster(1, 3, resources=RESOURCES, **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.add_remote()
    cluster.add_remote()
    cluster.until(
        lambda: cluster.online("n4") and cluster.online("n5") and cluster.at_rest(), 20_000
    )
    cluster.add_bundle(2, on=("n4", "n5"))
    cluster.until(lambda: is_whole(cluster), 10_000)
    assert {host_of(cluster, inside) for inside in cluster.inside()} == {4, 5}
    return cluster, host_of(cluster, promoted(cluster)[0])


def is_whole(cluster: RemoteCluster) -> bool:
    return len(cluster.inside()) == 2 and len(promoted(cluster)) == 1 and cluster.at_rest()


def test_a_container_that_ends_is_started_again():
    cluster, _ = nested()
    cluster.end_container(promoted(cluster)[0].partition("/")[0])
    cluster.until(lambda: is_whole(cluster), 5000)
    assert not cluster.judge.fencings


@pytest.mark.parametrize("properties", [(), UNFENCED])
def test_another_replica_is_promoted_when_the_remote_node_is_cut_off(properties):
    cluster, id = nested(properties=properties)
    cluster.partition((id,), tuple(set(cluster.machines) - {id}))
    cluster.until(
        lambda: is_whole(cluster) and host_of(cluster, promoted(cluster)[0]) != id, 20_000
    )


@pytest.mark.parametrize("what", ["path", "move", "member off", "member killed", "remote killed"])
@pytest.mark.sample(3)
def test_trouble_of_the_connection_touches_no_service_in_a_container(what: str):
    cluster, id = nested()
    member = cluster.host_of(f"n{id}").id
    since = len(cluster.trace)
    before = cluster.inside(), dict(cluster.containers.processes)
    if what == "path":
        cluster.partition((member,), (id,))
    elif what == "move":
        cluster.prefer(f"n{id}", f"n{1 + member % 3}", "1000")
    elif what == "member off":
        cluster.power_off(member)
    else:
        killed = member if what == "member killed" else id
        cluster.kill(killed)
        cluster.run(500)
        cluster.boot(killed)
    cluster.run(30_000)
    logged = cluster.trace[since:]
    touched = [
        line for line in logged if "executor sql stop" in line or "executor sql demo" in line
    ]
    assert not touched and (cluster.inside(), cluster.containers.processes) == before, "\n".join(
        logged
    )
    cluster.until(cluster.at_rest, 2000)
    assert cluster.online("box-0") and cluster.online("box-1")


def test_a_remote_node_that_leaves_hands_its_replica_over():
    cluster, id = nested()
    cluster.terminate(id)
    cluster.until(lambda: cluster.machines[id].quits[-1:] == [0] and is_whole(cluster), 10_000)
    assert not cluster.machines[id].services and not cluster.judge.fencings
