"""Read and print sets of resources in constraints.

    RSC...        in sequence
    ( RSC... )    in parallel: sequential=false
    [ RSC... ]    any of them: require-all=false sequential=false
    { RSC... }    with only the options that are written in it

A resource may have the suffix `:ROLE` or `:ACTION`. Where it changes within a sequence, a new set
begins. Options come last inside the brackets.
"""

from typing import Final

from pcsx.cib.editable import Element
from pcsx.shell.crm.cursor import Cursor
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible
from pcsx.shell.crm.lexer import pair

_IMPLIED_OPTIONS: Final = {
    "(": {"sequential": "false"},
    "[": {"require-all": "false", "sequential": "false"},
    "{": {},
}
_CLOSING: Final = {"(": ")", "[": "]", "{": "}"}
_OPTIONS: Final = (
    "sequential",
    "require-all",
    "role",
    "action",
    "score",
    "kind",
    "ordering",
    "$id",
)


def split_brackets(cursor: Cursor) -> None:
    """Split brackets from the words that they touch."""
    words: list[str] = list(cursor.words[: cursor.position])
    for word in cursor.words[cursor.position :]:
        tail: list[str] = []
        while len(word) > 1 and word[0] in "([{" and "=" not in word:
            words.append(word[0])
            word = word[1:]
        while len(word) > 1 and word[-1] in ")]}":
            tail.insert(0, word[-1])
            word = word[:-1]
        words += [word, *tail]
    cursor.words = tuple(words)


def read_sets(cursor: Cursor, suffix: str, *, until: str = "") -> list[Element]:
    """Return the sets up to the first option, or up to the bracket *until*.

    *suffix* says what `RSC:SUFFIX` means in this constraint: `role` or `action`.
    """
    sets: list[Element] = []
    current_set: Element | None = None
    while not cursor.is_at_end and cursor.peek() != until and not cursor.is_option():
        if cursor.peek() in _IMPLIED_OPTIONS:
            sets.append(_read_bracket(cursor, suffix))
            current_set = None
            continue
        if cursor.peek() in _CLOSING.values():
            cursor.fail("unmatched closing bracket")

        name, value = read_member(cursor, suffix)
        if current_set is None or current_set.get(suffix) != value:
            current_set = Element("resource_set", {suffix: value} if value else {})
            sets.append(current_set)
        current_set.add("resource_ref", id=name)
    return sets


def _read_bracket(cursor: Cursor, suffix: str) -> Element:
    bracket = cursor.take()
    element = Element("resource_set", dict(_IMPLIED_OPTIONS[bracket]))
    suffix_values: set[str] = set()
    while not cursor.is_at_end and cursor.peek() != _CLOSING[bracket]:
        if cursor.peek() in _IMPLIED_OPTIONS:
            cursor.fail("a set cannot contain a set")
        if cursor.is_option():
            _read_option(cursor, element, bracket)
            continue
        name, value = read_member(cursor, suffix)
        suffix_values.add(value)
        element.add("resource_ref", id=name)

    if not cursor.accept(_CLOSING[bracket]):
        cursor.fail(f"expected {_CLOSING[bracket]}", at_end=True)
    if not element.children:
        cursor.back()
        cursor.fail("a set needs at least one member")
    if len(suffix_values) > 1:
        cursor.back()
        cursor.fail(f"all members of a set must have the same {suffix}")

    if value := next(iter(suffix_values)):
        element.attributes[suffix] = value
    return element


def read_options(cursor: Cursor, element: Element) -> None:
    """Read the options after the last set, inside the outer bracket."""
    while not cursor.is_at_end and cursor.is_option():
        _read_option(cursor, element, "{")


def _read_option(cursor: Cursor, element: Element, bracket: str) -> None:
    option = cursor.take_option()
    assert option is not None
    name, value = option
    if name not in _OPTIONS:
        cursor.back()
        cursor.fail(f"{name} is not a valid set option")
    name = name.lstrip("$")
    if bracket != "{" and name in ("sequential", "require-all") and value == "true":
        element.attributes.pop(name, None)  # this is the default
    else:
        element.attributes[name] = value


def read_member(cursor: Cursor, suffix: str) -> tuple[str, str]:
    """Return the id of a resource and its role or action, which may be an empty string."""
    word = cursor.take("a resource")
    name, colon, value = word.partition(":")
    value = value.lower() if suffix == "action" else value

    if not name or (colon and not value):
        cursor.back()
        cursor.fail("expected a resource")
    if colon and suffix == "action" and value not in ACTIONS:
        cursor.back()
        cursor.fail(f"{value} is not a valid action: expected {', '.join(ACTIONS)}")
    if colon and suffix == "role" and value.capitalize() not in ROLES:
        cursor.back()
        cursor.fail(f"{value} is not a valid role: expected {', '.join(ROLES)}")
    return name, value.capitalize() if suffix == "role" else value


ACTIONS: Final = ("start", "stop", "promote", "demote")
ROLES: Final = ("Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave")


# --- printing ----------------------------------------------------------------------------------


def format_sets(formatter: CrmFormatter, sets: list[Element], suffix: str) -> str:
    """Return the text of *sets*."""
    return " ".join(_format_set(formatter, element, suffix) for element in sets)


def _format_set(formatter: CrmFormatter, element: Element, suffix: str) -> str:
    if "id-ref" in element.attributes or not element.children:
        raise Inexpressible

    options = {n: v for n, v in element.attributes.items() if n not in ("id", suffix)}
    value = element.get(suffix)
    tail = f":{value}" if value else ""
    names = [f"{child.id}{tail}" for child in element.children if child.tag == "resource_ref"]
    if len(names) != len(element.children):
        raise Inexpressible

    if formatter.is_explicit(element):
        words = [*names, *(pair(n, v) for n, v in options.items()), pair("$id", element.id)]
        return f"{{ {' '.join(words)} }}"
    if not options:
        return " ".join(names)
    for bracket in "([":
        if options == _IMPLIED_OPTIONS[bracket]:
            return " ".join([bracket, *names, _CLOSING[bracket]])
    if options == {"require-all": "false"}:
        return " ".join(["[", *names, "sequential=true", "]"])
    words = [*names, *(pair(n, v) for n, v in options.items())]
    return f"{{ {' '.join(words)} }}"
