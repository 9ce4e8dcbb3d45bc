"""Check the deletion or renaming of resources. The guard reports the interruptions."""

from collections.abc import Hashable, Iterator, Set

from pcsx.catalog.tables import GUEST_AGENTS
from pcsx.change.facts import PendingChange, active_instances
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.cib.nodes.remote import NodeKind, implied_nodes
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.drbd_fences import fences_of, with_fences_of
from pcsx.cib.resources.left_alone import left_alone
from pcsx.errors import Finding
from pcsx.text.listing import listed
lazy from pcsx.cib.changes.running_state import records_of
lazy from pcsx.cib.resources.named_services import find_replacements, service_ids
lazy from pcsx.cib.resources.removals import removal_of
lazy from pcsx.pe.model import WorkingSet
lazy from pcsx.readiness.candidates import Candidates
lazy from pcsx.readiness.start_checks import provides_storage

type Locations = dict[str, str]
"""The nodes on which each running resource is active, as text."""


def check_deletions(change: PendingChange) -> Iterator[Finding]:
    """Yield the findings on the resources and DRBD's fences that *change* removes."""
    base = change.base
    new = change.new
    yield from _lifted_fences(base, new)
    yield from _duplicated_services(change)
    if not (deleted := set(read.resource_ids(base)).difference(read.resource_ids(new))):
        return
    if change.facts.is_live:
        yield from _lost_records(base, likely_renames(base, new))
    if not base.holds("status"):
        return
    work = change.read_state()
    yield from _unknown_remotes(work, deleted)
    if not cluster_options(new).stop_removed_resources:
        return
    places = {id: {node for node, _ in active_instances(work, id)} for id in deleted}
    running = {id: ", ".join(sorted(nodes)) for id, nodes in places.items() if nodes}
    yield from _unmanaged_deletions(base, running)
    if gone := running.keys() - likely_renames(base, new).keys():
        yield from _lost_storage(change, work, gone, deleted)


def likely_renames(base: Cib, new: Cib) -> dict[str, str]:
    """Return the likely new name of each removed resource: an added one with the same agent."""
    removal = removal_of(base, new)
    by_agent = {read.agent_of(new, id): id for id in removal.added}
    by_definition = {_definition(new, id): id for id in removal.added}
    return {
        id: by_definition.get(_definition(base, id), by_agent[agent])
        for id in removal.removed
        if (agent := read.agent_of(base, id)) is not None and agent in by_agent
    }


def _definition(cib: Cib, id: str) -> Hashable:
    return read.agent_of(cib, id), frozenset(read.parameters(cib, id).items())


def _duplicated_services(change: PendingChange) -> Iterator[Finding]:
    """Yield an error for each new resource that could duplicate one that is never stopped."""
    base = change.base
    new = change.new
    if not base.holds("status") or cluster_options(new).stop_removed_resources:
        return

    configured = service_ids(new)
    if not (added := configured - service_ids(base)):
        return
    abandoned = {
        rsc.agent: rsc.base_id
        for top in change.read_state().resources
        for rsc in top.primitives()
        if rsc.active and rsc.base_id.partition(":")[0] not in configured
    }
    for agent, old in abandoned.items():
        for id in find_replacements(new, agent, added):
            text = (
                f"{id} could start {old} a second time, because stop-orphan-resources is false and "
                "its agent finds the service only by the resource's name"
            )
            hint = f"Stop {old} first, or run: pcsx property unset stop-orphan-resources"
            yield Finding.error("forgets-running", id, text, hint=hint, force="forgets-running")


def _lifted_fences(base: Cib, new: Cib) -> Iterator[Finding]:
    remaining = {fence.get("rsc") for fence in fences_of(new.tree).values()}
    for id, fence in fences_of(with_fences_of(new, base).tree).items():
        if fence.get("rsc") not in remaining:
            text = (
                f"DRBD created {id} because a node had outdated data. Unless that node has caught "
                "up since, promoting it loses the latest writes and causes a split brain"
            )
            yield Finding.warning("drbd-fence-deleted", id, text)


