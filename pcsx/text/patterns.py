"""User-supplied regular expressions, matched in a bounded number of steps.

`re` backtracks, which takes exponential time for some patterns. The worst case is therefore
estimated first. If it is small, `re` does the work. Otherwise a memoising matcher in this module
does, which tries each position of the pattern at each position of the text only once. No clock is
read, so every node gets the same result.
"""

import re
import warnings
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any, Final

from pcsx.text.pattern_syntax import ENDLESS, REPEATS, PartKind, PatternPart, parse
from pcsx.text.pattern_syntax import BadPattern as BadPattern
from pcsx.text.pattern_syntax import OversizedPattern as OversizedPattern

LENGTH_MAX: Final = 16 << 10
"""Maximum length of a pattern."""
STEPS_MAX: Final = 200_000
"""Maximum steps of the memoising matcher for one text, about 0.1 s."""
_QUICK_STEPS: Final = 1_000_000
"""Maximum estimated steps for which `re` is used, a few milliseconds."""
_POSIX_CLASSES: Final = {
    "alnum": "a-zA-Z0-9", "alpha": "a-zA-Z", "blank": r" \t", "cntrl": r"\x00-\x1f\x7f",
    "digit": "0-9", "graph": "!-~", "lower": "a-z", "print": " -~", "punct": r"!-/:-@\[-`{-~",
    "space": r" \t-\r", "upper": "A-Z", "xdigit": "0-9a-fA-F",
}  # fmt: skip
_TOO_SLOW: Final = "matching it would take too long"


@lru_cache(maxsize=256)
def compiled(text: str) -> Pattern:
    """Return the pattern *text*, or raise `BadPattern`."""
    return Pattern(text)


class Pattern:
    """A regular expression in the syntax of `re`, plus POSIX classes such as `[[:digit:]]`."""

    def __init__(self, text: str) -> None:
        if len(text) > LENGTH_MAX:
            raise OversizedPattern(f"it is longer than {LENGTH_MAX} characters")
        text = re.sub(r"\[:([a-z]+):\]", lambda m: _POSIX_CLASSES.get(m[1], m[0]), text)
        try:
            self._tree = parse(text)
            self._regex = _compile(text)
        except RecursionError:
            raise OversizedPattern("it is nested too deeply") from None
        except BadPattern:
            raise
        except (re.error, OverflowError, ValueError) as error:
            raise BadPattern(str(error)) from None
        self._is_quick: dict[int, bool] = {}
        """Whether `re` is fast enough, by the length of the text."""
        self._program: _Program | None = None

    def search(self, text: str) -> tuple[str, ...] | None:
        """Return the first match in *text* and its groups, or None; or raise `BadPattern`."""
        size = len(text)
        if size not in self._is_quick:
            self._is_quick[size] = (
                _estimate_effort([self._tree], size)[1] * (size + 1) <= _QUICK_STEPS
            )
        if self._is_quick[size]:
            match = self._regex.search(text)
            return None if match is None else (match[0], *match.groups(""))
        if self._program is None:
            self._program = _Program(self._tree, self._regex)
        return self._program.search(text)


def _compile(text: str, flags: int = 0) -> re.Pattern[str]:
    with warnings.catch_warnings(action="ignore"):
        return re.compile(text, flags)


def _estimate_effort(parts: Iterable[PatternPart], size: int) -> tuple[int, int]:
    """Return upper bounds for the ways that *parts* match *size* characters, and for the steps."""
    ways = 1
    steps = 1
    for part in parts:
        efforts = [_estimate_effort(choice, size) for choice in part.choices]
        own_ways = sum(choice_ways for choice_ways, _ in efforts) or 1
        own_steps = sum(choice_steps for _, choice_steps in efforts) or 1

        if part.kind is PartKind.REFERENCE:
            own_steps += size
        elif part.kind in REPEATS:
            minimum = part.counts[0]
            maximum = min(part.counts[1], minimum + size + 1)
            if own_ways == 1:
                own_ways = maximum - minimum + 1
                own_steps = own_steps * (maximum + 1)
            else:
                own_ways = 2 * own_ways ** min(maximum, _QUICK_STEPS.bit_length())
                own_steps *= own_ways
        elif part.kind is PartKind.ATOMIC:
            own_ways = 1

        steps = min(steps + ways * own_steps, _QUICK_STEPS + 1)
        ways = min(ways * own_ways, _QUICK_STEPS + 1)
    return ways, steps + ways


