"""A remote node reconnects although the members' keys have changed while it was not connected."""

import pytest

from pcsx.protocol import NodeKeyRotate
from tests.sim.remotes.remotes_support import served
from tests.sim.remotes.unseen_support import set_role


def rotate_key(cluster, name: str) -> None:
    call = cluster.ask(1, NodeKeyRotate(name))
    cluster.until(lambda: call.done, 5000)
    assert call.ok is not None, call.replies
    cluster.run(100)


def test_disabled_node_is_connected_at_once_after_a_key_rotation():
    cluster = served(count=1)
    set_role(cluster, "Stopped", "n2")
    cluster.run(1000)
    rotate_key(cluster, "n1")
    set_role(cluster, "Started", "n2")
    cluster.until(lambda: cluster.active("db") == ["n2"], 2500)
    assert not cluster.judge.fencings


@pytest.mark.parametrize("count", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_node_returns_although_it_does_not_know_the_key_of_the_dc(count: int):
    cluster = served(count=count)
    remote = cluster.machines[count + 1]
    cluster.terminate(remote.id)
    cluster.until(lambda: not remote.is_up, 5000)
    dc = cluster.machine_of(cluster.machines[1].member.cluster_state.dc)
    for _ in range(count):  # after two rotations, it knows only the other member
        rotate_key(cluster, dc.name)
    cluster.boot(remote.id)
    cluster.until(lambda: cluster.active("db") == [remote.name], 15_000)
