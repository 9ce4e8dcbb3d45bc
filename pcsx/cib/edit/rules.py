"""Parse rules such as `date gt T and site eq A`, and build their XML elements.

`and` and `or` have the same precedence and associate to the left. Brackets create a nested rule. A
chain with the same operator becomes a single rule; in rules about nodes, it does so even across
brackets. Ids are derived from the enclosing rule.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

from lxml import etree

from pcsx.cib.edit.tree import Element, all_ids, clean_id, refuse
from pcsx.common.lean import dataclass
from pcsx.values import NOT_IN_XML
lazy from pcsx.cib.objects.rules import Rule

COMPARISONS: Final = ("eq", "ne", "lt", "gt", "lte", "gte")
DATE_PARTS: Final = (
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
)
TYPES: Final = ("string", "integer", "number", "version")
_ISO: Final = re.compile(
    r"\d{4}(-?\d{2}(-?\d{2})?|-?W\d{2}(-?\d)?|-?\d{3})?"
    r"([T ]\d{2}(:?\d{2}(:?\d{2}([.,]\d+)?)?)?)?\s*(Z|[+-]\d{2}(:?\d{2})?)?"
)
_RANGE: Final = re.compile(r"(\d{1,18})(?:-(\d{1,18}))?")
_LIMITS: Final = {
    "hours": (0, 23), "monthdays": (1, 31), "weekdays": (1, 7), "yearsdays": (1, 366),
    "yeardays": (1, 366), "months": (1, 12), "weeks": (1, 53), "moon": (0, 7),
}  # fmt: skip
"""Minimum and maximum of the parts of a recurring time. Years have no limit."""
_LOCATION_LIMITS: Final = {**_LIMITS, "monthdays": (0, 31), "weekyears": (1, 53)}
DEPTH_MAX: Final = 50
"""Maximum nesting depth of rules."""
_INTERVAL: Final = re.compile(r"\d+[A-Za-z]*")


@dataclass(frozen=True, slots=True)
class CompoundRule:
    """Conditions joined by the operator *word*, `and` or `or`."""

    word: str
    parts: tuple[Part, ...]
    is_bracketed: bool = False  # in brackets: remains a separate rule

    @property
    def depth(self) -> int:
        """The nesting depth, including this rule."""
        return 1 + max(
            (part.depth for part in self.parts if isinstance(part, CompoundRule)), default=0
        )


@dataclass(frozen=True, slots=True)
class AttributeCondition:
    """A comparison of a node attribute, or a test whether it exists."""

    attribute: str
    operation: str
    value: str = ""
    type: str = ""


@dataclass(frozen=True, slots=True)
class Date:
    """A comparison of the time with *start* and *end*, or with *start* and a duration."""

    operation: str
    start: str = ""
    end: str = ""
    duration: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class Spec:
    """A date specification: a recurring time, such as `hours=9-16`."""

    parts: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class AgentCondition:
    """A condition on a resource's agent. An empty field matches any value."""

    standard: str
    provider: str
    type: str


@dataclass(frozen=True, slots=True)
class OperationCondition:
    """A condition on an operation's name, and optionally on its interval."""

    name: str
    interval: str = ""


Part = CompoundRule | AttributeCondition | Date | Spec | AgentCondition | OperationCondition


