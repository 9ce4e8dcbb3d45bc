"""Fail counts are node attributes, to which users can give any name and value."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.state.records import OpRecord

FAIL_COUNT = "fail-count-web#monitor_10000"
FAILED_MONITOR = OpRecord(
    resource="web",
    agent=("ocf", "test", "Service"),
    key="web_monitor_10000",
    task="monitor",
    interval_ms=10_000,
    call=2,
    rc=1,
    status=0,
    reason="",
    term=1,
    transition=1,
    action=1,
    target_rc=0,
    changed_s=1,
    exec_ms=1,
    queue_ms=0,
    digest="",
)


@pytest.fixture
def node() -> LocalNode:
    executor = SimpleNamespace(host=SimpleNamespace(compat_fault="", started=()))
    return LocalNode(1, executor, lambda: True)


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        ("2", "3"),
        ("many", "1"),
        ("1.5", "2"),
        ("INFINITY", "INFINITY"),
        ("+INFINITY", "INFINITY"),
        pytest.param("9" * 5000, "INFINITY", id="huge"),
    ],
)
def test_failure_is_added_to_the_count_that_the_scheduler_reads(node, stored, expected):
    node.set(((FAIL_COUNT, stored),))

    assert dict(node._count_failure(FAILED_MONITOR))[FAIL_COUNT] == expected


@pytest.mark.parametrize(("interval_ms", "has_failed"), [(10_000, True), (0, False)])
def test_resource_counts_as_failed_until_its_stop_but_not_for_a_probe(
    node, interval_ms, has_failed
):
    node.executor.order_of = lambda _child: FAILED_MONITOR
    node._track_failure(replace(FAILED_MONITOR, interval_ms=interval_ms))
    assert node._has_failed_resource(1) == has_failed

    node._track_failure(replace(FAILED_MONITOR, task="stop", interval_ms=0, rc=0))
    assert not node._has_failed_resource(1)


def test_cleanup_of_an_operation_skips_a_fail_count_with_a_malformed_interval(node):
    malformed = "fail-count-web#monitor_10s"
    node.set(((FAIL_COUNT, "1"), (malformed, "1")))

    node._clean_operation(["web"], "monitor", 10_000, keeps_deleted=False)

    assert node.attributes == {malformed: "1"}
