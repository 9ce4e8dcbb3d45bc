"""Basic types that all layers share: scores, durations, roles and the current time.

CIB strings are parsed when they are read, and formatted when they are written. In between, a score
is an `int`, a duration is in milliseconds, and a role is a `RoleName`. The `parse_` functions are
strict and meant for new input; those for stored values are as lenient as Pacemaker.
"""

import re
from collections.abc import Collection
from datetime import datetime
from enum import StrEnum
from typing import Final, NewType

from pcsx.common.lean import dataclass

NodeName = NewType("NodeName", str)
"""The name of a node as in the CIB (`uname`)."""

INFINITY: Final = 1_000_000
"""The score for "must"; its negative means "never". Pacemaker uses the same value."""


@dataclass(frozen=True, slots=True)
class Now:
    """The current time for a state machine: *ms* is CLOCK_BOOTTIME, and *wall* is the date.

    Safety depends only on *ms*. *wall* (timezone-aware, UTC) is for rules, histories and display.
    """

    ms: int
    wall: datetime

    @property
    def wall_s(self) -> int:
        """The date in seconds since the epoch."""
        return int(self.wall.timestamp())


@dataclass(frozen=True, slots=True)
class Tick:
    """The event that each state machine gets when its `deadline_ms` is reached."""


def earlier(one_ms: int | None, other_ms: int | None) -> int | None:
    """Return the earlier of two times; None means never."""
    if one_ms is None or (other_ms is not None and other_ms < one_ms):
        return other_ms
    return one_ms


class RoleName(StrEnum):
    """The current or target role of a resource instance, from the lowest to the highest."""

    STOPPED = "Stopped"
    STARTED = "Started"
    UNPROMOTED = "Unpromoted"
    PROMOTED = "Promoted"


_ROLES: Final = {
    "stopped": RoleName.STOPPED,
    "started": RoleName.STARTED,
    "unpromoted": RoleName.UNPROMOTED,
    "promoted": RoleName.PROMOTED,
    "slave": RoleName.UNPROMOTED,
    "master": RoleName.PROMOTED,
}


def parse_role(text: str) -> RoleName | None:
    """Return the role named *text*, also by its older name (Master, Slave), or None."""
    return _ROLES.get(text.strip().lower())


_MAX_DIGITS: Final = 20
"""More digits than any limit needs. Further digits of a huge number are ignored."""
_INTEGER: Final = re.compile(r"\s*([+-]?)(?:0*([0-9]+)|inf(?:inity)?\s*$)\s*", re.IGNORECASE)


def _read_integer(text: str) -> tuple[int, bool] | None:
    """Return the integer or infinity at the start of *text*, and whether nothing follows it."""
    match = _INTEGER.match(text)
    if match is None:
        return None
    magnitude = INFINITY if match[2] is None else int(match[2][:_MAX_DIGITS])
    return -magnitude if match[1] == "-" else magnitude, match.end() == len(text)


def parse_whole(text: str) -> int | None:
    """Return the integer in *text*, or None if it is not one. Infinity is `INFINITY`."""
    value, is_exact = _read_integer(text) or (None, False)
    return value if is_exact else None


def whole_number_of(text: str | None, default: int = 0) -> int:
    """Return a stored number as `parse_whole` does, or *default*. Text after digits is ignored."""
    number, _ = _read_integer(text or "") or (default, False)
    return number


def parse_score(text: str | None, default: int = 0) -> int | None:
    """Return the score in *text*, limited to ±INFINITY, or None if it is not a score.

    Accepted are whole numbers and `INFINITY`, `+INFINITY`, `-INFINITY` in any case, and crm's
    abbreviation `inf`.
    """
    if text is None:
        return default
    number = parse_whole(text)
    return None if number is None else max(-INFINITY, min(INFINITY, number))


def score_of(text: str | None, default: int = 0) -> int:
    """Return a stored score as `parse_score` does, or *default*. Text after digits is ignored."""
    number, _ = _read_integer(text or "") or (None, False)
    return default if number is None else max(-INFINITY, min(INFINITY, number))


def add_scores(left: int, right: int) -> int:
    """Return the sum, limited to ±INFINITY; minus infinity prevails, even over plus infinity."""
    if left <= -INFINITY or right <= -INFINITY:
        return -INFINITY
    if left >= INFINITY or right >= INFINITY:
        return INFINITY
    return max(-INFINITY, min(INFINITY, left + right))


def score_text(score: int) -> str:
    """Return *score* as text: `INFINITY`, `-INFINITY` or the number."""
    if score >= INFINITY:
        return "INFINITY"
    if score <= -INFINITY:
        return "-INFINITY"
    return str(score)


TIMER_MS_MAX: Final = 4_294_967_295
"""The longest interval or timeout, about 49 days. Pacemaker has the same limit."""
OPERATION_MS_MAX: Final = 2_147_483_647
"""The longest timeout or start delay of an operation, about 24 days, as in Pacemaker."""
FOR_EVER_MS: Final = 1000 * 31_536_000_000
"""The duration `INFINITY`, and the longest one: a thousand years."""