class _RuleParser:
    """A recursive descent parser for the words of a rule."""

    def __init__(
        self, words: Sequence[str], *, agents: bool, operations: bool, nodes: bool
    ) -> None:
        self.all = " ".join(words)
        self.remaining_words = list(_split_brackets(words))
        self.agents = agents
        self.operations = operations
        self.nodes = nodes
        self.depth = 0
        self.limits = _LOCATION_LIMITS if nodes else _LIMITS

    def syntax_error(self, why: str) -> Exception:
        return refuse(
            "rule-syntax", self.all, f"'{self.all}' is not a valid rule expression: {why}"
        )

    def take_word(self) -> str:
        if not self.remaining_words:
            raise self.syntax_error("unexpected end of rule")
        return self.remaining_words.pop(0)

    def peek(self) -> str:
        return self.remaining_words[0] if self.remaining_words else ""

    def parse_rule(self) -> Part:
        if match := NOT_IN_XML.search(self.all):
            raise self.syntax_error(f"the character {match[0]!a} is not allowed in the CIB")
        part = self.parse_chain()
        if self.remaining_words:
            raise self.syntax_error(f"unexpected '{self.remaining_words[0]}'")
        return part

    def parse_chain(self) -> Part:
        left = self.parse_condition()
        while self.peek() in ("and", "or"):
            word = self.take_word()
            left = CompoundRule(
                word, (*_flatten(left, word), *_flatten(self.parse_condition(), word))
            )
            self.check_depth(left.depth)
        return left

    def check_depth(self, depth: int) -> None:
        if depth > DEPTH_MAX:
            raise self.syntax_error(f"it is nested more than {DEPTH_MAX} levels deep")

    def parse_condition(self) -> Part:
        word = self.take_word()
        if word == "(":
            self.depth += 1
            self.check_depth(self.depth)
            inner = self.parse_chain()
            self.depth -= 1
            if self.take_word() != ")":
                raise self.syntax_error("missing closing bracket")
            if isinstance(inner, CompoundRule) and not self.nodes:
                return CompoundRule(inner.word, inner.parts, is_bracketed=True)
            return inner

        if word in ("defined", "not_defined") and self.nodes:
            return AttributeCondition(self.name(), word)
        if word == "date" and self.peek() in ("gt", "lt", "in_range"):
            return self.date()
        if word == "date-spec":
            parts = self.date_parts("date-spec", ranges=True)
            return Spec(parts)
        if word == "op" and self.operations:
            return self.operation()
        if word == "resource" and self.agents:
            return self.agent()
        if self.nodes and word not in (")", "and", "or"):
            return self.comparison(word)

        raise self.syntax_error(f"unexpected '{word}'")

    def name(self) -> str:
        word = self.take_word()
        if word in (")", "(", "and", "or"):
            raise self.syntax_error(f"unexpected '{word}'")
        return word

    def comparison(self, attribute: str) -> AttributeCondition:
        if not self.remaining_words:
            known = (*COMPARISONS, "in_range", "defined", "not_defined", "date-spec")
            listed = ", ".join(f"'{word}'" for word in known)
            raise self.syntax_error(f"missing one of {listed}")
        operation = self.take_word()
        if operation not in COMPARISONS:
            raise self.syntax_error(f"unexpected '{operation}'")
        value = self.take_word()
        type = ""
        if value in TYPES and self.peek() not in ("", "and", "or", ")"):
            type = value
            value = self.take_word()
        if type == "integer" and not re.fullmatch(r"[+-]?\d+", value):
            raise self.syntax_error(f"invalid integer value '{value}'")
        if type == "number" and not re.fullmatch(r"[+-]?\d+(\.\d+)?", value):
            raise self.syntax_error(f"invalid number value '{value}'")
        if type == "version" and not re.fullmatch(r"\d+(\.\d+)*", value):
            raise self.syntax_error(f"invalid version value '{value}'")
        return AttributeCondition(attribute, operation, value, type)

    def date(self) -> Date:
        operation = self.take_word()
        if operation != "in_range":
            moment = self.moment()
            return Date("gt", start=moment) if operation == "gt" else Date("lt", end=moment)
        start = "" if self.peek() == "to" else self.moment()
        if self.take_word() != "to":
            raise self.syntax_error("missing 'to' after 'in_range'")
        if self.peek() == "duration":
            self.take_word()
            return Date("in_range", start, duration=self.date_parts("duration", ranges=False))
        return Date("in_range", start, self.moment())

    def moment(self) -> str:
        word = self.take_word()
        if not _ISO.fullmatch(word):
            raise self.syntax_error(f"'{word}' is not an ISO 8601 date")
        return word

    def date_parts(self, what: str, *, ranges: bool) -> tuple[tuple[str, str], ...]:
        parts: dict[str, str] = {}
        while "=" in self.peek():
            name, _, value = self.take_word().partition("=")
            if name not in DATE_PARTS:
                raise self.syntax_error(f"unexpected '{name}={value}' in {what}")
            if not (_is_valid_range(name, value, self.limits) if ranges else value.isdigit()):
                raise self.syntax_error(f"invalid {name} '{value}' in '{what}'")
            parts[name] = value
        if not parts:
            raise self.syntax_error(f"missing one of {', '.join(DATE_PARTS)} in {what}")
        return tuple(parts.items())

    def operation(self) -> OperationCondition:
        name = self.name()
        interval = ""
        if self.peek().startswith("interval="):
            interval = self.take_word().partition("=")[2]
            if not _INTERVAL.fullmatch(interval):
                raise self.syntax_error(
                    f"invalid interval '{interval}', use a number and a unit of time"
                )
        return OperationCondition(name, interval)

    def agent(self) -> AgentCondition:
        word = self.name()
        fields = word.split(":")
        if len(fields) != 3 or not any(fields):
            raise self.syntax_error(
                f"'{word}' is not a valid agent; use [standard]:[provider]:[type]"
            )
        return AgentCondition(*fields)


