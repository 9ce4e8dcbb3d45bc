"""No due time is run twice, and each that is not run is recorded."""

from __future__ import annotations

import json
import math
import random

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


def test_takeover_reports_the_lost_run_and_the_missed_ones_without_repeating_them():
    record = at(1010).claim(at(1001).take_over(None), "a", is_requested=False)
    record = at(1045, "n2").take_over(record)
    assert summary(record) == [("interrupted", 1010, 1), ("missed", 1020, 3)]
    assert all(run["needs_attention"] for run in record["runs"])
    assert at(1046, "n2").claim(record, "b", is_requested=False) == record
    assert at(1046).finish(record, "a", "succeeded", "") == record

    requested = at(1046, "n2").claim(record, "b", is_requested=True)
    assert summary(requested)[-1] == ("running", 0, 1) and requested["next_s"] == 1050


def test_times_during_a_long_run_are_missed_and_not_made_up():
    record = after_run(ended_s=1034)
    assert summary(record) == [("succeeded", 1010, 1), ("missed", 1020, 2)]
    assert at(1034).claim(record, "b", is_requested=False) == record


def test_monitor_reports_a_run_only_once_it_is_too_late():
    record = after_run()
    assert at(1019 + LATE_S).review(record) == record
    assert at(1020 + LATE_S, schedule=JobSchedule(["10"], delay_s=5)).review(record) == record
    assert summary(at(1020 + LATE_S).review(record))[-1] == ("missed", 1020, 1)


def test_disabled_job_and_changed_schedule_miss_nothing():
    disabled = {**after_run(), "is_disabled": True}
    assert summary(at(9000).take_over(disabled)) == [("succeeded", 1010, 1)]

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
        record = at(1_800_000_000 + day * 86_400, "n" * 250).take_over(record)
    assert record["runs"][-1]["count"] == MISSED_MAX and len(json.dumps(record)) < RECORD_MAX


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
