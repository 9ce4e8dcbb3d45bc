"""Regular expressions of users, matched in a bounded number of steps.

`re` tries every way in which a pattern may match, and some patterns have more ways than there is
time. So the ways are counted first. If they are few, `re` does the work. Otherwise a matcher in
this file does, which tries each place of the pattern at each place of the text only once. No clock
is read, so every node gets the same result.
"""

from __future__ import annotations

import re
import warnings
from functools import lru_cache
from importlib import import_module
from typing import Any, Final

LENGTH_MAX: Final = 16 << 10
"""Most characters of a pattern."""
DEPTH_MAX: Final = 50
"""Most groups and repetitions inside of each other."""
STEPS_MAX: Final = 200_000
"""Most steps of the matcher in this file for one text: about 0.1 s."""
_QUICK_STEPS: Final = 1_000_000
"""Most steps that `re` may need for one text: a few ms."""
_RANGES_MAX: Final = 1 << 21
"""Most characters in all ranges such as `a-z`, because `re` visits each when it compiles."""

# The parser of `re` has no public name. With it, both matchers read a pattern alike.
_parser: Final[Any] = import_module("re._parser")
_compiler: Final[Any] = import_module("re._compiler")
_REPEATS: Final = ("MAX_REPEAT", "MIN_REPEAT", "POSSESSIVE_REPEAT")
_POSIX_CLASSES: Final = {
    "alnum": "a-zA-Z0-9", "alpha": "a-zA-Z", "blank": r" \t", "cntrl": r"\x00-\x1f\x7f",
    "digit": "0-9", "graph": "!-~", "lower": "a-z", "print": " -~", "punct": r"!-/:-@\[-`{-~",
    "space": r" \t-\r", "upper": "A-Z", "xdigit": "0-9a-fA-F",
}  # fmt: skip
_TOO_DEEP: Final = f"it is nested more than {DEPTH_MAX} levels deep"
_TOO_SLOW: Final = "matching it would take too long"


class BadPattern(ValueError):
    """A pattern is invalid or beyond a limit. The text is a clause that says why."""


@lru_cache(maxsize=256)
def compiled(text: str) -> Pattern:
    """Return the pattern *text*, or raise `BadPattern`."""
    return Pattern(text)


class Pattern:
    """A regular expression as `re` reads it, with POSIX classes such as `[[:digit:]]`."""

    def __init__(self, text: str) -> None:
        if len(text) > LENGTH_MAX:
            raise BadPattern(f"it has more than {LENGTH_MAX} characters")
        text = re.sub(r"\[:([a-z]+):\]", lambda m: _POSIX_CLASSES.get(m[1], m[0]), text)
        try:
            with warnings.catch_warnings(action="ignore"):
                self._tree = _parser.parse(text)
            if _ranges(self._tree, 0) > _RANGES_MAX:
                raise BadPattern("its ranges of characters are too large")
            self._quick: re.Pattern[str] = _compiler.compile(self._tree)
        except RecursionError:
            raise BadPattern(_TOO_DEEP) from None
        except (re.error, OverflowError, ValueError) as error:
            raise BadPattern(str(error)) from None
        self._is_quick: dict[int, bool] = {}
        """Whether `re` needs few steps, by the length of the text."""
        self._program: _Program | None = None

    def search(self, text: str) -> tuple[str, ...] | None:
        """Return the first match in *text* and then its groups, or None; raise `BadPattern`."""
        size = len(text)
        if size not in self._is_quick:
            self._is_quick[size] = _effort(self._tree, size)[1] * (size + 1) <= _QUICK_STEPS
        if self._is_quick[size]:
            match = self._quick.search(text)
            return None if match is None else (match[0], *match.groups(""))
        if self._program is None:
            self._program = _Program(self._tree)
        return self._program.search(text)


def _parts(kind: str, value: Any) -> list[Any]:
    """Return the sequences inside an item of a parsed pattern."""
    if kind == "BRANCH":
        return list(value[1])
    if kind == "GROUPREF_EXISTS":
        return [value[1], value[2] or []]
    if kind == "ATOMIC_GROUP":
        return [value]
    return [value[-1]] if kind in (*_REPEATS, "SUBPATTERN", "ASSERT", "ASSERT_NOT") else []


def _ranges(items: Any, depth: int) -> int:
    """Return the number of characters in the ranges of *items*; raise if they are too deep."""
    if depth > DEPTH_MAX:
        raise BadPattern(_TOO_DEEP)
    total = 0
    for kind, value in items:
        if kind.name == "IN":
            total += sum(ends[1] - ends[0] for each, ends in value if each.name == "RANGE")
        total += sum(_ranges(part, depth + 1) for part in _parts(kind.name, value))
    return total


