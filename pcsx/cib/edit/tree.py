"""Helpers shared by all edits, for sections, ids and name-value pairs.

They modify the copy of the tree that `Cib.edited` provides. Ids are generated as pcs does it: the
preferred id, followed by the first free number if it is taken.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from lxml import etree

from pcsx.cib.document import SECTIONS, Cib
from pcsx.cib.elements import REFERENCES, RESOURCES
from pcsx.errors import Finding, Refused

Element = etree._Element
Pairs = Mapping[str, str]

CLONES: Final = ("clone", "master")

_ID_FIRST_CHAR: Final = re.compile(r"[^\W\d]", re.UNICODE)
_ID_CHAR: Final = re.compile(r"[\w.\-·]", re.UNICODE)


def refuse(code: str, subject: str, text: str, *, hint: str = "", force: str = "") -> Refused:
    """Return the error for a change with a single finding."""
    return Refused([Finding.error(code, subject, text, hint=hint, force=force)])


def edited(cib: Cib, change: Callable[[Element], None]) -> Cib:
    """Return a new CIB: *change* edits the `configuration` of a copy."""

    def on_root(root: Element) -> None:
        change(configuration(root))

    return cib.edited(on_root)


def configuration(root: Element) -> Element:
    """Return the `configuration` of a CIB. Create it if it does not exist."""
    conf = root.find("configuration")
    if conf is None:
        conf = etree.Element("configuration")
        root.insert(0, conf)
    return conf


def section(conf: Element, name: str) -> Element:
    """Return the section *name*. If it does not exist, it is added at the end, as pcs does."""
    assert name in SECTIONS, name
    existing = conf.find(name)
    return etree.SubElement(conf, name) if existing is None else existing


def remove(element: Element) -> None:
    """Remove *element* from its tree."""
    parent = element.getparent()
    assert parent is not None, element.tag
    parent.remove(element)


def replace(old: Element, new: Element) -> None:
    """Replace *old* by *new*."""
    parent = old.getparent()
    assert parent is not None, old.tag
    parent.replace(old, new)


# --- ids


def all_ids(conf: Element) -> set[str]:
    """Return the ids of all elements, without references."""
    return {
        str(element.get("id"))
        for element in conf.iter(etree.Element)
        if element.get("id") is not None and element.tag not in REFERENCES
    }


def free_id(conf: Element, wanted: str) -> str:
    """Return *wanted*, or if it is in use, the same with the first free number."""
    taken = all_ids(conf)
    if wanted not in taken:
        return wanted
    number = 1
    while f"{wanted}-{number}" in taken:
        number += 1
    return f"{wanted}-{number}"


def clean_id(text: str) -> str:
    """Return *text* without the characters that are invalid in an id."""
    kept = "".join(char for char in text if _ID_CHAR.fullmatch(char))
    while kept and not _ID_FIRST_CHAR.fullmatch(kept[0]):
        kept = kept[1:]
    return kept


def id_fault(text: str, what: str = "id") -> Finding | None:
    """Return the error of *text* as an id, or None. *what* names it in the message."""
    if not text:
        return Finding.error("id-empty", text, f"{what} cannot be empty")
    if not _ID_FIRST_CHAR.fullmatch(text[0]):
        return Finding.error(
            "id-invalid",
            text,
            f"invalid {what} '{text}', '{text[0]}' is not a valid first character for a {what}",
        )
    for char in text[1:]:
        if not _ID_CHAR.fullmatch(char):
            return Finding.error(
                "id-invalid",
                text,
                f"invalid {what} '{text}', '{char}' is not a valid character for a {what}",
            )
    return None


def new_id_faults(conf: Element, id: str, what: str = "id") -> Iterator[Finding]:
    """Yield the error of *id* as the id of a new element, if any."""
    fault = id_fault(id, what)
    if fault is not None:
        yield fault
    elif id in all_ids(conf):
        yield Finding.error("id-exists", id, f"'{id}' already exists")


def require_new_id(conf: Element, id: str, what: str = "id") -> None:
    """Raise if *id* is invalid or in use."""
    faults = list(new_id_faults(conf, id, what))
    if faults:
        raise Refused(faults)


def by_id(conf: Element, id: str, tags: Iterable[str] | None = None) -> Element | None:
    """Return the element with *id* (and one of *tags*, if given), or None."""
    wanted = tuple(tags) if tags is not None else None
    for element in conf.iter(etree.Element):
        if element.get("id") != id or element.tag in REFERENCES:
            continue
        if element.tag == "node" and element.get("type") == "remote":
            continue  # a remote node shares its id with its connection resource
        return element if wanted is None or element.tag in wanted else None
    return None


# --- sets of name-value pairs


def pairs_of(parent: Element, tag: str) -> dict[str, str]:
    """Return the name-value pairs in the first set *tag* of *parent*."""
    pairs = parent.find(tag)
    if pairs is None:
        return {}
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs.findall("nvpair")}


def value_of(parent: Element, tag: str, name: str) -> str | None:
    """Return the value of *name* in any set *tag* of *parent*, or None."""
    for pairs in parent.findall(tag):
        for pair in pairs.findall("nvpair"):
            if pair.get("name") == name:
                return pair.get("value")
    return None


def make_set(conf: Element, parent: Element, tag: str, *, at: int | None = None) -> Element:
    """Return a new empty set *tag* in *parent*, at the index *at* or the end."""
    new_set = etree.Element(tag, id=free_id(conf, f"{parent.get('id')}-{tag}"))
    if at is None:
        parent.append(new_set)
    else:
        parent.insert(at, new_set)
    return new_set


def put_pairs(
    conf: Element,
    pairs: Element,
    values: Pairs,
    *,
    keep_empty: bool = False,
    as_given: bool = False,
) -> None:
    """Set *values* in the set *pairs*. An empty value removes one.

    They are sorted by name, or with *as_given* unsorted. pcs does not sort options of the cluster
    and default values.
    """
    ordered_values = values.items() if as_given else sorted(values.items())
    for name, value in ordered_values:
        old = next((pair for pair in pairs.findall("nvpair") if pair.get("name") == name), None)
        if value == "" and not keep_empty:
            if old is not None:
                pairs.remove(old)
        elif old is not None:
            old.set("value", value)
        else:
            wanted = clean_id(f"{pairs.get('id')}-{name}")
            etree.SubElement(pairs, "nvpair", id=free_id(conf, wanted), name=name, value=value)


def update_set(
    conf: Element, parent: Element, tag: str, values: Pairs, *, at: int | None = None
) -> None:
    """Set *values* in the first set *tag* of *parent*. Create it if there is a value to store.

    Later sets without a rule that have one of the names change too, or they could override it.
    """
    for later in parent.findall(tag)[1:]:
        names = {pair.get("name") for pair in later.iterfind("nvpair")}
        if later.find("rule") is None:
            put_pairs(conf, later, {name: values[name] for name in values if name in names})
    pairs = parent.find(tag)
    if pairs is None:
        if not any(values.values()):
            return
        pairs = make_set(conf, parent, tag, at=at)
    put_pairs(conf, pairs, values)


# --- resources


def resource(conf: Element, id: str) -> Element | None:
    """Return the resource *id* of any kind, or None."""
    resources = conf.find("resources")
    if resources is None:
        return None
    for element in resources.iter(*RESOURCES):
        if element.get("id") == id:
            return element
    return None


def members(element: Element) -> list[Element]:
    """Return the resources directly in *element*."""
    return [child for child in element if child.tag in RESOURCES]


def primitives(element: Element) -> list[Element]:
    """Return all primitives in *element*; a primitive returns itself."""
    return list(element.iter("primitive"))


def parent_resource(element: Element) -> Element | None:
    """Return the resource that directly contains *element*, or None."""
    parent = element.getparent()
    return parent if parent is not None and parent.tag in RESOURCES else None
