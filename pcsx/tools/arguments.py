"""Parse the command line of a tool the way Pacemaker does.

An option table is a string with one word per option, which lists its names: `name|other|x`. A final
`=` means that the option takes a value, `+` that it takes a non-empty value, and `?` that it takes
a value only if the next argument is not an option.
"""

from collections.abc import Iterable, Mapping
from functools import cache
from typing import Final, NamedTuple

from pcsx.tools.exits import ToolError

WORDS_MAX: Final = 4096
"""Maximum number of arguments of a call."""
_COMBINED_MAX: Final = 32
"""Maximum number of short options combined in one argument, as in `-qG`."""


class ToolOption(NamedTuple):
    """All names of an option, and its suffix in the table (`=`, `+`, `?` or none)."""

    names: tuple[str, ...]
    kind: str


class Arguments(dict[str, str]):
    """The last value of each option given, by its first name; "" for an option without a value."""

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
        return [value for option, value in self.pairs if option == name]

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

    options = options_of(table)
    pairs: list[tuple[str, str]] = []
    others: list[str] = []
    queue = list(reversed(words))
    combined = 0

    while queue and (word := queue.pop()) != "--":
        if not word.startswith("-") or word == "-":
            others.append(word)
            continue

        is_long = word.startswith("--")
        if is_long:
            name, attached, value = word[2:].partition("=")
        else:
            name = word[1]
            attached = value = word[2:]
        names, kind = options.get(name) or _expand_abbreviation(
            word, name, options if prefixes else {}
        )

        if not kind and attached and not is_long:
            # The rest of the word is another short option, as in `-Qq`.
            combined += 1
            if combined > _COMBINED_MAX:
                raise ToolError(f"more than {_COMBINED_MAX} short options in one argument")
            queue.append(f"-{value}")
        elif kind in ("=", "+") and not attached:
            if not queue:
                raise ToolError(f"{word} requires a value")
            value = queue.pop()
        elif kind == "?" and not attached and queue and not queue[-1].startswith("-"):
            value = queue.pop()

        if kind == "+" and not value:
            raise ToolError(f"the value of {word} is empty")
        pairs.append((names[0], value if kind else ""))

    return Arguments(pairs, (*others, *reversed(queue)))


def _expand_abbreviation(word: str, name: str, known: Mapping[str, ToolOption]) -> ToolOption:
    """Return the only option with a long name that begins with *name*."""
    candidates = {
        known[long_name]
        for long_name in known
        if word.startswith("--") and long_name.startswith(name)
    }
    if len(candidates) == 1:
        return candidates.pop()
    raise ToolError(f"{'ambiguous' if candidates else 'unknown'} option {word}")
