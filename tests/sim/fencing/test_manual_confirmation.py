"""`stonith confirm` is accepted, whichever nodes the fence devices cover."""

import pytest

from pcsx.protocol import ConfirmFence, FenceHistory
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.fencing.manual_confirmation_support import COVERS_NOBODY, DEVICE


@pytest.mark.parametrize("device", [DEVICE, COVERS_NOBODY])
@pytest.mark.parametrize("wait_ms", [3500, 8000, 40_000])
def test_services_of_a_node_that_is_confirmed_to_be_off_run_elsewhere(device: str, wait_ms: int):
    cluster = Cluster(4, 3, resources=RESOURCES.replace(DEVICE, device))
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    (where,) = cluster.active("db")
    cluster.switch.dead = {int(where[1:])}
    cluster.power_off(int(where[1:]))
    cluster.run(wait_ms)
    assert cluster.active("db") == []
    other = cluster.members()[0].id
    call = cluster.ask(other, ConfirmFence(where))
    cluster.until(lambda: cluster.active("db") != [], 5000)
    assert call.ok is not None
    asked = cluster.ask(other, FenceHistory(where))
    cluster.run(100)
    newest = asked.ok["history"][0]
    assert (newest["verdict"], newest["device"]) == ("done", "a human")
