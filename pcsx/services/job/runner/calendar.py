"""Compute when calendars are due, with systemd's own parser and cron's rules for daylight saving.

Unaided, systemd omits a run in the hour that is skipped in spring. In the hour that is repeated
in autumn, it pauses an hourly job, and a timer that is started then runs a daily job a second time.
"""

import os
import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from pcsx.services.job.config import split_timezone
from pcsx.services.ocf.call import NOT_CONFIGURED, ActionFailed
from pcsx.system.programs import run_program

_DAY_S: Final = 86_400
_HORIZON_DAYS: Final = 800
"""How far ahead skipped hours are replaced. The agent computes them again each year."""
_TIME: Final = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d"


def list_due_times(calendars: Sequence[str], after_s: int, count: int) -> list[int]:
    """Return the first *count* times after *after_s* at which one of *calendars* is due."""
    times = {time_s for calendar in calendars for time_s in _list_times(calendar, after_s, count)}
    return sorted(times)[:count]


def adjust_for_daylight_saving(calendar: str, now_s: int) -> list[str]:
    """Return the calendars that a timer needs to be due as cron would be for *calendar*."""
    times, _ = split_timezone(calendar)
    zone = _find_zone(calendar)
    gaps = [] if zone is None else [*_find_skipped_hours(zone, now_s)]
    if zone is None or not gaps:
        return [calendar]

    is_hourly = "Normalized form: *-*-* *:" in _analyze(f"{times} UTC", now_s, 1)
    if is_hourly and _offset_s(zone, now_s) % 3600 == 0:
        return [f"{times} UTC"]

    calendars = [calendar]
    for change_s in gaps:
        # Read as UTC, the calendar shows whether it names one of the local times that do not exist.
        first_skipped_s = change_s + _offset_s(zone, change_s - 1)
        end_s = change_s + _offset_s(zone, change_s)
        if any(time_s < end_s for time_s in _list_times(f"{times} UTC", first_skipped_s - 1, 1)):
            calendars.append(f"{datetime.fromtimestamp(change_s, UTC):%Y-%m-%d %H:%M:%S} UTC")
    return calendars


def _list_times(calendar: str, after_s: int, count: int) -> list[int]:
    """Return the next due times of *calendar*, without a local time's second occurrence."""
    zone = _find_zone(calendar) or UTC
    times: list[int] = []
    while len(times) < count:
        output = _analyze(calendar, after_s, count)
        texts = re.findall(rf"(?m)^ *(?:Next elapse|Iter\S* #\d+): \w+ ({_TIME}) UTC$", output)
        listed = [int(datetime.fromisoformat(f"{text}+00:00").timestamp()) for text in texts]
        listed = [time_s for time_s in listed if time_s > after_s]
        if not listed:
            break
        times += (time_s for time_s in listed if not datetime.fromtimestamp(time_s, zone).fold)
        after_s = listed[-1]
    return times[:count]


def _analyze(calendar: str, after_s: int, count: int) -> str:
    options = (f"--base-time=@{after_s}", f"--iterations={count}")
    result = run_program(
        ["systemd-analyze", "calendar", *options, "--", calendar],
        env={"PATH": os.environ.get("PATH", os.defpath), "TZ": "UTC"},
    )
    if result.returncode:
        raise ActionFailed(f"systemd does not accept the schedule '{calendar}'", NOT_CONFIGURED)
    return result.stdout


def _find_zone(calendar: str) -> ZoneInfo | None:
    """Return the time zone of *calendar*; None for a fixed offset that only systemd knows."""
    try:
        return ZoneInfo(split_timezone(calendar)[1])
    except ZoneInfoNotFoundError, ValueError:
        return None


def _offset_s(zone: ZoneInfo, time_s: int) -> int:
    offset = datetime.fromtimestamp(time_s, zone).utcoffset()
    return int(offset.total_seconds()) if offset else 0


def _find_skipped_hours(zone: ZoneInfo, now_s: int) -> Iterator[int]:
    """Yield the coming times at which the clocks of *zone* are set forward."""
    today_s = now_s - now_s % _DAY_S
    for day_s in range(today_s, today_s + _HORIZON_DAYS * _DAY_S, _DAY_S):
        offset_s = _offset_s(zone, day_s)
        if _offset_s(zone, day_s + _DAY_S) > offset_s:
            minutes = range(day_s, day_s + _DAY_S + 1, 60)
            yield next(time_s for time_s in minutes if _offset_s(zone, time_s) > offset_s)
