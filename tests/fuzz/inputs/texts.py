"""Texts that users write: crm's language, rules, dates and durations, patterns and XPath."""

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from random import Random

from lxml import etree

from pcsx import values
from pcsx.cib.document import Cib
from pcsx.cib.edit import moves
from pcsx.cib.edit import rules as rule_words
from pcsx.cib.editable import unseal
from pcsx.cib.evaluate import RuleContext, moment_of, passes
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.rules import Rule
from pcsx.cib.properties.next_rule_change import next_change
from pcsx.cib.security.xpaths import BadXPath, select
from pcsx.errors import PcsxError
from pcsx.shell.crm.printing import show
from pcsx.shell.crm.reading import read
from pcsx.shell.crm.workspace import Workspace
from pcsx.text.patterns import BadPattern, Pattern
from tests.cib.security.xpaths_support import cib_of
from tests.fuzz.input_support import CRM, NODES
from tests.fuzz.inputs.odd import IN_XML, TEXTS, spoil_xml, spoiled_words
from tests.fuzz.language import Language
from tests.text.patterns_support import random_pattern

NOON = datetime(2030, 1, 31, 12, tzinfo=UTC)
CONDITIONS = (
    "a eq 1",
    "a gt integer 5",
    "a lt number 1.5",
    "a gte version 1.2.3",
    "defined a",
    "date gt 2026-01-01",
    "date in_range 2026-01-31 to duration months=1 years=2 hours=3",
    "date in_range 2026-01-01 to 2031-W05-3",
    "date-spec hours=9-16 weekdays=1-5 years=2030 moon=1",
    "resource ocf:pcsx:dummy",
    "op monitor interval=10s",
)
MOMENTS = (
    "2026-01-31",
    "20260131",
    "2026-031",
    "2026-W05-3",
    "2026-01-31 12:30:59",
    "12:30",
    "T123059Z",
    "2026-01-31T24:00:00+02:00",
    "2026-01-31 12:30:59.5 -0830",
    "P1Y2M3W4DT5H6M7S",
    "PT90M",
    "10s",
    "1.5h",
    "-5min",
    "epoch",
)
DIGITS = ("", "0", "00", "0000", "1", "0001", "24", "53", "60", "99", "366", "9999", "9" * 12,
          "9" * 25, "9" * 5000, "٣", "²", "-1")  # fmt: skip
OF_PATTERNS = (
    "(", ")", "(?:", "(?=", "(?<!", "(?>", "(?i)", "(?P<n>", "(?(1)", "|", "*", "+", "?", "*+", "[",
    "]", "[[:alpha:]]", "{9}", "{0,999}", "{99999999999}", "\\1", "\\", "\\N{", "^", "$", ".", "a",
)  # fmt: skip
OF_XPATHS = (
    "//*", "/", "//", "..", ".", "@id", "@*", "[", "]", "(", ")", "|", "=", " and ", "*", "-", "1",
    "'a'", "'", "count(", "node()", "primitive", "following::*", "ancestor::", "::", ",",
    "$x", "a:b",
)  # fmt: skip


def crm(chance: Random) -> Iterator[object]:
    """Read texts in crm's language into a configuration, and print it."""
    for _ in range(60):
        lines = (CRM if chance.random() < 0.3 else Language(chance).text()).splitlines()
        at = chance.randrange(len(lines))
        lines[at] = " ".join(spoiled_words(chance, lines[at].split(), [*CRM.split(), "( "]))
        yield lines[at]
        with suppress(PcsxError):
            workspace = Workspace(unseal(Cib.from_bytes(NODES)))
            workspace.define(read("\n".join(lines)), replace=True)
            show(workspace.root)


def _rule_words(chance: Random, depth: int = 0) -> list[str]:
    if depth > 2 or chance.random() < 0.5:
        return chance.choice(CONDITIONS).split()
    left = _rule_words(chance, depth + 1)
    right = _rule_words(chance, depth + 1)
    return ["(", *left, chance.choice(("and", "or")), *right, ")"]


def rules(chance: Random) -> Iterator[object]:
    """Parse rules in pcs's words, spoil their XML, evaluate them and find their next change."""
    finder = Document(Cib.from_bytes(NODES))
    for _ in range(150):
        words = spoiled_words(chance, _rule_words(chance))
        yield " ".join(words)
        with suppress(PcsxError):
            part = rule_words.parse(words, agents=True, operations=True, text=chance.random() < 0.5)
            element = rule_words.set_rule_element(etree.Element("configuration"), part, "rule")
            if chance.random() < 0.7:
                spoil_xml(chance, element)
                yield etree.tostring(element)
            rule = Rule.from_xml(element)
            attributes = {"a": chance.choice(IN_XML)}
            where = RuleContext(NOON, attributes, ("ocf", "pcsx", "dummy"), ("monitor", 10_000))
            passes(rule, where, finder)
            next_change(rule, where, finder)


def dates(chance: Random) -> Iterator[object]:
    """Read dates, durations and numbers whose digits are odd."""
    for _ in range(500):
        parts = re.split(r"([0-9]+)", chance.choice(MOMENTS))
        for _ in range(chance.randint(0, 2)):
            at = chance.randrange(len(parts))
            parts[at] = chance.choice(DIGITS if at % 2 or chance.random() < 0.7 else TEXTS)
        text = "".join(parts)
        yield text
        for read_value in (values.parse_duration_ms, values.stored_duration_ms, values.parse_score):
            assert abs(read_value(text) or 0) < 2**63
        moves.end_of_lifetime(text, NOON)
        if (moment := moment_of(text, UTC, NOON)) is not None:
            assert isinstance(moment - NOON, timedelta)
            moment.timestamp()


def patterns(chance: Random) -> Iterator[object]:
    """Match patterns against names that nearly fit, and evaluate XPath."""
    cib = cib_of(30)
    for _ in range(100):
        parts = [random_pattern(chance), *chance.choices(OF_PATTERNS, k=chance.randrange(5))]
        text = "".join(spoiled_words(chance, parts, OF_PATTERNS))
        yield text
        with suppress(BadPattern):
            Pattern(text).search(
                chance.choice(("a", "ab", "a-")) * chance.choice((2, 20, 100)) + "!"
            )
        parts = chance.choices(("//*", "/..", "[//*]", "[.//*[@id]]", "/following::*"), k=4)
        text = "//*" + "".join(spoiled_words(chance, parts, OF_XPATHS))
        yield text
        with suppress(BadXPath):
            select(cib, text)
