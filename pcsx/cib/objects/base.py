"""Conversion between elements and frozen dataclasses, without loss.

A class sets the name of its element (`tag`) and declares its fields with `attribute`, `one` and
`many`. `read` fills them and stores other attributes and children in `extra`. `write` writes
everything back. Values remain the configured text, so that even an invalid CIB can be shown and
repaired. `pcsx.cib.evaluate` and `pcsx.pe.read` interpret them.

The classes behave like frozen dataclasses with slots and keyword arguments, and mypy treats them
so. `ElementType` creates them, because `dataclass` would compile methods for each of the many
classes at every start of the program.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import Field, field, make_dataclass
from typing import (
    TYPE_CHECKING,
    Any,
    ClassVar,
    Final,
    NamedTuple,
    Self,
    TypeVar,
    dataclass_transform,
)

from lxml import etree


class Extra(NamedTuple):
    """The unknown part of an object: attributes, and children as XML text."""

    attributes: tuple[tuple[str, str], ...] = ()
    children: tuple[bytes, ...] = ()


NOTHING: Final = Extra()
Children = tuple[type["XmlObject"], ...]


class _Field:
    """Describes how one field maps to XML."""

    __slots__ = ("children", "default", "how", "name")

    def __init__(
        self, how: str, default: Any, name: str = "", children: Callable[[], Children] | None = None
    ) -> None:
        self.how = how
        self.default = default
        self.name = name
        self.children = children


def attribute(name: str = "") -> Any:
    """Return a field for an attribute. Its XML name is *name*, or the field's with `-` for `_`."""
    return _Field("attribute", None, name)


def one(child: type[XmlObject]) -> Any:
    """Return a field for the first child of this class. Further ones are stored in `extra`."""
    return _Field("one", None, children=lambda: (child,))


def many(*children: type[XmlObject]) -> Any:
    """Return a field for all children of these classes, in the order of the CIB."""
    return _Field("many", (), children=lambda: children)


def many_of(children: Callable[[], Children]) -> Any:
    """Return a field like `many`, for classes that are defined later."""
    return _Field("many", (), children=children)


@dataclass_transform(eq_default=True, kw_only_default=True, frozen_default=True)
class ElementType(type):
    """Creates a class from its declared fields."""

    fields: dict[str, _Field]

    def __new__(mcs, name: str, bases: tuple[type, ...], namespace: dict[str, Any]) -> ElementType:
        """Create the class. The fields of its bases come first."""
        fields: dict[str, _Field] = {}
        for base in bases:
            fields.update(getattr(base, "fields", {}))
        own_fields = [
            field_name
            for field_name, annotation in namespace.get("__annotations__", {}).items()
            if not str(annotation).startswith("ClassVar")
        ]
        namespace["__slots__"] = tuple(
            field_name for field_name in own_fields if field_name not in fields
        )
        for field_name in own_fields:
            default = namespace.pop(field_name, None)
            fields[field_name] = default if isinstance(default, _Field) else _Field("", default)
        cls = super().__new__(mcs, name, bases, namespace)
        cls.fields = fields
        return cls


class _DataclassFields:
    """Makes `dataclasses.fields` and `replace` work for these classes, without cost if unused."""

    def __get__(self, instance: object, owner: ElementType) -> dict[str, Field[Any]]:
        known = _DATACLASS_FIELDS.get(owner)
        if known is None:
            names = [
                (name, Any, field(default=spec.default)) for name, spec in owner.fields.items()
            ]
            shadow: Any = make_dataclass(owner.__name__, names)
            known = _DATACLASS_FIELDS[owner] = shadow.__dataclass_fields__
        return known


_DATACLASS_FIELDS: dict[ElementType, dict[str, Field[Any]]] = {}


