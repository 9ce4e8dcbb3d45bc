"""Read and print the four kinds of constraint.

location ID (RSC | /REGEX/ | { RSC... } | TAG) [role=R] [resource-discovery=D]
    (SCORE: NODE | rule...)
colocation ID SCORE: RSC[:ROLE] RSC[:ROLE] [node-attribute=A]    or sets
order ID [KIND:|SCORE:] RSC[:ACTION] RSC[:ACTION] [symmetrical=B]    or sets
rsc_ticket ID TICKET: RSC[:ROLE]... [loss-policy=P]
"""

from typing import Final

from pcsx.cib.editable import Element
from pcsx.shell.crm.cursor import Cursor, normalize_score, short_score
from pcsx.shell.crm.definition import Definition, FindAgent
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible, join_clauses
from pcsx.shell.crm.lexer import pair, quote
from pcsx.shell.crm.rsets import format_sets, read_member, read_options, read_sets, split_brackets
from pcsx.shell.crm.rules import format_rule, read_rule

_LOCATION_OPTIONS: Final = ("role", "resource-discovery", "$role", "symmetrical", "influence")
_ORDER_KINDS: Final = {"mandatory": "Mandatory", "optional": "Optional", "serialize": "Serialize"}
_RESOURCE_ATTRIBUTES: Final = {
    "rsc_colocation": (("rsc", "rsc-role"), ("with-rsc", "with-rsc-role")),
    "rsc_order": (("first", "first-action"), ("then", "then-action")),
    "rsc_ticket": (("rsc", "rsc-role"),),
}
_SUFFIX_MEANING: Final = {"rsc_colocation": "role", "rsc_order": "action", "rsc_ticket": "role"}
_OPTIONS: Final = {
    "rsc_colocation": ("node-attribute", "influence"),
    "rsc_order": ("symmetrical", "require-all"),
    "rsc_ticket": ("loss-policy",),
}


_AS_SETS: Final = "_rsc_set_"
"""A keyword that forces a resource set where two names would mean a plain constraint."""


def _finish_definition(element: Element, cursor: Cursor) -> Definition:
    cursor.expect_end()
    return Definition(element, "constraints", cursor.line_number)


