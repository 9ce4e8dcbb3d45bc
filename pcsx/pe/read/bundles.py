"""Expand bundles into their parts: containers, optionally with an address and a service inside.

The service becomes an implicit clone with one instance in each container, which is reached through
a remote connection. All these resources are defined as if they had been configured, and then
created like any other.
"""

import re
from collections.abc import Callable
from typing import Final

from pcsx.cib.evaluate import truth_of
from pcsx.cib.objects.nvpairs import InstanceAttributes, MetaAttributes
from pcsx.cib.objects.resources import (
    BundleDefinition,
    CloneDefinition,
    ContainerImage,
    Network,
    Operation,
    Operations,
    PrimitiveDefinition,
    ResourceDefinition,
    StorageMapping,
)
from pcsx.common.lean import dataclass
from pcsx.pe.model import (
    Bundle,
    BundleReplica,
    Clone,
    Node,
    Primitive,
    Resource,
    ResourceDiscovery,
    WorkingSet,
)
from pcsx.pe.read.implied import connection_config, pairs
from pcsx.pe.read.meta import REPLICAS_MAX, first_count, limited_instances
from pcsx.pe.read.nodes import new_node
from pcsx.pe.scores import add_to
from pcsx.values import INFINITY

_CONTROL_PORT: Final = "3121"
_INNER_SCORE: Final = 500

Unpack = Callable[[WorkingSet, ResourceDefinition, Bundle], Resource | None]
"""Creates a part of a bundle from its definition; returns None if that is invalid."""


@dataclass(slots=True)
class _BundleSpec:
    """The data that all replicas of a bundle share."""

    bundle: Bundle
    config: BundleDefinition
    engine: ContainerImage
    network: Network
    addresses: list[str | None]
    has_service: bool
    control_port: str
    unpack: Unpack

    @property
    def host_list(self) -> str:
        """Return the options that give each container the addresses of all."""
        entry = " --add-host={name}:{address}"
        if self.network.add_host is not None and not truth_of(self.network.add_host):
            entry = " --hosts-entry={address}={name}"
        return "".join(
            entry.format(name=f"{self.bundle.id}-{number}", address=address)
            for number, address in enumerate(self.addresses)
            if address is not None
        )


def unpack_bundle(work: WorkingSet, bundle: Bundle, unpack: Unpack) -> bool:
    """Create everything in *bundle*. Return whether the bundle is valid."""
    config = bundle.config
    assert isinstance(config, BundleDefinition)
    engine = config.docker or config.podman
    if engine is None:
        return False

    counts = {
        name: value
        for name, value in (
            ("promoted-max", engine.promoted_max or engine.masters),
            ("replicas", engine.replicas),
            ("replicas-per-host", engine.replicas_per_host),
        )
        if value is not None
    }
    bundle.promoted_max = first_count(counts, ("promoted-max",), 0)
    wanted = max(1, first_count(counts, ("replicas",), bundle.promoted_max or 1))
    replicas = limited_instances(work, bundle, wanted, REPLICAS_MAX)
    bundle.replicas_per_host = max(1, first_count(counts, ("replicas-per-host",), 1))
    bundle.globally_unique = bundle.replicas_per_host > 1
    bundle.launcher_type = engine.tag
    bundle.image = engine.image or ""
    bundle.interleave = truth_of(bundle.meta.get("interleave"))

    network = config.network or Network()
    has_service = config.primitive is not None
    if has_service and not (network.ip_range_start or network.control_port):
        return False
    if has_service and not network.ip_range_start:
        bundle.replicas_per_host = 1  # but it remains `globally_unique`

    if has_service:
        bundle.inner = _inner_clone(work, bundle, replicas, unpack)
        if bundle.inner is None:
            return False

    spec = _BundleSpec(
        bundle,
        config,
        engine,
        network,
        addresses=addresses_from(network.ip_range_start, replicas),
        has_service=has_service,
        control_port=network.control_port or _CONTROL_PORT,
        unpack=unpack,
    )

    for number in range(replicas):
        if not _add_replica(work, spec, number):
            return False

    if bundle.inner is not None:
        bundle.children.append(bundle.inner)
    return True


