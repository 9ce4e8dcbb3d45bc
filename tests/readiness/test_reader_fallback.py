"""The forecast knows that a reader address falls back to the next primary."""

from pcsx.readiness.forecast import forecast
from tests.change.impact.planner_support import WALL, database_with_reader_on_primary


def test_reader_address_on_the_primary_survives_the_loss_of_its_node():
    result = forecast(database_with_reader_on_primary(), WALL)
    assert "reader" not in result["idle"]
    assert not any(result["down"].values())
