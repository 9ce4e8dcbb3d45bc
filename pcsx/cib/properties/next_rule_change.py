"""Compute the next time at which a rule's result changes between true and false.

Evaluating a date condition records its start and end times (`RuleContext.turns`). For recurring
conditions (`date_spec`), this module steps through the calendar in the largest possible steps: to
the next year if the year does not match, else by a month, day, hour, minute or second. A rule with
several conditions is evaluated again only when those that determine its result may have changed.
"""

from dataclasses import replace
from datetime import MAXYEAR, UTC, datetime, timedelta
from typing import Any, Final

from pcsx.cib.evaluate import Finder, RuleContext, holds, in_spec, passes
from pcsx.cib.objects.rules import Condition, DateExpression, DateSpec, Rule

STEPS_MAX: Final = 40_000
_LAST_S: Final = int(datetime(MAXYEAR, 12, 30, tzinfo=UTC).timestamp())
"""Later times would overflow `datetime` in some time zones."""
HORIZON: Final = timedelta(days=40_000)
"""More than a hundred years. Later changes are ignored."""
_FINER: Final = (
    ("months", "monthdays", "yeardays", "weekyears", "weeks", "weekdays"),
    ("monthdays", "yeardays", "weekyears", "weeks", "weekdays"),
    (),
)
"""The `date_spec` fields finer than a year, a month and a day, excluding the time of day."""


def next_change(rule: Rule, initial_context: RuleContext, finder: Finder) -> datetime | None:
    """Return when the result of *rule* changes next; None if it never does, as far as is known."""
    current = passes(rule, initial_context, finder)
    context = initial_context
    for _ in range(STEPS_MAX):
        moment = _earliest_change(rule, context, finder)
        if moment is None or moment - initial_context.now > HORIZON:
            return None
        context = replace(initial_context, now=moment)
        if passes(rule, context, finder) != current:
            return moment
    return None


def _earliest_change(condition: Condition, context: RuleContext, finder: Finder) -> datetime | None:
    """Return the earliest time at which *condition* can change; None if it never does."""
    if isinstance(condition, DateExpression):
        return _earliest_date_change(condition, context, finder)
    if not isinstance(condition, Rule):
        return None
    rule = condition
    if rule.id_ref is not None:
        referred = finder.find(Rule, rule.id_ref)
        if referred is None or referred.id_ref is not None:
            return None
        rule = referred
    results = [(holds(part, context, finder), part) for part in rule.conditions]
    is_or = (rule.boolean_op or "and").lower() == "or"
    # A true `or`, or a false `and`, changes only when all the conditions that decide it have
    # changed.
    deciding = [part for result, part in results if result == is_or]
    moments = [_earliest_change(part, context, finder) for part in deciding or rule.conditions]
    if deciding:
        return None if None in moments else max(moment for moment in moments if moment)
    return min((moment for moment in moments if moment), default=None)


def _earliest_date_change(
    part: DateExpression, context: RuleContext, finder: Finder
) -> datetime | None:
    if part.date_spec is not None and (part.operation or "").lower() == "date_spec":
        return _next_spec_boundary(part.date_spec, context.now)
    context = replace(context, turns=[])
    holds(part, context, finder)
    moments = [
        datetime.fromtimestamp(turn, context.now.tzinfo) for turn in context.turns if turn < _LAST_S
    ]
    return min(moments, default=None)


def _next_spec_boundary(spec: DateSpec, now: datetime) -> datetime | None:
    """Return when *spec* may change next from false to true, or from true to false."""
    if now.year == MAXYEAR:
        return None

    second = now.replace(microsecond=0)
    day = second.replace(hour=0, minute=0, second=0)
    next_month = (day.replace(day=1) + timedelta(days=31)).replace(day=1)
    next_year = day.replace(year=now.year + 1, month=1, day=1)

    # If a coarser unit does not match, nothing can change before that unit ends.
    date_spec = replace(spec, hours=None, minutes=None, seconds=None)
    for finer, end in zip(_FINER, (next_year, next_month, day + timedelta(days=1)), strict=True):
        without_finer: Any = dict.fromkeys(finer)
        if not in_spec(replace(date_spec, **without_finer), now):
            return end
    next_hour = second.replace(minute=0, second=0) + timedelta(hours=1)
    if not in_spec(replace(spec, minutes=None, seconds=None), now):
        return next_hour
    next_minute = second.replace(second=0) + timedelta(minutes=1)
    if not in_spec(replace(spec, seconds=None), now):
        return next_minute

    # The specification matches now, and can stop matching when its finest unit ends.
    if spec.seconds is not None:
        return second + timedelta(seconds=1)
    if spec.minutes is not None:
        return next_minute
    return next_hour if spec.hours is not None else day + timedelta(days=1)