def _inner_clone(work: WorkingSet, bundle: Bundle, replicas: int, unpack: Unpack) -> Clone | None:
    config = bundle.config
    assert isinstance(config, BundleDefinition) and config.primitive is not None
    promotable = bundle.promoted_max > 0

    meta = {
        "ordered": "true",
        "clone-max": str(replicas),
        "clone-node-max": str(bundle.replicas_per_host),
        "globally-unique": "true" if bundle.replicas_per_host > 1 else "false",
        "promotable": "true" if promotable else None,
        "promoted-max": str(bundle.promoted_max) if promotable else None,
    }

    clone = unpack(
        work,
        CloneDefinition(
            id=f"{bundle.id}-{'master' if promotable else 'clone'}",
            meta=(MetaAttributes(pairs=pairs(meta)),),
            contents=(config.primitive,),
        ),
        bundle,
    )
    if clone is None:
        return None

    assert isinstance(clone, Clone)
    clone.internal = True
    if any(instance.notify for instance in clone.children):
        clone.notify = True
    return clone


def addresses_from(first: str | None, count: int) -> list[str | None]:
    """Return *count* successive addresses that begin with *first*; None after the last one."""
    addresses: list[str | None] = []
    address = first
    for _ in range(count):
        addresses.append(address)
        address = _next_address(address)
    return addresses


def _next_address(address: str | None) -> str | None:
    match = re.fullmatch(r"(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})", address or "")
    if match is None:
        return None
    a, b, c, d = (int(part) for part in match.groups())
    # Addresses that end in .0 or .255 are skipped.
    if d <= 253:
        return f"{a}.{b}.{c}.{d + 1}"
    return f"{a}.{b}.{c + 1}.1" if c <= 253 else None


def _xml_id(text: str) -> str:
    return re.sub(r"[^A-Za-z0-9_.\-]", ".", text)


def _create_part(
    work: WorkingSet,
    spec: _BundleSpec,
    rsc_id: str,
    agent: tuple[str, str, str],
    params: dict[str, str | None],
) -> Primitive | None:
    monitor = Operation(id=f"{rsc_id}-monitor-interval-60s", name="monitor", interval="60s")
    primitive = spec.unpack(
        work,
        PrimitiveDefinition(
            id=rsc_id,
            class_=agent[0],
            provider=agent[1],
            type=agent[2],
            meta=(MetaAttributes(pairs=pairs({"internal_rsc": "true"})),),
            params=(InstanceAttributes(pairs=pairs(params)),),
            operations=Operations(ops=(monitor,)),
        ),
        spec.bundle,
    )
    assert primitive is None or isinstance(primitive, Primitive)
    return primitive


def _add_replica(work: WorkingSet, spec: _BundleSpec, number: int) -> bool:
    bundle = spec.bundle
    container = _create_part(
        work,
        spec,
        _xml_id(f"{bundle.id}-{bundle.launcher_type}-{number}"),
        ("ocf", "heartbeat", bundle.launcher_type),
        _container_params(spec, number),
    )
    if container is None:
        return False

    container.globally_unique = False
    container.instance = number
    replica = BundleReplica(number, container)
    bundle.replicas.append(replica)
    bundle.children.append(container)

    replica.address = spec.addresses[number]
    if replica.address is not None:
        replica.ip = _create_part(
            work,
            spec,
            _xml_id(f"{bundle.id}-ip-{replica.address}"),
            ("ocf", "heartbeat", "IPaddr2"),
            {
                "ip": replica.address,
                "nic": spec.network.host_interface,
                "cidr_netmask": spec.network.host_netmask or "32",
            },
        )
        if replica.ip is None:
            return False
        bundle.children.append(replica.ip)

    return bundle.inner is None or _add_connection(work, spec, replica)


