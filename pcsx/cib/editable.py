"""The configuration as a plain mutable tree, for the crm configuration language and editors.

Code outside this package does not use lxml. The shell works on `Element` instead: a tag, attributes
and children, modified in place. `unseal` copies the configuration out of a CIB, and `seal` creates
a new CIB from it.
"""

from collections.abc import Iterator
from dataclasses import field
from typing import Any

from lxml import etree

from pcsx.cib.document import COMMENTS, SECTIONS, Cib, parse_element
from pcsx.common.lean import dataclass

__all__ = ["COMMENTS", "Element", "from_xml", "seal", "to_xml", "unseal"]


@dataclass(slots=True, eq=False)
class Element:
    """One element. Elements compare by identity; use `same` to compare their contents."""

    tag: str
    attributes: dict[str, str] = field(default_factory=dict)
    children: list[Element] = field(default_factory=list)

    @property
    def id(self) -> str:
        """Return the element's id, or an empty string."""
        return self.attributes.get("id", "")

    def get(self, name: str, default: str = "") -> str:
        """Return the value of an attribute, or *default*."""
        return self.attributes.get(name, default)

    def add(self, tag: str, **attributes: str) -> Element:
        """Append a new child and return it. In names, `_` means `-`; a final `_` is dropped."""
        names = {name.rstrip("_").replace("_", "-"): v for name, v in attributes.items()}
        child = Element(tag, names)
        self.children.append(child)
        return child

    def find(self, tag: str) -> Element | None:
        """Return the first child with this tag."""
        return next((child for child in self.children if child.tag == tag), None)

    def all(self, *tags: str) -> list[Element]:
        """Return the children with these tags, in order."""
        return [child for child in self.children if child.tag in tags]

    def parent_of(self, element: Element) -> Element:
        """Return the element that contains *element*: this one, or one below it."""
        return next(e for e in self.walk() if any(c is element for c in e.children))

    def walk(self) -> Iterator[Element]:
        """Yield the element and everything in it, in the order of the CIB."""
        yield self
        for child in self.children:
            yield from child.walk()

    def copy(self) -> Element:
        """Return a deep copy."""
        return Element(self.tag, dict(self.attributes), [child.copy() for child in self.children])

    def same(self, other: Element) -> bool:
        """Return whether both have the same content. The order of attributes does not matter."""
        return (
            self.tag == other.tag
            and self.attributes == other.attributes
            and len(self.children) == len(other.children)
            and all(map(Element.same, self.children, other.children, strict=True))
        )


def unseal(cib: Cib) -> Element:
    """Return a copy of the CIB's `configuration`, or an empty one if there is none."""
    configuration = cib.tree.find("configuration")
    return Element("configuration") if configuration is None else _from_tree(configuration)


def seal(cib: Cib, configuration: Element) -> Cib:
    """Return *cib* with *configuration* in place of its own.

    Sections keep their order. New sections follow, unless they are empty. Raise `Refused` if XML
    does not allow a name or value.
    """

    def replace(tree: etree._Element) -> None:
        old = tree.find("configuration")
        new = _to_tree(_ordered(configuration, old))
        if old is None:
            tree.insert(0, new)
        else:
            tree.replace(old, new)

    return cib.edited(replace)


def from_xml(text: str) -> Element:
    """Parse *text* as an element. Raise `Refused` if it is invalid."""
    return _from_tree(parse_element(text.encode()))


def to_xml(element: Element) -> str:
    """Return *element* as indented XML."""
    tree = _to_tree(element)
    etree.indent(tree, "  ")
    return etree.tostring(tree, encoding="unicode")


def _ordered(configuration: Element, old: Any) -> Element:
    """Return *configuration* without new empty sections, and with new ones after those of *old*."""
    old_tags = [] if old is None else [str(child.tag) for child in old]
    position = {name: n for n, name in enumerate(dict.fromkeys((*old_tags, *SECTIONS)))}
    kept = [
        section
        for section in configuration.children
        if section.children or section.attributes or section.tag in old_tags
    ]
    kept.sort(key=lambda section: position.get(section.tag, len(position)))
    return Element(configuration.tag, configuration.attributes, kept)


def _from_tree(tree: etree._Element) -> Element:
    attributes = {str(name): str(value) for name, value in tree.attrib.items()}
    return Element(str(tree.tag), attributes, [_from_tree(child) for child in tree])


def _to_tree(element: Element) -> etree._Element:
    tree = etree.Element(element.tag, element.attributes)
    tree.extend(_to_tree(child) for child in element.children)
    return tree
