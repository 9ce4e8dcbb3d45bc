"""Parse usage lines as grammars, to find what each argument is and what may come next.

Every command has a usage line, such as `ID [NODE] [lifetime=DURATION]`. This module compiles it to
a nondeterministic finite automaton, so that help, completion, the synopsis below the prompt and
error highlighting all come from one text. Lower-case words are keywords, CAPITALS are placeholders,
brackets mean optional, `|` separates alternatives, and `...` means repeated.
"""

import re
from collections.abc import Sequence
from dataclasses import field
from functools import lru_cache
from typing import Final

from pcsx.common.lean import dataclass

_PLACEHOLDER: Final = re.compile(r"[A-Z][A-Z0-9-]*")
_PREFIXED_PLACEHOLDER: Final = re.compile(r"([a-z]+:)([A-Z][A-Z0-9-]*)")
_OPEN_ENDED: Final = ("EXPRESSION", "RULE")
"""Placeholders that take all remaining words, because rules have a language of their own."""
_PAIR: Final = re.compile(r"(?P<name>[^=\[]+)(?P<open>\[?)=(?P<value>.*)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class UsageItem:
    """One word of a usage line.

    *literal* is a keyword, or the name of a `name=value` pair. *placeholder* stands for a value. A
    pair has both; if its name is a placeholder too, as in `META=VALUE`, that is in
    *name_placeholder*.
    """

    text: str
    literal: str = ""
    placeholder: str = ""
    name_placeholder: str = ""
    is_pair: bool = False
    prefix_text: str = ""
    """A fixed prefix of the word, such as `role:`."""

    def fits(self, word: str) -> int:
        """Return how well *word* fits: 0 not at all, 1 as any word would, 2 exactly."""
        if self.prefix_text:
            return 2 if word.startswith(self.prefix_text) else 0
        if not self.is_pair:
            if self.literal:
                return 2 if word == self.literal else 0
            if self.text.endswith(":"):
                return 2 if word.endswith(":") else 0
            return 1
        name, equals, _ = word.partition("=")
        if self.literal:
            return 2 if equals and name == self.literal else 0
        return 1 if equals and name else 0


@dataclass(frozen=True, slots=True)
class Reading:
    """The result of matching arguments against a usage line.

    *items_by_word* has the items that fit each word; a word without any is unexpected. *expected*
    are the items that may come next, and *is_complete* means that no argument is missing.
    """

    items_by_word: tuple[tuple[UsageItem, ...], ...]
    expected: tuple[UsageItem, ...]
    is_complete: bool

    @property
    def section(self) -> str:
        """Return the last keyword, such as `meta` or `op`, or an empty string."""
        for items in reversed(self.items_by_word):
            for item in items:
                if item.literal and not item.is_pair:
                    return item.literal
        return ""


@dataclass(slots=True)
class Grammar:
    """The automaton of one usage line. `_steps` consume a word, `_jumps` are epsilon moves."""

    usage: str
    _steps: list[list[tuple[UsageItem, int]]] = field(default_factory=list)
    _jumps: list[list[int]] = field(default_factory=list)
    _start: int = 0
    _end: int = 0

    def read(self, words: Sequence[str]) -> Reading:
        """Return what each of *words* is; unexpected words are skipped."""
        states = self._closure({self._start})
        items_by_word: list[tuple[UsageItem, ...]] = []
        for word in words:
            fits = [
                (item, target, item.fits(word))
                for state in sorted(states)
                for item, target in self._steps[state]
            ]
            best = max((fit for _, _, fit in fits), default=0)
            chosen = [(item, target) for item, target, fit in fits if fit == best and best]
            items_by_word.append(tuple(dict.fromkeys(item for item, _ in chosen)))
            if chosen:
                states = self._closure({target for _, target in chosen})
        expected = dict.fromkeys(item for state in sorted(states) for item, _ in self._steps[state])
        return Reading(tuple(items_by_word), tuple(expected), self._end in states)

    def _closure(self, states: set[int]) -> set[int]:
        reachable = set(states)
        todo = list(states)
        while todo:
            for target in self._jumps[todo.pop()]:
                if target not in reachable:
                    reachable.add(target)
                    todo.append(target)
        return reachable

    def _add_state(self) -> int:
        self._steps.append([])
        self._jumps.append([])
        return len(self._steps) - 1


@lru_cache(maxsize=512)
def grammar(usage: str) -> Grammar:
    """Return the grammar of *usage*."""
    automaton = Grammar(usage)
    automaton._start = automaton._add_state()
    automaton._end = _Builder(automaton, tokens(usage)).parse_choice(automaton._start)
    return automaton


def argument_error(usage: str, words: Sequence[str]) -> str:
    """Return which argument among *words* is missing or unexpected, or an empty string.

    If *usage* has `NAME=VALUE` arguments, the command itself checks such words. A `--` in *usage*
    only ends the options, and is not among *words*.
    """
    reading = grammar(usage.replace(" -- ", " ")).read(words)
    for word, items in zip(words, reading.items_by_word, strict=True):
        is_checked_by_command = "=" in word and "=" in usage
        if not items and not is_checked_by_command:
            is_name = "NAME=" in usage and word[:1].isalpha() and "=" not in word
            return (
                f"missing value of '{word}' option" if is_name else f"unexpected argument '{word}'"
            )
    if reading.is_complete or not all(reading.items_by_word):
        return ""
    wanted = [
        item.placeholder or f"'{item.literal}'" for item in reading.expected if not item.is_pair
    ]
    wanted = wanted or [item.text for item in reading.expected]
    return f"missing argument {' or '.join(dict.fromkeys(wanted))}"


def required_usage(usage: str) -> str:
    """Return *usage* without its optional parts."""
    kept = ""
    depth = 0
    before = " "
    for char in usage:
        # A bracket inside a word, as in `NAME[=VALUE]`, does not begin an optional part.
        if char == "[" and (depth > 0 or before in " ("):
            depth += 1
        if depth == 0:
            kept += char
        elif char == "]":
            depth -= 1
        before = char
    return " ".join(word for word in kept.split() if word != "...")


def tokens(usage: str) -> list[str]:
    """Return the words, brackets and signs of *usage*; a bracket in a word is part of it."""
    result: list[str] = []
    position = 0
    while position < len(usage):
        char = usage[position]
        if char.isspace():
            position += 1
        elif char in "[(])|":
            result.append(char)
            position += 1
        elif usage.startswith("...", position):
            result.append("...")
            position += 3
        else:
            end = _end_of_word(usage, position)
            result.append(usage[position:end])
            position = end
    return result


def _end_of_word(usage: str, position: int) -> int:
    depth = 0
    while position < len(usage):
        char = usage[position]
        if not depth and (char.isspace() or char in "]()" or usage.startswith("...", position)):
            break
        if char == "[":
            depth += 1
        elif char == "]":
            depth -= 1
        position += 1
    return position


class _Builder:
    """Builds a grammar by recursive descent. Each parse method maps a start to an end state."""

    def __init__(self, automaton: Grammar, tokens: list[str]) -> None:
        self.automaton = automaton
        self.tokens = tokens
        self.position = 0

    def peek(self) -> str:
        return self.tokens[self.position] if self.position < len(self.tokens) else ""

    def parse_choice(self, start: int) -> int:
        """Read alternatives, separated by `|`, up to a closing bracket."""
        end = self.automaton._add_state()
        while True:
            self.automaton._jumps[self.parse_sequence(start)].append(end)
            if self.peek() != "|":
                return end
            self.position += 1

    def parse_sequence(self, state: int) -> int:
        """Parse a sequence. Adjacent optional parts that begin with a keyword can be swapped."""
        # Each such part jumps back to the state before the first, so any of them can follow it.
        loop_start: int | None = None
        while self.peek() not in ("", "|", "]", ")"):
            is_swappable = self.peek() == "[" and self.tokens[self.position + 1][0].islower()
            if not is_swappable:
                loop_start = None
            elif loop_start is None:
                loop_start = self.automaton._add_state()
                self.automaton._jumps[state].append(loop_start)
                state = loop_start

            state = self.parse_item(state)
            if loop_start is not None:
                self.automaton._jumps[state].append(loop_start)
        return state

    def parse_item(self, before: int) -> int:
        """Read one item, which repeats if `...` follows."""
        token = self.peek()
        self.position += 1
        start = self.automaton._add_state()
        self.automaton._jumps[before].append(start)

        if token in ("[", "("):
            end = self.parse_choice(start)
            self.position += 1
            if token == "[":
                self.automaton._jumps[start].append(end)
        elif token == "...":
            end = start
            self.automaton._steps[start].append((UsageItem("...", placeholder="WORD"), start))
        else:
            end = self.automaton._add_state()
            for item in items_of(token):
                self.automaton._steps[start].append((item, end))
                if item.placeholder in _OPEN_ENDED:
                    self.automaton._steps[end].append((item, end))

        if self.peek() == "...":
            self.position += 1
            self.automaton._jumps[end].append(start)
        return end


def items_of(token: str) -> list[UsageItem]:
    """Return the items of one word of a usage line: one for each alternative that `|` separates."""
    prefixed = _PREFIXED_PLACEHOLDER.match(token)
    if prefixed is not None:
        return [UsageItem(token, placeholder=prefixed[2], prefix_text=prefixed[1])]

    pair = _PAIR.fullmatch(token)
    if pair is not None and pair["open"]:  # the value is optional, as in `name[=VALUE]`
        name = pair["name"]
        if not _PLACEHOLDER.fullmatch(name):
            return [UsageItem(token, literal=name)]
        return [UsageItem(token, placeholder=name)]
    if pair is not None:
        name = pair["name"]
        value = pair["value"].strip("[]")
        if _PLACEHOLDER.fullmatch(name):
            return [UsageItem(token, placeholder=value, name_placeholder=name, is_pair=True)]
        return [UsageItem(token, literal=name, placeholder=value, is_pair=True)]

    words = [token] if "[" in token else token.split("|")
    items = []
    for word in words:
        placeholder = _PLACEHOLDER.match(word)
        if placeholder is not None:
            items.append(UsageItem(word, placeholder=placeholder[0]))
        elif word:
            items.append(UsageItem(word, literal=word))
    return items
