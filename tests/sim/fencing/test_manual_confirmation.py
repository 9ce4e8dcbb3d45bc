"""The word of a person that a node is off is heard, whichever nodes the fence devices cover."""

from __future__ import annotations

import pytest

from pcsx.protocol import ConfirmFence, FenceHistory
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.fencing.manual_confirmation_support import COVERS_NOBODY, DEVICE


@pytest.mark.parametrize("device", [DEVICE, COVERS_NOBODY])
@pytest.mark.parametrize("wait_ms", [3500, 8000, 40_000])
def test_services_of_a_node_that_is_confirmed_to_be_off_run_elsewhere(device: str, wait_ms: int):
    made = Cluster(4, 3, resources=RESOURCES.replace(DEVICE, device))
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 10_000)
    (where,) = made.active("db")
    made.switch.dead = {int(where[1:])}
    made.power_off(int(where[1:]))
    made.run(wait_ms)
    assert made.active("db") == []
    other = made.members()[0].id
    call = made.ask(other, ConfirmFence(where))
    made.until(lambda: made.active("db") != [], 5000)
    assert call.ok is not None
    asked = made.ask(other, FenceHistory(where))
    made.run(100)
    newest = asked.ok["history"][0]
    assert (newest["verdict"], newest["device"]) == ("done", "a human")
