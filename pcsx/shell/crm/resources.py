"""Read and print primitives, templates, and operations that are added later.

primitive ID [CLASS:[PROVIDER:]]TYPE | @TEMPLATE
    [description=TEXT] [[params] set]... [meta set]... [utilization set]...
    [operations ($id=ID | $id-ref=ID)] [op OP [k=v]... [[op_params] set]... [op_meta set]...]...
rsc_template ID ...            as primitive
monitor RSC[:ROLE] INTERVAL[:TIMEOUT]
"""

import re
from typing import Final

from pcsx.cib.editable import Element
from pcsx.cib.properties.options import OPERATION
from pcsx.shell.crm.cursor import Cursor
from pcsx.shell.crm.definition import Definition, FindAgent, MergeMode
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible, join_clauses
from pcsx.shell.crm.lexer import pair, quote
from pcsx.shell.crm.nvsets import SET_TAGS, format_set, read_pair, read_set

_CLAUSES: Final = ("params", "meta", "utilization", "operations", "op")
_SET_TERMINATORS: Final = frozenset((*_CLAUSES, "op_params", "op_meta"))
_OP_ATTRIBUTES: Final = frozenset(OPERATION) - {"trace", "requires"}
"""Attributes that an operation may have in the schema."""
_KEYWORDS: Final = {"primitive": "primitive", "template": "rsc_template"}
SET_KEYWORDS: Final = {
    "instance_attributes": "params",
    "meta_attributes": "meta",
    "utilization": "utilization",
}


def read_primitive(cursor: Cursor, find_agent: FindAgent) -> Definition:
    """Return the primitive or template that the line defines."""
    tag = "primitive" if cursor.take().lower() == "primitive" else "template"
    element = Element(tag, {"id": cursor.take_id()})

    agent = cursor.take("the type of the resource")
    if agent.startswith("@") and tag == "primitive" and len(agent) > 1:
        element.attributes["template"] = agent[1:]
    else:
        if "=" in agent or agent.lower() in _SET_TERMINATORS or not agent.strip(":@"):
            cursor.back()
            cursor.fail("expected the type of the resource")

        standard, provider, name = find_agent(agent)
        if standard in ("ocf", "stonith") and ":" in name:
            cursor.back()
            cursor.fail(
                f"{agent!r} is not a valid agent name; parameters follow the agent, as name=value"
            )

        element.attributes["class"] = standard
        if provider:
            element.attributes["provider"] = provider
        element.attributes["type"] = name

    _read_clauses(cursor, element)
    return Definition(element, "resources", cursor.line_number)


def _read_clauses(cursor: Cursor, element: Element) -> None:
    while not cursor.is_at_end:
        word = cursor.keyword()
        if word.startswith("description="):
            element.attributes["description"] = cursor.take().partition("=")[2]
        elif word == "operations":
            _read_operations(cursor, element)
        elif word == "op":
            _operations_of(element).children.append(_read_op(cursor))
        elif word in SET_TAGS and word in _CLAUSES:
            cursor.take()
            element.children.append(read_set(cursor, SET_TAGS[word], _SET_TERMINATORS))
        elif word in ("op_params", "op_meta"):
            cursor.fail(f"{word} is valid only after an op")
        elif cursor.is_option() or word == "rule" or word.startswith("@"):
            element.children.append(read_set(cursor, "instance_attributes", _SET_TERMINATORS))
        elif word[:1].isdigit() and element.find("operations") is not None:
            cursor.fail(f"expected interval={word} or timeout={word}")
        else:
            cursor.fail(f"expected one of {', '.join(_CLAUSES)}, or name=value")


def _operations_of(element: Element) -> Element:
    return element.find("operations") or element.add("operations")


def _read_operations(cursor: Cursor, element: Element) -> None:
    cursor.take()
    option = cursor.take_option()
    if option is None or option[0].lower() not in ("$id", "$id-ref"):
        cursor.fail("expected $id= or $id-ref=")
    _operations_of(element).attributes[option[0].lower()[1:]] = option[1]


