"""Translate a schedule in a crontab's syntax into systemd's calendar syntax, and its date tests."""

import re
from typing import Final, NamedTuple

NOT_DUE: Final = 199
"""The exit status of a script whose test of the date has failed."""

_DATE_TEST: Final = re.compile(r"\s*((?:test|\[\[?)\s[^&|;\n]*\bdate\b[^&|;\n]*)&&(.*)", re.DOTALL)
_GROUP: Final = re.compile(r"\([^()]*\)|\{[^{}]*\}")
_END_OF_LIST: Final = re.compile(r"\|\||[;\n]|\s&(?![&>])")
"""What follows one of these no longer depends on a preceding `&&`."""
_NICKNAMES: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_WEEKDAYS: Final = ("Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat")
_MONTHS: Final = (
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
)  # fmt: skip


class _Field(NamedTuple):
    name: str
    first: int
    last: int
    words: tuple[str, ...] = ()
    """The names of its values, from the *first* on."""


_MINUTE: Final = _Field("minute", 0, 59)
_HOUR: Final = _Field("hour", 0, 23)
_DAY: Final = _Field("day of the month", 1, 31)
_MONTH: Final = _Field("month", 1, 12, _MONTHS)
_WEEKDAY: Final = _Field("day of the week", 0, 7, _WEEKDAYS)


def is_crontab(schedule: str) -> bool:
    """Return whether *schedule* is meant as a crontab's. One of systemd has at most four words."""
    return len(schedule.split()) >= 5 or re.match(r"\s*@[A-Za-z]", schedule) is not None


def to_calendars(schedule: str) -> list[str]:
    """Return calendars that are due when cron would run *schedule*, or raise `ValueError`."""
    minute, hour, day, month, weekday = _split_fields(schedule)
    time = f"{_format(hour, _HOUR)}:{_format(minute, _MINUTE)}:00"
    months = _format(month, _MONTH)
    days = _format(day, _DAY)

    # Both 0 and 7 are Sunday.
    numbers = sorted({number % 7 for number in _expand(weekday, _WEEKDAY)})
    names = ",".join(_WEEKDAYS[number] for number in numbers)
    weekdays = "" if len(numbers) == 7 else f"{names} "

    # systemd requires both kinds of day to match. cron does so only if one of them begins with *.
    if day.startswith("*") or weekday.startswith("*"):
        return [f"{weekdays}*-{months}-{days} {time}"]
    return [f"*-{months}-{days} {time}", f"{weekdays}*-{months}-* {time}"]


def _split_fields(schedule: str) -> list[str]:
    nickname = schedule.strip().lower()
    if nickname == "@reboot":
        raise ValueError(
            "@reboot is not a schedule. To keep a program running, omit schedule=. To run it at "
            "each node's boot, leave it in the crontab"
        )
    if nickname.startswith("@") and nickname not in _NICKNAMES:
        raise ValueError(f"schedule must be five fields or one of {', '.join(_NICKNAMES)}")

    fields = _NICKNAMES.get(nickname, schedule).split()
    if len(fields) != 5:
        raise ValueError(
            "schedule must have only a crontab's five fields, from the minute to the day of the "
            "week. Put the rest in user= and command="
        )
    return fields


def _format(text: str, field: _Field) -> str:
    numbers = _expand(text, field)
    if len(numbers) == field.last - field.first + 1:
        return "*"
    return ",".join(f"{number:02}" for number in sorted(numbers))


def _expand(text: str, field: _Field) -> set[int]:
    """Return the values that the list of ranges *text* selects."""
    numbers: set[int] = set()
    for item in text.split(","):
        match = re.fullmatch(r"(?:\*|(\w+)(?:-(\w+))?)(?:/0*([1-9][0-9]{0,3}))?", item)
        if match is None:
            raise ValueError(f"in the schedule, '{item}' is not a valid {field.name}")
        start, end, step = match.groups()

        first = _parse_value(start, field) if start else field.first
        if end:
            last = _parse_value(end, field)
        else:
            last = field.last if step or not start else first
        if field is _WEEKDAY and last == 0 and first > 0:  # as in Fri-Sun
            last = 7
        if last < first:
            raise ValueError(f"in the schedule, the range {item} runs backwards")

        numbers.update(range(first, last + 1, int(step or 1)))
    return numbers


def _parse_value(word: str, field: _Field) -> int:
    if word.isalpha() and word[:3].capitalize() in field.words:
        return field.first + field.words.index(word[:3].capitalize())
    if re.fullmatch("[0-9]{1,4}", word) and field.first <= int(word) <= field.last:
        return int(word)
    limits = f"{field.first} to {field.last}"
    raise ValueError(f"in the schedule, the {field.name} must be from {limits}, not {word}")


def mark_date_tests(script: str) -> str:
    """Return *script*, which exits with `NOT_DUE` if it begins with a test of the date that fails.

    `test $(date +%u) = 6 && backup` is how a crontab says "second Saturday", and cron ignores the
    exit status. Any other test that fails, such as one for a mount point, is a failure of the job.
    """
    parts = _DATE_TEST.fullmatch(script)
    if parts is None or _END_OF_LIST.search(_GROUP.sub("", parts[2]).strip()):
        return script

    # A test that is invalid exits with 2.
    return f"{parts[1]}|| exit $(($? == 1 ? {NOT_DUE} : 2)); {mark_date_tests(parts[2])}"
