"""Failover readiness never promises a recovery that the simulator does not deliver."""

import pytest

from tests.sim.losses import forecasts, losses_of, stays_down
from tests.sim.random_clusters import RandomCluster


@pytest.mark.gate
@pytest.mark.sample(20)
@pytest.mark.parametrize("seed", [*range(58), 100, 107])
def test_random_cluster_has_no_false_green(seed: int):
    assert not [outcome for outcome in losses_of(seed, 2) if outcome.verdict == "false green"]


@pytest.mark.parametrize(
    ("seed", "node", "survives"),
    [
        pytest.param(1486, "n3", False, id="any new plan displaces a running clone"),
        pytest.param(2338, "n2", False, id="the same, and the lost node runs nothing"),
        pytest.param(2267, "n1", True, id="two candidates stand within milliseconds"),
        pytest.param(2860, "n3", True, id="only one survivor reaches the essential witness"),
        pytest.param(2869, "n1", True, id="the lost primary moves to where it cannot start"),
    ],
)
def test_forecast_of_a_difficult_loss_is_right(seed: int, node: str, survives: bool):
    cluster = RandomCluster(seed)
    assert forecasts(cluster)[node] is survives
    assert bool(stays_down(cluster, node, is_expected=not survives)) is not survives


def test_loss_is_survived_because_a_standby_with_a_fatal_fault_is_tried_last():
    cluster = RandomCluster(2878)
    assert forecasts(cluster)["n1"] is not False
    assert stays_down(cluster, "n1", is_expected=False) == []
