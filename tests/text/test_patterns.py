"""User-supplied patterns match as in `re`, within a bounded number of steps."""

import re
from random import Random

import pytest

from pcsx.text import patterns
from pcsx.text.pattern_syntax import parse
from pcsx.text.patterns import BadPattern, compiled
from tests.text.patterns_support import random_pattern

LONG = "production_database_server_primary_address1"


@pytest.mark.parametrize(
    ("pattern", "text", "found"),
    [
        (r"^(\w+_?)+-ip$", LONG, None),
        (r"^(\w+_?)+-ip$", f"{LONG}-ip", (f"{LONG}-ip", LONG)),
        ("(a|a)*b", "a" * 200, None),
        ("(a|aa)+$", "a" * 200 + "!", None),
        (".*.*.*.*.*.*.*.*.*.*x", "a" * 200, None),
        ("a?" * 60 + "a" * 60, "a" * 60, ("a" * 60,)),
        ("^(?!db)([a-z]+-?)+(x)?$", "web-" * 20, ("web-" * 20, "web-", "")),
        (r"^(.)\1$", "aa", ("aa", "a")),
        ("^ip[[:digit:]]+$", "ip12", ("ip12",)),
        ("(?i)(A+)+b", "a" * 50 + "B", ("a" * 50 + "B", "a" * 50)),
    ],
)
def test_patterns_with_very_many_ways_are_answered(pattern, text, found):
    assert compiled(pattern).search(text) == found


@pytest.mark.parametrize(
    "pattern",
    [
        "(",
        "a{99999999999}",
        "(" * 600 + ")" * 600,
        "(" * 60 + ")" * 60,
        "a" * 20_000,
        "(?i)" + "[\0-\uffff]" * 1000,
        r"(a*)*\1b",
        "(?=(a+)+b)",
        "((){9999}){9999}",
        "(?au)x",
    ],
    ids=range(10),
)
def test_other_patterns_are_refused(pattern):
    with pytest.raises(BadPattern):
        compiled(pattern).search("a" * 60)


def test_both_matchers_find_the_same():
    chance = Random(1)
    for _ in range(400):
        pattern = random_pattern(chance)
        text = "".join(chance.choices("aab-", k=chance.randrange(9)))
        match = re.search(pattern, text)
        wanted = match and (match[0], *match.groups(""))
        assert slowly(pattern, text) == wanted, (pattern, text)


def slowly(pattern: str, text: str) -> tuple[str, ...] | None:
    return patterns._Program(parse(pattern), re.compile(pattern)).search(text)


@pytest.mark.parametrize(
    "pattern",
    [
        r"[]a]+b",
        r"[^]a]+",
        r"[\](|]+",
        r"\(a\|\)",
        r"a{,2}b{,}{",
        r"a{}b{x}",
        r"a(?#(\)|)+b",
        "(?x) a + # (|\n b",
        r"(?x)[ #]\ (?-x: b)",
        "(?x:a #)\n) b",
        r"(?i:A(?-i:B)+)",
        r"\x61\142+",
        r"\N{DIGIT ONE}\u0061+\0?",
        r"(?P<n>a)(b)?|(1)",
        r"(?<=a)b(?!a)",
        r"(?>a|ab)b",
        r"a?+a",
        "",
    ],
)
def test_syntax_is_read_as_re_reads_it(pattern):
    for text in ("aab", "ab]ab", "](|", "(a|)", "aabb{", "a{}b{x}", "#  b", "a b", "aBBb", "1aa"):
        match = re.search(pattern, text)
        assert slowly(pattern, text) == (match and (match[0], *match.groups(""))), text