def _flatten(part: Part, word: str) -> tuple[Part, ...]:
    """Return the conditions in *part* if it is joined by *word*, or else *part* itself.

    This flattens a chain with the same operator into one rule.
    """
    if isinstance(part, CompoundRule) and part.word == word and not part.is_bracketed:
        return part.parts
    return (part,)


def _is_valid_range(name: str, value: str, limits: Mapping[str, tuple[int, int]]) -> bool:
    """Return whether *value* is a valid number for *name*, or a valid range."""
    match = _RANGE.fullmatch(value)
    if match is None:
        return False
    numbers = [int(number) for number in match.groups() if number is not None]
    minimum, maximum = limits.get(name, (0, None))
    if any(number < minimum or (maximum is not None and number > maximum) for number in numbers):
        return False
    return len(numbers) == 1 or numbers[0] < numbers[1]


def _split_brackets(words: Sequence[str]) -> Iterator[str]:
    """Split leading and trailing brackets off words. Balanced brackets in a value are kept."""
    for word in words:
        unclosed = word.count("(") - word.count(")")
        opening = min(max(unclosed, 0), len(word) - len(word.lstrip("(")))
        closing = min(max(-unclosed, 0), len(word) - len(word.rstrip(")")))
        yield from "(" * opening
        if (core := word[opening : len(word) - closing]) or not word:
            yield core
        yield from ")" * closing


def _split_text(arguments: Sequence[str]) -> Iterator[str]:
    """Yield the words of *arguments*. A value or a date that is one argument is one word."""
    for before, argument in pairwise(["", *arguments]):
        if before in (*COMPARISONS, *TYPES) or _ISO.fullmatch(argument):
            yield argument
        else:
            yield from argument.replace("(", " ( ").replace(")", " ) ").split()


def parse(
    words: Sequence[str],
    *,
    agents: bool = False,
    operations: bool = False,
    nodes: bool = True,
    text: bool = False,
) -> Part:
    """Parse *words* as a rule. *agents*, *operations* and *nodes* allow conditions on these.

    With *text*, each argument may contain several words, like a quoted rule.
    """
    if text:
        words = list(_split_text(words))
    return _RuleParser(words, agents=agents, operations=operations, nodes=nodes).parse_rule()


# --- location rules, with their own form of ids


def rule_element(conf: Element, part: Part, id: str, attributes: dict[str, str]) -> Element:
    """Return the `rule` element *id* of a location constraint, created from *part*."""
    rule = etree.Element("rule", id=id)
    taken = {id}
    if isinstance(part, CompoundRule):
        rule.set("boolean-op", part.word)
    for name, value in attributes.items():
        rule.set(name, value)
    operands = part.parts if isinstance(part, CompoundRule) else (part,)
    for child in operands:
        _add_location_part(conf, rule, child, taken)
    return rule


def _reserve_id(conf: Element, taken: set[str], wanted: str) -> str:
    known = all_ids(conf) | taken
    id = wanted
    number = 0
    while id in known:
        number += 1
        id = f"{wanted}-{number}"
    taken.add(id)
    return id