def read_location(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the location constraint that the line defines."""
    cursor.take()
    element = Element("rsc_location", {"id": cursor.take_id()})
    _read_location_subject(cursor, element)
    _read_location_options(cursor, element)
    if cursor.keyword() == "rule":
        while cursor.accept("rule"):
            element.children.append(read_rule(cursor))
        return _finish_definition(element, cursor)
    element.attributes["score"] = _read_score(cursor)
    element.attributes["node"] = cursor.take("a node")
    _read_location_options(cursor, element)
    return _finish_definition(element, cursor)


def _read_location_options(cursor: Cursor, element: Element) -> None:
    while cursor.peek().partition("=")[0].lower() in _LOCATION_OPTIONS and (
        option := cursor.take_option()
    ):
        element.attributes[option[0].lower().lstrip("$")] = option[1]


def _read_location_subject(cursor: Cursor, element: Element) -> None:
    word = cursor.peek()
    if word.startswith("{"):
        split_brackets(cursor)
        cursor.take()
        element.children = read_sets(cursor, "role", until="}")
        if element.children:
            read_options(cursor, element.children[-1])
        if not cursor.accept("}") or not element.children:
            cursor.fail("expected }")
    elif len(word) > 2 and word[0] == word[-1] == "/":
        element.attributes["rsc-pattern"] = cursor.take()[1:-1]
    else:
        element.attributes["rsc"] = cursor.take("a resource")


def _read_score(cursor: Cursor) -> str:
    word = cursor.take("a score and a colon")
    score = normalize_score(word[:-1]) if word.endswith(":") else None
    if score is None:
        cursor.back()
        cursor.fail("expected a score and a colon (such as 100: or -inf:)")
    return score


def read_colocation(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the colocation that the line defines."""
    cursor.take()
    element = Element("rsc_colocation", {"id": cursor.take_id()})
    word = cursor.peek()
    if word.endswith(":") and len(word) > 1 and normalize_score(word[:-1]) is None:
        element.attributes["score-attribute"] = cursor.take()[:-1]
    else:
        element.attributes["score"] = _read_score(cursor)
    _read_resources(cursor, element)
    return _finish_definition(element, cursor)


def read_order(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the order that the line defines."""
    cursor.take()
    element = Element("rsc_order", {"id": cursor.take_id()})

    word = cursor.peek()
    if word.endswith(":"):
        kind = _ORDER_KINDS.get(word[:-1].lower())
        score = normalize_score(word[:-1])
        if kind is None and score is None:
            cursor.fail("expected Mandatory:, Optional:, Serialize: or a score")
        cursor.take()
        element.attributes["kind"] = kind or (
            "Optional" if score in ("0", "+0", "-0") else "Mandatory"
        )
    elif word.lower() in _ORDER_KINDS:
        cursor.fail(f"missing colon (write '{word}:')")

    _read_resources(cursor, element)
    return _finish_definition(element, cursor)


def read_ticket(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the ticket constraint that the line defines."""
    cursor.take()
    element = Element("rsc_ticket", {"id": cursor.take_id()})
    ticket = cursor.take("a ticket and a colon")
    if not ticket.endswith(":") or len(ticket) < 2:
        cursor.back()
        cursor.fail("expected a ticket and a colon")
    element.attributes["ticket"] = ticket[:-1]
    _read_resources(cursor, element)
    return _finish_definition(element, cursor)


def _read_resources(cursor: Cursor, element: Element) -> None:
    """Read the resources: as attributes of a plain constraint if the count fits, else as sets."""
    split_brackets(cursor)
    attribute_pairs = _RESOURCE_ATTRIBUTES[element.tag]
    suffix = _SUFFIX_MEANING[element.tag]
    as_sets = cursor.accept(_AS_SETS)

    # Look ahead, to count the names.
    start = cursor.position
    name_count = 0
    while not cursor.is_at_end and not cursor.is_option() and cursor.peek() not in ("(", "[", "{"):
        cursor.take()
        name_count += 1
    is_plain = (
        not as_sets
        and name_count == len(attribute_pairs)
        and (cursor.is_at_end or cursor.is_option())
    )
    cursor.position = start

    if is_plain:
        for id_attribute, suffix_attribute in attribute_pairs:
            id, suffix_value = read_member(cursor, suffix)
            element.attributes[id_attribute] = id
            if suffix_value:
                element.attributes[suffix_attribute] = suffix_value
    else:
        element.children = read_sets(cursor, suffix)
        if not element.children:
            cursor.fail("expected a resource", at_end=cursor.is_at_end)

    while not cursor.is_at_end and (option := cursor.take_option()) is not None:
        if option[0] not in _OPTIONS[element.tag]:
            cursor.back()
            cursor.fail(f"expected one of {', '.join(_OPTIONS[element.tag])}")
        element.attributes[option[0]] = option[1]


# --- printing ----------------------------------------------------------------------------------


def format_location(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a location constraint."""
    formatter.allow_attributes(
        element, ("id", "rsc", "rsc-pattern", "node", "score", "role", "resource-discovery")
    )
    words = ["location", element.id]
    rules = element.all("rule")
    sets = element.all("resource_set")
    if len(rules) + len(sets) != len(element.children):
        raise Inexpressible

    if sets:
        words.append(f"{{ {format_sets(formatter, sets, 'role')} }}")
    elif pattern := element.get("rsc-pattern"):
        delimited = f"/{pattern}/"
        words.append(quote(delimited) if any(c in delimited for c in " \t\n\"'\\") else delimited)
    else:
        words.append(quote(element.get("rsc")))

    for name in ("role", "resource-discovery"):
        if name in element.attributes:
            words.append(pair(name, element.get(name)))
    if "node" in element.attributes:
        if rules or "score" not in element.attributes:
            raise Inexpressible
        words += [f"{short_score(element.get('score'))}:", quote(element.get("node"))]
    elif not rules or "score" in element.attributes:
        raise Inexpressible
    return join_clauses(" ".join(words), [format_rule(formatter, rule) for rule in rules])


def format_linked(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a colocation, order or ticket constraint."""
    attribute_pairs = _RESOURCE_ATTRIBUTES[element.tag]
    suffix = _SUFFIX_MEANING[element.tag]
    known = {"id", "score", "score-attribute", "kind", "ticket", *_OPTIONS[element.tag]}
    formatter.allow_attributes(
        element, known | {name for attributes in attribute_pairs for name in attributes}
    )

    words = [_KEYWORDS[element.tag], element.id, *_format_score_or_kind(element)]
    if element.children:
        has_only_sets = all(child.tag == "resource_set" for child in element.children)
        has_plain_attributes = any(
            name in element.attributes for attributes in attribute_pairs for name in attributes
        )
        if not has_only_sets or has_plain_attributes:
            raise Inexpressible
        if len(element.children) == 1 and len(element.children[0].children) <= len(attribute_pairs):
            words.append(_AS_SETS)
        words.append(format_sets(formatter, element.children, suffix))
    else:
        for name, suffix_attribute in attribute_pairs:
            if not element.get(name):
                raise Inexpressible
            tail = f":{element.get(suffix_attribute)}" if element.get(suffix_attribute) else ""
            words.append(f"{quote(element.get(name))}{tail}")

    words += [
        pair(name, element.get(name))
        for name in element.attributes
        if name in _OPTIONS[element.tag]
    ]
    return " ".join(words)


_KEYWORDS: Final = {
    "rsc_colocation": "colocation",
    "rsc_order": "order",
    "rsc_ticket": "rsc_ticket",
}


def _format_score_or_kind(element: Element) -> list[str]:
    match element.tag:
        case "rsc_ticket":
            return [f"{quote(element.get('ticket'))}:"]
        case "rsc_order":
            if "score" in element.attributes:
                raise Inexpressible
            return [f"{element.get('kind')}:"] if "kind" in element.attributes else []
    if attribute := element.get("score-attribute"):
        return [f"{quote(attribute)}:"]
    return [f"{short_score(element.get('score'))}:"]
