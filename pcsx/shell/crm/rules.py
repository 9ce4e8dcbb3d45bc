"""Read and print rules and their expressions.

    rule [$id=ID | $id-ref=ID] [$role=R] [SCORE:] expr ((and|or) expr)...
    expr := ATTR [string:|number:|integer:|version:]OP VALUE | (defined|not_defined) ATTR
          | date (lt END | gt START | in start=S (end=E | k=v...) | spec k=v...)
          | rsc_expression k=v... | op_expression k=v... | ( expr ... )

An expression with an id that was not generated begins with `$id=ID`. A rule has either `and` or
`or`; brackets begin an inner rule.
"""

from typing import Final

from pcsx.cib.edit.rules import DEPTH_MAX
from pcsx.cib.editable import Element
from pcsx.shell.crm.cursor import Cursor, normalize_score, short_score
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible
from pcsx.shell.crm.lexer import pair, quote

COMPARISONS: Final = ("lt", "gt", "lte", "gte", "eq", "ne")
_TYPES: Final = ("string", "number", "integer", "version")
_UNITS: Final = (
    "hours",
    "monthdays",
    "weekdays",
    "yearsdays",
    "yeardays",
    "months",
    "weeks",
    "years",
    "weekyears",
    "moon",
    "days",
    "minutes",
    "seconds",
)
_OPTIONS: Final = ("id", "id-ref", "role", "boolean-op", "score")
_PLAIN_EXPRESSIONS: Final = {
    "rsc_expression": ("class", "provider", "type"),
    "op_expression": ("name", "interval"),
}


def read_rule(cursor: Cursor) -> Element:
    """Return the rule that follows the keyword `rule`, which the caller has consumed."""
    rule = Element("rule")
    while cursor.is_option():  # guides write these names both with and without a dollar sign
        name = cursor.peek().partition("=")[0].lower().removeprefix("$")
        if name not in _OPTIONS:
            break
        rule.attributes[name] = cursor.take().partition("=")[2]

    if "id-ref" in rule.attributes:
        return rule

    if rule.attributes.get("score") == "":  # `$score=` stands for a rule without a score
        del rule.attributes["score"]
    else:
        _read_score(cursor, rule)
    _read_expressions(cursor, rule)
    return rule


def _read_score(cursor: Cursor, rule: Element) -> None:
    word = cursor.peek()
    if not word.endswith(":") or cursor.keyword() in _TYPES:
        rule.attributes["score"] = "INFINITY"
        return
    cursor.take()
    score = normalize_score(word[:-1])
    if score is not None:
        rule.attributes["score"] = score
    elif word[:-1]:
        rule.attributes["score-attribute"] = word[:-1]
    else:
        cursor.back()
        cursor.fail("expected a score")


def _read_expressions(cursor: Cursor, rule: Element, depth: int = 0) -> None:
    rule.children.append(_read_expression(cursor, depth))
    operator = ""
    while cursor.keyword() in ("and", "or"):
        if operator and cursor.keyword() != operator:
            cursor.fail(
                "'and' and 'or' cannot be mixed in one rule; use parentheses to group the "
                "expressions"
            )
        operator = cursor.take().lower()
        rule.children.append(_read_expression(cursor, depth))
    if operator == "or":
        rule.attributes["boolean-op"] = operator


def _read_expression(cursor: Cursor, depth: int) -> Element:
    if depth > 2 * DEPTH_MAX:  # a bracket counts as two, and an id as one
        cursor.fail(f"the rule is nested more than {DEPTH_MAX} levels deep")

    if cursor.peek().startswith("$id="):
        expression_id = cursor.take().partition("=")[2]
        expression = _read_expression(cursor, depth + 1)
        expression.attributes["id"] = expression_id
        return expression

    if cursor.accept("("):
        inner = Element("rule")
        _read_expressions(cursor, inner, depth + 2)
        if not cursor.accept(")"):
            cursor.fail("expected )")
        return inner

    if cursor.keyword() in ("defined", "not_defined") and cursor.peek(1).lower() not in COMPARISONS:
        operation = cursor.take().lower()
        return Element(
            "expression", {"operation": operation, "attribute": cursor.take("an attribute")}
        )

    if (
        cursor.keyword() == "date"
        and cursor.peek(1).lower().removeprefix("date_") in _DATE_OPERATIONS
    ):
        return _read_date(cursor)

    if (names := _PLAIN_EXPRESSIONS.get(cursor.keyword())) is not None:
        expression = Element(cursor.take().lower())
        while cursor.peek().partition("=")[0] in names and (option := cursor.take_option()):
            expression.attributes[option[0]] = option[1]
        return expression

    return _read_comparison(cursor)


def _read_comparison(cursor: Cursor) -> Element:
    attribute = cursor.take("an expression")
    word = cursor.take("a comparison")
    kind, colon, operation = word.lower().rpartition(":")
    if operation not in COMPARISONS or (colon and kind not in _TYPES):
        cursor.back()
        cursor.fail(f"expected a comparison ({', '.join(COMPARISONS)})")
    expression = Element("expression", {"operation": operation, "attribute": attribute})
    if colon:
        expression.attributes["type"] = kind
    expression.attributes["value"] = cursor.take("a value")
    return expression


_DATE_OPERATIONS: Final = ("lt", "gt", "in", "in_range", "spec")