def _add_connection(work: WorkingSet, spec: _BundleSpec, replica: BundleReplica) -> bool:
    bundle = spec.bundle
    assert bundle.inner is not None
    child = bundle.inner.children[replica.number]
    assert isinstance(child, Primitive)
    replica.child = child

    name = _xml_id(f"{bundle.id}-{replica.number}")
    if name in work.by_id:
        name = _xml_id(f"pcmk-internal-{child.id}-remote-{replica.number}")
    node = work.nodes_by_name.get(name.lower())
    if node is None:
        node = new_node(work, name, name, "container")
    else:
        _forbid_everywhere(work, node)
        for part in bundle.children:
            if node in part.allowed:
                part.discovery[node] = ResourceDiscovery.ALWAYS

    node.is_bundle = True
    node.base_score = -INFINITY
    node.never_probe = True
    replica.node = node

    connection = spec.unpack(
        work,
        connection_config(
            name,
            replica.container.id,
            addr=replica.address or "#uname",
            port=spec.control_port,
            start_timeout=None,
        ),
        bundle,
    )
    if connection is None:
        return False

    assert isinstance(connection, Primitive)
    replica.connection = connection
    for host in connection.allowed:
        if host.is_pcmk_remote:
            connection.allowed[host] = -INFINITY
    connection.launcher = replica.container
    replica.container.launched.append(connection)
    bundle.children.append(connection)

    child.allowed = {node: _INNER_SCORE}
    child.discovery = {node: ResourceDiscovery.EXCLUSIVE}
    child.exclusive_discovery = True
    child.bundle_node = node
    add_to(bundle.inner.allowed, node, -INFINITY)

    replica.container.utilization.update(child.utilization)
    child.utilization = {}
    if replica.address is not None:
        child.meta["external-ip"] = replica.address
    return True


def _forbid_everywhere(work: WorkingSet, node: Node) -> None:
    """Ban all existing resources from *node*, which belongs to a bundle.

    The bundle itself is not among them yet.
    """
    for top in work.resources:
        for rsc in top.walk():
            if node in rsc.allowed:
                rsc.allowed[node] = -INFINITY
                rsc.discovery[node] = ResourceDiscovery.NEVER


def _container_params(spec: _BundleSpec, number: int) -> dict[str, str | None]:
    mounts, sources = _mounts_of(spec, number)
    command = spec.engine.run_command
    if command is None and spec.has_service:
        command = "/usr/sbin/pacemaker-remoted"
    return {
        "image": spec.engine.image,
        "allow_pull": "true",
        "force_kill": "false",
        "reuse": "false",
        "run_opts": _run_options(spec, number, mounts),
        "mount_points": ",".join(sources),
        "run_cmd": command,
        "monitor_cmd": "/bin/true",
    }


def _mounts_of(spec: _BundleSpec, number: int) -> tuple[list[str], list[str]]:
    """Return the mount options, and the directories that belong only to this replica."""
    storage = spec.config.storage
    mappings = list(storage.mappings) if storage is not None else []
    if spec.has_service:
        mappings.append(
            StorageMapping(source_dir="/etc/pacemaker/authkey", target_dir="/etc/pacemaker/authkey")
        )
        if all(mapping.target_dir != "/var/log" for mapping in mappings):
            mappings.append(
                StorageMapping(source_dir_root="/var/log/pacemaker/bundles", target_dir="/var/log")
            )

    options = []
    private_dirs = []
    for mapping in mappings:
        source = mapping.source_dir
        if mapping.source_dir_root is not None:
            source = f"{mapping.source_dir_root}/{spec.bundle.id}-{number}"
            private_dirs.append(source)
        suffix = f":{mapping.options}" if mapping.options is not None else ""
        options.append(f"-v {source}:{mapping.target_dir}{suffix}")
    return options, private_dirs


def _run_options(spec: _BundleSpec, number: int, mounts: list[str]) -> str:
    address = spec.addresses[number]
    network = spec.engine.network
    parts = ["--restart=no"] if spec.bundle.launcher_type == "docker" else []
    if spec.network.ip_range_start is not None:
        parts.append(f"-h {spec.bundle.id}-{number}")
    parts.append("-e PCMK_stderr=1")
    if network is not None:
        parts.append(f"--net={network}")
    parts.append(f"-e PCMK_remote_port={spec.control_port}")
    parts += mounts
    for port, internal in _ports_of(spec):
        if address is not None:
            parts.append(f"-p {address}:{port}:{internal}")
        elif network != "host":
            parts.append(f"-p {port}:{internal}")
    if spec.engine.options is not None:
        parts.append(spec.engine.options)
    parts.append(spec.host_list)
    return "".join(f" {part}" for part in parts)


def _ports_of(spec: _BundleSpec) -> list[tuple[str, str]]:
    ports = []
    for mapping in spec.network.ports:
        if mapping.port is not None:
            ports.append((mapping.port, mapping.internal_port or mapping.port))
        elif mapping.range is not None:
            ports.append((mapping.range, mapping.range))
    if spec.has_service:
        ports.append((spec.control_port, spec.control_port))
    return ports
