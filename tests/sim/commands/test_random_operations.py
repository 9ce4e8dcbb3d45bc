"""The guard's verdicts agree with what random operations really do (`tests/sim/operations.py`)."""

import pytest

from tests.sim.operations import WRONG, operations_of


@pytest.mark.gate
@pytest.mark.parametrize("seed", [0, 2])
@pytest.mark.sample(2)
def test_no_outage_is_unannounced_and_no_harmless_operation_is_refused(seed):
    outcomes = operations_of(seed, most=15)
    assert [outcome for outcome in outcomes if outcome.verdict in WRONG] == []
    assert {"harmless", "rightly refused"} <= {outcome.verdict for outcome in outcomes}


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [12019, 13045, 20003],
    ids=["typo-beside-a-pending-restart", "room-in-the-next-plan", "plan-without-the-removed-node"],
)
def test_outages_that_were_once_unannounced(seed):
    assert [outcome for outcome in operations_of(seed) if outcome.verdict in WRONG] == []
