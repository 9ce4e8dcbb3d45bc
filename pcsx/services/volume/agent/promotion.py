"""Make this node the primary and mount the directories, or undo that."""

import contextlib
import os
import signal
import time
from functools import partial
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import NodeView, PromotionObstacle, PromotionPlan
from pcsx.services.volume.integrity import IntegrityRecord
from pcsx.services.volume.record import VolumeRecord

from . import founding, mounts, receipts
from .data_sets import DataSets
from .directories import bind, move_in, seal
from .flushing import FLUSH_ERROR
from .health import explain_obstacle
from .instance import RunState, VolumeInstance
from .mapping import VolumeMapping
from .mirror import Mirror
from .verifying import forget_pass

PROMOTED: Final = "promoted"
"""Set from the beginning of a promotion until the end of the demotion."""
PEER_IS_STALE: Final = "peer-is-stale"
"""Set during a promotion, once the record says that this node has the only current copy."""
_CONNECT_S: Final = 6
_RELEASE_S: Final = 15
_POLL_S: Final = 0.2


def promote(instance: VolumeInstance) -> None:
    """Make this node the primary, or raise `ActionFailed`."""
    receipts.check_attached_files(instance)
    view = instance.await_peer(_CONNECT_S)
    plan = decisions.plan_promotion(view)
    if isinstance(plan, PromotionObstacle):
        raise ActionFailed(explain_obstacle(plan, view))

    # The score can be older than a node's answer.
    if hold := founding.check_empty_start(instance, view):
        raise ActionFailed(hold.text)

    instance.state.set(PROMOTED)
    instance.state.set(FLUSH_ERROR, "")
    forget_pass(instance)

    if plan is PromotionPlan.CREATE:
        _create(instance)
    else:
        if plan is PromotionPlan.ACCEPT_LOSS:
            view = _accept_loss(instance, view)
        _promote_mirror(instance, view)

    record = instance.revise(decisions.claimed)
    if record is None:
        raise ActionFailed("this node's copy has become stale during the promotion")

    instance.mapping.create()
    mounts.mount(instance.device, instance.root)
    sets = DataSets(instance.settings.name)
    sets.forget_copied_files()  # another node may have lost a file's time of change meanwhile
    sets.settle()

    for directory in instance.settings.directories:
        if directory not in record.directories:
            _move_in(instance, directory)
        seal(directory, instance.settings.name)
        bind(instance.root, directory)


def _promote_mirror(instance: VolumeInstance, view: NodeView) -> None:
    connection = instance.connection(view)
    is_peer_running = connection is not None and connection.peer in view.reports
    if view.mirror.is_connected and is_peer_running:
        instance.mirror.promote()
        return

    # A lost peer may still be the primary, and be connected or return at any moment. This suspends
    # its writes. A handshake with any peer would also make the promotion fail.
    if not view.mirror.is_standalone:
        instance.mirror.disconnect()
        view = instance.look()

    record = instance.revise(decisions.without_peer, view)
    if record is None:
        raise ActionFailed("this node's copy is stale")

    _promote_only_copy(instance, is_forced=decisions.needs_force(record, view.mirror))


def _promote_only_copy(instance: VolumeInstance, *, is_forced: bool) -> None:
    # DRBD asks the fence-peer handler, which has nothing left to do.
    instance.state.set(PEER_IS_STALE)
    try:
        instance.mirror.promote(is_forced=is_forced)
    finally:
        instance.state.set(PEER_IS_STALE, "")


def create_token() -> str:
    return os.urandom(8).hex()


def _create(instance: VolumeInstance) -> None:
    """Create the first copy. Until its record is committed, an attempt can simply be repeated."""
    token = create_token()
    instance.create_copy(token, 0, keeps_old=False)
    instance.bring_up()
    _promote_only_copy(instance, is_forced=True)
    mounts.create_file_system(instance.device, instance.backing.file_system_id)

    record = decisions.created(instance.node, token)
    if not instance.revise(lambda view: None if view.known_record else record):
        raise ActionFailed("another node has created the volume")

    # Without this, a cluster that has lost the record would take the copy for an unfinished one.
    instance.backing.save(record)

    # If this fails, the new volume is merely verified once.
    with contextlib.suppress(ActionFailed):
        instance.cluster.revise_integrity(
            lambda _: IntegrityRecord(interval_began_at=int(time.time()))
        )


def _accept_loss(instance: VolumeInstance, view: NodeView) -> NodeView:
    def give_up_other_copy(view: NodeView) -> VolumeRecord | None:
        is_accepted = decisions.plan_promotion(view) is PromotionPlan.ACCEPT_LOSS
        return decisions.with_loss_accepted(view) if is_accepted else None

    if not instance.revise(give_up_other_copy, view):
        raise ActionFailed("the request to promote this stale copy has lapsed")

    instance.keep_connected(instance.look())
    return instance.look()


def _move_in(instance: VolumeInstance, directory: str) -> None:
    move_in(instance.root, directory, instance.settings.name, instance.settings.owner)
    if not instance.revise(partial(decisions.with_directory, directory=directory)):
        raise ActionFailed("this node is no longer the primary")


def demote(name: str) -> None:
    """Unmount the volume *name*, and let DRBD accept writes from the peer."""
    mirror = Mirror(name)
    if mirror.observe().is_primary:
        mapping = VolumeMapping(name, mirror.device())
        mounts.unmount_all(mapping.device)
        _release(mirror, mapping)
    RunState(name).set(PROMOTED, "")


def _release(mirror: Mirror, mapping: VolumeMapping) -> None:
    """Demote DRBD, which refuses that while anything has its device open."""
    deadline = time.monotonic() + _RELEASE_S
    while True:
        try:
            mapping.remove()
            mirror.demote()
        except ActionFailed, OSError:
            if time.monotonic() > deadline:
                raise
            mounts.end_users(mapping.device, signal.SIGKILL)
            mounts.unmount_in_other_namespaces(mapping.device)
            time.sleep(_POLL_S)
        else:
            return
