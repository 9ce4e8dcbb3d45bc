"""Constant packet loss and stalls cause no fencing. This is a two-minute soak."""

import pytest

from tests.sim.judge import Violation
from tests.sim.soak import soaked

pytestmark = pytest.mark.gate


@pytest.mark.parametrize("count", [2, 3])
def test_loss_and_short_stalls_cost_nobody_their_place(count: int):
    assert soaked(5, hours=2 / 60, count=count).judge.fencings == []


def test_soak_that_costs_a_node_its_membership_fails():
    with pytest.raises(Violation, match=r"L[67]"):
        soaked(5, hours=2 / 60, stall_ms=4000)
