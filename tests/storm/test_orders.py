"""The storm excuses a broken order only while the dependent service's node is in maintenance."""

import pytest

from tests.storm.judge import ordered
from tests.storm.lab import Line


@pytest.mark.parametrize(
    ("second_on", "events", "failures"),
    [
        ("n2", [], 1),
        ("n2", ["n2 maintenance begins"], 0),
        ("n2", ["n2 maintenance begins", "n2 maintenance ends"], 1),
        ("n2", ["n3 maintenance begins"], 1),
        ("n1", ["n1 maintenance begins"], 1),
    ],
)
def test_stop_under_a_running_dependent(second_on, events, failures):
    history = ["n1 up first start", f"{second_on} up second start", *events, "n1 call first stop"]
    lines = [Line(100, who, tuple(words)) for who, *words in map(str.split, history)]
    assert len(list(ordered(lines))) == failures
