"""Parse `name=value` arguments and keyword sections, such as `op monitor interval=10s`.

The error messages match those of `pcs`, because scripts search for them.
"""

from collections.abc import Iterable, Sequence

from pcsx.errors import Finding, PcsxError, Refused


def wrong_words(text: str, *, hint: str = "") -> PcsxError:
    """Return the error for an invalid command line. Its exit status is 1, as in pcs."""
    return Refused([Finding.error("usage", "command line", text, hint=hint)])


def pairs(words: Iterable[str]) -> dict[str, str]:
    """Return the `name=value` words as a mapping; raise for any other word or a second value."""
    values: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals:
            raise wrong_words(f"missing value of '{word}' option")
        if not name:
            raise wrong_words(f"missing key in '{word}' option")
        if values.get(name, value) != value:
            raise wrong_words(
                f"duplicate option '{name}' with different values '{values[name]}' and '{value}'"
            )
        values[name] = value
    return values


def filled(words: Iterable[str]) -> dict[str, str]:
    """Return the `name=value` words as a mapping; raise also if a value is empty."""
    values = pairs(words)
    if empty := next((name for name, value in values.items() if not value), ""):
        raise wrong_words(f"value of '{empty}' option is empty")
    return values


def leading_and_pairs(words: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Return the words before the first `name=value`, and the pairs from there on."""
    index = next((n for n, word in enumerate(words) if "=" in word), len(words))
    return list(words[:index]), pairs(words[index:])


def sections(
    words: Sequence[str], keywords: Iterable[str], *, once: Iterable[str] = ()
) -> dict[str, list[list[str]]]:
    """Group *words* by the keyword that precedes them, with one list per occurrence.

    The key "" holds the words before the first keyword. For a keyword in *once*, all occurrences
    share one list.
    """
    keyword_set = set(keywords)
    merged_keywords = set(once)
    by_keyword: dict[str, list[list[str]]] = {"": [[]]}
    current = by_keyword[""][0]
    for word in words:
        if word in keyword_set:
            lists = by_keyword.setdefault(word, [])
            if word not in merged_keywords or not lists:
                lists.append([])
            current = lists[-1]
        else:
            current.append(word)
    return by_keyword


def flat(lists: Sequence[Sequence[str]] | None) -> list[str]:
    """Flatten *lists* into one list of words."""
    return [word for words in lists or () for word in words]


def operations(words: Sequence[str]) -> list[dict[str, str]]:
    """Return the operations after `op`, each a name followed by its options."""
    groups: list[tuple[str, list[str]]] = []
    for word in words:
        if groups and word[:1].isdigit() and "=" not in word:
            name = groups[-1][0]
            option = "interval" if name == "monitor" else "timeout"
            hint = f"Write: op {name} {option}={word}"
            raise wrong_words(f"'{word}' is missing an option name", hint=hint)
        if "=" not in word:
            groups.append((word, []))
        elif not groups:
            raise wrong_words("When using 'op' you must specify an operation name after 'op'")
        else:
            groups[-1][1].append(word)

    parsed = [{"name": name, **pairs(options)} for name, options in groups]
    if any(operation.get("interval") == "" for operation in parsed):
        raise wrong_words("'' is not a valid interval value, use time interval (e.g. 1, 2s, 3m)")
    return parsed


def misused(usage: str) -> PcsxError:
    """Return the error for arguments that do not fit together; its hint is the usage line."""
    return wrong_words("invalid arguments", hint=f"Usage: {usage}")


def listed(values: Iterable[str]) -> str:
    """Return the values quoted and separated by commas, for a message."""
    return ", ".join(f"'{value}'" for value in values)
