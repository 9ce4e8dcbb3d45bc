"""Interpret live migrations in operation histories, by Pacemaker's rules.

A migration is `migrate_to` on the source, then `migrate_from` on the target, then `stop` on the
source. It is *partial* if only the first step has finished, and *dangling* if only the final stop
is missing. If a step has failed, the resource may be active on both nodes.
"""

from pcsx.cib.objects.status import HistoryOperation
from pcsx.pe.model import Node, Primitive, Role, WorkingSet
from pcsx.pe.read.active import add_active
from pcsx.pe.read.failed_migrations import is_superseded
from pcsx.pe.read.index import PENDING, HistoryIndex


def _source_and_target(entry: HistoryOperation) -> tuple[str, str] | None:
    source = entry.get("migrate_source")
    target = entry.get("migrate_target")
    return (source, target) if source and target else None


def _index(work: WorkingSet) -> HistoryIndex:
    index = work.history
    assert isinstance(index, HistoryIndex)
    return index


def _is_online(work: WorkingSet, node: Node | None, entry: HistoryOperation) -> bool:
    """Return whether *node*, the other end of the migration step *entry*, is online.

    The `online` of a remote node is set only when its history is read, which is after those of the
    cluster nodes. Relying on it would overlook a resource that has migrated there.
    """
    if node is None:
        return False
    if node.is_pcmk_remote and not node.history_read and entry.get("crm-debug-origin") == "pcsx":
        return _index(work).is_in_cluster(node.name)
    return node.online


def _changed_since(
    work: WorkingSet,
    rsc: Primitive,
    node: str,
    *,
    source: str,
    to_entry: HistoryOperation | None,
    from_entry: HistoryOperation | None,
) -> bool:
    """Return whether the state on *node* changed after the migration.

    *to_entry* and *from_entry* are the history entries of `migrate_to` and `migrate_from`.
    """
    # Compare with the step that ran on *node* itself, if there is one.
    reference = (to_entry or from_entry) if node == source else (from_entry or to_entry)
    assert reference is not None
    return _index(work).changed_since(node, rsc.id, reference)


def process_migrate_to(
    work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation
) -> None:
    """Process a `migrate_to` that succeeded on *node*, the source."""
    endpoints = _source_and_target(entry)
    if endpoints is None or endpoints[0].lower() != node.name.lower():
        return

    source, target = endpoints
    index = _index(work)
    source_moved = index.moved_since(source, rsc.id, entry)
    from_entry = index.find(target, rsc.id, "migrate_from", peer=("migrate_source", source))
    if from_entry is not None and _is_of_earlier_migration(work, rsc, target, from_entry):
        from_entry = None

    # Later operations have made this migration obsolete.
    if source_moved and (
        from_entry is not None
        or _changed_since(work, rsc, target, source=source, to_entry=entry, from_entry=None)
    ):
        return

    # Dangling: both steps succeeded, and only the stop on the source is missing.
    if from_entry is not None and from_entry.exit_code == 0 and from_entry.status == 0:
        rsc.role = Role.STOPPED
        rsc.dangling.insert(0, node)
        return

    rsc.role = Role.STARTED
    target_node = work.nodes_by_name.get(target.lower())
    is_target_online = _is_online(work, target_node, entry)
    active_on_target = is_target_online and not _changed_since(
        work, rsc, target, source=source, to_entry=entry, from_entry=from_entry
    )

    # `migrate_from` has finished without success.
    if from_entry is not None and from_entry.status != PENDING:
        if active_on_target and target_node is not None:
            add_active(work, rsc, target_node, failed=True)
        else:
            _mark_failed(rsc)
        return

    # Nothing is known about the target until it has been probed, so Pacemaker takes the resource to
    # be on the source. A monitor would fail there, and restart it. That must not happen to a guest.
    is_unprobed = is_target_online and index.is_unknown(target, rsc.id)
    if is_unprobed and rsc not in work.protected:
        return

    # Partial: `migrate_from` has yet to finish.
    if active_on_target and target_node is not None:
        add_active(work, rsc, target_node, failed=False)
        if node.online:
            rsc.partial_source = node
            rsc.partial_target = target_node
    elif not source_moved:
        _mark_failed(rsc)


def _is_of_earlier_migration(
    work: WorkingSet, rsc: Primitive, target: str, from_entry: HistoryOperation
) -> bool:
    """Return whether *from_entry* is left over from an earlier migration that failed."""
    node = work.nodes_by_name.get(target.lower())
    return rsc in work.protected and node is not None and is_superseded(work, rsc, node, from_entry)


def _mark_failed(rsc: Primitive) -> None:
    rsc.failed = rsc.must_stop = True
    rsc.allow_migrate = False


def process_failed_migrate_to(
    work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation
) -> None:
    """Process a `migrate_to` that failed on *node*: both nodes may run the resource."""
    endpoints = _source_and_target(entry)
    if endpoints is None or endpoints[0].lower() != node.name.lower():
        return
    source, target = endpoints
    rsc.role = Role.STARTED
    index = _index(work)
    from_entry = index.find(target, rsc.id, "migrate_from", peer=("migrate_source", source))
    if from_entry is not None and from_entry.exit_code != 0:
        from_entry = None

    may_be_on_target = not index.is_unknown(target, rsc.id) and not _changed_since(
        work, rsc, target, source=source, to_entry=entry, from_entry=from_entry
    )
    if may_be_on_target:
        _add_if_online(work, rsc, target, entry, failed=False)
    elif not index.moved_since(source, rsc.id, entry):
        rsc.dangling.insert(0, node)


def process_failed_migrate_from(
    work: WorkingSet, rsc: Primitive, node: Node, entry: HistoryOperation
) -> None:
    """Process a `migrate_from` that failed on *node*, the target: the source may still run it."""
    endpoints = _source_and_target(entry)
    if endpoints is None or endpoints[1].lower() != node.name.lower():
        return
    source, target = endpoints
    rsc.role = Role.STARTED
    index = _index(work)
    to_entry = index.find(source, rsc.id, "migrate_to", peer=("migrate_target", target))
    if to_entry is not None and to_entry.exit_code != 0:
        to_entry = None

    may_be_on_source = not index.is_unknown(source, rsc.id) and not _changed_since(
        work, rsc, source, source=source, to_entry=to_entry, from_entry=entry
    )
    if may_be_on_source:
        _add_if_online(work, rsc, source, entry, failed=True)


def _add_if_online(
    work: WorkingSet, rsc: Primitive, name: str, entry: HistoryOperation, *, failed: bool
) -> None:
    node = work.nodes_by_name.get(name.lower())
    if node is not None and _is_online(work, node, entry):
        add_active(work, rsc, node, failed=failed)
