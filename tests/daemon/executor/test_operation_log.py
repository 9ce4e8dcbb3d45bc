"""The operation log: run times, and the details that are kept of failed operations."""

from dataclasses import replace
from datetime import UTC, datetime

from pcsx.agents.types import Exit, OperationStatus, Outcome
from pcsx.daemon.executor.operation_log import OUTPUTS_MAX, OperationLog
from pcsx.daemon.state.records import ActionOrder
from pcsx.values import Now

NOW = Now(0, datetime(2026, 1, 1, tzinfo=UTC))
WELL = Outcome(0, OperationStatus.DONE)
LATE = Outcome(1, OperationStatus.TIMEOUT, "did not finish in time")


def order(task: str = "monitor", resource: str = "web", timeout_ms: int = 20_000) -> ActionOrder:
    agent = ("ocf", "pcsx", "dummy")
    return ActionOrder(
        1, 1, 1, resource, task, f"{resource}_{task}_0", agent, (), (), 0, timeout_ms
    )


def test_run_times_are_reported_by_their_middle_and_their_slowest():
    operation_log = OperationLog()
    for took_ms in range(1, 101):
        operation_log.record_call(order(), Exit(code=0, took_ms=took_ms), WELL, NOW)
    (times,) = operation_log.times("web")
    assert (times["runs"], times["p50_ms"], times["p99_ms"]) == (100, 51, 100)


def test_many_quick_runs_advise_a_shorter_timeout_and_few_do_not():
    operation_log = OperationLog()
    operation_log.record_call(order(timeout_ms=60_000), Exit(code=0, took_ms=4000), WELL, NOW)
    assert operation_log.times()[0]["advised_ms"] == 60_000
    for _ in range(30):
        operation_log.record_call(order(timeout_ms=60_000), Exit(code=0, took_ms=4000), WELL, NOW)
    assert operation_log.times()[0]["advised_ms"] == 20_000


def test_a_timeout_that_was_missed_is_never_advised_again():
    operation_log = OperationLog()
    for _ in range(30):
        operation_log.record_call(order(), Exit(code=0, took_ms=10), WELL, NOW)
    operation_log.record_call(order(), Exit(timed_out=True, took_ms=20_000), LATE, NOW)
    assert operation_log.times()[0]["advised_ms"] == 40_000


def test_of_an_operation_that_hung_it_is_kept_what_it_said_and_did():
    operation_log = OperationLog()
    exit = Exit(timed_out=True, stderr=b"connecting", evidence="12 sleep", took_ms=20_000)
    operation_log.record_call(order("start"), exit, LATE, NOW)
    (output,) = operation_log.outputs("web")
    assert (output["stderr"], output["evidence"], output["status"]) == ("connecting", "12 sleep", 2)
    assert operation_log.outputs("other") == []


def test_success_neither_starts_nor_ends_a_failure_record():
    operation_log = OperationLog()
    operation_log.record_call(order("start"), Exit(code=1), Outcome(1, OperationStatus.DONE), NOW)
    operation_log.record_call(order("start"), Exit(code=0), WELL, NOW)
    operation_log.record_call(order("monitor"), Exit(code=7), Outcome(7, OperationStatus.DONE), NOW)
    assert [output["task"] for output in operation_log.outputs()] == ["start"]


def test_a_deleted_resource_is_forgotten_and_old_stories_make_room():
    operation_log = OperationLog()
    for number in range(OUTPUTS_MAX + 3):
        operation_log.record_call(
            order("start", f"r{number}"), Exit(code=1), Outcome(1, OperationStatus.DONE), NOW
        )
    assert len(operation_log.outputs()) == OUTPUTS_MAX
    operation_log.forget(f"r{OUTPUTS_MAX}")
    assert operation_log.outputs(f"r{OUTPUTS_MAX}") == []
    assert operation_log.times(f"r{OUTPUTS_MAX}") == []


def test_a_monitor_that_finds_nothing_where_something_ran_has_failed_and_a_probe_has_not():
    operation_log = OperationLog()
    gone = Outcome(7, OperationStatus.DONE)
    for interval_ms, target_rc in ((0, 7), (5000, 7)):
        probe = replace(order(), interval_ms=interval_ms, target_rc=target_rc)
        operation_log.record_call(probe, Exit(code=7), gone, NOW)
    assert operation_log.outputs() == []
    watch = replace(order(), interval_ms=10_000, target_rc=0)
    operation_log.record_call(watch, Exit(code=7, stderr=b"no pid file"), gone, NOW)
    (output,) = operation_log.outputs("web")
    assert (output["rc"], output["stderr"]) == (7, "no pid file")
    operation_log.record_call(order("start"), Exit(code=7), gone, NOW)
    assert len(operation_log.outputs()) == 2
