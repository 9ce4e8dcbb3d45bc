"""Split arguments into `name=value` pairs and keyword sections, and report errors in them.

The messages are those that callers of `pcs` look for.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from pcsx.errors import Finding, PcsxError, Refused


def wrong_words(text: str, *, hint: str = "") -> PcsxError:
    """Return the error for a command line that pcs would refuse too; its exit status is 1."""
    return Refused([Finding.error("usage", "command line", text, hint=hint)])


def pairs(words: Iterable[str]) -> dict[str, str]:
    """Return the `name=value` words as a mapping; raise for any other word or a second value."""
    found: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals:
            raise wrong_words(f"missing value of '{word}' option")
        if not name:
            raise wrong_words(f"missing key in '{word}' option")
        if found.get(name, value) != value:
            raise wrong_words(
                f"duplicate option '{name}' with different values '{found[name]}' and '{value}'"
            )
        found[name] = value
    return found


def filled(words: Iterable[str]) -> dict[str, str]:
    """Return the `name=value` words as a mapping; raise also if a value is empty."""
    found = pairs(words)
    if empty := next((name for name, value in found.items() if not value), ""):
        raise wrong_words(f"value of '{empty}' option is empty")
    return found


def leading_and_pairs(words: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Return the words before the first `name=value`, and the pairs from there on."""
    index = next((n for n, word in enumerate(words) if "=" in word), len(words))
    return list(words[:index]), pairs(words[index:])


def sections(
    words: Sequence[str], keywords: Iterable[str], *, once: Iterable[str] = ()
) -> dict[str, list[list[str]]]:
    """Return the words after each keyword, one list for each time it occurs.

    The key "" has the words before any keyword. All words of a keyword in *once* are in one list.
    """
    wanted = set(keywords)
    joined = set(once)
    found: dict[str, list[list[str]]] = {"": [[]]}
    current = found[""][0]
    for word in words:
        if word in wanted:
            lists = found.setdefault(word, [])
            if word not in joined or not lists:
                lists.append([])
            current = lists[-1]
        else:
            current.append(word)
    return found


def flat(lists: Sequence[Sequence[str]] | None) -> list[str]:
    """Return the words of all *lists*."""
    return [word for words in lists or () for word in words]


def operations(words: Sequence[str]) -> list[dict[str, str]]:
    """Return the operations after `op`, each a name followed by its options."""
    found: list[tuple[str, list[str]]] = []
    for word in words:
        if found and word[:1].isdigit() and "=" not in word:
            name = found[-1][0]
            option = "interval" if name == "monitor" else "timeout"
            hint = f"Write: op {name} {option}={word}"
            raise wrong_words(f"'{word}' needs the name of its option", hint=hint)
        if "=" not in word:
            found.append((word, []))
        elif not found:
            raise wrong_words("When using 'op' you must specify an operation name after 'op'")
        else:
            found[-1][1].append(word)
    made = [{"name": name, **pairs(options)} for name, options in found]
    if any(operation.get("interval") == "" for operation in made):
        raise wrong_words("'' is not a valid interval value, use time interval (e.g. 1, 2s, 3m)")
    return made


def misused(usage: str) -> PcsxError:
    """Return the error for arguments that do not fit together; its hint is the usage line."""
    return wrong_words("invalid arguments", hint=f"Usage: {usage}")


def listed(values: Iterable[str]) -> str:
    """Return the values in quotes with commas, for a message."""
    return ", ".join(f"'{value}'" for value in values)
