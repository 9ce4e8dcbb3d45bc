"""Render rules as text and as command arguments, and check whether they have expired."""

from dataclasses import fields
from datetime import UTC, datetime

from pcsx.cib.objects.base import XmlObject
from pcsx.cib.objects.rules import (
    Condition,
    DateExpression,
    Expression,
    OpExpression,
    RscExpression,
    Rule,
)
from pcsx.shell.output.pairs import indented
lazy from pcsx.cib.evaluate import later_by, moment_of


def rule_lines(rule: Rule, *, ids: bool, mark: str = "") -> list[str]:
    """Return *rule* as lines; *mark* follows the keyword."""
    words = []
    if rule.boolean_op:
        words.append(f"boolean-op={rule.boolean_op}")
    if rule.role:
        words.append(f"role={rule.role}")
    if rule.score_attribute:
        words.append(f"score-attribute={rule.score_attribute}")
    elif rule.score:
        words.append(f"score={rule.score}")
    if rule.id_ref:
        words.append(f"id-ref={rule.id_ref}")
    if ids and rule.id:
        words.append(f"(id:{rule.id})")

    lines = [f"Rule{mark}: {' '.join(words)}".rstrip()]
    for condition in rule.conditions:
        lines += indented(_condition_lines(condition, ids=ids))
    return lines


def attributes_text(element: XmlObject) -> str:
    """Return the XML attributes of *element*, except its id, as `name=value` words."""
    attributes = {}
    for item in fields(element):
        value = getattr(element, item.name)
        if item.name not in ("id", "extra") and isinstance(value, str):
            attributes[item.name.replace("_", "-")] = value
    return " ".join(f"{name}={value}" for name, value in sorted(attributes.items()))


def condition_text(condition: Condition) -> str:
    """Return *condition* as it is written in a command."""
    if isinstance(condition, Rule):
        return f" {condition.boolean_op or 'and'} ".join(
            f"({condition_text(inner)})" if isinstance(inner, Rule) else condition_text(inner)
            for inner in condition.conditions
        )
    if isinstance(condition, DateExpression) and condition.date_spec is not None:
        return f"date-spec {attributes_text(condition.date_spec)}"
    text = _condition_lines(condition, ids=False)[0].partition(": ")[2]
    if isinstance(condition, DateExpression) and condition.duration is not None:
        return f"{text} {attributes_text(condition.duration)}"
    return text


def condition_words(condition: Condition) -> list[str]:
    """Return *condition* as the arguments of a command; a name or a value is one argument."""
    if isinstance(condition, Expression):
        return _attribute_words(condition)
    if isinstance(condition, DateExpression) and condition.date_spec is None:
        length = attributes_text(condition.duration) if condition.duration is not None else ""
        return [*_date_words(condition), *length.split()]
    if not isinstance(condition, Rule):
        return condition_text(condition).split()

    words: list[str] = []
    for inner in condition.conditions:
        if words:
            words.append(condition.boolean_op or "and")
        inner_words = condition_words(inner)
        words += ["(", *inner_words, ")"] if isinstance(inner, Rule) else inner_words
    return words


def _condition_lines(condition: Condition, *, ids: bool) -> list[str]:
    if isinstance(condition, Rule):
        return rule_lines(condition, ids=ids)
    tail = f" (id:{condition.id})" if ids and condition.id else ""
    match condition:
        case Expression():
            return [f"Expression: {' '.join(_attribute_words(condition))}{tail}"]
        case RscExpression():
            parts = (condition.class_ or "", condition.provider or "", condition.type or "")
            return [f"Expression: resource {':'.join(parts)}{tail}"]
        case OpExpression():
            interval = f" interval={condition.interval}" if condition.interval else ""
            return [f"Expression: op {condition.name}{interval}{tail}"]
        case DateExpression():
            return _date_lines(condition, tail, ids=ids)


def _attribute_words(condition: Expression) -> list[str]:
    if condition.operation in ("defined", "not_defined"):
        return [condition.operation, condition.attribute_ or ""]
    words = [condition.attribute_ or "", condition.operation or ""]
    if condition.type:
        words.append(condition.type)
    return [*words, condition.value or ""]


def _date_words(condition: DateExpression) -> list[str]:
    words = ["date", condition.operation or ""]
    if condition.operation != "in_range":
        return [*words, condition.start or condition.end or ""]
    if condition.start:
        words.append(condition.start)
    return [*words, "to", "duration" if condition.duration is not None else condition.end or ""]


def _date_lines(condition: DateExpression, tail: str, *, ids: bool) -> list[str]:
    if condition.date_spec is not None:
        spec = condition.date_spec
        lines = [f"Expression:{tail}"]
        inner = f" (id:{spec.id})" if ids and spec.id else ""
        return [*lines, f"  Date Spec: {attributes_text(spec)}{inner}"]
    lines = [f"Expression: {' '.join(_date_words(condition))}{tail}"]
    if condition.duration is not None:
        length = condition.duration
        inner = f" (id:{length.id})" if ids and length.id else ""
        lines.append(f"  Duration: {attributes_text(length)}{inner}")
    return lines


def has_expired(rule: Rule, now: datetime | None = None) -> bool:
    """Return whether *rule* has expired: its dates and times can never match again."""
    moment = now or datetime.now(UTC)
    conditions = [_is_condition_expired(condition, moment) for condition in rule.conditions]
    if not conditions:
        return False
    return all(conditions) if rule.boolean_op == "or" else any(conditions)


def is_not_yet_in_effect(rule: Rule, now: datetime | None = None) -> bool:
    """Return whether *rule* is not in effect yet, because its dates are in the future."""
    moment = now or datetime.now(UTC)

    def is_future(condition: Condition) -> bool:
        if isinstance(condition, Rule):
            return is_not_yet_in_effect(condition, moment)
        if not isinstance(condition, DateExpression) or condition.date_spec is not None:
            return False
        start = moment_of(condition.start, UTC) if condition.start else None
        return condition.operation in ("gt", "in_range") and start is not None and start > moment

    results = [is_future(condition) for condition in rule.conditions]
    return bool(results) and (all(results) if rule.boolean_op == "or" else any(results))


def _is_condition_expired(condition: Condition, now: datetime) -> bool:
    if isinstance(condition, Rule):
        return has_expired(condition, now)
    if not isinstance(condition, DateExpression) or condition.date_spec is not None:
        return False
    if condition.operation not in ("lt", "in_range"):
        return False
    end = moment_of(condition.end, UTC) if condition.end else None
    if end is None and condition.duration is not None and condition.start:
        start = moment_of(condition.start, UTC)
        end = later_by(start, condition.duration) if start is not None else None
    return end is not None and end <= now
