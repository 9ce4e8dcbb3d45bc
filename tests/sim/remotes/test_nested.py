"""Containers of bundles on remote nodes serve like those on cluster nodes."""

from __future__ import annotations

import pytest

from tests.sim.chaos import RESOURCES
from tests.sim.remotes.bundles_support import host_of, promoted
from tests.sim.remotes.remotes_support import UNFENCED
from tests.sim.remotes.world import RemoteCluster


def nested(**more) -> tuple[RemoteCluster, int]:
    """Return a cluster with a replica on each of two remote nodes, and the promoted one's host."""
    made = RemoteCluster(1, 3, resources=RESOURCES, **more)
    made.boot()
    made.until(made.at_rest, 20_000)
    made.add_remote()
    made.add_remote()
    made.until(lambda: made.online("n4") and made.online("n5") and made.at_rest(), 20_000)
    made.add_bundle(2, on=("n4", "n5"))
    made.until(lambda: is_whole(made), 10_000)
    assert {host_of(made, inside) for inside in made.inside()} == {4, 5}
    return made, host_of(made, promoted(made)[0])


def is_whole(made: RemoteCluster) -> bool:
    return len(made.inside()) == 2 and len(promoted(made)) == 1 and made.at_rest()


def test_a_container_that_ends_is_started_again():
    made, _ = nested()
    made.end_container(promoted(made)[0].partition("/")[0])
    made.until(lambda: is_whole(made), 5000)
    assert not made.judge.fencings


@pytest.mark.parametrize("properties", [(), UNFENCED])
def test_another_replica_is_promoted_when_the_remote_node_is_cut_off(properties):
    made, id = nested(properties=properties)
    made.partition((id,), tuple(set(made.machines) - {id}))
    made.until(lambda: is_whole(made) and host_of(made, promoted(made)[0]) != id, 20_000)


@pytest.mark.parametrize("what", ["path", "move", "member off", "member killed", "remote killed"])
@pytest.mark.sample(3)
def test_trouble_of_the_connection_touches_no_service_in_a_container(what: str):
    made, id = nested()
    member = made.host_of(f"n{id}").id
    since = len(made.story)
    before = made.inside(), dict(made.containers.processes)
    if what == "path":
        made.partition((member,), (id,))
    elif what == "move":
        made.prefer(f"n{id}", f"n{1 + member % 3}", "1000")
    elif what == "member off":
        made.power_off(member)
    else:
        killed = member if what == "member killed" else id
        made.kill(killed)
        made.run(500)
        made.boot(killed)
    made.run(30_000)
    logged = made.story[since:]
    touched = [
        line for line in logged if "executor sql stop" in line or "executor sql demo" in line
    ]
    assert not touched and (made.inside(), made.containers.processes) == before, "\n".join(logged)
    made.until(made.at_rest, 2000)
    assert made.online("box-0") and made.online("box-1")


def test_a_remote_node_that_leaves_hands_its_replica_over():
    made, id = nested()
    made.terminate(id)
    made.until(lambda: made.machines[id].quits[-1:] == [0] and is_whole(made), 10_000)
    assert not made.machines[id].services and not made.judge.fencings
