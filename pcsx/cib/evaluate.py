"""Interpret the configuration's values: numbers, durations, dates, rules and name-value sets.

Rules are evaluated against a `RuleContext`, which holds the time and the node's attributes. A block
is a set of name-value pairs. As in Pacemaker, invalid values fall back to their defaults;
`pcsx.cib.validation.configuration` reports them.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from typing import Final, Protocol
lazy from calendar import monthrange

from pcsx.cib.objects.base import XmlObject
from pcsx.cib.objects.nvpairs import NvBlock, NvPair
from pcsx.cib.objects.rules import (
    Condition,
    DateExpression,
    DateSpec,
    Duration,
    Expression,
    OpExpression,
    RscExpression,
    Rule,
)
from pcsx.common.lean import dataclass
from pcsx.values import TIMER_MS_MAX, parse_bool, score_of, stored_duration_ms


class Finder(Protocol):
    """Finds an element of the CIB by its id. `objects.Document` implements it."""

    def find[T: XmlObject](self, cls: type[T], element_id: str) -> T | None:
        """Return the *cls* with this id, or None."""
        ...


@dataclass(frozen=True, slots=True)
class RuleContext:
    """What a rule is evaluated against. Conditions on a field that is None are false."""

    now: datetime
    attributes: Mapping[str, str] | None = None
    """The node's attributes."""
    agent: tuple[str, str, str] | None = None
    """(class, provider, type) of the resource."""
    operation: tuple[str, int] | None = None
    """(name, interval in ms)."""
    matches: tuple[str, ...] = ()
    """The regular expression's captures, for `%0` to `%9`."""
    params: Mapping[str, str] | None = None
    meta: Mapping[str, str] | None = None
    turns: list[int] = field(default_factory=list)
    """Collects the times (epoch seconds) at which evaluated date expressions change."""


# --- Numbers ----------------------------------------------------------------------------------

_DIGITS: Final = 20
"""The maximum number of digits that are read; further digits are ignored."""
_INTEGER: Final = re.compile(r"\s*([+-]?\d+)")
_NUMBER: Final = re.compile(r"\s*([+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)")


def integer_of(text: str | None) -> int | None:
    """Return the integer at the beginning of *text*."""
    match = _INTEGER.match(text) if text else None
    return int(match[1][:_DIGITS]) if match else None


def number_of(text: str | None) -> float | None:
    """Return the number at the beginning of *text*."""
    match = _NUMBER.match(text) if text else None
    return float(match[1]) if match else None


def truth_of(text: str | None, default: bool = False) -> bool:
    """Return the boolean *text*, or *default* if it is invalid."""
    if text is None:
        return default
    truth = parse_bool(text)
    return default if truth is None else truth


# --- Durations --------------------------------------------------------------------------------


@lru_cache(maxsize=4096)
def duration_ms_of(text: str | None, default: int = 0) -> int:
    """Return the interval or timeout *text* in ms; 0 if it is invalid or negative."""
    return default if text is None else min(TIMER_MS_MAX, period_ms_of(text))


def period_ms_of(text: str | None) -> int:
    """Return *text* in ms, or 0 if invalid. Unlike a timeout, it is not capped."""
    return max(0, stored_duration_ms(text or "") or 0)


def seconds_of(duration_ms: int) -> int:
    """Return a duration in whole seconds, to add to times. It is 0 only if *duration_ms* is 0."""
    if duration_ms == 0:
        return 0
    return 1 if duration_ms < 1000 else (duration_ms + 500) // 1000


# --- Dates and times ------------------------------------------------------------------------------

_FIRST_DAY: Final = datetime(1, 1, 2, tzinfo=UTC)
_LAST_DAY: Final = datetime(9999, 12, 30, tzinfo=UTC)
_ISO_8601: Final = re.compile(
    r"\s*(?:(\d{4})-?W(\d{2})-?(\d)"  # week and weekday
    r"|(\d{4})-(\d{3})(?!\d)|(\d{4})(\d{3})(?!\d)"  # day of the year
    r"|(\d{4})-(\d{1,2})-(\d{1,2})|(\d{4})(\d{2})(\d{2}))?"
    r"[T ]*(?:(\d{2})(?::?(\d{2})(?::?(\d{2}))?(?:[.,]\d+)?"
    r"|(?<=[T ]\d\d)))?"  # an hour alone needs its separator, or 2024-01-123 would be a time
    r"\s*(Z|[+-]\d{2}:?(?:\d{2})?)?\s*$"
)