def _read_date(cursor: Cursor) -> Element:
    cursor.take()
    operation = cursor.take().lower().removeprefix("date_")
    expression = Element("date_expression")

    match operation:
        case "lt":
            expression.attributes |= {"operation": "lt", "end": cursor.take("a date")}
        case "gt":
            expression.attributes |= {"operation": "gt", "start": cursor.take("a date")}
        case "spec":
            expression.attributes["operation"] = "date_spec"
            _read_units(cursor, expression.add("date_spec"))
        case _:
            expression.attributes["operation"] = "in_range"
            while cursor.peek().partition("=")[0] in ("start", "end") and (
                option := cursor.take_option()
            ):
                expression.attributes[option[0]] = option[1]
            if cursor.peek().partition("=")[0] in (*_UNITS, "$id"):
                _read_units(cursor, expression.add("duration"))
            has_bounds = "start" in expression.attributes or "end" in expression.attributes
            if not has_bounds:
                cursor.fail("expected start= or end=", at_end=cursor.is_at_end)
    return expression


def _read_units(cursor: Cursor, element: Element) -> None:
    while True:
        name = cursor.peek().partition("=")[0]
        if not cursor.is_option() or name not in (*_UNITS, "$id"):
            break
        option = cursor.take_option()
        assert option is not None
        element.attributes[option[0].lstrip("$")] = option[1]
    if not element.attributes:
        cursor.fail(f"expected one of {', '.join(_UNITS)}", at_end=cursor.is_at_end)


# --- printing ----------------------------------------------------------------------------------


def format_rule(formatter: CrmFormatter, rule: Element) -> str:
    """Return the text of *rule*, which begins with the keyword `rule`."""
    if reference := rule.get("id-ref"):
        return f"rule {pair('$id-ref', reference)}"

    words = ["rule", *formatter.id_word(rule)]
    known = {"id", "role", "score", "score-attribute", "boolean-op"}
    formatter.allow_attributes(rule, known)
    if role := rule.get("role"):
        words.append(pair("$role", role))

    expressions = _format_expressions(formatter, rule)
    operator = rule.get("boolean-op")
    # The keyword `or` between two expressions already implies the attribute.
    is_implied = operator == "or" and len(rule.children) >= 2
    if "boolean-op" in rule.attributes and not is_implied:
        words.append(pair("$boolean-op", operator))

    if attribute := rule.get("score-attribute"):
        words.append(f"{quote_attribute(attribute)}:")
    elif "score" not in rule.attributes:
        words.append("$score=")
    # without a score, a leading `$id=` would be read as the id of the rule
    elif rule.get("score") != "INFINITY" or expressions.startswith("$id="):
        words.append(f"{short_score(rule.get('score'))}:")
    return " ".join([*words, expressions])


def _format_expressions(formatter: CrmFormatter, rule: Element) -> str:
    operator = " or " if rule.get("boolean-op") == "or" else " and "
    if not rule.children:
        raise Inexpressible
    return operator.join(_format_expression(formatter, child) for child in rule.children)


def _format_expression(formatter: CrmFormatter, element: Element) -> str:
    return " ".join([*formatter.id_word(element), _format_bare_expression(formatter, element)])


def _format_bare_expression(formatter: CrmFormatter, element: Element) -> str:
    match element.tag:
        case "rule":
            formatter.allow_attributes(element, {"id", "boolean-op"})
            return f"( {_format_expressions(formatter, element)} )"
        case "expression":
            return _format_comparison(formatter, element)
        case "date_expression":
            return _format_date(formatter, element)
        case tag if tag in _PLAIN_EXPRESSIONS:
            names = _PLAIN_EXPRESSIONS[tag]
            formatter.allow_attributes(element, {"id", *names})
            return " ".join([tag, *(pair(n, element.get(n)) for n in names if element.get(n))])
    raise Inexpressible


def _format_comparison(formatter: CrmFormatter, element: Element) -> str:
    formatter.allow_attributes(element, {"id", "attribute", "operation", "type", "value"})
    operation = element.get("operation")
    attribute = quote_attribute(element.get("attribute"))
    if operation in ("defined", "not_defined"):
        return f"{operation} {attribute}"
    kind = f"{element.get('type')}:" if "type" in element.attributes else ""
    return f"{attribute} {kind}{operation} {quote(element.get('value'))}"


def quote_attribute(name: str) -> str:
    """Return the name of a node attribute as text; a # at its beginning needs no quotes."""
    if name.startswith("#") and quote(name[1:]) == name[1:]:
        return name
    return quote(name)


def _format_date(formatter: CrmFormatter, element: Element) -> str:
    formatter.allow_attributes(element, {"id", "operation", "start", "end"})
    start = element.get("start")
    end = element.get("end")
    match element.get("operation"), element.children:
        case "lt", []:
            return f"date lt {quote(end)}"
        case "gt", []:
            return f"date gt {quote(start)}"
        case "date_spec", [spec] if spec.tag == "date_spec":
            return f"date spec {_format_units(formatter, spec)}"
        case "in_range", children:
            words = [
                pair(name, element.get(name)) for name in ("start", "end") if element.get(name)
            ]
            words += [_format_units(formatter, child) for child in children]
            return f"date in {' '.join(words)}"
    raise Inexpressible


def _format_units(formatter: CrmFormatter, element: Element) -> str:
    words = [pair(name, value) for name, value in element.attributes.items() if name != "id"]
    return " ".join([*words, *formatter.id_word(element)])
