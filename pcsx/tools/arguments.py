"""The arguments of a tool, read as Pacemaker reads them.

A table has a word for each option, such as `name|other|x`. With `=` at its end the option takes a
value, with `+` one that is not empty, with `?` one only if the next argument is not an option.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cache
from typing import Final, NamedTuple

from pcsx.tools.exits import ToolError

WORDS_MAX: Final = 4096
"""Most arguments of a call."""
_TOGETHER_MAX: Final = 32
"""Most short options that are written together, as in `-qG`."""


class ToolOption(NamedTuple):
    """All names of an option, and the sign for its value."""

    names: tuple[str, ...]
    kind: str


class Arguments(dict[str, str]):
    """The last value of each given option, by its first name; empty for one without a value."""

    def __init__(self, pairs: Iterable[tuple[str, str]] = (), others: Iterable[str] = ()) -> None:
        self.pairs = tuple(pairs)
        """All options in the order in which they were given."""
        self.others = tuple(others)
        """The arguments that are not options."""
        super().__init__(self.pairs)

    def last(self, names: Iterable[str]) -> str:
        """Return the one of *names* that was given last, or an empty string."""
        wanted = set(names)
        return next((name for name, _ in reversed(self.pairs) if name in wanted), "")

    def all_of(self, name: str) -> list[str]:
        """Return all values of a repeated option."""
        return [value for given, value in self.pairs if given == name]

    def required(self, name: str) -> str:
        """Return the value of an option that must be given."""
        if name not in self:
            raise ToolError(f"missing option --{name}")
        return self[name]

    def refuse_others(self) -> None:
        """Raise `ToolError` if an argument is neither an option nor empty."""
        for word in filter(None, self.others):
            raise ToolError(f"unexpected argument '{word}'")

    def words(self, changes: Mapping[str, str | None]) -> tuple[str, ...]:
        """Return the command line with *changes* of options; None removes one."""
        pairs = [pair for pair in self.pairs if pair[0] not in changes]
        pairs += [(name, value) for name, value in changes.items() if value is not None]
        return (*(f"--{name}={value}" for name, value in pairs), "--", *self.others)


@cache
def options_of(table: str) -> dict[str, ToolOption]:
    """Return the options of *table* by each of their names. A later one overrides a name."""
    known: dict[str, ToolOption] = {}
    for entry in table.split():
        names = entry.rstrip("=+").removesuffix("?") if entry[-2:] != "|?" else entry
        option = ToolOption(tuple(names.split("|")), entry[len(names) :])
        known |= dict.fromkeys(option.names, option)
    return known


def parsed(words: tuple[str, ...], table: str, *, prefixes: bool = False) -> Arguments:
    """Return the arguments in *words*. With *prefixes*, long options may be abbreviated."""
    if len(words) > WORDS_MAX:
        raise ToolError(f"more than {WORDS_MAX} arguments")
    known = options_of(table)
    pairs: list[tuple[str, str]] = []
    others: list[str] = []
    queue, together = list(reversed(words)), 0
    while queue and (word := queue.pop()) != "--":
        if not word.startswith("-") or word == "-":
            others.append(word)
            continue
        is_long = word.startswith("--")
        name, attached, value = word[2:].partition("=") if is_long else (word[1], *[word[2:]] * 2)
        names, kind = known.get(name) or _abbreviated(word, name, known if prefixes else {})
        if not kind and attached and not is_long:
            if (together := together + 1) > _TOGETHER_MAX:
                raise ToolError(f"more than {_TOGETHER_MAX} short options in one argument")
            queue.append(f"-{value}")
        elif kind in ("=", "+") and not attached:
            if not queue:
                raise ToolError(f"{word} needs a value")
            value = queue.pop()
        elif kind == "?" and not attached and queue and not queue[-1].startswith("-"):
            value = queue.pop()
        if kind == "+" and not value:
            raise ToolError(f"the value of {word} is empty")
        pairs.append((names[0], value if kind else ""))
    return Arguments(pairs, (*others, *reversed(queue)))


def _abbreviated(word: str, name: str, known: Mapping[str, ToolOption]) -> ToolOption:
    """Return the only option with a long name that begins with *name*."""
    found = {known[each] for each in known if word.startswith("--") and each.startswith(name)}
    if len(found) == 1:
        return found.pop()
    raise ToolError(f"{'ambiguous' if found else 'unknown'} option {word}")
