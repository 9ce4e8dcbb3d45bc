"""Configured nodes, and tags."""

from typing import ClassVar

from pcsx.cib.objects.base import XmlObject, attribute, many
from pcsx.cib.objects.nvpairs import InstanceAttributes, Utilization


class NodeDefinition(XmlObject):
    """A node of the cluster, with its permanent attributes and its capacity."""

    tag: ClassVar[str] = "node"
    id: str | None = attribute()
    uname: str | None = attribute()
    type: str | None = attribute()
    score: str | None = attribute()
    description: str | None = attribute()
    attributes: tuple[InstanceAttributes, ...] = many(InstanceAttributes)
    utilization: tuple[Utilization, ...] = many(Utilization)


class ObjectRef(XmlObject):
    """An element in a tag."""

    tag: ClassVar[str] = "obj_ref"
    id: str | None = attribute()


class Tag(XmlObject):
    """A name for several elements."""

    tag: ClassVar[str] = "tag"
    id: str | None = attribute()
    refs: tuple[ObjectRef, ...] = many(ObjectRef)
