"""Choose the canaries of a rolling update: services to test on a node that was just updated.

Without such a test, every idle node could be updated before any service reveals that the update
breaks it. An update is *proven* on a node once the services have passed their health checks or
monitors after it. Each service needs testing on only one updated node, so every node records its
last update in a node attribute.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.catalog.tables import COMMAND_AGENTS, CONTAINER_AGENTS, SCHEDULED_AGENTS
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes
from pcsx.common.checksums import checksum_of
from pcsx.pe.health.checks import instances_on, is_checker
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.parts import requires_failover
from pcsx.shell.procedures.drill_plan import places_of, scores_for
from pcsx.shell.procedures.health import required_checks

LAST_UPDATE: Final = "pcsx-rolling-update"
"""The node attribute that stores the node's `UpdateRecord`."""
PROOF_LIFETIME_S: Final = 86400
"""How long an update stays proven. On another day, the same command may install other packages."""


class UpdateRecord(NamedTuple):
    """A node's last update, with a checksum of its *command*.

    All nodes that are updated in one pass over the cluster share the same *round* number.
    """

    round: int
    command: str
    proven_s: int = 0
    """The Unix time at which the services passed their health checks after the update, or 0."""


def with_update_begun(cib: Cib, node: str, command: Sequence[str], wall: datetime) -> Cib:
    """Return *cib* with a record that *node* is starting the update *command*."""
    records = _read_records(cib)
    checksum = checksum_of([repr([*command]).encode()])[:8]
    newest = max((record.round for record in records.values()), default=0)
    record = UpdateRecord(newest, checksum)
    # A node that is updated a second time begins a new round, in which nothing is proven yet.
    is_repeated = node in records and records[node].round == newest
    if is_repeated or not _proven_nodes(records, record, wall):
        record = record._replace(round=newest + 1)
    return _with_record(cib, node, record)


def with_update_proven(cib: Cib, node: str, wall: datetime) -> Cib:
    """Return *cib* with a record that the services work after the update of *node*."""
    # the update was started by pcsx 0.3, which keeps no record
    if (record := _read_records(cib).get(node)) is None:
        return cib
    return _with_record(cib, node, record._replace(proven_s=int(wall.timestamp())))


def next_canary(cib: Cib, node: str, wall: datetime, tried: Sequence[str] = ()) -> str:
    """Return a service that must still pass its health checks on the updated *node*, or ""."""
    places = places_of(cib, wall)
    proven = _proven_peers(cib, node, wall)

    def can_run(id: str, target: str) -> bool:
        return places[id] == (target,) or not isinstance(scores_for(cib, wall, id, target), str)

    services = (*_unchecked_services(cib, node, wall), *_monitored_services(cib, node, wall))
    for id in dict.fromkeys(services):
        is_candidate = id not in tried and len(places.get(id, ())) == 1
        if is_candidate and not any(can_run(id, other) for other in proven) and can_run(id, node):
            return id
    return ""


def resident_canaries(cib: Cib, node: str, wall: datetime) -> list[str]:
    """Return the checked or monitored resources that are already running on the updated *node*.

    Clone instances and services that prefer the node need no move, but must be watched too. The
    list is empty if another node has already proven the update.
    """
    work = working_set(cib, wall)
    updated_node = work.nodes_by_name.get(node.lower())
    if updated_node is None or _proven_peers(cib, node, wall):
        return []
    entries = (entry for entry in required_checks(cib) if not entry.check.is_of_network)
    checked = {entry.resource for entry in entries if instances_on(work, entry, updated_node)}
    monitored = {rsc.base_id for rsc in _list_monitored(work) if updated_node in rsc.active}
    return sorted(checked | monitored)


def _list_monitored(work: WorkingSet) -> Iterator[Primitive]:
    """Yield the running services whose agent monitors them. A job would lose its current run."""
    for top in work.resources:
        for rsc in top.primitives():
            is_service = not (
                rsc.is_fence_device or rsc.agent in SCHEDULED_AGENTS or is_checker(rsc)
            )
            if is_service and rsc.active and any(op.name == "monitor" for op in rsc.ops):
                yield rsc


def _monitored_services(cib: Cib, node: str, wall: datetime) -> Iterator[str]:
    """Yield one service for each monitored program that is not running on *node* yet.

    One is enough, or the first updated node would get all virtual machines of the cluster.
    """
    places = places_of(cib, wall)
    services: dict[tuple[str, ...], list[str]] = {}
    for rsc in _list_monitored(working_set(cib, wall)):
        if rsc.topmost.id in places and requires_failover(rsc) and requires_failover(rsc.topmost):
            runs_any_program = rsc.agent in COMMAND_AGENTS or rsc.agent in CONTAINER_AGENTS
            program = (rsc.base_id,) if runs_any_program else rsc.agent
            services.setdefault(program, []).append(rsc.topmost.id)

    for ids in services.values():
        if not any(node in places[id] for id in ids):
            yield ids[0]


def _proven_peers(cib: Cib, node: str, wall: datetime) -> list[str]:
    records = _read_records(cib)
    return _proven_nodes(records, records[node], wall) if node in records else []


def _unchecked_services(cib: Cib, node: str, wall: datetime) -> Iterator[str]:
    """Yield the service of each health check that is not currently being run on *node*."""
    work = working_set(cib, wall)
    places = places_of(cib, wall)
    updated_node = work.nodes_by_name.get(node.lower())
    for entry in required_checks(cib):
        if updated_node is None or entry.check.is_of_network:
            continue
        for instance in work.by_base_id.get(entry.resource, ())[:1]:
            # A healthy replica does not show that the updated node can be promoted.
            is_replica = places.get(instance.topmost.id, (node,)) != (node,)
            if instances_on(work, entry, updated_node) and not is_replica:
                continue
            # Services with pcsx-reserve=false are not expected to fail over.
            if requires_failover(instance) and requires_failover(instance.topmost):
                yield instance.topmost.id


def _proven_nodes(
    records: dict[str, UpdateRecord], update: UpdateRecord, wall: datetime
) -> list[str]:
    """Return the nodes on which the same *update* was proven within `PROOF_LIFETIME_S`."""
    return [
        node
        for node, record in records.items()
        if (record.round, record.command) == (update.round, update.command)
        if 0 <= wall.timestamp() - record.proven_s < PROOF_LIFETIME_S
    ]


def _read_records(cib: Cib) -> dict[str, UpdateRecord]:
    records = {}
    for node, attributes in nodes.attributes(cib).items():
        round, command, proven_s = [*attributes.get(LAST_UPDATE, "").split(), "", "", ""][:3]
        if all(text.isdecimal() and len(text) < 19 for text in (round, proven_s)):
            records[node] = UpdateRecord(int(round), command, int(proven_s))
    return records


def _with_record(cib: Cib, node: str, record: UpdateRecord) -> Cib:
    return nodes.set_attributes(cib, node, {LAST_UPDATE: " ".join(map(str, record))})
