"""Derive from the configuration what a node must check to know that it could start each service.

`daemon/io/start_checks.py` runs these checks in periodic rounds. They also run on standbys, where
the resource's dependencies are stopped. A `StartCheck` therefore lists what those would provide, so
that a missing mount or address is not taken for a fault.

A *health check* is something else: a test of the running service that the user configures.
"""

from collections.abc import Mapping
from datetime import datetime
from itertools import permutations
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from pcsx.catalog.model import Provides
from pcsx.catalog.tables import (
    ADDRESS_AGENTS,
    AGENTS_WITH_PEERS,
    GUEST_AGENTS,
    PORT_PARAMETERS,
    provided_by,
)
from pcsx.cib.document import Cib
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.cib.resources.health_checks import ConfiguredCheck, configured
from pcsx.common.lean import dataclass
from pcsx.pe.model import Node, Primitive, Role
from pcsx.pe.read.operations import find_op, op_options
from pcsx.pe.read.parameters import params_of
from pcsx.pe.scores import NEVER
from pcsx.pe.transitions.describe import inherited_meta
from pcsx.readiness.candidates import Candidates
from pcsx.readiness.parts import requires_failover

TIMEOUT_MS: Final = 20_000
"""The time limit for each program that a check runs."""
SKIP: Final = "pcsx-skip-checks"
"""The meta attribute that lists the checks to skip."""
_SKIPPABLE: Final = ("agent", "unit", "config", "ports", "machine", "files")


Pairs = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class StartCheck:
    """A resource as one node would start it, and what its dependencies would provide for it."""

    # The resource itself.
    resource: str
    agent: tuple[str, str, str]
    """The standard, the provider and the name."""
    params: Pairs = ()
    meta: Pairs = ()
    is_clone: bool = False
    skipped: tuple[str, ...] = ()
    """The checks that its meta attribute `SKIP` lists."""

    # What the resources that start before it provide.
    addresses: tuple[str, ...] = ()
    """The virtual IPs that move with the resource."""
    mounts: tuple[str, ...] = ()
    """The mount points of the file systems that move with it."""
    links: Pairs = ()
    """The symbolic links that move with it, each with its target."""
    storage: tuple[str, ...] = ()
    """The resources that provide block devices."""
    networks: tuple[str, ...] = ()
    """The resources that provide interfaces or routes."""
    providers: tuple[str, ...] = ()
    """The other resources. They may provide anything."""

    staged: tuple[str, ...] = ()
    """The files that were changed on another node, and that its start would install."""

    # How it runs.
    is_promotable: bool = False
    health_checks: Pairs = ()
    """The result attribute and the text of each health check that it must pass."""
    probable_ports: tuple[int, ...] = ()
    """The ports in its parameters and health checks. They might belong to another program."""
    stop_timeout_ms: int = 0
    """The timeout of its stop operation, if its systemd unit must stop in that time; else 0."""

    # What else runs on the node, and in the cluster.
    rivals: tuple[str, ...] = ()
    """The resources that are anti-colocated with it, and so can use the same ports."""
    peers: tuple[str, ...] = ()
    """The other nodes to which a guest may be migrated now, or from which Redis may replicate."""
    virtual_ips: tuple[str, ...] = ()
    """The virtual IP resources that run on the same node as it, in any order; it may be one."""
    lost_addresses: frozenset[str] = frozenset()
    """The virtual IPs that are on this node now, but not when a change starts the resource."""

    @property
    def prerequisites(self) -> tuple[object, ...]:
        """Everything that its dependencies provide."""
        return self.addresses, self.mounts, self.links, self.storage, self.networks, self.providers

    @property
    def has_prerequisites(self) -> bool:
        """Whether it has dependencies, so that a check could fail on a standby for lack of them."""
        return any(self.prerequisites)


def start_checks(cib: Cib, wall: datetime, name: str) -> list[StartCheck]:
    """Return a check for each resource of *cib* that should run and is allowed on the node *name*.

    Standby mode and failures are ignored, because they are temporary. A node in maintenance gets no
    checks, since no agent may be called there.
    """
    candidates = Candidates(cib, wall)
    if (node := candidates.work.nodes_by_name.get(name.lower())) is None or node.in_maintenance:
        return []

    health_checks = _required_health_checks(cib)
    rivals = _rivals(candidates)
    virtual_ips = _virtual_ips(candidates)

    checks = []
    for id, rsc in candidates.primitives.items():
        if _is_wanted(rsc) and node in candidates.allowed_nodes(rsc):
            check = _build_check(
                candidates,
                rsc,
                node,
                health_checks=health_checks.get(id, []),
                rivals=rivals.get(rsc.top.id, set()),
                virtual_ips=virtual_ips.get(id, set()),
            )
            checks.append(check)
    return checks


def _required_health_checks(cib: Cib) -> dict[str, list[ConfiguredCheck]]:
    """Return the health checks that each resource must pass."""
    health_checks: dict[str, list[ConfiguredCheck]] = {}
    for entry in configured(cib):
        if not (entry.check.is_of_network or entry.check.is_warning_only):
            health_checks.setdefault(entry.resource, []).append(entry)
    return health_checks


def _rivals(candidates: Candidates) -> dict[str, set[str]]:
    """Return the primitives that each top-level resource must never share a node with."""
    rivals: dict[str, set[str]] = {}
    for colocation in candidates.work.colocations:
        if colocation.score <= NEVER:
            for own, other in permutations((colocation.dependent.top, colocation.primary.top)):
                rivals.setdefault(own.id, set()).update(rsc.base_id for rsc in other.primitives())
    return rivals


