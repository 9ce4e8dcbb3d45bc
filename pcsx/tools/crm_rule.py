"""`crm_rule`: whether a date-based rule is in effect now, or at another time."""

from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.evaluate import RuleContext, holds, moment_of
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.rules import DateExpression, Rule
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import (
    BAD_DATA,
    EXPIRED,
    NO_SUCH,
    NOT_YET,
    OK,
    UNSATISFIED,
    UNSUPPORTED,
    ToolError,
)
from pcsx.tools.markup import element, joined, text_of
from pcsx.tools.port import ToolResult
from pcsx.values import parse_count

_TEXTS: Final = {
    OK: "is still in effect",
    EXPIRED: "is expired",
    NOT_YET: "has not yet taken effect",
    UNSATISFIED: "does not satisfy conditions",
}


def crm_rule(call: ToolCall) -> ToolResult:
    """Check whether rules are in effect. The last one that is not determines the exit status."""
    options = call.options
    options.required("check")
    options.required("rule")

    text = options.get("xml-text")
    if text is None:
        cib = call.view.cib
    else:
        cib = Cib.from_bytes(call.host.read("-") if text == "-" else text.encode())

    now: datetime | None = call.host.now().astimezone()
    if now is not None and "date" in options:
        now = moment_of(options["date"], now.tzinfo, now)
    if now is None:
        raise ToolError(f"'{options['date']}' is not a valid date", BAD_DATA)

    document = Document(cib)
    results = [(id, *_check_rule(document, id, now)) for id in options.all_of("rule")]
    return ToolResult(
        next((status for _, status, _ in reversed(results) if status), OK),
        text_of(f"Rule {id} {message}" for id, status, message in results if status in _TEXTS),
        text_of(
            f"Could not determine whether rule {id} is in effect: {message}"
            for id, status, message in results
            if status not in _TEXTS
        ),
        joined(element("rule-check", {"rule-id": id, "rc": status}) for id, status, _ in results),
    )


def _check_rule(document: Document, id: str, now: datetime) -> tuple[int, str]:
    """Return the exit status for the rule *id*, and its text."""
    rule = document.find(Rule, id)
    if rule is None:
        return NO_SUCH, "Rule not found"

    dates = _date_expressions(rule)
    if len(dates) != 1:
        how_many = "has more than one" if dates else "does not have a"
        return UNSUPPORTED, f"Rule {how_many} date expression"

    context = RuleContext(now)
    spec = dates[0].date_spec
    is_true = holds(dates[0], context, document)
    if spec is None:
        if is_true:
            status = OK
        elif max(context.turns, default=0) > now.timestamp():
            status = NOT_YET
        else:
            status = EXPIRED
        return status, _TEXTS[status]

    years = [parse_count(part) for part in (spec.years or "").split("-")]
    if not any(years):
        return UNSUPPORTED, "Rule must either not use date_spec, or use date_spec with years="
    if is_true:
        return OK, "satisfies conditions"

    if now.year < (years[0] or 0):
        status = NOT_YET
    elif now.year > (years[-1] or now.year):
        status = EXPIRED
    else:
        status = UNSATISFIED
    return status, _TEXTS[status]


def _date_expressions(rule: Rule) -> list[DateExpression]:
    direct = [condition for condition in rule.conditions if isinstance(condition, DateExpression)]
    return direct + [
        date
        for condition in rule.conditions
        if isinstance(condition, Rule)
        for date in _date_expressions(condition)
    ]


PROGRAM: Final = Program(crm_rule, "check|c xml-text|X= date|d= rule|r=", formats=("text", "xml"))