def _add_location_part(conf: Element, rule: Element, part: Part, taken: set[str]) -> None:
    rule_id = str(rule.get("id"))
    match part:
        case CompoundRule(word, parts):
            inner = etree.SubElement(rule, "rule", id=_reserve_id(conf, taken, f"{rule_id}-rule"))
            inner.set("boolean-op", word)
            inner.set("score", "0")
            for child in parts:
                _add_location_part(conf, inner, child, taken)

        case AttributeCondition(attribute, operation, value, type):
            element = etree.SubElement(
                rule,
                "expression",
                id=_reserve_id(conf, taken, f"{rule_id}-expr"),
                operation=operation,
                attribute=attribute,
            )
            if type:
                element.set("type", type)
            if operation in COMPARISONS:
                element.set("value", value)

        case Date(operation, start, end, duration):
            element = etree.SubElement(
                rule,
                "date_expression",
                id=_reserve_id(conf, taken, f"{rule_id}-expr"),
                operation=operation,
            )
            _set_bounds(element, start, end)
            if duration:
                child_id = _reserve_id(conf, taken, f"{element.get('id')}-duration")
                etree.SubElement(element, "duration", {"id": child_id, **dict(duration)})

        case Spec(parts):
            element = etree.SubElement(
                rule,
                "date_expression",
                id=_reserve_id(conf, taken, f"{rule_id}-expr"),
                operation="date_spec",
            )
            child_id = _reserve_id(conf, taken, f"{element.get('id')}-datespec")
            etree.SubElement(element, "date_spec", {"id": child_id, **dict(parts)})

        case _:
            raise AssertionError(part)


def _set_bounds(element: Element, start: str, end: str) -> None:
    if start:
        element.set("start", start)
    if end:
        element.set("end", end)


# --- rules of sets of values, with ids made from their content


def set_rule_element(conf: Element, part: Part, parent_id: str) -> Element:
    """Return the `rule` element for the set of values *parent_id*, created from *part*."""
    taken: set[str] = set()
    rule = _build_set_rule(conf, part, parent_id, taken)
    rule.set("score", "INFINITY")
    return rule


def as_rule(part: Part) -> Rule:
    """Return *part* as a rule outside any CIB, to be evaluated."""
    return Rule.from_xml(set_rule_element(etree.Element("configuration"), part, "rule"))


def _build_set_rule(conf: Element, part: Part, parent_id: str, taken: set[str]) -> Element:
    id = _reserve_id(conf, taken, f"{parent_id}-rule")
    rule = etree.Element("rule", id=id)
    rule.set("boolean-op", part.word if isinstance(part, CompoundRule) else "and")
    operands = part.parts if isinstance(part, CompoundRule) else (part,)
    for child in operands:
        rule.append(_build_set_condition(conf, child, id, taken))
    return rule


def _build_set_condition(conf: Element, part: Part, rule_id: str, taken: set[str]) -> Element:
    def new_id(tail: str) -> str:
        return _reserve_id(conf, taken, clean_id(f"{rule_id}-{tail}"))

    match part:
        case CompoundRule():
            inner = _build_set_rule(conf, part, rule_id, taken)
            inner.set("score", "0")
            return inner
        case AttributeCondition(attribute, operation, value, type):
            element = etree.Element("expression", id=new_id("expr"))
            element.set("attribute", attribute)
            element.set("operation", operation)
            if operation in COMPARISONS:
                element.set("value", value)
            if type:
                element.set("type", type)
            return element
        case Date(operation, start, end, duration):
            element = etree.Element("date_expression", id=new_id("expr"), operation=operation)
            _set_bounds(element, start, end)
            if duration:
                child_id = _reserve_id(conf, taken, f"{element.get('id')}-duration")
                etree.SubElement(element, "duration", {"id": child_id, **dict(duration)})
            return element
        case Spec(parts):
            element = etree.Element("date_expression", id=new_id("expr"), operation="date_spec")
            child_id = _reserve_id(conf, taken, f"{element.get('id')}-datespec")
            etree.SubElement(element, "date_spec", {"id": child_id, **dict(parts)})
            return element
        case AgentCondition(standard, provider, type):
            tail = "-".join(word for word in ("rsc", standard, provider, type) if word)
            element = etree.Element("rsc_expression", id=new_id(tail))
            for name, value in (("class", standard), ("provider", provider), ("type", type)):
                if value:
                    element.set(name, value)
            return element
        case OperationCondition(name, interval):
            element = etree.Element("op_expression", id=new_id(f"op-{name}"), name=name)
            if interval:
                element.set("interval", interval)
            return element