_UNITS_US: Final = {
    "": 10**6, "s": 10**6, "sec": 10**6,
    "ms": 1000, "msec": 1000,
    "us": 1, "usec": 1,
    "m": 60 * 10**6, "min": 60 * 10**6,
    "h": 3600 * 10**6, "hr": 3600 * 10**6,
    "d": 86_400 * 10**6, "w": 604_800 * 10**6,
}  # fmt: skip
_DURATION: Final = re.compile(r"([+-]?)0*([0-9]+)([0-9.]*)\s*([a-zA-Z]*)")
_ISO_DURATION: Final = re.compile(
    r"P(?:\d+Y)?(?:\d+M)?(?:\d+W)?(?:\d+D)?(?:T(?:\d+H)?(?:\d+M)?(?:\d+S)?)?"
)
_ISO_PART: Final = re.compile(r"(T)|(\d+)([YMWDHS])")
_ISO_UNITS_S: Final = {"Y": 31_536_000, "W": 604_800, "D": 86_400, "H": 3600, "S": 1}


def _read_duration(text: str) -> tuple[int, bool] | None:
    """Return the duration in *text* in ms, and whether its syntax is strictly correct.

    Pacemaker also accepts some incorrect forms: it drops a fraction, recognises a unit by its
    prefix, and does not require the `T` of ISO 8601.
    """
    text = text.strip()
    if text[:1] == "P":
        seconds = _iso_seconds(text[1:])
        is_correct = len(text) > 1 and _ISO_DURATION.fullmatch(text) is not None
        return None if seconds is None else (min(FOR_EVER_MS, 1000 * seconds), is_correct)
    match = _DURATION.match(text)
    if match is None:
        return (FOR_EVER_MS, False) if parse_whole(text) == INFINITY else None
    unit = match[4].lower()
    known_unit = next((name for name in (unit, unit[:2], unit[:1]) if name in _UNITS_US), None)
    if known_unit is None:
        return None
    ms = min(FOR_EVER_MS, int(match[2][:_MAX_DIGITS]) * _UNITS_US[known_unit] // 1000)
    if match[1] == "-":
        return -ms, False
    return ms, known_unit == unit and not match[3] and match.end() == len(text)


def _iso_seconds(text: str) -> int | None:
    total = offset = 0
    in_time = False
    while offset < len(text):
        if (match := _ISO_PART.match(text, offset)) is None:
            return None
        offset = match.end()
        if match[1]:
            in_time = True
        else:
            month_or_minute = 60 if in_time else 2_592_000
            total += int(match[2][:_MAX_DIGITS]) * _ISO_UNITS_S.get(match[3], month_or_minute)
    return total


def parse_duration_ms(text: str) -> int | None:
    """Return the duration in *text* in ms, or None if it is not a duration.

    Accepted are `10`, `10s`, `500ms`, `2min`, `1h`, `1d` and ISO 8601 durations such as `PT2M`. A
    number without a unit is in seconds. Years and months in a duration have 365 and 30 days.
    """
    value, is_exact = _read_duration(text) or (None, False)
    return value if is_exact else None


def stored_duration_ms(text: str) -> int | None:
    """Return a stored duration as `parse_duration_ms` does, or None if it cannot be read.

    It may also be negative, `INFINITY`, or in an incorrect form that Pacemaker accepts.
    """
    duration_ms, _ = _read_duration(text) or (None, False)
    return duration_ms


def parse_count(text: str) -> int | None:
    """Return the number in *text* if that is only digits and fits 63 bits, else None."""
    return int(text) if len(text) <= 18 and text.isascii() and text.isdigit() else None


def split_address(text: str, port: int) -> tuple[str, int] | None:
    """Return (host, port) of `HOST`, `HOST:PORT`, `[V6]:PORT` or a bare IPv6, or None."""
    if match := re.fullmatch(r"\[([0-9A-Fa-f:.%a-z]+)\](?::(\d{1,5}))?", text):
        host = match[1]
        number = match[2]
    elif text.count(":") > 1:
        host = text
        number = None
    else:
        host, _, rest = text.partition(":")
        number = rest or None
        if text.endswith(":"):
            return None
    if number is not None and not 0 < count_of(number) < 65536:
        return None
    if not host or re.search(r"[\s/=,]", host):
        return None
    return host, int(number) if number else port


def count_of(text: str, default: int = 0) -> int:
    """Return the number in *text* as `parse_count` does, or *default*."""
    number = parse_count(text)
    return default if number is None else number


NOT_IN_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
"""Matches a character that is not allowed in XML, and so cannot appear in the CIB."""

_TRUE: Final = frozenset(("true", "on", "yes", "y", "1"))
_FALSE: Final = frozenset(("false", "off", "no", "n", "0"))


def parse_bool(text: str) -> bool | None:
    """Return the boolean value of *text*, in any case, or None if it is not one."""
    word = text.strip().lower()
    if word in _TRUE:
        return True
    return False if word in _FALSE else None


_SECRET: Final = re.compile(
    r"""passw|passphrase|pass$|pwd$|(^|[_-])pw$|passcode|secret|credential|community$|psk$|jwt|bearer|cookie
    |token(?!_?(retransmit|coefficient|timeout|warning))|hexadecimal_kg
    |[a-z0-9]_?-?key(?!board|word)|^private_?key""",
    re.IGNORECASE | re.VERBOSE,
)
_LOCATION_SUFFIX: Final = re.compile(r"(file|script|path|dir|directory)$", re.IGNORECASE)
_PUBLIC: Final = re.compile(r"pub(lic)?_?key|bypass$|compass$|monkey|hotkey", re.IGNORECASE)


def is_secret(name: str, also: Collection[str] = ()) -> bool:
    """Return whether the value of the parameter *name* must never be shown.

    *also* has the names that an agent's metadata declares private. A name that refers to the
    location of a secret, such as `password_file`, is not secret.
    """
    if name in also:
        return True
    return (
        _SECRET.search(name) is not None
        and _LOCATION_SUFFIX.search(name) is None
        and _PUBLIC.search(name) is None
    )
