"""Polling the power of an absent node: what counts as off, and how often a device is called."""

import pytest

from pcsx.daemon.effects import Kill
from pcsx.daemon.fencing.power_poll import PollPower
from pcsx.daemon.fencing.power_watch import HealthyNodes, Power
from tests.daemon.fencing.fencer_support import SAYS, Rig, device


def polling() -> Rig:
    rig = Rig(device("d"), metadata=SAYS)
    rig.step(PollPower(frozenset("b")))
    return rig


@pytest.mark.parametrize(
    ("code", "output", "power"),
    [
        (0, {}, Power.ON),
        (2, {"stdout": b"Status: OFF\n"}, Power.OFF),
        (2, {}, Power.OFF),
        (2, {"stderr": b"syntax error near unexpected token\n"}, Power.UNKNOWN),
        (1, {}, Power.UNKNOWN),
    ],
)
def test_only_the_status_of_a_working_agent_counts(code: int, output: dict, power: Power):
    rig = polling()
    rig.end(code, **output)
    assert rig.fencer.poll.power("b") is power


def test_device_that_reported_a_running_node_as_off_is_not_polled():
    rig = Rig(device("d"), metadata=SAYS)
    rig.step(HealthyNodes((("b", 1),)))
    rig.end(2)
    rig.step(PollPower(frozenset("b")))
    assert not rig.spawned


def test_fencing_ends_the_poll_of_its_device():
    rig = polling()
    child = rig.child
    rig.fence()
    assert Kill(child) in rig.effects and rig.options["action"] == "off"
