"""Evaluate XPath expressions from users, but only if that cannot take long.

libxml2 cannot be interrupted, so the cost is estimated first, from the expression and from the
number of elements of each kind. No clock is involved, so every node reaches the same decision.
"""

import re
from collections import Counter, deque
from functools import lru_cache
from typing import Any, Final

from lxml import etree

LENGTH_MAX: Final = 16 << 10
"""Maximum length of an expression."""
DEPTH_MAX: Final = 32
"""Maximum nesting depth of brackets."""
VISITS_MAX: Final = 50_000_000
"""Maximum estimated node visits per expression. The estimate is pessimistic: this takes under 1 s.
"""
_LEVELS: Final = 8
"""Typical depth of a CIB, which is the number of ancestors of an element."""
_ATTRIBUTES: Final = 4
"""Usual number of attributes of an element."""
_COMPARISONS_PER_VISIT: Final = 30
"""libxml2 merges node sets by comparing all pairs. This many comparisons cost as much as a visit.
"""

_TOKEN: Final = re.compile(r""""[^"]*"|'[^']*'|//|\.\.|::|[^\W\d][\w.-]*|[\d.]*\d[\d.]*|\S""")
_NAME: Final = re.compile(r"[^\W\d]|\*")
_NODE_TESTS: Final = ("node", "text", "comment", "processing-instruction")
_SHORT_AXES: Final = {"@": "attribute", ".": "self", "..": "parent"}


class BadXPath(ValueError):
    """An XPath expression is invalid or exceeds a limit. The message is a clause that says why."""


def select(root: etree._Element, xpath: str) -> list[Any]:
    """Return the nodes that *xpath* selects in the CIB *root*, or raise `BadXPath`.

    A relative path starts at the document. An expression that yields a number, a string or a
    boolean selects nothing.
    """
    if len(xpath) > LENGTH_MAX:
        raise BadXPath(f"it is longer than {LENGTH_MAX} characters")
    if not _is_linear(xpath):
        counts = Counter(str(element.tag) for element in root.iter())
        if _CostEstimate(xpath, counts).visits > VISITS_MAX:
            raise BadXPath("evaluating it would take too long")
    try:
        result = root.getroottree().xpath(xpath)
    except (etree.XPathError, ValueError) as error:
        raise BadXPath(str(error)) from None
    return result if isinstance(result, list) else []


@lru_cache(maxsize=1024)
def _is_linear(xpath: str) -> bool:
    """Return whether *xpath* visits each element only a few times, whatever the CIB has."""
    many = 1_000_000
    return _CostEstimate(xpath, None, many).visits <= 100 * many


class _CostEstimate:
    """Estimates the cost of an expression as `visits`, by parsing it.

    *counts* has the number of elements with each tag. Without it, each tag has *total* elements.

    Throughout, *times* is how often an expression is evaluated, *size* the number of nodes in all
    of these evaluations together, and *overlap* how often one node can occur among them.
    """

    def __init__(self, xpath: str, counts: Counter[str] | None, total: int = 0) -> None:
        self._tokens = deque(_TOKEN.findall(xpath))
        self._counts = counts
        self._total = total if counts is None else counts.total()
        self.visits = 0
        while self._tokens:
            self._expression(1, 1, 0)

    def _peek(self, ahead: int = 0) -> str:
        return self._tokens[ahead] if ahead < len(self._tokens) else ""

    def _take(self) -> str:
        return self._tokens.popleft() if self._tokens else ""

    def _expression(self, times: int, overlap: int, depth: int) -> int:
        """Parse up to the closing bracket, and return the total nodes selected by all evaluations.

        The expression is evaluated *times* times, and at most *overlap* times for the same node.
        """
        if depth > DEPTH_MAX:
            raise BadXPath(f"it is nested more than {DEPTH_MAX} levels deep")
        selected = 0
        while self._peek() not in ("", ")", "]"):
            size = self._path(times, overlap, depth)
            self._merge(selected, size, times)
            selected += size
            self.visits += times
            if self._peek() not in (")", "]"):
                self._take()  # an operator or a comma
        self._take()
        return selected

    def _merge(self, left: int, right: int, times: int) -> None:
        """Add the cost of merging two node sets; sizes are totals over *times* evaluations."""
        self.visits += left * right // (times * _COMPARISONS_PER_VISIT)

    def _path(self, times: int, overlap: int, depth: int) -> int:
        """Read an operand; return how many nodes it selects in all evaluations together."""
        size = times
        while self._peek() == "-":
            self._take()

        if self._peek(1) == "(" and _NAME.match(self._peek()) and self._peek() not in _NODE_TESTS:
            self._take()  # a function
        if self._peek() == "(":
            self._take()
            size = max(times, self._expression(times, overlap, depth + 1))
            overlap = times
        elif self._peek() in ("/", "//"):
            overlap = times
        elif self._is_step():
            size, overlap = self._step(size, overlap, times, is_deep=False)
        else:
            self.visits += times * len(self._take()) // 8  # a string or a number
            return 0

        while self._peek() in ("/", "//", "["):
            token = self._take()
            if token == "[":
                is_one_id = self._is_test_of_id()
                self._expression(size, overlap, depth + 1)
                size = min(size, overlap) if is_one_id else size
            elif self._is_step():
                size, overlap = self._step(size, overlap, times, is_deep=token == "//")
        return size

    def _is_test_of_id(self) -> bool:
        """Return whether the next predicate is `[@id='…']`, which selects a single element."""
        head = [self._peek(ahead)[:3] for ahead in range(5)]
        return head[:3] == ["@", "id", "="] and head[3].startswith(("'", '"')) and head[4] == "]"

    def _is_step(self) -> bool:
        return self._peek() in _SHORT_AXES or _NAME.match(self._peek()) is not None

    def _step(self, size: int, overlap: int, times: int, *, is_deep: bool) -> tuple[int, int]:
        """Read a step from *size* nodes; return the size and the overlap of its result."""
        name = self._take()
        axis = _SHORT_AXES.get(name, "child")
        if self._peek() == "::":
            self._take()
            axis = name
            name = self._take()
        elif name == "@":
            name = self._take()
        if name in _NODE_TESTS and self._peek() == "(":
            while self._take() not in (")", ""):
                pass

        total = self._total
        if is_deep or axis.startswith("descendant"):
            overlap = min(times, overlap * _LEVELS)
            below = min(size * total, overlap * total * (_LEVELS if size > times else 1))
            self.visits += below
            if size > times:
                self._merge(below, min(size, overlap * total), times)
            size = overlap * total

        if axis == "self":
            self.visits += size
            return size, overlap
        if axis in ("attribute", "namespace"):
            self.visits += size * _ATTRIBUTES
            return size * (1 if _NAME.match(name) and name != "*" else _ATTRIBUTES), overlap

        matching = self._count(name)
        if axis == "child" or axis.startswith("descendant"):
            self.visits += min(size, overlap) * total
            return min(size, overlap) * matching, overlap

        reach = {"parent": 1, "ancestor": _LEVELS, "ancestor-or-self": _LEVELS}.get(axis, total)
        result_size = min(size * reach, times * matching)
        self.visits += size * reach
        if size > times:
            self._merge(size * min(reach, matching), result_size, times)
        return result_size, times

    def _count(self, name: str) -> int:
        """Return how many elements pass the test *name*, at least 1."""
        if self._counts is None or name in (*_NODE_TESTS, "*", ".."):
            return self._total
        return self._counts[name] or 1
