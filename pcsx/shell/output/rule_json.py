"""Rules as JSON, in the form that callers of pcs read."""

from pcsx.cib.objects.rules import (
    Condition,
    DateExpression,
    Expression,
    OpExpression,
    RscExpression,
    Rule,
)
from pcsx.shell.output.rules import attributes_text, condition_text, has_expired


def rule_object(rule: Rule) -> dict[str, object]:
    """Return *rule* with its expressions and inner rules."""
    return _condition_object(rule)


def _condition_object(condition: Condition) -> dict[str, object]:
    result: dict[str, object] = {
        "id": condition.id,
        "type": _kind(condition),
        "in_effect": _effect(condition),
        "options": {},
        "date_spec": None,
        "duration": None,
        "expressions": [],
        "as_string": condition_text(condition),
    }

    match condition:
        case Rule():
            result["options"] = _without_none(
                {
                    "boolean-op": condition.boolean_op,
                    "role": condition.role,
                    "score": condition.score,
                    "score-attribute": condition.score_attribute,
                }
            )
            result["expressions"] = [_condition_object(inner) for inner in condition.conditions]
        case Expression():
            result["options"] = _without_none(
                {
                    "operation": condition.operation,
                    "attribute": condition.attribute_,
                    "value": condition.value,
                    "type": condition.type,
                }
            )
        case RscExpression():
            result["options"] = _without_none(
                {
                    "class": condition.class_,
                    "provider": condition.provider,
                    "type": condition.type,
                }
            )
        case OpExpression():
            result["options"] = _without_none(
                {"name": condition.name, "interval": condition.interval}
            )
        case DateExpression():
            result["options"] = _without_none(
                {
                    "operation": condition.operation,
                    "start": condition.start,
                    "end": condition.end,
                }
            )
            for name in ("date_spec", "duration"):
                inner = getattr(condition, name)
                if inner is not None:
                    result[name] = {"id": inner.id, "options": _pairs(attributes_text(inner))}
    return result


def _pairs(text: str) -> dict[str, str]:
    return dict(pair.split("=", 1) for pair in text.split())


def _without_none(values: dict[str, str | None]) -> dict[str, str]:
    return {name: value for name, value in values.items() if value is not None}


def _kind(condition: Condition) -> str:
    match condition:
        case Rule():
            return "RULE"
        case RscExpression():
            return "RSC_EXPRESSION"
        case OpExpression():
            return "OP_EXPRESSION"
        case DateExpression():
            return "DATE_EXPRESSION"
        case _:
            return "EXPRESSION"


def _effect(condition: Condition) -> str:
    if isinstance(condition, Rule):
        return "EXPIRED" if has_expired(condition) else "UNKNOWN"
    return "UNKNOWN"
