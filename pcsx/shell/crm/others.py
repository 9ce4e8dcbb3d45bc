"""Read and print tags, alerts and raw XML.

tag ID[:] RSC...
alert ID PATH [description=TEXT] [attributes set] [meta set]
    [select (nodes | fencing | resources | attributes [{ NAME... }])...]
    [to [{] RECIPIENT [description=TEXT] [attributes set] [meta set] [}]]...
xml <ELEMENT .../>
"""

from typing import Final

from pcsx.cib.editable import Element, from_xml, to_xml
from pcsx.cib.elements import NAMED, SECTION_OF
from pcsx.errors import Refused
from pcsx.shell.crm.cursor import Cursor
from pcsx.shell.crm.definition import Definition, FindAgent, MergeMode
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible, join_clauses
from pcsx.shell.crm.lexer import quote
from pcsx.shell.crm.nvsets import SET_TAGS, format_description, format_set, is_bracket, read_set

_ALERT_CLAUSES: Final = frozenset(("attributes", "meta", "params", "select", "to"))
_EVENT_KINDS: Final = ("nodes", "fencing", "resources", "attributes")


def read_tag(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the tag that the line defines."""
    cursor.take()
    if cursor.peek().endswith(":"):  # drop the optional colon after the id
        cursor.words = tuple(
            word[:-1] if n == cursor.position else word for n, word in enumerate(cursor.words)
        )
    element = Element("tag", {"id": cursor.take_id()})
    while not cursor.is_at_end:
        element.add("obj_ref", id=cursor.take_id("the id of a member"))
    if not element.children:
        cursor.fail("a tag needs at least one member", at_end=True)
    return Definition(element, "tags", cursor.line_number)


def read_alert(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the alert that the line defines."""
    cursor.take()
    element = Element(
        "alert", {"id": cursor.take_id(), "path": cursor.take("the path of a program")}
    )
    while not cursor.is_at_end:
        word = cursor.keyword()
        if word == "select":
            cursor.take()
            _read_select(cursor, element.find("select") or element.add("select"))
        elif word == "to":
            cursor.take()
            _read_recipient(cursor, element)
        else:
            _read_alert_set(cursor, element)
    return Definition(element, "alerts", cursor.line_number)


def _read_alert_set(cursor: Cursor, element: Element) -> None:
    word = cursor.keyword()
    if word.startswith("description="):
        element.attributes["description"] = cursor.take().partition("=")[2]
    elif word in ("attributes", "meta", "params"):
        cursor.take()
        element.children.append(read_set(cursor, SET_TAGS[word], _ALERT_CLAUSES))
    elif cursor.is_option():
        element.children.append(read_set(cursor, "instance_attributes", _ALERT_CLAUSES))
    else:
        cursor.fail("expected attributes, meta, select or to")


def _read_select(cursor: Cursor, select: Element) -> None:
    if not _is_event_kind_next(cursor):
        cursor.fail(f"expected {', '.join(_EVENT_KINDS)}", at_end=cursor.is_at_end)
    while _is_event_kind_next(cursor):
        kind = cursor.take().lower()
        selection = select.add(f"select_{kind}")
        if kind == "attributes" and cursor.accept("{"):
            while not cursor.is_at_end and cursor.peek() != "}":
                selection.add("attribute", name=cursor.take())
            if not cursor.accept("}"):
                cursor.fail("expected }", at_end=True)


def _is_event_kind_next(cursor: Cursor) -> bool:
    """Return whether a kind of event follows, rather than the alert's own `attributes`."""
    is_set = cursor.keyword() == "attributes" and "=" in cursor.peek(1)
    return cursor.keyword() in _EVENT_KINDS and not is_set


def _read_recipient(cursor: Cursor, alert: Element) -> None:
    braced = cursor.accept("{")
    attributes = {}
    if cursor.peek().startswith("$id="):
        attributes["id"] = cursor.take().partition("=")[2]
    recipient = Element("recipient", attributes | {"value": cursor.take("a recipient")})
    alert.children.append(recipient)
    while (
        not cursor.is_at_end
        and not is_bracket(cursor.peek())
        and cursor.keyword() not in ("to", "select")
    ):
        _read_alert_set(cursor, recipient)
    if braced and not cursor.accept("}"):
        cursor.fail("expected }", at_end=cursor.is_at_end)


def read_raw(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the element that is given as XML."""
    cursor.take()
    text = cursor.take("an XML element")
    try:
        element = from_xml(text)
    except Refused as error:
        cursor.back()
        cursor.fail(error.findings[0].text)

    if element.tag in ("cib", "configuration"):
        cursor.fail(f"expected one element of the configuration, not <{element.tag}>", at_end=True)
    if (section := SECTION_OF.get(element.tag)) is None:
        mode = MergeMode.SECTION if element.tag == "fencing-topology" else MergeMode.CHILDREN
        return Definition(element, element.tag, cursor.line_number, mode=mode)
    if element.tag in NAMED and not element.id:
        cursor.fail(f"the <{element.tag}> element has no id", at_end=True)
    return Definition(element, section, cursor.line_number)


# --- printing ----------------------------------------------------------------------------------


def format_tag(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a tag."""
    formatter.allow_attributes(element, ("id",))
    if not element.children:
        raise Inexpressible
    return " ".join(["tag", element.id, *(child.id for child in element.children)])


def format_alert(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of an alert."""
    formatter.allow_attributes(element, ("id", "path", "description"))
    parts = format_description(element)
    for child in element.children:
        match child.tag:
            case "instance_attributes" | "meta_attributes":
                parts.append(format_set(formatter, _set_keyword(child), child))
            case "select":
                parts.append(_format_select(formatter, child))
            case "recipient":
                parts.append(_format_recipient(formatter, child))
            case _:
                raise Inexpressible
    path = quote(element.get("path"))
    return join_clauses(f"alert {element.id} {path}", parts)


def _set_keyword(element: Element) -> str:
    return "attributes" if element.tag == "instance_attributes" else "meta"


def _format_select(formatter: CrmFormatter, select: Element) -> str:
    words = ["select"]
    for selection in select.children:
        words.append(selection.tag.removeprefix("select_"))
        if selection.children:
            for attribute in selection.children:
                formatter.require_generated_id(attribute)
            names = " ".join(quote(attribute.get("name")) for attribute in selection.children)
            words.append(f"{{ {names} }}")
    return " ".join(words)


def _format_recipient(formatter: CrmFormatter, recipient: Element) -> str:
    formatter.allow_attributes(recipient, ("id", "value", "description"))
    words = ["to", *formatter.id_word(recipient), quote(formatter.text(recipient.get("value")))]
    words += format_description(recipient)
    for child in recipient.children:
        if child.tag not in ("instance_attributes", "meta_attributes"):
            raise Inexpressible
        words.append(format_set(formatter, _set_keyword(child), child))
    return " ".join(words)


def format_raw(element: Element) -> str:
    """Return the element as XML; a backslash joins its lines."""
    return "xml " + " \\\n".join(to_xml(element).splitlines())
