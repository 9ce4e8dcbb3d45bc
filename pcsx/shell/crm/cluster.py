"""Read and print nodes, cluster options, defaults and fencing levels.

node [$id=ID | ID:] NAME[:TYPE] [description=TEXT] [attributes set]... [utilization set]...
property|rsc_defaults|op_defaults [$id=ID | ID:] set
fencing_topology [NODE: | attr:NAME=VALUE | pattern:REGEX] [$id=ID] DEVICE[,DEVICE]... ...
"""

import re
from itertools import groupby
from typing import Final

from pcsx.cib.editable import Element
from pcsx.shell.crm.cursor import Cursor, normalize_score
from pcsx.shell.crm.definition import Definition, FindAgent, MergeMode
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible, join_clauses
from pcsx.shell.crm.lexer import pair, quote
from pcsx.shell.crm.nvsets import SET_TAGS, format_contents, format_set, read_set

_NODE_TYPES: Final = ("member", "remote", "normal", "ping")
_NODE_CLAUSES: Final = frozenset(("attributes", "utilization", "params"))
SECTIONS: Final = {
    "property": ("crm_config", "cluster_property_set", "cib-bootstrap-options"),
    "rsc_defaults": ("rsc_defaults", "meta_attributes", "rsc-options"),
    "op_defaults": ("op_defaults", "meta_attributes", "op-options"),
}
"""For each keyword: its section, the element in it, and the default id."""