def moment_of(
    text: str | None, zone: tzinfo | None, today: datetime | None = None
) -> datetime | None:
    """Return the time *text* (ISO 8601), or None if it is invalid.

    Without a zone, it is in *zone*. Without a date, it is on the day *today*.
    """
    match = _ISO_8601.match(text) if text and text.strip() else None
    if match is None:
        return None

    groups = match.groups()
    try:
        if groups[0]:
            # a week date, such as 2027-W01-1
            day = datetime.fromisocalendar(int(groups[0]), int(groups[1]), int(groups[2]))
        elif groups[3] or groups[5]:
            # an ordinal date, such as 2027-004
            year, number = (groups[3], groups[4]) if groups[3] else (groups[5], groups[6])
            day = datetime(int(year), 1, 1) + timedelta(int(number) - 1)  # noqa: DTZ001
        elif groups[7] or groups[10]:
            year, month, number = groups[7:10] if groups[7] else groups[10:13]
            day = datetime(int(year), int(month), int(number))  # noqa: DTZ001
        elif today is not None and groups[13]:
            day = datetime(today.year, today.month, today.day)  # noqa: DTZ001
        else:
            return None

        hours, minutes, seconds = (int(word or 0) for word in groups[13:16])
        if hours > 24 or minutes > 59 or seconds > 60:
            return None
        moment = day + timedelta(hours=hours, minutes=minutes, seconds=seconds)
        return moment.replace(tzinfo=_zone_of(groups[16], zone))
    except ValueError, OverflowError:
        return None


def _zone_of(text: str | None, default: tzinfo | None) -> tzinfo | None:
    if text is None:
        return default
    if text == "Z":
        return UTC
    digits = text[1:].replace(":", "")
    offset = timedelta(hours=int(digits[:2]), minutes=int(digits[2:] or 0))
    return timezone(-offset if text[0] == "-" else offset)


def later_by(moment: datetime, duration: Duration) -> datetime:
    """Return *moment* plus *duration*. Years are added first, seconds last.

    A result outside of the years 1 to 9999 becomes the first or the last day of this range.
    """
    steps = (
        (_plus_months, 12, duration.years),
        (_plus_months, 1, duration.months),
        (_plus_seconds, 604_800, duration.weeks),
        (_plus_seconds, 86_400, duration.days),
        (_plus_seconds, 3600, duration.hours),
        (_plus_seconds, 60, duration.minutes),
        (_plus_seconds, 1, duration.seconds),
    )
    for plus, unit, text in steps:
        amount = unit * (integer_of(text) or 0)
        try:
            moment = plus(moment, amount)
        except ValueError, OverflowError:
            return _LAST_DAY if amount > 0 else _FIRST_DAY
    return moment


def _plus_seconds(moment: datetime, seconds: int) -> datetime:
    return moment + timedelta(seconds=seconds)


def _plus_months(moment: datetime, months: int) -> datetime:
    if not months:
        return moment
    year, month = divmod(moment.year * 12 + moment.month - 1 + months, 12)

    day = min(moment.day, monthrange(year, month + 1)[1])
    return moment.replace(year=year, month=month + 1, day=day)


# --- Rules ------------------------------------------------------------------------------------


RULE_DEPTH_MAX: Final = 64
"""Maximum nesting depth of rules, including references. A deeper rule is false."""


def passes(rule: Rule, context: RuleContext, finder: Finder) -> bool:
    """Return whether *rule* is true. An empty rule is true, and an invalid condition is false.

    A reference to a rule from inside that rule is invalid.
    """
    return _evaluate_rule(rule, context, finder, {}, 0)


def _evaluate_rule(
    rule: Rule, context: RuleContext, finder: Finder, cache: dict[str, bool], depth: int
) -> bool:
    """Evaluate *rule*. *cache* holds the results of referenced rules, so each is evaluated once."""
    if depth > RULE_DEPTH_MAX:
        return False
    if (id := rule.id_ref) is not None:
        if id not in cache:
            cache[id] = False  # the result of a reference from inside the rule itself
            referred = finder.find(Rule, id)
            if referred is not None and referred.id_ref is None:
                cache[id] = _evaluate_rule(referred, context, finder, cache, depth)
        return cache[id]
    results = (
        _evaluate_rule(condition, context, finder, cache, depth + 1)
        if isinstance(condition, Rule)
        else holds(condition, context, finder)
        for condition in rule.conditions
    )
    if rule.conditions and (rule.boolean_op or "and").lower() == "or":
        return any(results)
    return all(results)


