"""Read and print sets of name-value pairs (nvpairs), such as parameters and meta attributes.

    set := [$id=ID] [SCORE:] [rule...] nv... | $id-ref=ID
    nv  := name=value | name | $ID:name=value | $name=value | @ID[:name]

`$id-ref` refers to a set, or to an object whose set of the same kind is used.
"""

from collections.abc import Collection
from typing import Final

from pcsx.cib.editable import Element
from pcsx.shell.crm.cursor import Cursor, normalize_score, short_score
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible
from pcsx.shell.crm.lexer import pair, quote
from pcsx.shell.crm.rules import format_rule, read_rule

SET_TAGS: Final = {
    "params": "instance_attributes",
    "meta": "meta_attributes",
    "utilization": "utilization",
    "attributes": "instance_attributes",
    "op_params": "instance_attributes",
    "op_meta": "meta_attributes",
}
"""The keywords that begin a set, and their elements."""


def read_set(cursor: Cursor, tag: str, stop: Collection[str]) -> Element:
    """Return the set that follows; a word in *stop* ends it."""
    element = Element(tag)
    if cursor.peek().lower().startswith("$id-ref="):
        element.attributes["id-ref"] = cursor.take().partition("=")[2]
        return element

    if cursor.peek().lower().startswith("$id="):
        element.attributes["id"] = cursor.take().partition("=")[2]
    word = cursor.peek()
    if word.endswith(":") and (score := normalize_score(word[:-1])) is not None:
        cursor.take()
        element.attributes["score"] = score

    while cursor.keyword() == "rule":
        cursor.take()
        element.children.append(read_rule(cursor))
    while not cursor.is_at_end and cursor.keyword() not in stop and not is_bracket(cursor.peek()):
        element.children.append(read_pair(cursor))
    return element


def is_bracket(word: str) -> bool:
    """Return whether *word* is a bracket; no name begins with one."""
    return word in ("(", ")", "[", "]", "{", "}")


def read_pair(cursor: Cursor) -> Element:
    """Return the next name and value."""
    word = cursor.take("name=value")
    if word.startswith("@") and len(word) > 1:
        reference, _, name = word[1:].partition(":")
        return Element("nvpair", {"id-ref": reference} | ({"name": name} if name else {}))

    name, equals, value = word.partition("=")
    attributes: dict[str, str] = {}
    if name.startswith("$") and len(name) > 1:
        pair_id, colon, rest = name[1:].partition(":")
        attributes["id"] = pair_id
        name = rest if colon else pair_id
    if not name or any(char in name for char in "\"'<> \t"):
        cursor.back()
        cursor.fail(f"expected name=value, not {word!r}")

    attributes["name"] = name
    if equals:
        attributes["value"] = value
    elif name in ("rule", "and", "or"):
        cursor.back()
        cursor.fail(f"{name} is not expected here")
    return Element("nvpair", attributes)


def format_set(formatter: CrmFormatter, word: str, element: Element) -> str:
    """Return the text of a set; it begins with the keyword *word*, unless that is empty."""
    words = [word] if word else []
    if "id-ref" in element.attributes:
        formatter.allow_attributes(element, ("id-ref",))
        if element.children:
            raise Inexpressible
        return " ".join([*words, pair("$id-ref", element.get("id-ref"))])
    contents = [*formatter.id_word(element), *format_contents(formatter, element)]
    # As in pcs, a set remains when its last value is removed.
    return " ".join([*words, *contents]) if contents or not formatter.is_brief else ""


def format_contents(formatter: CrmFormatter, element: Element) -> list[str]:
    """Return the words of a set without its keyword and id: score, rules, pairs."""
    formatter.allow_attributes(element, ("id", "score"))
    words = []
    if "score" in element.attributes:
        words.append(f"{short_score(element.get('score'))}:")
    for child in element.children:
        if child.tag == "rule":
            words.append(format_rule(formatter, child))
        elif child.tag == "nvpair":
            words.append(format_pair(formatter, child))
        else:
            raise Inexpressible
    return words


def format_pair(formatter: CrmFormatter, element: Element) -> str:
    """Return the text of one name and value."""
    name = element.get("name")
    if reference := element.get("id-ref"):
        formatter.allow_attributes(element, ("id-ref", "name"))
        return f"@{reference}:{name}" if name else f"@{reference}"

    formatter.allow_attributes(element, ("id", "name", "value"))
    if not name or quote(name).strip('"').replace("#", "") != name.replace("#", "") or "=" in name:
        raise Inexpressible

    prefix = ""
    if formatter.is_explicit(element):
        prefix = "$" if element.id == name else f"${element.id}:"
    if "value" not in element.attributes:
        return f"{prefix}{name}"
    return f"{prefix}{formatter.value(name, element.get('value'))}"


def format_description(element: Element) -> list[str]:
    """Return the word for the description of *element*, if it has one."""
    if "description" not in element.attributes:
        return []
    return [pair("description", element.get("description"))]