def _effort(items: Any, size: int) -> tuple[int, int]:
    """Return at most in how many ways *items* match in *size* characters, and the steps for all."""
    ways, steps = 1, 1
    for kind, value in items:
        inside = [_effort(part, size) for part in _parts(kind.name, value)]
        own_ways = sum(each[0] for each in inside) or 1
        own_steps = sum(each[1] for each in inside) or (size + 1 if kind.name == "GROUPREF" else 1)
        if kind.name in _REPEATS:
            least = value[0]
            most = min(value[1], least + size + 1)
            if own_ways == 1:
                own_ways, own_steps = most - least + 1, own_steps * (most + 1)
            else:
                own_ways = 2 * own_ways ** min(most, _QUICK_STEPS.bit_length())
                own_steps *= own_ways
        elif kind.name in ("ASSERT", "ASSERT_NOT", "ATOMIC_GROUP"):
            own_ways = 1
        steps = min(steps + ways * own_steps, _QUICK_STEPS + 1)
        ways = min(ways * own_ways, _QUICK_STEPS + 1)
    return ways, steps + ways


class _Program:
    """A pattern as a list of instructions, for the matcher that repeats no attempt.

    An instruction is a compiled part that must match here, the number of a mark to set here, or
    the places of the instructions to try next, the preferred one first.
    """

    def __init__(self, tree: Any) -> None:
        self._groups: int = tree.state.groups
        self._code: list[re.Pattern[str] | int | list[int]] = [0]
        self._atoms: dict[int, re.Pattern[str]] = {}
        self._work = 0
        self._add(tree, tree.state.flags)
        self._code.append(1)

    def _add(self, items: Any, flags: int) -> None:
        code = self._code
        self._work += 1 + len(items)
        if self._work > STEPS_MAX // 10:
            raise BadPattern(_TOO_SLOW)
        for item in items:
            kind, value = item[0].name, item[1]
            if kind == "SUBPATTERN":
                group, added, removed, inside = value
                code += [2 * group] if group else []
                self._add(inside, _compiler._combine_flags(flags, added, removed))
                code += [2 * group + 1] if group else []
            elif kind == "BRANCH":
                self._add_choice(value[1], flags)
            elif kind in ("MAX_REPEAT", "MIN_REPEAT"):
                self._add_repeat(value, flags, is_greedy=kind == "MAX_REPEAT")
            else:
                code.append(self._atom(item, flags))

    def _add_choice(self, choices: Any, flags: int) -> None:
        starts: list[int] = []
        end: list[int] = []
        self._code.append(starts)
        for choice in choices:
            starts.append(len(self._code))
            self._add(choice, flags)
            self._code.append(end)
        end.append(len(self._code))

    def _add_repeat(self, value: Any, flags: int, *, is_greedy: bool) -> None:
        code = self._code
        least, most, inside = value
        for _ in range(least):
            self._add(inside, flags)
        forks: list[list[int]] = []
        is_endless = most == _parser.MAXREPEAT
        for _ in range(1 if is_endless else most - least):
            forks.append([len(code) + 1])
            code.append(forks[-1])
            self._add(inside, flags)
        if is_endless:
            code.append([forks[0][0] - 1])
        for fork in forks:
            fork.insert(1 if is_greedy else 0, len(code))

    def _atom(self, item: Any, flags: int) -> re.Pattern[str]:
        """Return *item* compiled, if it needs few steps and does not depend on groups."""
        if id(item) not in self._atoms:
            if not _is_plain([item]) or _effort([item], STEPS_MAX)[1] > 1000:
                raise BadPattern(_TOO_SLOW)
            state = _parser.State()
            state.flags = flags
            self._atoms[id(item)] = _compiler.compile(_parser.SubPattern(state, [item]))
        return self._atoms[id(item)]

    def search(self, text: str) -> tuple[str, ...] | None:
        code, tried, steps = self._code, set[tuple[int, int]](), 0
        for start in range(len(text) + 1):
            todo: list[tuple[int, int, Any]] = [(0, start, None)]
            while todo:
                place, at, marks = todo.pop()
                if place == len(code):
                    return self._found(text, marks)
                if (steps := steps + 1) > STEPS_MAX:
                    raise BadPattern(_TOO_SLOW)
                if (place, at) in tried:
                    continue
                tried.add((place, at))
                instruction = code[place]
                if isinstance(instruction, list):
                    todo += [(each, at, marks) for each in reversed(instruction)]
                elif isinstance(instruction, int):
                    todo.append((place + 1, at, (instruction, at, marks)))
                elif match := instruction.match(text, at):
                    todo.append((place + 1, match.end(), marks))
        return None

    def _found(self, text: str, marks: Any) -> tuple[str, ...]:
        """Return the groups. *marks* is a chain of number, place and earlier marks."""
        at: dict[int, int] = {}
        while marks is not None:
            number, place, marks = marks
            at.setdefault(number, place)
        return tuple(text[at.get(2 * n, 0) : at.get(2 * n + 1, 0)] for n in range(self._groups))


def _is_plain(items: Any) -> bool:
    """Return whether *items* neither set nor read a group."""
    return all(
        not kind.name.startswith("GROUPREF")
        and not (kind.name == "SUBPATTERN" and value[0])
        and all(map(_is_plain, _parts(kind.name, value)))
        for kind, value in items
    )
