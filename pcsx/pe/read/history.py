"""Operation histories: find the resource of each history, and read them in the right order.

The history of a guest or remote node is valid only if its connection is known to be up, which the
histories of other nodes show. They are therefore read in repeated passes until no more can be read.
"""

import re
from dataclasses import replace
from typing import Final

from pcsx.cib.evaluate import RuleContext, integer_of, seconds_of, truth_of
from pcsx.cib.objects.resources import CloneDefinition, PrimitiveDefinition
from pcsx.cib.objects.status import HistoryOperation, NodeState, ResourceOperations
from pcsx.cib.state.status import LOST
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Bundle, Clone, Node, Primitive, Requires, Resource, Role, WorkingSet
from pcsx.pe.read import broken_standbys, failed_migrations
from pcsx.pe.read.active import update_remote_online_status
from pcsx.pe.read.consequences import (
    add_running_operations,
    apply_history_results,
    mark_known,
    reset_inactive,
)
from pcsx.pe.read.entries import HistoryReader
from pcsx.pe.read.expiry import check_expiry
from pcsx.pe.read.failures import has_fail_counts
from pcsx.pe.read.index import HistoryIndex, in_order
from pcsx.pe.read.nodes import remote_node
from pcsx.pe.read.resources import add_instance, link_connection, unpack
from pcsx.pe.read.states import add_transient
from pcsx.pe.reasons import Why
from pcsx.pe.scores import ban_everywhere

_NUMBERED: Final = re.compile(r"(.*):\d+")


def read_histories(work: WorkingSet, context: RuleContext) -> None:
    """Read the histories of all nodes, and apply what follows from them together."""
    work.history = HistoryIndex(work.cib)
    failed_migrations.find_failed_migrations(work)

    # A remote node's histories can be read only after that of its connection, so repeat the pass
    # until it reads no further node.
    waiting = [state for state in work.cib.states if state.id and state.uname]
    orphans: list[Primitive] = []
    made_progress = True
    while made_progress:
        deferred = []
        for state in waiting:
            node = work.nodes_by_name.get((state.uname or "").lower())
            if node is None or _must_wait(work, node):
                deferred.append(state)
            else:
                _read_node(work, node, state, context, orphans)
        made_progress = len(deferred) < len(waiting)
        waiting = deferred

    for state in waiting:
        node = work.nodes_by_name.get((state.uname or "").lower())
        # The nodes that are left are offline. What their histories show matters only if they can be
        # fenced, or were marked as lost.
        if node is not None and (work.options.fencing_enabled or _is_marked_lost(state)):
            _read_node(work, node, state, context, orphans)

    _read_failed_probes(work, orphans)
    failed_migrations.apply_failed_migrations(work)

    for container in dict.fromkeys(work.containers_to_stop):
        if container.active:
            ensure_action(work, container, "stop", container.active[0], required=True)

    for node in work.nodes:
        if not node.is_pcmk_remote:
            continue
        if node.shutting_down and node.connection is not None:
            node.connection.next_role = Role.STOPPED
        if not node.history_read:
            update_remote_online_status(node)


def _read_failed_probes(work: WorkingSet, orphans: list[Primitive]) -> None:
    """Read the postponed histories, now that it is known where the resources are healthy."""
    for node, history in work.failed_probes:
        rsc = find_resource(work, node, history.id)
        if rsc is not None and broken_standbys.is_excluded(work, rsc, node):
            if node.online:
                ensure_action(work, rsc, "lrm_delete", node, required=True)
        elif rsc is not None and broken_standbys.is_standby(work, rsc, node):
            broken_standbys.read_standby(work, rsc, node, history)
        else:
            _read_history(work, node, history, orphans)
    broken_standbys.hold_in_place(work)


def _is_marked_lost(state: NodeState) -> bool:
    """Return whether the node has the `LOST` attribute, which delays its recovery."""
    blocks = (block for transient in state.transient for block in transient.attributes)
    return any(pair.name == LOST for block in blocks for pair in block.pairs)


def _must_wait(work: WorkingSet, node: Node) -> bool:
    """Return whether the histories of *node* must be left to a later pass, or until the end."""
    options = work.options
    connection = node.connection
    if node.is_guest:
        assert connection is not None and connection.launcher is not None
        return not (connection.role == Role.STARTED and connection.launcher.role == Role.STARTED)
    if node.is_pcmk_remote:
        return connection is None or (not options.shutdown_lock and connection.role != Role.STARTED)
    return not options.fencing_enabled and not options.shutdown_lock and not node.online


def _read_node(
    work: WorkingSet,
    node: Node,
    state: NodeState,
    context: RuleContext,
    orphans: list[Primitive],
) -> None:
    """Read the state and the histories of *node*.

    *orphans* collects resources that are no longer configured but may still run in a container.
    """
    node.history_read = True
    if node.is_pcmk_remote:
        _read_remote_state(work, node, state, context)
    for history in state.histories:
        if broken_standbys.has_failed_probe(node, history):
            work.failed_probes.append((node, history))
        else:
            _read_history(work, node, history, orphans)
    for orphan in orphans:
        launcher = _by_name(work, orphan.meta.get("container", ""))
        if isinstance(launcher, Primitive) and launcher is not orphan and orphan.launcher is None:
            orphan.launcher = launcher
            launcher.launched.append(orphan)


