"""A job is due as cron would run it when the clocks change. These tests ask the real systemd."""

import shutil
from datetime import UTC, datetime

import pytest

from pcsx.services.job.runner.calendar import adjust_for_daylight_saving, list_due_times

pytestmark = pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd")


def due_after(calendar: str, after: str, count: int) -> list[str]:
    """Return the next due times in UTC, for a timer that was set up at the beginning of 2027."""
    calendars = adjust_for_daylight_saving(f"{calendar} Europe/Berlin", 1_798_761_600)
    after_s = int(datetime.fromisoformat(f"2027-{after}+00:00").timestamp())
    times = list_due_times(calendars, after_s, count)
    return [f"{datetime.fromtimestamp(time_s, UTC):%m-%d %H:%M}" for time_s in times]


def test_run_in_the_skipped_hour_happens_at_its_end():
    assert due_after("02:30", "03-27 00:00", 3) == ["03-27 01:30", "03-28 01:00", "03-29 00:30"]
    assert due_after("03:30", "03-27 12:00", 2) == ["03-28 01:30", "03-29 01:30"]
    assert due_after("Mon 02:30", "03-27 12:00", 1) == ["03-29 00:30"]


def test_failover_in_the_repeated_hour_does_not_repeat_a_daily_run():
    assert due_after("02:30", "10-31 00:10", 1) == ["10-31 00:30"]
    assert due_after("02:30", "10-31 01:10", 1) == ["11-01 01:30"]


def test_hourly_job_continues_in_the_repeated_hour():
    assert due_after("*:30", "10-31 00:00", 2) == ["10-31 00:30", "10-31 01:30"]


def test_date_that_does_not_exist_is_never_due():
    assert due_after("*-02-30", "01-01 00:00", 1) == []