class XmlObject(metaclass=ElementType):
    """An element as a value. Objects with the same content are equal."""

    tag: ClassVar[str] = ""
    if TYPE_CHECKING:
        __dataclass_fields__: ClassVar[dict[str, Field[Any]]]
    else:
        __dataclass_fields__ = _DataclassFields()

    def __init__(self, **values: Any) -> None:
        set_field = object.__setattr__
        for name, spec in type(self).fields.items():
            set_field(self, name, values.pop(name) if name in values else spec.default)
        if values:
            raise TypeError(f"{type(self).__name__} has no {', '.join(values)}")

    def __setattr__(self, name: str, value: object) -> None:
        raise AttributeError(f"{type(self).__name__} is immutable")

    def __delattr__(self, name: str) -> None:
        raise AttributeError(f"{type(self).__name__} is immutable")

    def _values(self) -> tuple[Any, ...]:
        return tuple(getattr(self, name) for name in type(self).fields)

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        return self._values() == other._values()

    def __hash__(self) -> int:
        return hash((type(self), self._values()))

    def __repr__(self) -> str:
        shown = (
            f"{name}={getattr(self, name)!r}"
            for name, spec in type(self).fields.items()
            if getattr(self, name) != spec.default
        )
        return f"{type(self).__name__}({', '.join(shown)})"

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, (type(self), dict(zip(type(self).fields, self._values(), strict=True)))

    def replaced(self, **changes: Any) -> Self:
        """Return a copy with *changes*."""
        values = dict(zip(type(self).fields, self._values(), strict=True))
        return type(self)(**{**values, **changes})

    @classmethod
    def from_xml(cls, element: etree._Element) -> Self:
        """Create the object from *element*."""
        return read(cls, element)

    def to_xml(self) -> etree._Element:
        """Return the object as a new element, including unknown content."""
        return write(self)


T = TypeVar("T", bound=XmlObject)


def _unpickle(cls: type[XmlObject], values: dict[str, Any]) -> XmlObject:
    return cls(**values)


class _XmlMapping:
    """The mapping between a class's fields and XML, computed once per class."""

    __slots__ = ("attributes", "children", "names")

    def __init__(self, cls: type[XmlObject]) -> None:
        self.attributes: dict[str, str] = {}
        self.names: list[tuple[str, str]] = []
        self.children: dict[str, tuple[str, bool, type[XmlObject]]] = {}
        for field_name, spec in cls.fields.items():
            if spec.how == "attribute":
                name = spec.name or field_name.rstrip("_").replace("_", "-")
                self.attributes[name] = field_name
                self.names.append((field_name, name))
            elif spec.children is not None:
                for child in spec.children():
                    self.children[child.tag] = (field_name, spec.how == "many", child)


_MAPPINGS: dict[type[XmlObject], _XmlMapping] = {}


def _mapping_for(cls: type[XmlObject]) -> _XmlMapping:
    mapping = _MAPPINGS.get(cls)
    if mapping is None:
        mapping = _MAPPINGS[cls] = _XmlMapping(cls)
    return mapping


def attributes_of(element: etree._Element) -> dict[str, str]:
    """Return the attributes of *element*."""
    attributes: dict[str, str] = dict(element.items())  # type: ignore[arg-type]
    return attributes


def read(cls: type[T], element: etree._Element) -> T:
    """Create an object of the class *cls* from *element*."""
    mapping = _mapping_for(cls)
    values: dict[str, Any] = {}
    unknown: list[tuple[str, str]] = []
    for name, value in attributes_of(element).items():
        field_name = mapping.attributes.get(name)
        if field_name is None:
            unknown.append((name, value))
        else:
            values[field_name] = value

    unknown_children: list[bytes] = []
    for child in element:
        target = mapping.children.get(child.tag)
        if target is None or (not target[1] and target[0] in values):
            unknown_children.append(etree.tostring(child, with_tail=False))
            continue
        name, is_many, child_class = target
        if is_many:
            values.setdefault(name, []).append(child_class.from_xml(child))
        else:
            values[name] = child_class.from_xml(child)

    for name, value in values.items():
        if type(value) is list:
            values[name] = tuple(value)
    if unknown or unknown_children:
        values["extra"] = Extra(tuple(unknown), tuple(unknown_children))

    return cls(**values)


def write(value: XmlObject) -> etree._Element:
    """Return *value* as a new element."""
    mapping = _mapping_for(type(value))
    element = etree.Element(value.tag)
    for field_name, name in mapping.names:
        text = getattr(value, field_name)
        if text is not None:
            element.set(name, text)
    extra: Extra = getattr(value, "extra", NOTHING)
    for name, text in extra.attributes:
        element.set(name, text)
    for field_name in dict.fromkeys(target[0] for target in mapping.children.values()):
        content = getattr(value, field_name)
        field_values = content if isinstance(content, tuple) else (content,)
        for child in field_values:
            if child is not None:
                element.append(child.to_xml())
    for text in extra.children:
        element.append(etree.fromstring(text))
    return element
