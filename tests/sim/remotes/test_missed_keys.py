"""A remote node reconnects although the members' keys have changed while it was not connected."""

from __future__ import annotations

import pytest

from pcsx.protocol import NodeKeyRotate
from tests.sim.remotes.remotes_support import served
from tests.sim.remotes.unseen_support import set_role


def rotate_key(made, name: str) -> None:
    call = made.ask(1, NodeKeyRotate(name))
    made.until(lambda: call.done, 5000)
    assert call.ok is not None, call.replies
    made.run(100)


def test_disabled_node_is_connected_at_once_after_a_key_rotation():
    made = served(count=1)
    set_role(made, "Stopped", "n2")
    made.run(1000)
    rotate_key(made, "n1")
    set_role(made, "Started", "n2")
    made.until(lambda: made.active("db") == ["n2"], 2500)
    assert not made.judge.fencings


@pytest.mark.parametrize("count", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_node_returns_although_it_does_not_know_the_key_of_the_dc(count: int):
    made = served(count=count)
    remote = made.machines[count + 1]
    made.terminate(remote.id)
    made.until(lambda: not remote.is_up, 5000)
    dc = made.machine_of(made.machines[1].member.cluster_state.dc)
    for _ in range(count):  # after two rotations, it knows only the other member
        rotate_key(made, dc.name)
    made.boot(remote.id)
    made.until(lambda: made.active("db") == [remote.name], 15_000)
