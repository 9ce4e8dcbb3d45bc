"""Sections of the CIB as XML text: export, import and replace."""

from copy import deepcopy

from lxml import etree

from pcsx.cib.document import Cib, parse_element, show_comments
from pcsx.cib.edit.tree import Element, configuration, section
from pcsx.cib.pacemaker.upgrade import read_document
from pcsx.errors import Finding, Refused


def section_bytes(cib: Cib, scope: str) -> bytes:
    """Return the section *scope* (or the whole `configuration`) as indented XML."""
    conf = cib.tree.find("configuration")
    element = conf if scope == "configuration" or conf is None else conf.find(scope)
    if element is None:
        raise Refused(
            [
                Finding.error(
                    "no-such-section", scope, f"unable to get cib, section {scope} is empty"
                )
            ]
        )
    copy = deepcopy(element)
    show_comments(copy)
    etree.indent(copy, "  ")
    text: bytes = etree.tostring(copy, encoding="UTF-8")
    return text + b"\n"


def with_configuration(cib: Cib, new: Cib) -> Cib:
    """Return *cib* with the configuration of *new*, and with its schema and feature set."""

    def change(root: Element) -> None:
        source = new.tree.find("configuration")
        replacement = etree.Element("configuration") if source is None else deepcopy(source)
        root.replace(configuration(root), replacement)
        for name in ("validate-with", "crm_feature_set"):
            value = new.tree.get(name)
            if value is not None:
                root.set(name, value)

    return cib.edited(change)


def from_section(cib: Cib, text: bytes, scope: str) -> Cib:
    """Return *cib* with the section *scope* from *text*. Without a scope, *text* is a whole CIB.

    *text* is the section alone, as from `section_bytes`, or a CIB that contains it.
    """
    if not scope:
        return read_document(text)
    replacement = _section_of(text, scope)

    def change(root: Element) -> None:
        conf = configuration(root)
        if scope == "configuration":
            root.replace(conf, deepcopy(replacement))
        else:
            conf.replace(section(conf, scope), deepcopy(replacement))

    return cib.edited(change)


def _section_of(text: bytes, scope: str) -> Element:
    root = parse_element(text)
    if root.tag == scope:
        return root
    if root.tag == "cib":
        root = read_document(text).tree  # a whole CIB names its schema, so upgrade it
    if root.tag not in ("cib", "configuration"):
        fault = f"the root element is <{root.tag}>, not <{scope}>"
        raise Refused([Finding.error("wrong-section", scope, fault)])
    conf = root if root.tag == "configuration" else root.find("configuration")
    element = conf if scope == "configuration" or conf is None else conf.find(scope)
    if element is None:
        fault = f"unable to push cib, scope '{scope}' not present in new cib"
        raise Refused([Finding.error("no-such-section", scope, fault)])
    return element