class _Program:
    """A pattern compiled into instructions for the memoising matcher.

    An instruction is a regex that must match at the current position, the number of a capture mark
    to set there, or a list of instruction indexes to try next, in order of preference.
    """

    def __init__(self, tree: PatternPart, regex: re.Pattern[str]) -> None:
        self._groups = regex.groups + 1
        self._flags = regex.flags
        self._code: list[re.Pattern[str] | int | list[int]] = [0]
        self._atoms: dict[str, re.Pattern[str]] = {}
        self._work = 0
        self._add([tree])
        self._code.append(1)

    def _add(self, parts: Sequence[PatternPart]) -> None:
        code = self._code
        self._work += 1 + len(parts)
        if self._work > STEPS_MAX // 10:
            raise BadPattern(_TOO_SLOW)
        for part in parts:
            if part.kind is PartKind.GROUP:
                code += [2 * part.group] if part.group else []
                self._add_choice(part.choices)
                code += [2 * part.group + 1] if part.group else []
            elif part.kind in (PartKind.GREEDY, PartKind.LAZY):
                self._add_repeat(part)
            else:
                code.append(self._atom(part))

    def _add_choice(self, choices: Sequence[Sequence[PatternPart]]) -> None:
        if len(choices) == 1:
            self._add(choices[0])
            return
        starts: list[int] = []
        end: list[int] = []
        self._code.append(starts)
        for choice in choices:
            starts.append(len(self._code))
            self._add(choice)
            self._code.append(end)
        end.append(len(self._code))

    def _add_repeat(self, part: PatternPart) -> None:
        code = self._code
        minimum, maximum = part.counts
        (body,) = part.choices
        for _ in range(minimum):
            self._add(body)
        forks: list[list[int]] = []
        for _ in range(1 if maximum == ENDLESS else maximum - minimum):
            forks.append([len(code) + 1])
            code.append(forks[-1])
            self._add(body)
        if maximum == ENDLESS:
            code.append([forks[0][0] - 1])
        for fork in forks:
            fork.insert(1 if part.kind is PartKind.GREEDY else 0, len(code))

    def _atom(self, part: PatternPart) -> re.Pattern[str]:
        """Compile *part*, which must be cheap to match and independent of groups."""
        if part.source not in self._atoms:
            if not _is_plain(part) or _estimate_effort([part], STEPS_MAX)[1] > 1000:
                raise BadPattern(_TOO_SLOW)
            self._atoms[part.source] = _compile(part.source, self._flags)
        return self._atoms[part.source]

    def search(self, text: str) -> tuple[str, ...] | None:
        code = self._code
        tried = set[tuple[int, int]]()
        steps = 0

        for start in range(len(text) + 1):
            stack: list[tuple[int, int, Any]] = [(0, start, None)]
            while stack:
                counter, offset, marks = stack.pop()
                if counter == len(code):
                    return self._captured_groups(text, marks)
                if (steps := steps + 1) > STEPS_MAX:
                    raise BadPattern(_TOO_SLOW)

                if (counter, offset) in tried:
                    continue
                tried.add((counter, offset))

                instruction = code[counter]
                if isinstance(instruction, list):
                    stack += [(target, offset, marks) for target in reversed(instruction)]
                elif isinstance(instruction, int):
                    stack.append((counter + 1, offset, (instruction, offset, marks)))
                elif match := instruction.match(text, offset):
                    stack.append((counter + 1, match.end(), marks))
        return None

    def _captured_groups(self, text: str, marks: Any) -> tuple[str, ...]:
        """Return the groups. *marks* is a linked list of (mark number, offset, earlier marks)."""
        offsets: dict[int, int] = {}
        while marks is not None:
            number, offset, marks = marks
            offsets.setdefault(number, offset)
        return tuple(
            text[offsets.get(2 * n, 0) : offsets.get(2 * n + 1, 0)] for n in range(self._groups)
        )


def _is_plain(part: PatternPart) -> bool:
    """Return whether *part* neither captures nor refers to a group."""
    children = (child for choice in part.choices for child in choice)
    return part.kind is not PartKind.REFERENCE and not part.group and all(map(_is_plain, children))
