"""Which services a change puts at risk, and so must be verified after it is committed.

A *part* is a primitive or bundle in one role, started or promoted. `shell/procedures/rollback.py`
collects the parts over all commits of a command, and rolls back if one of them is down at the end.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.agents import ADDRESS_AGENTS
from pcsx.cib.checks import Check
from pcsx.cib.document import Cib
from pcsx.pe.dependencies import dependency_relations, transitive_dependencies
from pcsx.pe.model import Resource, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.transition import ActionKind
from pcsx.readiness.endpoints import find_endpoints
from pcsx.readiness.impact import ImpactPlanner, NodeFaults, PlannedOperation
from pcsx.readiness.rehearsal import ServicePart, service_parts, serving_nodes
from pcsx.readiness.start_checks import start_checks

_WEB_SERVERS: Final = ("nginx", "apache", "apache2", "httpd", "haproxy")


class AffectedServices(NamedTuple):
    """The top-level *services* that changes affect, and their *parts* that must be up again."""

    services: frozenset[str] = frozenset()
    parts: frozenset[ServicePart] = frozenset()


def with_change(
    earlier: AffectedServices, base: Cib, new: Cib, changed: Collection[str], wall: datetime
) -> AffectedServices:
    """Return what the *earlier* commits affect, plus what the change from *base* to *new* does.

    It affects the services that it moves, restarts or stops, or that contain a *changed* id.
    """
    impact = ImpactPlanner(base, PlannedOperation(new), wall).plan(NodeFaults())
    work = working_set(new, wall)
    # An outage without a cause is that of a resource that is disabled or deleted. All outages of
    # such a change count as wanted, because the resource takes its dependents with it.
    stops_on_purpose = work.options.stop_all or not all(outage.cause for outage in impact.outages)
    may_be_down = {o.part for o in impact.outages if stops_on_purpose or not o.needs_failover}
    disturbed = {o.part for o in impact.outages} | {move.part for move in impact.relocations}
    service_of = {part: instance.topmost.id for part, instance in service_parts(work)}
    services = {service_of[part] for part in disturbed if part in service_of}
    services |= {top.id for top in work.resources for rsc in top.walk() if rsc.base_id in changed}
    # Require only what was running. Otherwise a part that was broken already would roll back an
    # unrelated change, such as putting a node in standby. A pending start may be a futile retry.
    running = serving_nodes(working_set(base, wall), with_starting=False)
    parts = {part for part in running if service_of.get(part) in services}
    # Subtract last, because this change may stop on purpose what an earlier one has required.
    return AffectedServices(earlier.services | services, (earlier.parts | parts) - may_be_down)


def broken_resources(cib: Cib, failed: Collection[str], wall: datetime) -> frozenset[str]:
    """Return those of the *failed* primitives that are down, and any that are waiting for them."""
    work = working_set(cib, wall)
    down = {part.primitive for part, _ in service_parts(work)}
    down -= {part.primitive for part in serving_nodes(work, with_starting=False)}
    if not (broken := down.intersection(failed)):
        return frozenset()
    starting = down & _planned_resources(work)  # this also reads the constraints
    before, _ = dependency_relations(work)
    # An unrelated service that is just starting must still be waited for, and its failure reported.
    return frozenset(broken).union(
        part.primitive
        for part, instance in service_parts(work)
        if part.primitive in starting
        and any(rsc.base_id in broken for rsc in transitive_dependencies(instance, before))
    )


def members_of_services(cib: Cib, ids: Collection[str], wall: datetime) -> set[str]:
    """Return all resources of the services that contain one of *ids*."""
    services = ({rsc.base_id for rsc in top.walk()} for top in working_set(cib, wall).resources)
    return {id for members in services if not members.isdisjoint(ids) for id in members}


def is_idle_except(cib: Cib, broken: Collection[str], wall: datetime) -> bool:
    """Return whether the cluster only retries *broken* resources, and on no node in standby."""
    work = working_set(cib, wall)
    for top in work.resources:
        for rsc in top.primitives():
            is_leaving = any(node.standby for node in rsc.active)
            if is_leaving if rsc.base_id in broken else rsc.pending_task:
                return False
    return _planned_resources(work).issubset(broken)


def _planned_resources(work: WorkingSet) -> set[str]:
    """Return the primitives that have actions left, and an empty id if a node has."""
    actions = (step for step in decide(work).actions if step.kind is not ActionKind.PSEUDO)
    return {(action.resource or "").partition(":")[0] for action in actions}


class ClientPort(NamedTuple):
    """The *check* of a TCP port at a virtual IP, and the top-level *services* that provide it."""

    check: Check
    services: frozenset[str]


def client_ports(cib: Cib, wall: datetime) -> dict[ClientPort, list[str]]:
    """Return the known ports whose resources are all running, with the nodes of their address."""
    work, ports = working_set(cib, wall), dict[ClientPort, list[str]]()
    hosts = {id: sorted(_roles(instances)) for id, instances in work.by_base_id.items()}
    addresses = (id for id, (rsc, *_) in work.by_base_id.items() if rsc.agent[2] in ADDRESS_AGENTS)
    for host in sorted({host for id in addresses for host in hosts[id]}):
        checks = start_checks(cib, wall, host)
        # The servers' files are not available here. A wrong guess is unreachable from the start.
        web = {c.resource for c in checks if c.agent[2] in _WEB_SERVERS and not c.probable_ports}
        listeners = {c.resource: [("*", 80), ("*", 443)] * (c.resource in web) for c in checks}
        for id, (ip, numbers, members) in find_endpoints(checks, listeners).items():
            if host in hosts[id] and all(hosts[member] for member in members):
                services = frozenset(work.by_base_id[member][0].topmost.id for member in members)
                url = f"tcp://[{ip}]" if ":" in ip else f"tcp://{ip}"
                probes = (Check(f"{url}:{port}", options=(("timeout", "2s"),)) for port in numbers)
                ports |= {ClientPort(probe, services): hosts[id] for probe in probes}
    return ports


def _roles(instances: Collection[Resource]) -> dict[str, Role]:
    return {node.name: rsc.role for rsc in instances for node in rsc.active}


def misses_replica(before: Cib, now: Cib, wall: datetime) -> bool:
    """Return whether a primary has lost a replica, except in a switchover that leaves it one."""
    earlier = working_set(before, wall).by_base_id
    for id, instances in working_set(now, wall).by_base_id.items():
        old, new = _roles(earlier.get(id, ())), _roles(instances)
        primaries = (node for node, role in new.items() if role is Role.PROMOTED)
        if len(new) < len(old) and any(len(new) == 1 or old.get(n) is new[n] for n in primaries):
            return True
    return False