def _read_remote_state(
    work: WorkingSet, node: Node, state: NodeState, context: RuleContext
) -> None:
    """Read the state of a Pacemaker Remote node, except its histories."""
    update_remote_online_status(node)
    node.recorded_maintenance = bool(integer_of(state.node_in_maintenance))
    if not node.to_be_reset:
        node.unclean = False
        node.seen = True

    add_transient(work, node, state, context)
    connection = node.connection
    if node.attrs.get("shutdown", "0") != "0":
        node.shutting_down = True
    if truth_of(node.attrs.get("standby")):
        node.standby = True
    if truth_of(node.attrs.get("maintenance")) or (
        connection is not None and not connection.managed
    ):
        node.in_maintenance = True

    discovery = node.attrs.get("resource-discovery-enabled")
    if (
        discovery is not None
        and not truth_of(discovery)
        and (node.is_guest or work.options.fencing_enabled)
    ):
        node.never_probe = True


# --- One history ------------------------------------------------------------------------------


def _read_history(
    work: WorkingSet, node: Node, history: ResourceOperations, orphans: list[Primitive]
) -> None:
    uses_locks = work.options.shutdown_lock
    is_plain_probe = not uses_locks and history.is_plain_probe
    if not is_plain_probe and not uses_locks and history.is_empty:
        return

    rsc = find_resource(work, node, history.id)
    may_expire = rsc is not None and rsc.failure_timeout_ms and has_fail_counts(node)
    # Fast path for the most common history: a single probe that found nothing.
    if is_plain_probe and rsc is not None and not rsc.removed and not may_expire:
        _read_plain_probe(rsc, node)
        return

    if rsc is None:
        if not history.operations:
            return
        rsc = _create_removed_clone(work, node, history) or _create_removed_resource(work, history)
        if rsc is None:
            return

    if rsc.removed and rsc.meta.get("container") and rsc.launcher is None:
        orphans.append(rsc)
    if work.options.shutdown_lock:
        _read_lock(work, rsc, node, history)
    if not history.operations:
        return

    previous_role = rsc.role
    rsc.role = Role.UNKNOWN
    entries = in_order(history.operations)
    is_never_started = broken_standbys.has_failed_probe(node, history)
    reader = HistoryReader(work, rsc, node, history, is_never_started=is_never_started)
    if rsc in work.protected:
        entries = _read_protected(reader, entries)
    else:
        reader.read(entries)
    add_running_operations(reader, entries)
    apply_history_results(reader)

    target_role = rsc.target_role
    if target_role != Role.UNKNOWN and (
        rsc.next_role == Role.UNKNOWN or rsc.next_role > target_role
    ):
        rsc.next_role = target_role

    # The resource keeps the highest role that it has on any node.
    if rsc.role < previous_role:
        rsc.role = previous_role
    if rsc.role == Role.STOPPED and rsc.partial_source is node and rsc.active:
        rsc.role = Role.STARTED


def _read_protected(
    reader: HistoryReader, entries: list[HistoryOperation]
) -> list[HistoryOperation]:
    """Read a history in which a failed migration is reported, but is no reason for a restart."""
    work = reader.work
    rsc = reader.rsc
    node = reader.node
    entries, failure = failed_migrations.split_history(work, rsc, node, entries)
    reader.read(entries)
    if failure is not None and not check_expiry(work, rsc, node, failure, failure.status):
        reader.record(failure)
    if (role := failed_migrations.presumed_role(work, rsc, node)) is not None:
        rsc.role = role
    return entries


def _read_plain_probe(rsc: Primitive, node: Node) -> None:
    """Process a history that only contains a probe with the result *not running*.

    The result is the same as from `HistoryReader`, but faster.
    """
    previous_role = rsc.role
    rsc.role = Role.STOPPED
    rsc.next_role = rsc.target_role
    mark_known(rsc, node)
    reset_inactive(rsc, node)
    if previous_role > Role.STOPPED:
        rsc.role = previous_role


def _read_lock(work: WorkingSet, rsc: Primitive, node: Node, history: ResourceOperations) -> None:
    since_s = integer_of(history.get("shutdown-lock"))
    if not since_s:
        return
    limit_s = seconds_of(work.options.shutdown_lock_limit_ms)
    if limit_s > 0 and work.now_s > since_s + limit_s:
        ensure_action(work, rsc, "lrm_delete", node, required=True)
        return
    if limit_s > 0:
        work.recheck_by(since_s + limit_s + 1, rsc)
    rsc.lock_node = node
    rsc.lock_s = since_s


