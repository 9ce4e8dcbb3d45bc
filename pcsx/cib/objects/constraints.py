"""Configured constraints: locations, colocations, orders, tickets, and their resource sets."""

from typing import ClassVar

from pcsx.cib.objects.base import XmlObject, attribute, many, one
from pcsx.cib.objects.rules import Rule


class ResourceRef(XmlObject):
    """A resource in a set."""

    tag: ClassVar[str] = "resource_ref"
    id: str | None = attribute()


class ResourceSet(XmlObject):
    """The resources of a constraint that has sets. With *id_ref*, it refers to another set."""

    tag: ClassVar[str] = "resource_set"
    id: str | None = attribute()
    id_ref: str | None = attribute()
    sequential: str | None = attribute()
    require_all: str | None = attribute()
    ordering: str | None = attribute()
    action: str | None = attribute()
    role: str | None = attribute()
    score: str | None = attribute()
    kind: str | None = attribute()
    symmetrical: str | None = attribute()
    resources: tuple[ResourceRef, ...] = many(ResourceRef)


class Lifetime(XmlObject):
    """Rules that limit a constraint: it applies if one of them is true."""

    tag: ClassVar[str] = "lifetime"
    id: str | None = attribute()
    rules: tuple[Rule, ...] = many(Rule)


class LocationConstraint(XmlObject):
    """The preference of a resource for a node, or for nodes selected by rules."""

    tag: ClassVar[str] = "rsc_location"
    id: str | None = attribute()
    rsc: str | None = attribute()
    rsc_pattern: str | None = attribute()
    role: str | None = attribute()
    node: str | None = attribute()
    score: str | None = attribute()
    resource_discovery: str | None = attribute()
    sets: tuple[ResourceSet, ...] = many(ResourceSet)
    rules: tuple[Rule, ...] = many(Rule)
    lifetime: Lifetime | None = one(Lifetime)


class ColocationConstraint(XmlObject):
    """A resource that should run where another one runs, or elsewhere."""

    tag: ClassVar[str] = "rsc_colocation"
    id: str | None = attribute()
    rsc: str | None = attribute()
    rsc_role: str | None = attribute()
    with_rsc: str | None = attribute()
    with_rsc_role: str | None = attribute()
    score: str | None = attribute()
    node_attribute: str | None = attribute()
    influence: str | None = attribute()
    sets: tuple[ResourceSet, ...] = many(ResourceSet)
    lifetime: Lifetime | None = one(Lifetime)


class OrderConstraint(XmlObject):
    """An action of a resource that must come before an action of another one."""

    tag: ClassVar[str] = "rsc_order"
    id: str | None = attribute()
    first: str | None = attribute()
    first_action: str | None = attribute()
    then: str | None = attribute()
    then_action: str | None = attribute()
    kind: str | None = attribute()
    score: str | None = attribute()
    symmetrical: str | None = attribute()
    require_all: str | None = attribute("require-all")
    sets: tuple[ResourceSet, ...] = many(ResourceSet)
    lifetime: Lifetime | None = one(Lifetime)


class TicketConstraint(XmlObject):
    """A resource that may run only if this site holds a ticket."""

    tag: ClassVar[str] = "rsc_ticket"
    id: str | None = attribute()
    rsc: str | None = attribute()
    rsc_role: str | None = attribute()
    ticket: str | None = attribute()
    loss_policy: str | None = attribute()
    sets: tuple[ResourceSet, ...] = many(ResourceSet)


Constraint = LocationConstraint | ColocationConstraint | OrderConstraint | TicketConstraint
