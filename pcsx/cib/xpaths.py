"""XPath expressions of users, evaluated only if that cannot take long.

libxml2 cannot be interrupted, so the work is estimated first, from the expression and from the
number of elements of each kind. No clock is read, so every node gets the same result.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from functools import lru_cache
from typing import Any, Final

from lxml import etree

LENGTH_MAX: Final = 16 << 10
"""Most characters of an expression."""
DEPTH_MAX: Final = 32
"""Most brackets inside of each other."""
VISITS_MAX: Final = 50_000_000
"""Most estimated visits of nodes for one expression. The estimate is high: this takes under 1 s."""
_LEVELS: Final = 8
"""Usual number of levels of a CIB. An element is below so many others."""
_ATTRIBUTES: Final = 4
"""Usual number of attributes of an element."""
_COMPARISONS_A_VISIT: Final = 30
"""libxml2 merges sets of nodes by comparing all pairs, and so many take as long as a visit."""

_TOKEN: Final = re.compile(r""""[^"]*"|'[^']*'|//|\.\.|::|[^\W\d][\w.-]*|[\d.]*\d[\d.]*|\S""")
_NAME: Final = re.compile(r"[^\W\d]|\*")
_NODE_TESTS: Final = ("node", "text", "comment", "processing-instruction")
_SHORT_AXES: Final = {"@": "attribute", ".": "self", "..": "parent"}


class BadXPath(ValueError):
    """An XPath expression is invalid or beyond a limit. The text is a clause that says why."""


def select(root: etree._Element, xpath: str) -> list[Any]:
    """Return the nodes that *xpath* selects in the CIB with *root*; raise `BadXPath`.

    A relative path begins at the document. An expression that is a number, a text or a truth value
    selects nothing.
    """
    if len(xpath) > LENGTH_MAX:
        raise BadXPath(f"it has more than {LENGTH_MAX} characters")
    if not _is_linear(xpath):
        counts = Counter(str(each.tag) for each in root.iter())
        if _Estimate(xpath, counts).visits > VISITS_MAX:
            raise BadXPath("evaluating it would take too long")
    try:
        found = root.getroottree().xpath(xpath)
    except (etree.XPathError, ValueError) as error:
        raise BadXPath(str(error)) from None
    return found if isinstance(found, list) else []


@lru_cache(maxsize=1024)
def _is_linear(xpath: str) -> bool:
    """Return whether *xpath* visits each element only a few times, whatever the CIB has."""
    many = 1_000_000
    return _Estimate(xpath, None, many).visits <= 100 * many


class _Estimate:
    """The work of an expression: `visits`. Without *counts*, each kind has *total* elements."""

    def __init__(self, xpath: str, counts: Counter[str] | None, total: int = 0) -> None:
        self._tokens = deque(_TOKEN.findall(xpath))
        self._counts = counts
        self._total = total if counts is None else counts.total()
        self.visits = 0
        while self._tokens:
            self._expression(1, 1, 0)

    def _next(self, ahead: int = 0) -> str:
        return self._tokens[ahead] if ahead < len(self._tokens) else ""

    def _take(self) -> str:
        return self._tokens.popleft() if self._tokens else ""

    def _expression(self, times: int, overlap: int, depth: int) -> int:
        """Read up to the closing bracket; return how many nodes all evaluations select together.

        The expression is evaluated so many *times*, at most *overlap* times for the same node.
        """
        if depth > DEPTH_MAX:
            raise BadXPath(f"it is nested more than {DEPTH_MAX} levels deep")
        selected = 0
        while self._next() not in ("", ")", "]"):
            size = self._path(times, overlap, depth)
            self._merge(selected, size, times)
            selected += size
            self.visits += times
            if self._next() not in (")", "]"):
                self._take()  # an operator or a comma
        self._take()
        return selected

    def _merge(self, one: int, other: int, times: int) -> None:
        """Count the comparison of two sets of nodes, whose sizes are sums of so many *times*."""
        self.visits += one * other // (times * _COMPARISONS_A_VISIT)

    def _path(self, times: int, overlap: int, depth: int) -> int:
        """Read an operand; return how many nodes it selects in all evaluations together."""
        size = times
        while self._next() == "-":
            self._take()
        if self._next(1) == "(" and _NAME.match(self._next()) and self._next() not in _NODE_TESTS:
            self._take()  # a function
        if self._next() == "(":
            self._take()
            size = max(times, self._expression(times, overlap, depth + 1))
            overlap = times
        elif self._next() in ("/", "//"):
            overlap = times
        elif self._is_step():
            size, overlap = self._step(size, overlap, times, is_deep=False)
        else:
            self.visits += times * len(self._take()) // 8  # a text or a number
            return 0
        while self._next() in ("/", "//", "["):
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
        head = [self._next(ahead)[:3] for ahead in range(5)]
        return head[:3] == ["@", "id", "="] and head[3].startswith(("'", '"')) and head[4] == "]"

    def _is_step(self) -> bool:
        return self._next() in _SHORT_AXES or _NAME.match(self._next()) is not None

    def _step(self, size: int, overlap: int, times: int, *, is_deep: bool) -> tuple[int, int]:
        """Read a step from *size* nodes; return the size and the overlap of its result."""
        name = self._take()
        axis = _SHORT_AXES.get(name, "child")
        if self._next() == "::":
            self._take()
            axis, name = name, self._take()
        elif name == "@":
            name = self._take()
        if name in _NODE_TESTS and self._next() == "(":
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
        kind = self._count(name)
        if axis == "child" or axis.startswith("descendant"):
            self.visits += min(size, overlap) * total
            return min(size, overlap) * kind, overlap
        reach = {"parent": 1, "ancestor": _LEVELS, "ancestor-or-self": _LEVELS}.get(axis, total)
        found = min(size * reach, times * kind)
        self.visits += size * reach
        if size > times:
            self._merge(size * min(reach, kind), found, times)
        return found, times

    def _count(self, name: str) -> int:
        """Return how many elements pass the test *name*, at least 1."""
        if self._counts is None or name in (*_NODE_TESTS, "*", ".."):
            return self._total
        return self._counts[name] or 1