def holds(condition: Condition, context: RuleContext, finder: Finder) -> bool:
    """Return whether a condition is true."""
    match condition:
        case Rule():
            return passes(condition, context, finder)
        case Expression():
            return _attribute_holds(condition, context)
        case DateExpression():
            return _date_holds(condition, context)
        case RscExpression():
            wanted = (condition.class_, condition.provider, condition.type)
            return context.agent is not None and all(
                expected is None or expected == actual
                for expected, actual in zip(wanted, context.agent, strict=True)
            )
        case OpExpression():
            return _operation_holds(condition, context)


def depends_on_node(rule: Rule, finder: Finder) -> bool:
    """Return whether *rule* uses node attributes."""
    seen: set[str] = set()
    pending: list[Condition | None] = [rule]
    while pending:
        condition = pending.pop()
        if isinstance(condition, Expression):
            return True
        if not isinstance(condition, Rule):
            continue
        if condition.id_ref is None:
            pending += condition.conditions
        elif condition.id_ref not in seen:
            seen.add(condition.id_ref)
            pending.append(finder.find(Rule, condition.id_ref))
    return False


def _operation_holds(condition: OpExpression, context: RuleContext) -> bool:
    if context.operation is None or condition.name != context.operation[0]:
        return False
    return condition.interval is None or duration_ms_of(condition.interval) == context.operation[1]


def substituted(text: str, matches: Sequence[str]) -> str:
    """Return *text* with `%0` to `%9` replaced by *matches*, if there are any."""
    if not matches or "%" not in text:
        return text
    return re.sub(r"%(\d)", lambda m: matches[int(m[1])] if int(m[1]) < len(matches) else "", text)


def _attribute_holds(condition: Expression, context: RuleContext) -> bool:
    operation = (condition.operation or "").lower()
    if condition.attribute_ is None:
        return False
    name = substituted(condition.attribute_, context.matches)
    actual = context.attributes.get(name) if context.attributes is not None else None
    if operation in ("defined", "not_defined"):
        return condition.value is None and (actual is not None) == (operation == "defined")
    if condition.value is None:
        return False
    source = (condition.value_source or "literal").lower()
    expected: str | None
    if source == "literal":
        expected = condition.value
    else:
        table = {"param": context.params, "meta": context.meta}.get(source)
        expected = table.get(condition.value) if table is not None else None
    return _apply_comparison(operation, actual, expected, condition.type)


def _apply_comparison(
    operation: str, actual: str | None, expected: str | None, kind: str | None
) -> bool:
    if operation in ("lt", "lte", "gt", "gte") and (actual is None or expected is None):
        return False

    kind = (kind or "").lower()
    if kind not in ("string", "integer", "number", "version"):
        kind = "string"
        if operation in ("lt", "lte", "gt", "gte"):
            kind = "number" if "." in f"{actual}{expected}" else "integer"

    order = _compare_values(actual, expected, kind)
    match operation:
        case "eq":
            return order == 0
        case "ne":
            return order != 0
        case "lt":
            return order < 0
        case "lte":
            return order <= 0
        case "gt":
            return order > 0
        case "gte":
            return order >= 0
        case _:
            return False


def _compare_values(left: str | None, right: str | None, kind: str) -> int:
    if left is None or right is None:
        return (left is not None) - (right is not None)
    if kind == "version":
        return compare_versions(left, right)
    if kind == "integer":
        a = integer_of(left)
        b = integer_of(right)
        if a is not None and b is not None:
            return (a > b) - (a < b)
    if kind == "number":
        x = number_of(left)
        y = number_of(right)
        if x is not None and y is not None:
            return (x > y) - (x < y)
    left_lower = left.lower()
    right_lower = right.lower()
    return (left_lower > right_lower) - (left_lower < right_lower)