def read_node(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the node that the line defines."""
    cursor.take()
    element = Element("node")
    if cursor.peek().startswith("$id="):
        element.attributes["id"] = cursor.take().partition("=")[2]
    elif cursor.peek().endswith(":") and len(cursor.peek()) > 1:
        element.attributes["id"] = cursor.take()[:-1]

    name = cursor.take("the name of a node")
    head, _colon, kind = name.rpartition(":")
    if head and kind in _NODE_TYPES:
        name = head
        element.attributes["type"] = kind
    if "=" in name or not name:
        cursor.back()
        cursor.fail("expected the name of a node")
    element.attributes["uname"] = name

    while not cursor.is_at_end:
        word = cursor.keyword()
        if word.startswith("description="):
            element.attributes["description"] = cursor.take().partition("=")[2]
        elif word in _NODE_CLAUSES:
            cursor.take()
            element.children.append(read_set(cursor, SET_TAGS[word], _NODE_CLAUSES))
        elif cursor.is_option():
            element.children.append(read_set(cursor, "instance_attributes", _NODE_CLAUSES))
        else:
            cursor.fail("expected attributes, utilization or description=")
    return Definition(element, "nodes", cursor.line_number)


def read_options(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the set of options that the line defines."""
    section, tag, _name = SECTIONS[cursor.take().lower()]
    set_id = ""
    word = cursor.peek()
    if word.endswith(":") and len(word) > 1 and normalize_score(word[:-1]) is None:
        set_id = cursor.take()[:-1]
    elif re.fullmatch(r"[^=]+-options", word) and "=" in cursor.peek(1):  # an id without its colon
        set_id = cursor.take()

    if cursor.is_at_end and not set_id:
        cursor.fail("expected name=value", at_end=True)
    element = read_set(cursor, tag, ())
    for child in element.children:
        if child.tag == "nvpair" and not child.attributes.keys() & {"value", "id-ref"}:
            cursor.fail(f"missing value: {child.get('name')}=VALUE", at_end=True)

    if set_id:
        element.attributes["id"] = set_id
    cursor.expect_end()
    return Definition(element, section, cursor.line_number, mode=MergeMode.MERGE)


def read_topology(cursor: Cursor, _: FindAgent) -> Definition:
    """Return all fencing levels of the line. A level without a target applies to every node."""
    cursor.take()
    topology = Element("fencing-topology")
    target: dict[str, str] = {}
    level = 0
    id_attribute: dict[str, str] = {}

    while not cursor.is_at_end:
        word = cursor.take()
        if word.startswith("$id="):
            id_attribute = {"id": word.partition("=")[2]}
            continue

        kind, _colon, value = word.partition(":")
        value = value.removesuffix(":")  # accept a colon, as after a node's name
        if kind == "pattern" and value:
            target = {"target-pattern": value}
            level = 0
        elif kind == "attr" and "=" in value:
            name, _equals, attribute_value = value.partition("=")
            target = {"target-attribute": name, "target-value": attribute_value}
            level = 0
        elif word.endswith(":") and len(word) > 1:
            target = {"target": word[:-1]}
            level = 0
        else:
            level += 1
            topology.children.append(
                Element(
                    "fencing-level",
                    {**target, "index": str(level), "devices": word, **id_attribute},
                )
            )
            id_attribute = {}

    if not topology.children and len(cursor.words) > 1:
        cursor.fail("expected fence devices", at_end=True)
    return Definition(topology, "fencing-topology", cursor.line_number, mode=MergeMode.SECTION)


# --- printing ----------------------------------------------------------------------------------


def format_node(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a node."""
    formatter.allow_attributes(element, ("id", "uname", "type", "description"))
    name = element.get("uname")
    kind = element.get("type")
    if not name or (name.rpartition(":")[2] in _NODE_TYPES and ":" in name):
        raise Inexpressible

    words = ["node"]
    if element.id != name:
        words.append(f"{quote(element.id)}:")
    words.append(f"{quote(name)}:{kind}" if kind else quote(name))

    parts = []
    if "description" in element.attributes:
        parts.append(pair("description", element.get("description")))
    for child in element.children:
        if child.tag not in ("instance_attributes", "utilization"):
            raise Inexpressible
        word = "attributes" if child.tag == "instance_attributes" else "utilization"
        parts.append(format_set(formatter, word, child))
    return join_clauses(" ".join(words), parts)


def format_options(formatter: CrmFormatter, word: str, element: Element) -> str:
    """Return the definition of a set of options, one on each line."""
    pairs = [child for child in element.children if child.tag == "nvpair"]
    if not element.id or any(not child.attributes.keys() & {"value", "id-ref"} for child in pairs):
        raise Inexpressible
    return join_clauses(f"{word} {element.id}:", format_contents(formatter, element))


def format_topology(formatter: CrmFormatter, topology: Element, nodes: list[str]) -> str:
    """Return the text of all fencing levels; levels that all *nodes* share are written once."""
    parts: list[str] = []
    levels: list[list[str]] = []
    for target, group in groupby(topology.children, key=_target):
        members = list(group)
        for n, level in enumerate(members, 1):
            formatter.allow_attributes(level, ("id", "index", "devices", *dict(target)))
            if level.get("index") != str(n) or level.children:
                raise Inexpressible
        devices = [
            " ".join([*formatter.id_word(level), quote_devices(level.get("devices"))])
            for level in members
        ]
        levels.append(devices)
        parts.append(" ".join([_format_target(dict(target)), *devices]))

    targets = [part.split(" ")[0] for part in parts]
    if nodes and targets == [f"{node}:" for node in nodes] and all(d == levels[0] for d in levels):
        return " ".join(["fencing_topology", *levels[0]])
    return join_clauses("fencing_topology", parts)


def quote_devices(devices: str) -> str:
    """Return the list *devices* as text; its commas need no quotes."""
    plain = devices.replace(",", "")
    return devices if quote(plain) == plain else quote(devices)


def _target(level: Element) -> tuple[tuple[str, str], ...]:
    names = ("target", "target-pattern", "target-attribute", "target-value")
    return tuple((name, level.get(name)) for name in names if name in level.attributes)


def _quote_target(text: str) -> str:
    """Quote *text* only if it has a blank, a quote or a backslash; its colon needs no quotes."""
    return quote(text) if set(text) & set(" \"'\t\\") else text


def _format_target(target: dict[str, str]) -> str:
    match target:
        case {"target": node, **rest} if not rest:
            return f"{quote(node)}:"
        case {"target-pattern": pattern, **rest} if not rest:
            return _quote_target(f"pattern:{pattern}")
        case {"target-attribute": name, "target-value": value, **rest} if not rest:
            return _quote_target(f"attr:{name}={value}")
    raise Inexpressible