def _read_op(cursor: Cursor) -> Element:
    cursor.take()
    op = Element("op", {"name": cursor.take("the name of an operation")})
    if "=" in op.get("name"):
        cursor.back()
        cursor.fail("expected the name of an operation")

    params: Element | None = None
    while not cursor.is_at_end:
        word = cursor.keyword()
        name = cursor.peek().partition("=")[0]
        if word in ("op_params", "op_meta"):
            cursor.take()
            op.children.append(read_set(cursor, SET_TAGS[word], _SET_TERMINATORS))
        elif word in _CLAUSES or not cursor.is_option():
            break
        elif name.lstrip("$") in _OP_ATTRIBUTES:
            value = cursor.peek().partition("=")[2]
            stored = op.attributes.setdefault(name.lstrip("$"), value)
            if stored != value:
                cursor.fail(f"{name} is set more than once, with different values")
            cursor.take()
        else:
            if params is None:
                params = Element("instance_attributes")
                op.children.append(params)
            params.children.append(read_pair(cursor))

    # A missing interval is 0, and `interval=""` stands for an operation without one.
    op.attributes.setdefault("interval", "0")
    if op.attributes["interval"] == "":
        del op.attributes["interval"]
    return op


def read_monitor(cursor: Cursor, _agent: FindAgent) -> Definition:
    """Return the monitor operation that the line adds to a resource."""
    cursor.take()
    target, _colon, role = cursor.take("a resource").partition(":")
    interval, _colon, timeout = cursor.take("an interval").partition(":")
    attributes = {"name": "monitor"}
    if role:
        attributes["role"] = role
    attributes["interval"] = interval
    if timeout:
        attributes["timeout"] = timeout
    cursor.expect_end()
    return Definition(
        Element("op", attributes),
        "resources",
        cursor.line_number,
        mode=MergeMode.MONITOR,
        target=target,
    )


# --- printing ----------------------------------------------------------------------------------


def format_primitive(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a primitive or template."""
    formatter.allow_attributes(
        element, ("id", "class", "provider", "type", "template", "description")
    )
    parts = []
    if "description" in element.attributes:
        parts.append(pair("description", element.get("description")))
    for child in element.children:
        if child.tag == "operations":
            parts += _format_operations(formatter, child)
        elif child.tag in SET_KEYWORDS:
            parts.append(format_set(formatter, SET_KEYWORDS[child.tag], child))
        else:
            raise Inexpressible
    return join_clauses(f"{_KEYWORDS[element.tag]} {element.id} {_format_agent(element)}", parts)


def _format_agent(element: Element) -> str:
    if template := element.get("template"):
        if "class" in element.attributes or "type" in element.attributes:
            raise Inexpressible
        return f"@{template}"
    standard, provider, name = (element.get(n) for n in ("class", "provider", "type"))
    if not standard or not name or ":" in (provider or ""):
        raise Inexpressible
    if (standard, provider) == ("ocf", "heartbeat") and ":" not in name:
        return quote(name)
    return quote_agent(":".join(word for word in (standard, provider, name) if word))


def quote_agent(name: str) -> str:
    """Return an agent's name; the colons, slashes and @ (of systemd units) in it need no quotes."""
    plain = re.sub("[:@/]", "", name)
    return name if quote(plain) == plain else quote(name)


def _format_operations(formatter: CrmFormatter, element: Element) -> list[str]:
    if reference := element.get("id-ref"):
        formatter.allow_attributes(element, ("id-ref",))
        return [f"operations {pair('$id-ref', reference)}"]

    formatter.allow_attributes(element, ("id",))
    parts = [f"operations {pair('$id', element.id)}"] if element.id else []
    if not element.children and not element.id:
        raise Inexpressible
    for op in element.children:
        if op.tag != "op" or "id-ref" in op.attributes:
            raise Inexpressible

        words = ["op", quote(op.get("name"))]
        if formatter.is_explicit(op):
            words.append(pair("$id", op.id))
        formatter.allow_attributes(op, _OP_ATTRIBUTES)
        if "interval" not in op.attributes:
            words.append('interval=""')
        words += [pair(n, v) for n, v in op.attributes.items() if n not in ("id", "name")]
        parts.append(" ".join(words))

        for child in op.children:
            if child.tag not in ("instance_attributes", "meta_attributes"):
                raise Inexpressible
            word = "op_params" if child.tag == "instance_attributes" else "op_meta"
            parts.append(format_set(formatter, word, child))
    return parts