def compare_versions(left: str, right: str) -> int:
    """Compare two dotted versions: the result is negative if *left* is older, 0 if equal."""
    a, b = (
        [int(digits[:_DIGITS]) for digits in re.findall(r"0*(\d+)", text)] for text in (left, right)
    )
    length = max(len(a), len(b))
    a += [0] * (length - len(a))
    b += [0] * (length - len(b))
    return (a > b) - (a < b)


def _date_holds(condition: DateExpression, context: RuleContext) -> bool:
    now = context.now
    operation = (condition.operation or "in_range").lower()
    if operation == "date_spec":
        return condition.date_spec is not None and in_spec(condition.date_spec, now)

    start = moment_of(condition.start, now.tzinfo, now)
    end = moment_of(condition.end, now.tzinfo, now)
    if (condition.start is not None and start is None) or (
        condition.end is not None and end is None
    ):
        return False

    if operation == "gt":
        if start is None:
            return False
        _record_change_time(context, start, 1)
        return now > start
    if operation == "lt":
        if end is None:
            return False
        _record_change_time(context, end, 0)
        return now < end
    if operation != "in_range":
        return False

    if end is None and start is not None and condition.duration is not None:
        end = later_by(start, condition.duration)
    if start is None and end is None:
        return False
    if start is not None and now < start:
        _record_change_time(context, start, 0)
        return False
    if end is not None:
        _record_change_time(context, end, 1)
        return now <= end
    return True


def _record_change_time(context: RuleContext, moment: datetime, plus_s: int) -> None:
    """Record that the result may change at *moment* plus *plus_s* seconds."""
    change_time = int(moment.timestamp()) + plus_s
    if change_time > context.now.timestamp():
        context.turns.append(change_time)


def in_spec(spec: DateSpec, now: datetime) -> bool:
    """Return whether *now* matches all fields of *spec*."""
    week_year, week, weekday = now.isocalendar()
    fields = (
        (spec.years, now.year),
        (spec.months, now.month),
        (spec.monthdays, now.day),
        (spec.hours, now.hour),
        (spec.minutes, now.minute),
        (spec.seconds, now.second),
        (spec.yeardays, now.timetuple().tm_yday),
        (spec.weekyears, week_year),
        (spec.weeks, week),
        (spec.weekdays, weekday),
    )
    return all(text is None or _in_range(text, value) for text, value in fields)


def _in_range(text: str, value: int) -> bool:
    """Return whether *value* is in *text*: `5`, `5-9`, `5-` or `-9`."""
    match = re.fullmatch(r"\s*(\d{0,20})\s*(-?)\s*(\d{0,20})\s*", text)
    if match is None:
        return False

    low, dash, high = match.groups()
    if not (low or high):
        return False
    if not dash:
        return value == int(low)
    return (not low or int(low) <= value) and (not high or value <= int(high))


# --- Blocks of pairs --------------------------------------------------------------------------


def in_order(blocks: Iterable[NvBlock], finder: Finder) -> list[NvBlock]:
    """Return *blocks* in order of precedence, with references resolved.

    The highest score comes first, and among equal scores the block that is later in the CIB.
    """
    resolved: list[NvBlock] = []
    for block in blocks:
        if block.id_ref is None:
            resolved.append(block)
        elif (referred := finder.find(type(block), block.id_ref)) is not None:
            resolved.append(referred)
    if len(resolved) > 1:
        resolved.reverse()
        resolved.sort(key=lambda block: -score_of(block.score))
    return resolved


def fill(
    values: dict[str, str], blocks: Iterable[NvBlock], context: RuleContext, finder: Finder
) -> dict[str, str]:
    """Add the values of *blocks* that *values* does not have yet, and return *values*.

    A block is ignored if its rule is false. The value `#default` removes a name.
    """
    for block in in_order(blocks, finder):
        if block.rule is not None and not passes(block.rule, context, finder):
            continue
        for pair in block.pairs:
            name, value = _resolve_pair(pair, finder)
            if name is None or value is None:
                continue
            if value == "#default":
                values.pop(name, None)
            elif name not in values:
                values[name] = value
    return values


def _resolve_pair(pair: NvPair, finder: Finder) -> tuple[str | None, str | None]:
    if pair.id_ref is None:
        return pair.name, pair.value
    referred = finder.find(NvPair, pair.id_ref)
    if referred is None:
        return None, None
    return pair.name or referred.name, referred.value
