"""Deriving from a node's operation history which resources are running on it."""

import pytest

from pcsx.daemon.executor.running import running_on
from tests.daemon.executor.running_support import records


@pytest.mark.parametrize(
    ("history", "role"),
    [
        (("monitor 7",), ""),
        (("monitor 0",), "Started"),
        (("monitor 8",), "Promoted"),
        (("start 0",), "Started"),
        (("start 0", "stop 0"), ""),
        (("start 0", "promote 0"), "Promoted"),
        (("start 0", "promote 0", "demote 0"), "Started"),
        (("start 0", "monitor 190"), "Started"),
        (("start 0", "monitor 7"), ""),
        (("start 0", "migrate_to 0"), ""),
        (("migrate_from 0",), "Started"),
        (("start 1",), "Started"),
        (("start 0", "stop 1"), "Started"),
        (("start 0", "stop 193 -1"), "Started"),
        (("monitor 5",), ""),
        ((), ""),
    ],
)
def test_the_newest_operation_that_came_out_decides(history: tuple[str, ...], role: str):
    found = running_on("n", reversed(records(*history)))
    assert [entry.promoted for entry in found] == [role == "Promoted"] * bool(role)


def test_a_resource_that_failed_still_counts_as_running():
    assert [entry.node for entry in running_on("n", records("start 0", "monitor 1"))] == ["n"]
