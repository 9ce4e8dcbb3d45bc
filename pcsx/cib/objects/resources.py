"""Configured resources: primitives and their templates, groups, clones, bundles."""

from typing import ClassVar

from pcsx.cib.objects.base import XmlObject, attribute, many, one
from pcsx.cib.objects.nvpairs import InstanceAttributes, MetaAttributes, Utilization


class Operation(XmlObject):
    """One operation of a resource and its options."""

    tag: ClassVar[str] = "op"
    id: str | None = attribute()
    name: str | None = attribute()
    interval: str | None = attribute()
    timeout: str | None = attribute()
    role: str | None = attribute()
    on_fail: str | None = attribute()
    enabled: str | None = attribute()
    start_delay: str | None = attribute()
    interval_origin: str | None = attribute()
    record_pending: str | None = attribute()
    description: str | None = attribute()
    meta: tuple[MetaAttributes, ...] = many(MetaAttributes)
    params: tuple[InstanceAttributes, ...] = many(InstanceAttributes)

    def options(self) -> dict[str, str]:
        """Return the attributes of the element with their names in the CIB, except the id."""
        named = {
            "name": self.name,
            "interval": self.interval,
            "timeout": self.timeout,
            "role": self.role,
            "on-fail": self.on_fail,
            "enabled": self.enabled,
            "start-delay": self.start_delay,
            "interval-origin": self.interval_origin,
            "record-pending": self.record_pending,
            "description": self.description,
        }
        options = {name: value for name, value in named.items() if value is not None}
        options.update(self.extra)
        return options


class Operations(XmlObject):
    """The operations of a resource. With *id_ref*, they are those of another resource."""

    tag: ClassVar[str] = "operations"
    id: str | None = attribute()
    id_ref: str | None = attribute()
    ops: tuple[Operation, ...] = many(Operation)


class ResourceDefinition(XmlObject):
    """The fields that all kinds of resource have. Only its subclasses are used."""

    id: str = attribute()
    description: str | None = attribute()
    meta: tuple[MetaAttributes, ...] = many(MetaAttributes)
    params: tuple[InstanceAttributes, ...] = many(InstanceAttributes)
    utilization: tuple[Utilization, ...] = many(Utilization)

    def attributes(self) -> dict[str, str]:
        """Return the XML attributes of the element, which act as meta attributes."""
        values = {"id": self.id}
        if self.description is not None:
            values["description"] = self.description
        values.update(self.extra)
        return values


class PrimitiveDefinition(ResourceDefinition):
    """A single service."""

    tag: ClassVar[str] = "primitive"
    class_: str | None = attribute("class")
    provider: str | None = attribute()
    type: str | None = attribute()
    template: str | None = attribute()
    operations: Operations | None = one(Operations)

    def attributes(self) -> dict[str, str]:
        """Return the XML attributes of the element, which act as meta attributes."""
        values = ResourceDefinition.attributes(self)
        for name, value in (
            ("class", self.class_),
            ("provider", self.provider),
            ("type", self.type),
            ("template", self.template),
        ):
            if value is not None:
                values[name] = value
        return values


class Template(PrimitiveDefinition):
    """Common settings for several primitives. It does not run itself."""

    tag: ClassVar[str] = "template"


class GroupDefinition(ResourceDefinition):
    """Primitives that run together, in order."""

    tag: ClassVar[str] = "group"
    members: tuple[PrimitiveDefinition, ...] = many(PrimitiveDefinition)


class CloneDefinition(ResourceDefinition):
    """A primitive or group that runs in several instances."""

    tag: ClassVar[str] = "clone"
    contents: tuple[PrimitiveDefinition | GroupDefinition, ...] = many(
        PrimitiveDefinition, GroupDefinition
    )


class ContainerImage(XmlObject):
    """The image and engine settings of a bundle. There is a subclass for each container engine."""

    image: str | None = attribute()
    replicas: str | None = attribute()
    replicas_per_host: str | None = attribute()
    promoted_max: str | None = attribute()
    masters: str | None = attribute()
    run_command: str | None = attribute()
    network: str | None = attribute()
    options: str | None = attribute()


class Docker(ContainerImage):
    """Container settings for docker."""

    tag: ClassVar[str] = "docker"


class Podman(ContainerImage):
    """Container settings for podman."""

    tag: ClassVar[str] = "podman"


class Rkt(ContainerImage):
    """Container settings for rkt, which is no longer supported."""

    tag: ClassVar[str] = "rkt"


class PortMapping(XmlObject):
    """A port or range of ports that is forwarded to the container."""

    tag: ClassVar[str] = "port-mapping"
    id: str | None = attribute()
    port: str | None = attribute()
    internal_port: str | None = attribute()
    range: str | None = attribute()


class Network(XmlObject):
    """The network settings of a bundle's containers."""

    tag: ClassVar[str] = "network"
    id: str | None = attribute()
    ip_range_start: str | None = attribute()
    host_interface: str | None = attribute()
    host_netmask: str | None = attribute()
    control_port: str | None = attribute()
    add_host: str | None = attribute()
    ports: tuple[PortMapping, ...] = many(PortMapping)


class StorageMapping(XmlObject):
    """A directory of the host that is mounted in the container."""

    tag: ClassVar[str] = "storage-mapping"
    id: str | None = attribute()
    source_dir: str | None = attribute()
    source_dir_root: str | None = attribute()
    target_dir: str | None = attribute()
    options: str | None = attribute()


class Storage(XmlObject):
    """The mounts of a bundle's containers."""

    tag: ClassVar[str] = "storage"
    id: str | None = attribute()
    mappings: tuple[StorageMapping, ...] = many(StorageMapping)


class BundleDefinition(ResourceDefinition):
    """Containers of one image, with network, storage and an optional service."""

    tag: ClassVar[str] = "bundle"
    docker: Docker | None = one(Docker)
    podman: Podman | None = one(Podman)
    rkt: Rkt | None = one(Rkt)
    network: Network | None = one(Network)
    storage: Storage | None = one(Storage)
    primitive: PrimitiveDefinition | None = one(PrimitiveDefinition)
