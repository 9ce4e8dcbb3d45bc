"""Sets of name-value pairs, with optional score and rule, or a reference to another set."""

from typing import ClassVar

from pcsx.cib.objects.base import XmlObject, attribute, many, one
from pcsx.cib.objects.rules import Rule


class NvPair(XmlObject):
    """A name and its value. With *id_ref*, it refers to another pair."""

    tag: ClassVar[str] = "nvpair"
    id: str | None = attribute()
    id_ref: str | None = attribute()
    name: str | None = attribute()
    value: str | None = attribute()


class NvBlock(XmlObject):
    """A set of name-value pairs. Its subclasses are the kinds of sets."""

    id: str | None = attribute()
    id_ref: str | None = attribute()
    score: str | None = attribute()
    rule: Rule | None = one(Rule)
    pairs: tuple[NvPair, ...] = many(NvPair)

    def get(self, name: str) -> str | None:
        """Return the value of the first pair called *name*. The rule is ignored."""
        return next((pair.value for pair in self.pairs if pair.name == name), None)


class MetaAttributes(NvBlock):
    """Options of a resource or operation for the cluster itself."""

    tag: ClassVar[str] = "meta_attributes"


class InstanceAttributes(NvBlock):
    """Parameters of an agent, or attributes of a node."""

    tag: ClassVar[str] = "instance_attributes"


class Utilization(NvBlock):
    """The capacity of a node, or what a resource needs of it."""

    tag: ClassVar[str] = "utilization"


class ClusterPropertySet(NvBlock):
    """Cluster options."""

    tag: ClassVar[str] = "cluster_property_set"
