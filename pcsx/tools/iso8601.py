"""`iso8601`: parses dates and durations the way that CIB rules do."""

import re
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.cib.evaluate import later_by, moment_of
from pcsx.cib.objects.rules import Duration
from pcsx.text.listing import counted
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ERROR, INVALID_PARAMETER, OK, ToolError
from pcsx.tools.port import ToolResult, shown

_UNITS: Final = ("years", "months", "weeks", "days", "hours", "minutes", "seconds")
_DURATION: Final = re.compile(
    "P(?=.*[0-9]){}Y)?{}M)?{}W)?{}D)?(?:T{}H)?{}M)?{}S)?)?".replace("{}", "(?:([0-9]{1,9})")
)
_FORMATS: Final = {"ordinal": "%Y-%j", "week": "%G-W%V-%u", "": "%Y-%m-%d"}
_BEFORE_1970_S: Final = 62_135_596_800


def iso8601(call: ToolCall) -> ToolResult:
    """Print a date, a duration or a period; with --expected, compare the result."""
    options = call.options
    if not options.keys() & {"now", "date", "duration", "period"}:
        raise ToolError("missing option: --now, --date, --duration or --period")

    lines = []
    result = ""
    start = None
    if source := options.last(("now", "date")):
        start = (
            _parse_moment(call, options[source])
            if source == "date"
            else call.host.now().astimezone()
        )
        result = _format_moment(call, start)
        lines.append(f"{'Date' if source == 'date' else 'Current date/time'}: {result}")

    if "duration" in options:
        duration = _parse_duration(options["duration"])
        lines.append(f"Duration: {_format_duration(duration)}")
        if start is not None:
            result = _format_moment(call, later_by(start, duration))
            lines.append(f"Duration ends at: {result}")

    if "period" in options:
        first, _, last = options["period"].partition("/")
        start = _parse_moment(call, first)
        end = (
            later_by(start, _parse_duration(last))
            if last.startswith("P")
            else _parse_moment(call, last)
        )
        lines.append(f"Period: {_format_moment(call, start)} to {_format_moment(call, end)}")

    return shown(lines, status=OK if options.get("expected", result) == result else ERROR)


def _parse_moment(call: ToolCall, text: str) -> datetime:
    now = call.host.now().astimezone()
    moment = moment_of(text, now.tzinfo, now)
    if moment is None or not 1 < moment.year < 9999:
        raise ToolError(f"Invalid date/time specified: {text}", INVALID_PARAMETER)
    return moment


def _parse_duration(text: str) -> Duration:
    if (match := _DURATION.fullmatch(text)) is None:
        raise ToolError(f"Invalid duration specified: {text}", INVALID_PARAMETER)
    values: dict[str, Any] = dict(zip(_UNITS, match.groups(), strict=True))
    return Duration(**values)


def _format_duration(duration: Duration) -> str:
    numbers = {unit[:-1]: int(getattr(duration, unit) or 0) for unit in _UNITS}
    return (
        " ".join(counted(number, unit) for unit, number in numbers.items() if number) or "0 seconds"
    )


def _format_moment(call: ToolCall, moment: datetime) -> str:
    options = call.options
    if unit := options.last(("seconds", "epoch")):
        return str(int(moment.timestamp()) + (_BEFORE_1970_S if unit == "seconds" else 0))
    moment = moment if "local" in options else moment.astimezone(UTC)
    zone = f" {moment.isoformat()[-6:]}" if moment.utcoffset() else "Z"
    return f"{moment:{_FORMATS[options.last(_FORMATS)]} %H:%M:%S}{zone}"


PROGRAM: Final = Program(
    iso8601,
    "now|n date|d= period|p= duration|D= expected|E= seconds|s epoch|S local|L ordinal|O week|W",
    formats=("text",),
)
