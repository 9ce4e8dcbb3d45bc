"""Parses a regular expression into its groups, alternatives and repetitions.

`patterns.py` uses the tree to bound the cost of a match, because `re` does not expose its own
parser. Whether a pattern is valid, and what a single character, class or escape matches, is left to
`re`.
"""

import re
from enum import Enum, auto
from typing import Final

from pcsx.common.lean import dataclass

DEPTH_MAX: Final = 50
"""Maximum nesting depth of groups."""
ENDLESS: Final = 1 << 32
"""The upper bound of an unbounded repetition."""
_RANGES_MAX: Final = 1 << 21
"""Maximum total size of ranges such as `a-z`, because `re` visits each character to compile."""

_TOKEN: Final = r"""(?xs)
      (?P<comment>   \(\?\#(?:\\.|[^)\\])*+\)? )
    | (?P<flags>     \(\?[a-zA-Z]+\) )
    | (?P<atom>      \\(?:N\{[^{}]*\}|x..|u.{4}|U.{8}|0[0-7]{0,2}|[0-7]{3}|[^1-9]) )
    | (?P<reference> \\[1-9][0-9]? | \(\?P=[^()]*\) )
    | (?P<set>       \[\^?\]?(?:\\.|[^\]\\])*+\]? )
    | (?P<group>     \((?:\?(?:P<[^()>]*>|<?[=!]|>|\([^()]*\)|[a-zA-Z-]*:))? )
    | (?P<repeat>    (?P<count>[*+?]|\{(?:[0-9]*,[0-9]*|[0-9]+)\})(?P<mode>[?+]?) )
    | .
"""
_COUNTS: Final = {"*": "0,", "+": "1,", "?": "0,1"}


class BadPattern(ValueError):
    """A pattern is invalid or exceeds a limit. The message is a clause that says why."""


class OversizedPattern(BadPattern):
    """A pattern exceeds a limit on its length or depth."""


class PartKind(Enum):
    """The kinds of part in a pattern."""

    ATOM = auto()
    """One character, a class of characters, or an anchor."""
    GROUP = auto()
    GREEDY = auto()
    LAZY = auto()
    POSSESSIVE = auto()
    ATOMIC = auto()
    """A group that never backtracks: `(?>…)`, a lookahead or a lookbehind."""
    REFERENCE = auto()
    """A backreference, or a conditional on an earlier group."""


REPEATS: Final = (PartKind.GREEDY, PartKind.LAZY, PartKind.POSSESSIVE)


@dataclass(frozen=True, slots=True)
class PatternPart:
    """A node of the parse tree. *source* is a pattern itself, with the enclosing groups' flags."""

    kind: PartKind
    source: str = ""
    choices: tuple[tuple[PatternPart, ...], ...] = ()
    """The alternatives of a group, or the one part that is repeated."""
    group: int = 0
    """The number of a capturing group."""
    counts: tuple[int, int] = (1, 1)
    """The minimum and maximum number of repetitions."""


def parse(text: str) -> PatternPart:
    """Parse the pattern *text* as a group, or raise `BadPattern` if it exceeds a limit.

    The result is only meaningful if `re` accepts *text*.
    """
    return PatternPart(PartKind.GROUP, choices=_Parser(text).choices((), 0, is_verbose=False))


class _Parser:
    def __init__(self, text: str) -> None:
        self._text = text
        self._token = re.compile(_TOKEN)
        self._position = self._groups = self._range_total = 0

    def choices(
        self, scopes: tuple[str, ...], depth: int, *, is_verbose: bool
    ) -> tuple[tuple[PatternPart, ...], ...]:
        """Parse up to the closing parenthesis. *scopes* open the enclosing flag groups."""
        if depth > DEPTH_MAX:
            raise OversizedPattern(f"it is nested more than {DEPTH_MAX} levels deep")

        choices: list[list[PatternPart]] = [[]]
        while (token := self._token.match(self._text, self._position)) is not None:
            self._position = token.end()
            parts = choices[-1]

            if token[0] == ")":
                break
            if token[0] == "|":
                choices.append([])
            elif token["flags"]:
                is_verbose = is_verbose or "x" in token[0]
            elif is_verbose and token[0] == "#":
                self._skip_line()
            elif token["comment"] or (is_verbose and token[0] in " \t\n\r\v\f"):
                continue
            elif token["repeat"] and parts and parts[-1].kind not in REPEATS:
                parts.append(_repeated(parts.pop(), token))
            elif token["group"]:
                parts.append(self._group(token, scopes, depth, is_verbose=is_verbose))
            else:
                self._count_ranges(token["set"] or "")
                kind = PartKind.REFERENCE if token["reference"] else PartKind.ATOM
                parts.append(PatternPart(kind, _wrap_in_scopes(scopes, token[0])))

        return tuple(map(tuple, choices))

    def _group(
        self, token: re.Match[str], scopes: tuple[str, ...], depth: int, *, is_verbose: bool
    ) -> PatternPart:
        opening = token[0]
        kind = PartKind.GROUP
        number = 0
        inner = scopes
        if opening == "(" or opening.startswith("(?P"):
            number = self._groups = self._groups + 1
        elif opening.startswith("(?("):
            kind = PartKind.REFERENCE
        elif not opening.endswith(":"):
            kind = PartKind.ATOMIC
        elif opening != "(?:":
            added, _, removed = opening.partition("-")
            inner = (*scopes, opening)
            is_verbose = "x" in added or (is_verbose and "x" not in removed)
        choices = self.choices(inner, depth + 1, is_verbose=is_verbose)
        source = _wrap_in_scopes(scopes, self._text[token.start() : self._position])
        return PatternPart(kind, source, choices, number)

    def _skip_line(self) -> None:
        line = re.compile(r"(?s)(?:\\.|[^\n\\])*+").match(self._text, self._position)
        assert line is not None
        self._position = line.end()

    def _count_ranges(self, characters: str) -> None:
        """Add up the ranges in the class *characters*, as if each started at code point 0."""
        ends = r"(?s)-(?=\\[uU]([0-9a-fA-F]{8}(?<=U.{8})|[0-9a-fA-F]{4})|(\\N)|\\?(.))"
        if characters:
            for digits, named, plain in re.findall(ends, characters):
                end = int(digits, 16) if digits else 0xFFFF if named else ord(plain)
                self._range_total += min(end, 0xFFFF)  # `re` does not visit higher code points
        if self._range_total > _RANGES_MAX:
            raise OversizedPattern("its character ranges are too large")


def _wrap_in_scopes(scopes: tuple[str, ...], source: str) -> str:
    return "".join(scopes) + source + ")" * len(scopes)


def _repeated(part: PatternPart, token: re.Match[str]) -> PatternPart:
    """Return *part* with the repetition *token*."""
    kind = {"": PartKind.GREEDY, "?": PartKind.LAZY, "+": PartKind.POSSESSIVE}[token["mode"]]
    minimum, comma, maximum = _COUNTS.get(token["count"], token["count"][1:-1]).partition(",")
    counts = (int(minimum or 0), int((maximum if comma else minimum) or ENDLESS))
    return PatternPart(kind, part.source + token[0], ((part,),), counts=counts)
