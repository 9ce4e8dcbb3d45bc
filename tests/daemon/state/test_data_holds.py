"""When the nodes' reports begin, move and end a hold."""

import pytest

from pcsx.daemon.state.data_holds import DataHold, find_hold_changes
from pcsx.readiness.reports import empty_report

CLEAN = empty_report() | {"watched_data": ["shop"]}
DATA = CLEAN | {"local_data": {"shop": ["/data"]}}
ON_1 = DataHold("shop", 1, ("/data",))


@pytest.mark.parametrize(
    ("hold", "reports", "hosts", "expected"),
    [
        (None, {1: DATA}, [1], [ON_1]),
        (None, {1: DATA}, [], [ON_1]),
        (None, {1: DATA}, [2], []),
        (None, {1: CLEAN}, [1], []),
        (ON_1, {1: DATA}, [1], []),
        (ON_1, {1: CLEAN}, [1], [DataHold("shop", 1, ())]),
        (ON_1, {1: empty_report()}, [1], []),
        (ON_1, {2: CLEAN}, [2], []),
        (ON_1, {2: DATA}, [], []),
        (ON_1, {1: DATA, 2: DATA}, [2], [DataHold("shop", 2, ("/data",))]),
    ],
)
def test_hold_follows_the_report_of_the_node_that_runs_it(hold, reports, hosts, expected):
    holds = {"shop": hold} if hold else {}
    assert find_hold_changes(holds, {"shop"}, reports, {"shop": hosts}) == expected


def test_hold_ends_when_its_resource_no_longer_requires_data():
    assert find_hold_changes({"shop": ON_1}, (), {1: DATA}, {}) == [DataHold("shop", 0, ())]
