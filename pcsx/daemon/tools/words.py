"""The command line of a tool: options with and without values."""

from __future__ import annotations

from typing import Final

from pcsx.daemon.tools.port import Wrong

Options = dict[str, str]
WORDS_MAX: Final = 4096
"""Most arguments of a call."""
_TOGETHER_MAX: Final = 32
"""Most short options that are written together, as in `-qG`."""


def parsed(words: tuple[str, ...], table: str) -> tuple[Options, list[str]]:
    """Return the options in *words*, by their first long name, and the other arguments.

    *table* has a word for each option, such as `name|other|x`. With `=` at its end the option takes
    a value, with `+` one that is not empty, with `?` only if the next argument is not an option.
    """
    known: dict[str, tuple[str, str]] = {}
    for entry in table.split():
        kind = entry[-1] if entry[-1] in "=?+" else ""
        names = entry.rstrip("=?+").split("|")
        known |= dict.fromkeys(names, (names[0], kind))
    found: Options = {}
    left: list[str] = []
    if len(words) > WORDS_MAX:
        raise Wrong(f"more than {WORDS_MAX} arguments")
    queue, together = list(words), 0
    while queue:
        word = queue.pop(0)
        if not word.startswith("-") or word == "-":
            left.append(word)
            continue
        if word.startswith("--"):
            name, equals, value = word[2:].partition("=")
        else:
            name, value = word[1], word[2:]
            equals = "=" if value else ""
        if name not in known:
            raise Wrong(f"unknown option {word}")
        option, kind = known[name]
        if not kind and equals and not word.startswith("--"):
            if (together := together + 1) > _TOGETHER_MAX:
                raise Wrong(f"more than {_TOGETHER_MAX} short options in one argument")
            queue.insert(0, f"-{value}")  # several short options in one word
        elif kind in ("=", "+") and not equals:
            if not queue:
                raise Wrong(f"{word} needs a value")
            value = queue.pop(0)
        elif kind == "?" and not equals and queue and not queue[0].startswith("-"):
            value = queue.pop(0)
        if kind == "+" and not value:
            raise Wrong(f"the value of {word} is empty")
        found[option] = value if kind else "1"
    return found, left