def find_resource(work: WorkingSet, node: Node, name: str) -> Primitive | None:
    """Return the resource or clone instance that a history called *name* on *node* belongs to."""
    exact = work.by_id.get(name)
    if isinstance(exact, Primitive) and exact.globally_unique:
        return exact  # the name is unambiguous

    # A name that is not known stands for an instance of an anonymous clone, if there is one.
    resource = _by_name(work, name)
    if resource is None:
        match = _NUMBERED.fullmatch(name)
        resource = _by_name(work, f"{match[1] if match else name}:0")
        if resource is not None and resource.globally_unique:
            resource = None
    if not isinstance(resource, Primitive):
        return None

    chosen: Primitive | None = resource
    clone = resource.anonymous_clone
    if isinstance(clone, Clone):
        match = _NUMBERED.fullmatch(name)
        base = match[1] if match else name
        bundle = clone.parent
        if isinstance(bundle, Bundle):
            chosen = next(
                (replica.child for replica in bundle.replicas if replica.node is node), None
            )
        else:
            chosen = _instance_for(work, clone, node, base)

    if chosen is not None and name not in (chosen.id, chosen.history_name):
        chosen.history_name = name
        work.by_history_name.setdefault(name, []).append(chosen)
    return chosen


def _by_name(work: WorkingSet, name: str) -> Resource | None:
    resource = work.by_id.get(name)
    if resource is None:
        for rsc in work.by_history_name.get(name, ()):
            if rsc.history_name == name:
                return rsc
    return resource


def _member(instance: Resource, base: str) -> Primitive | None:
    for member in instance.primitives():
        if member.base_id == base:
            return member
    return None


def _instance_for(work: WorkingSet, clone: Clone, node: Node, base: str) -> Primitive | None:
    """Return the instance of an anonymous *clone* to which a history on *node* is assigned."""
    unused: Primitive | None = None
    chosen: Primitive | None = None
    already_active = False

    # Prefer the instance that is already on *node* without this member, and else the first unused
    # one. If the member is active there already, a new instance is added below.
    for instance in clone.children:
        current_node = None  # where it is active, or has a pending operation other than a probe
        for part in instance.children or (instance,):
            current_node = part.active[0] if part.active else part.pending_node
            if current_node is not None:
                break
        if current_node is not None:
            if current_node is node and (member := _member(instance, base)) is not None:
                if not member.active:
                    chosen = member
                    break
                already_active = True
        elif unused is None and not instance.blocked:
            member = _member(instance, base)
            if member is not None and member.pending_node in (None, node):
                unused = member

    if chosen is None and not already_active:
        chosen = unused

    # A resource that does not require fencing may start elsewhere at once, so its copy on a lost
    # node must not use up an instance.
    if (
        chosen is not None
        and chosen.requires < Requires.FENCING
        and (not node.online or node.unclean)
        and not node.is_guest
        and clone.clone_max != len(work.nodes)
    ):
        chosen = None

    if chosen is None:
        new_instance = add_instance(work, clone)
        assert new_instance is not None
        chosen = _member(new_instance, base)
    return chosen


def _create_removed_clone(
    work: WorkingSet, node: Node, history: ResourceOperations
) -> Primitive | None:
    """Create the removed clone that *history* belongs to, if it is known; return the instance."""
    id = history.id.partition(":")[0]
    definition = work.cib.removed_resources.get(id) if work.options.stop_removed_resources else None
    # If the id is in use, the clone exists already, and this instance is above its `clone-max`.
    if not isinstance(definition, CloneDefinition) or id in work.by_base_id:
        return None
    clone = unpack(work, definition, None)
    if clone is None:
        return None
    _add_removed(work, clone)
    return find_resource(work, node, history.id)


def _create_removed_resource(work: WorkingSet, history: ResourceOperations) -> Primitive | None:
    """Create a resource for a history that has no resource in the configuration."""
    extra_attributes = tuple(
        (name, value)
        for name, value in history.attributes.items()
        if name not in ("id", "class", "provider", "type")
    )

    definition = work.cib.removed_resources.get(history.id)
    if not isinstance(definition, PrimitiveDefinition):
        definition = PrimitiveDefinition(id=history.id)
    recorded = replace(
        definition,
        class_=history.get("class"),
        provider=history.get("provider") or None,
        type=history.get("type"),
        extra=extra_attributes,
    )

    orphan = unpack(work, recorded, None)
    if not isinstance(orphan, Primitive):
        return None

    _add_removed(work, orphan)
    if orphan.is_connection:
        node = remote_node(work, orphan.id)
        link_connection(work, orphan)
        node.shutting_down = True
    return orphan


def _add_removed(work: WorkingSet, top: Resource) -> None:
    """Add *top*, which is no longer configured, to the resources."""
    top.index = len(work.resources)
    work.resources.append(top)
    for rsc in top.walk():
        rsc.removed = True
        if work.options.stop_removed_resources:
            ban_everywhere(rsc, work.nodes)
        else:
            rsc.managed = False
    if work.options.stop_removed_resources:
        note(work, Why.REMOVED, top, None)
