"""Read elements into frozen dataclasses.

A class sets the name of its element (`tag`) and declares its fields with `attribute`, `one` and
`many`. Values remain the configured text, so that even an invalid CIB can be shown and repaired.
`pcsx.cib.evaluate` and `pcsx.pe.read` interpret them.
"""

from collections.abc import Callable
from dataclasses import field, fields
from functools import cache
from typing import Any, ClassVar, NamedTuple, Self, dataclass_transform

from lxml import etree

from pcsx.common.lean import dataclass

type Children = tuple[type["XmlObject"], ...]


def attribute(name: str = "") -> Any:
    """Return a field for an attribute. Its XML name is *name*, or the field's with `-` for `_`."""
    return field(default=None, metadata={"attribute": name})


def one(child: type[XmlObject]) -> Any:
    """Return a field for the first child of this class. Further ones are ignored."""
    return field(default=None, metadata={"children": lambda: (child,)})


def many(*children: type[XmlObject]) -> Any:
    """Return a field for all children of these classes, in the order of the CIB."""
    return many_of(lambda: children)


def many_of(children: Callable[[], Children]) -> Any:
    """Return a field like `many`, for classes that are defined later."""
    return field(default=(), metadata={"children": children})


@dataclass_transform(kw_only_default=True, frozen_default=True)
@dataclass(frozen=True)
class XmlObject:
    """An element as a value. Each subclass is a frozen dataclass."""

    tag: ClassVar[str] = ""
    extra: tuple[tuple[str, str], ...] = ()
    """The attributes that have no field of their own."""

    def __init_subclass__(cls) -> None:
        dataclass(frozen=True)(cls)

    @classmethod
    def from_xml(cls, element: etree._Element) -> Self:
        """Create the object from *element*. Unknown children are ignored."""
        attribute_fields, child_fields = cls._map_fields()
        values: dict[str, Any] = {}

        unknown: list[tuple[str, str]] = []
        for name, value in attributes_of(element).items():
            if name in attribute_fields:
                values[attribute_fields[name]] = value
            else:
                unknown.append((name, value))

        repeated: dict[str, list[XmlObject]] = {}
        for child in element:
            if child.tag not in child_fields:
                continue
            name, child_class, is_repeated = child_fields[child.tag]
            if is_repeated:
                repeated.setdefault(name, []).append(child_class.from_xml(child))
            elif name not in values:
                values[name] = child_class.from_xml(child)
        for name, children in repeated.items():
            values[name] = tuple(children)

        return cls(extra=tuple(unknown), **values)

    @classmethod
    @cache
    def _map_fields(cls) -> tuple[dict[str, str], dict[str, _ChildField]]:
        """Return the field for each name of an attribute, and for each tag of a child."""
        attribute_fields = {}
        child_fields = {}
        for item in fields(cls):
            if "attribute" in item.metadata:
                name = item.metadata["attribute"] or item.name.rstrip("_").replace("_", "-")
                attribute_fields[name] = item.name
            elif "children" in item.metadata:
                for child in item.metadata["children"]():
                    child_fields[child.tag] = _ChildField(item.name, child, item.default == ())
        return attribute_fields, child_fields


class _ChildField(NamedTuple):
    name: str
    child_class: type[XmlObject]
    is_repeated: bool


def attributes_of(element: etree._Element) -> dict[str, str]:
    """Return the attributes of *element*."""
    attributes: dict[str, str] = dict(element.items())  # type: ignore[arg-type]
    return attributes
