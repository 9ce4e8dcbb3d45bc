"""No due time is run twice, the latest is run even if late, and all others are recorded."""

import json
import math
import random

import pytest

from pcsx.common.job_runs import MISSED_MAX, next_run_s
from pcsx.daemon.requests.job_records import RECORD_MAX
from pcsx.services.job.rules import (
    ATTENTION_S,
    LATE_S,
    JobRules,
    JobSchedule,
    clear_troubles,
    find_run,
    rewind_to,
)

EVERY_TEN = JobSchedule(["10"])


def multiples(calendars, after_s: int, count: int) -> list[int]:
    """Stand in for systemd. The calendar `N` is due at each multiple of N."""
    steps = [int(calendar) for calendar in calendars]
    times = {(after_s // step + n) * step for step in steps for n in range(1, count + 1)}
    return sorted(times)[:count]


def at(now_s: int, node: str = "n1", schedule: JobSchedule = EVERY_TEN) -> JobRules:
    return JobRules(node, now_s, schedule, multiples)


def summary(record) -> list[tuple[str, int, int]]:
    return [(run["result"], run["due_s"], run["count"]) for run in record["runs"]]


def after_run(result="succeeded", ended_s=1012):
    record = at(1010).claim(at(1001).take_over(None), "a", is_requested=False)
    return at(ended_s).finish(record, "a", result, "")


def test_node_whose_clock_is_behind_does_not_repeat_the_last_run():
    record = at(1005, "n2").take_over(after_run())
    record = at(1010, "n2").claim(record, "b", is_requested=False)
    assert summary(record) == [("succeeded", 1010, 1)]
    assert find_run(at(1020, "n2").claim(record, "b", is_requested=False), "b")


def test_only_the_node_that_has_taken_over_can_claim():
    record = at(1013, "n2").take_over(after_run())
    assert at(1020, "n1").claim(record, "b", is_requested=True) == record


def test_claim_that_is_sent_again_changes_nothing():
    record = at(1020).claim(after_run(), "b", is_requested=False)
    assert at(1031).claim(record, "b", is_requested=False) == record


def test_run_that_was_due_in_a_failover_begins_once_on_the_next_node():
    record = at(1025, "n2").take_over(after_run())
    assert at(1025, "n2").is_due(record)

    record = at(1026, "n2").claim(record, "b", is_requested=False)
    assert summary(record) == [("succeeded", 1010, 1), ("running", 1020, 1)]
    assert not at(1027, "n3").is_due(at(1027, "n3").take_over(record))


def test_takeover_repeats_neither_the_lost_run_nor_more_than_the_latest_due_one():
    record = at(1010).claim(at(1001).take_over(None), "a", is_requested=False)
    record = at(1045, "n2").take_over(record)
    assert at(1046).finish(record, "a", "succeeded", "") == record

    record = at(1046, "n2").claim(record, "b", is_requested=False)
    assert summary(record) == [("interrupted", 1010, 1), ("missed", 1020, 2), ("running", 1040, 1)]
    assert [run["needs_attention"] for run in record["runs"]] == [True, True, False]
    assert record["next_s"] == 1050


def test_due_run_survives_several_takeovers_and_a_changed_schedule():
    changed = JobSchedule(["100"])
    record = at(1021, "n2").take_over(after_run())
    record = at(1022, "n3", changed).review(at(1022, "n3", changed).take_over(record))
    record = at(1023, "n3", changed).claim(record, "b", is_requested=False)
    assert summary(record)[1:] == [("running", 1020, 1)] and record["next_s"] == 1100


def test_latest_time_during_a_long_run_is_made_up():
    record = at(1034).claim(after_run(ended_s=1034), "b", is_requested=False)
    assert summary(record) == [("succeeded", 1010, 1), ("missed", 1020, 1), ("running", 1030, 1)]


def test_monitor_leaves_a_due_run_to_the_timer_until_it_is_overdue():
    record = after_run()
    assert not at(1019 + LATE_S).is_overdue(record)
    assert not at(1020 + LATE_S, schedule=JobSchedule(["10"], delay_s=5)).is_overdue(record)
    assert at(1020 + LATE_S).is_overdue(at(1020 + LATE_S).review(record))


@pytest.mark.parametrize(
    ("schedule", "started_s", "is_requested", "overrun_s"),
    [
        (EVERY_TEN, 1010, False, 1020),
        (EVERY_TEN, 1018, False, 1028),
        (EVERY_TEN, 1008, True, 1020),
        (JobSchedule([], interval_s=60), 1002, False, 1062),
    ],
    ids=["punctual", "late", "requested", "interval"],
)
def test_run_overruns_once_it_takes_longer_than_its_schedule_allows(
    schedule, started_s, is_requested, overrun_s
):
    record = at(1001, schedule=schedule).take_over(None)
    record = at(started_s, schedule=schedule).claim(record, "a", is_requested=is_requested)
    assert at(overrun_s - 1, schedule=schedule).note_overrun(record) == record
    assert at(overrun_s, schedule=schedule).note_overrun(record)["runs"][0]["has_overrun"]


def test_overrun_is_reported_after_the_run_has_succeeded():
    assert after_run(ended_s=1021)["runs"][0]["needs_attention"]
    assert not after_run(ended_s=1019)["runs"][0]["needs_attention"]
    assert at(9000).note_overrun(after_run()) == after_run()


@pytest.mark.parametrize(("until_s", "result"), [(0, "succeeded"), (1300, "failed")])
def test_run_that_leaves_its_service_stopped_has_failed(until_s, result):
    record = at(1010).claim(at(1001).take_over(None), "a", is_requested=False)
    record["service_stop"] = {"run": "a", "clients": ["c"], "until_s": until_s}
    assert summary(at(1012).finish(record, "a", "succeeded", "")) == [(result, 1010, 1)]


def test_disabled_job_and_changed_schedule_miss_nothing():
    disabled = {**after_run(), "is_disabled": True}
    enabled = at(9000).take_over(disabled)
    assert summary(enabled) == [("succeeded", 1010, 1)] and not at(9000).is_due(enabled)

    record = at(1019, schedule=JobSchedule(["2"])).review(after_run())
    assert len(record["runs"]) == 1 and record["next_s"] == 1020


def test_interval_continues_on_another_node():
    hourly = JobSchedule([], interval_s=3600)
    record = at(1000, "n1", hourly).take_over(None)
    record = at(1000, "n1", hourly).claim(record, "a", is_requested=False)
    record = at(1100, "n2", hourly).take_over(record)
    assert next_run_s(record) == 4600
    assert not find_run(at(1101, "n2", hourly).claim(record, "b", is_requested=False), "b")
    assert find_run(at(4599, "n2", hourly).claim(record, "b", is_requested=False), "b")


def test_failure_is_reported_until_a_success_but_long_enough_to_alert():
    def needs_attention_after_success_at(now_s: int, *, is_requested=False) -> bool:
        record = at(now_s).claim(after_run("failed"), "b", is_requested=is_requested)
        return at(now_s).finish(record, "b", "succeeded", "")["runs"][0]["needs_attention"]

    assert needs_attention_after_success_at(1020)
    assert not needs_attention_after_success_at(1015, is_requested=True)
    assert not needs_attention_after_success_at(1020 + ATTENTION_S)
    assert not clear_troubles(after_run("failed"), math.inf)["runs"][0]["needs_attention"]


def test_only_a_record_far_in_the_future_is_rewound():
    assert rewind_to(after_run(), 1000) == after_run()
    assert at(501).review(rewind_to(after_run(), 500))["next_s"] == 510


def test_record_stays_small_after_long_outages():
    record = after_run()
    for day in range(1, 60):
        rules = at(1_800_000_000 + day * 86_400, "n" * 250)
        record = rules.claim(rules.take_over(record), f"{day:016}", is_requested=False)
    assert record["runs"][-2]["count"] == MISSED_MAX and len(json.dumps(record)) < RECORD_MAX


def test_each_due_time_is_run_or_missed_exactly_once_whatever_the_clocks():
    choices = random.Random(1)
    skews = {"n1": 0, "n2": -7, "n3": 6}
    record = at(1001).take_over(None)
    runs = {}
    for now_s in range(1002, 6000):
        node = choices.choice([*skews])
        rules = at(now_s + skews[node], node)
        if choices.random() < 0.03:
            record = rules.take_over(record)
        elif choices.random() < 0.3:
            record = rules.claim(record, str(now_s), is_requested=False)
        elif record["runs"] and node == record["node"]:
            record = rules.finish(record, record["runs"][-1]["id"], "succeeded", "")
        runs |= {run["id"]: run for run in record["runs"]}

    covered = [s for run in runs.values() for s in range(run["due_s"], run["last_due_s"] + 1, 10)]
    assert sorted(covered) == [*range(1010, record["settled_s"] + 1, 10)]
    assert {"succeeded", "missed", "interrupted"} <= {run["result"] for run in runs.values()}
