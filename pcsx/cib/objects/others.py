"""Elements that the scheduler does not read: fencing levels, ACLs, alerts."""

from typing import ClassVar

from pcsx.cib.objects.base import XmlObject, attribute, many, one
from pcsx.cib.objects.nvpairs import InstanceAttributes, MetaAttributes


class FencingLevel(XmlObject):
    """Devices that fence a node together, and the position of this level."""

    tag: ClassVar[str] = "fencing-level"
    id: str | None = attribute()
    target: str | None = attribute()
    target_pattern: str | None = attribute()
    target_attribute: str | None = attribute()
    target_value: str | None = attribute()
    index: str | None = attribute()
    devices: str | None = attribute()


class AclPermission(XmlObject):
    """A permission of a role: read, write or deny."""

    tag: ClassVar[str] = "acl_permission"
    id: str | None = attribute()
    kind: str | None = attribute()
    xpath: str | None = attribute()
    reference: str | None = attribute()
    object_type: str | None = attribute()
    attribute_: str | None = attribute()
    description: str | None = attribute()


class AclRole(XmlObject):
    """A named list of permissions."""

    tag: ClassVar[str] = "acl_role"
    id: str | None = attribute()
    description: str | None = attribute()
    permissions: tuple[AclPermission, ...] = many(AclPermission)


class AclRoleRef(XmlObject):
    """A role of a user or group."""

    tag: ClassVar[str] = "role"
    id: str | None = attribute()


class AclTarget(XmlObject):
    """A user with roles."""

    tag: ClassVar[str] = "acl_target"
    id: str | None = attribute()
    name: str | None = attribute()
    roles: tuple[AclRoleRef, ...] = many(AclRoleRef)


class AclGroup(XmlObject):
    """A group of users with roles."""

    tag: ClassVar[str] = "acl_group"
    id: str | None = attribute()
    name: str | None = attribute()
    roles: tuple[AclRoleRef, ...] = many(AclRoleRef)


class AlertAttribute(XmlObject):
    """A node attribute whose changes cause alerts."""

    tag: ClassVar[str] = "attribute"
    id: str | None = attribute()
    name: str | None = attribute()


class SelectNodes(XmlObject):
    """Nodes that join or leave."""

    tag: ClassVar[str] = "select_nodes"


class SelectFencing(XmlObject):
    """Fencing operations."""

    tag: ClassVar[str] = "select_fencing"


class SelectResources(XmlObject):
    """Resource operations."""

    tag: ClassVar[str] = "select_resources"


class SelectAttributes(XmlObject):
    """Changes of the listed node attributes, or of all."""

    tag: ClassVar[str] = "select_attributes"
    attributes: tuple[AlertAttribute, ...] = many(AlertAttribute)


class AlertSelect(XmlObject):
    """The events for which an alert is called."""

    tag: ClassVar[str] = "select"
    nodes: SelectNodes | None = one(SelectNodes)
    fencing: SelectFencing | None = one(SelectFencing)
    resources: SelectResources | None = one(SelectResources)
    attributes: SelectAttributes | None = one(SelectAttributes)


class Recipient(XmlObject):
    """A recipient of an alert."""

    tag: ClassVar[str] = "recipient"
    id: str | None = attribute()
    value: str | None = attribute()
    description: str | None = attribute()
    meta: tuple[MetaAttributes, ...] = many(MetaAttributes)
    params: tuple[InstanceAttributes, ...] = many(InstanceAttributes)


class Alert(XmlObject):
    """A program that is called for events."""

    tag: ClassVar[str] = "alert"
    id: str | None = attribute()
    path: str | None = attribute()
    description: str | None = attribute()
    select: AlertSelect | None = one(AlertSelect)
    meta: tuple[MetaAttributes, ...] = many(MetaAttributes)
    params: tuple[InstanceAttributes, ...] = many(InstanceAttributes)
    recipients: tuple[Recipient, ...] = many(Recipient)