def _virtual_ips(candidates: Candidates) -> dict[str, set[str]]:
    """Return the virtual IPs that each resource is colocated with, in either direction."""
    virtual_ips: dict[str, set[str]] = {}
    for rsc in candidates.primitives.values():
        for partner in candidates.colocated(rsc):
            for own, other in ((rsc, partner), (partner, rsc)):
                if other.agent[2] in ADDRESS_AGENTS and _is_wanted(other):
                    virtual_ips.setdefault(own.base_id, set()).add(other.base_id)
    return virtual_ips


def provides_storage(rsc: Primitive) -> bool:
    """Return whether *rsc* provides a block device or a file system to what starts after it."""
    return provided_by(rsc.agent[2]) in (Provides.MOUNT, Provides.STORAGE)


def _is_wanted(rsc: Primitive) -> bool:
    is_plain = not (rsc.internal or rsc.in_bundle or rsc.is_connection or rsc.is_fence_device)
    should_run = rsc.managed and not rsc.removed and rsc.target_role != Role.STOPPED
    return is_plain and should_run and requires_failover(rsc) and requires_failover(rsc.top)


def _build_check(
    candidates: Candidates,
    rsc: Primitive,
    node: Node,
    health_checks: list[ConfiguredCheck],
    rivals: set[str],
    virtual_ips: set[str],
) -> StartCheck:
    """Return the check of *rsc* on *node*."""
    provided = _find_provisions(candidates, rsc, node)
    params = params_of(candidates.work, rsc, node)
    skipped = rsc.meta.get(SKIP, "").replace(",", " ").split()

    return StartCheck(
        rsc.base_id,
        rsc.agent,
        tuple(sorted(params.items())),
        tuple(sorted((rsc.meta | inherited_meta(rsc)).items())),
        is_clone=rsc.instance is not None,
        skipped=tuple(name for name in _SKIPPABLE if name in skipped),
        addresses=tuple(sorted(filter(None, provided.addresses))),
        mounts=tuple(sorted(filter(None, provided.mounts))),
        links=tuple(sorted((link, target) for link, target in provided.links if link and target)),
        storage=tuple(sorted(provided.storage)),
        networks=tuple(sorted(provided.networks)),
        providers=tuple(sorted(provided.providers)),
        rivals=tuple(sorted(rivals)),
        is_promotable=rsc.promotable,
        health_checks=tuple((entry.attribute, entry.check.text) for entry in health_checks),
        probable_ports=_probable_ports(params, health_checks, provided.addresses),
        peers=_find_peers(candidates, rsc, node),
        virtual_ips=tuple(sorted(virtual_ips)),
        # The packaged unit of a database waits up to an hour. On storage that fails over, fencing
        # a hung server before that is intended.
        stop_timeout_ms=0 if provided.storage else _unit_stop_timeout_ms(candidates, rsc),
    )


class _Provisions(NamedTuple):
    """What a resource's dependencies provide, as in the fields of `StartCheck`."""

    addresses: list[str]
    mounts: list[str]
    links: list[tuple[str, str]]
    storage: list[str]
    networks: list[str]
    providers: list[str]


def _find_provisions(candidates: Candidates, rsc: Primitive, node: Node) -> _Provisions:
    provided = _Provisions([], [], [], [], [], [])

    for dependency in candidates.prerequisites(rsc):
        values = params_of(candidates.work, dependency, node)
        match provided_by(dependency.agent[2]):
            case Provides.ADDRESS:
                provided.addresses.append(virtual_ip_in(values))
            case Provides.NETWORK:
                provided.networks.append(dependency.base_id)
            case Provides.NOTHING if dependency.agent[0] == "ocf":
                continue
            case Provides.NOTHING | Provides.ANYTHING:
                provided.providers.append(dependency.base_id)
            case _ if rsc.agent[2] in ADDRESS_AGENTS:
                continue  # a virtual IP needs neither files nor a database
            case Provides.MOUNT:
                provided.mounts.append(values.get("directory", ""))
                provided.mounts.extend(values.get("directories", "").split(","))
            case Provides.LINK:
                provided.links.append((values.get("link", ""), values.get("target", "")))
            case Provides.STORAGE:
                provided.storage.append(dependency.base_id)
            case Provides.DATA:
                provided.providers.append(dependency.base_id)

    return provided


def _unit_stop_timeout_ms(candidates: Candidates, rsc: Primitive) -> int:
    if rsc.agent[0] not in ("systemd", "service"):
        return 0
    return int(op_options(candidates.work, rsc, find_op(rsc, "stop", 0), "stop", 0)["timeout"])


def _find_peers(candidates: Candidates, rsc: Primitive, node: Node) -> tuple[str, ...]:
    if rsc.agent in AGENTS_WITH_PEERS:
        return tuple(peer.name for peer in candidates.allowed_nodes(rsc) if peer is not node)
    if rsc.agent not in GUEST_AGENTS or not rsc.allow_migrate:
        return ()
    others = (peer for peer in candidates.allowed_nodes(rsc) if peer is not node)
    return tuple(peer.name for peer in others if peer.online and not peer.shutting_down)


def _probable_ports(
    params: Mapping[str, str], health_checks: list[ConfiguredCheck], addresses: list[str]
) -> tuple[int, ...]:
    ports = {int(text) for name in PORT_PARAMETERS if _is_port(text := params.get(name, ""))}
    for entry in health_checks:
        url = urlsplit(entry.check.target)
        is_local = url.hostname in ("localhost", "127.0.0.1", "::1", *addresses)
        if is_local and entry.check.kind != "udp":  # these ports are tested with TCP
            ports.add(url.port or (443 if entry.check.kind == "https" else 80))
    return tuple(sorted(ports))


def _is_port(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) < 6 and 0 < int(text) < 1 << 16