def _lost_records(base: Cib, renamed: dict[str, str]) -> Iterator[Finding]:
    """Yield an error for each renamed resource whose agent keeps records under the old name."""
    owners = {record.owner for record in records_of(base).values()} if renamed else set()
    for id in sorted(owners & renamed.keys()):
        # Without its record, the agent could promote a replica that has fallen behind.
        text = (
            f"{renamed[id]} would replace {id}, but without the records of {id}, which show where "
            "the newest data is"
        )
        hint = f"Keep the name {id}, unless {renamed[id]} is a different service with its own data."
        yield Finding.error("loses-records", id, text, hint=hint, force="loses-records")


def _unknown_remotes(work: WorkingSet, deleted: Set[str]) -> Iterator[Finding]:
    """Yield an error for each *deleted* remote node that may be running services out of reach."""
    lost = (node for node in work.nodes if node.is_remote and node.running and not node.online)
    for name in sorted(deleted & {node.name for node in (*lost, *work.unseen_remotes)}):
        text = f"{name} might still be running services, which would start a second time"
        hint = f"Make sure that it is off, and then run: pcsx stonith confirm {name}"
        yield Finding.error("remote-not-fenced", name, text, hint=hint, force="remote-not-fenced")


def check_stranded_services(change: PendingChange) -> Iterator[Finding]:
    """Yield an error for each removed remote or guest node whose services cannot move.

    The node would stay connected for them, but a connection that is no longer configured is not
    recovered after a failure. The cluster would then start these services a second time.
    """
    base = change.base
    new = change.new
    nodes = {name for name, node in implied_nodes(base).items() if node.kind is not NodeKind.BUNDLE}
    if not nodes or not (removed := nodes - implied_nodes(new).keys()):
        return
    remaining = set(read.resource_ids(new))
    for node in (node for node in change.read_state().nodes if node.name in removed):
        if stuck := remaining & {rsc.base_id for rsc in node.running if not rsc.managed}:
            text = f"{node.name} is running {listed(sorted(stuck))}, which the cluster cannot move"
            hint = "First end maintenance, manage the resources again, or clean up a failed stop."
            yield Finding.error(
                "node-not-empty", node.name, text, hint=hint, force="node-not-empty"
            )


def _unmanaged_deletions(base: Cib, running: Locations) -> Iterator[Finding]:
    """Yield a finding for each of the deleted, *running* resources that is unmanaged.

    Administrators unmanage a resource to keep it running, but that setting is deleted with it.
    This is an error for a virtual machine, whose definition may exist nowhere else.
    """
    for id in (id.rstrip("/") for id in left_alone(base)):
        if id not in running:
            continue
        text = f"{id} is unmanaged, but deleting it will stop it on {running[id]}"
        if read.agent_of(base, id) in GUEST_AGENTS:
            hint = "To keep it running, first run: pcsx property set stop-orphan-resources=false"
            yield Finding.error("stops-unmanaged", id, text, hint=hint, force="stops-unmanaged")
        else:
            yield Finding.warning("stops-unmanaged", id, text)


def _lost_storage(
    change: PendingChange, work: WorkingSet, gone: Set[str], deleted: Set[str]
) -> Iterator[Finding]:
    """Warn about the running resources that outlive their storage, which is among *gone*.

    The constraints are deleted with it, so the guard expects them to keep running.
    """
    resources = (rsc for id in gone for rsc in work.by_base_id.get(id, ()))
    if not any(provides_storage(each) for rsc in resources for each in rsc.primitives()):
        return
    candidates = Candidates(change.base, change.facts.wall)
    users: dict[str, list[str]] = {}
    for id, rsc in candidates.primitives.items():
        if id not in deleted and any(each.active for each in work.by_base_id.get(id, ())):
            for storage in filter(provides_storage, candidates.prerequisites(rsc)):
                users.setdefault(storage.base_id, []).append(id)
    for id in sorted(gone & users.keys()):
        text = f"{listed(users[id])} might fail without the storage that {id} provides"
        yield Finding.warning("stops-service", users[id][0], text)
