"""The work of a node that is not the primary: keep the copy that the record gives it, if any."""

import time
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import decisions, verification
from pcsx.services.volume.decisions import CopyAction, DiskState, NodeView
from pcsx.services.volume.record import COPY_REQUEST, loss_request

from . import founding, package_scripts, receipts, repair
from .directories import seal
from .encryption import check_kernel
from .health import describe_secondary
from .instance import VolumeInstance, take_down
from .upkeep import attempt, publish_report

_CAN_ENCRYPT: Final = "can-encrypt"
_CATCH_UP_S: Final = 5
_WAKE_S: Final = 1.5
_POLL_S: Final = 0.1


def tend(instance: VolumeInstance) -> list[str]:
    """Bring this node in line with the record, and return what has failed."""
    receipts.check_attached_files(instance)
    view = instance.look()
    faults = attempt(lambda: _tend_copy(instance, view))
    faults += instance.link_faults
    faults += attempt(lambda: _seal_directories(instance, view))
    faults += attempt(lambda: package_scripts.register(view.settings.directories))
    faults += attempt(lambda: _drop_lapsed_request(instance, view))

    if view.holds_copy:
        faults += attempt(instance.backing.reserve_space)
        faults += attempt(lambda: repair.conclude(instance, view))
    return faults


def _tend_copy(instance: VolumeInstance, view: NodeView) -> None:
    if view.holds_copy and not view.mirror.exists:
        receipts.examine_copy(instance)
        view = instance.look()

    action = decisions.plan_copy(view)
    if action is CopyAction.NONE:
        if view.mirror.exists:
            take_down(view.settings.name)
        return

    if action is not CopyAction.ATTACH:
        assert view.record is not None
        if view.request == COPY_REQUEST:
            instance.cluster.clear_request()

        keeps_old = action is CopyAction.SET_ASIDE
        token = view.record.token_of(view.node)
        instance.create_copy(token, decisions.needed_bytes(view), keeps_old=keeps_old)
        view = instance.look()

    instance.save_record(view)
    if not view.mirror.exists:
        # DRBD refuses a peer whose disk is too small. The caller reports it if this fails.
        attempt(instance.backing.reserve_space)
        instance.bring_up()
        view = instance.look()

    if decisions.is_peer_unproven(view) and view.local.is_proven:
        receipts.note_counter(instance)

    # The connection would overwrite the blocks, so an error here must prevent it.
    if verification.has_differences(view):
        repair.keep_differing_blocks(instance)
        view = instance.look()

    instance.keep_connected(view)
    if view.mirror.resync_percent is not None:
        instance.mirror.lift_rate_limit()


def follow_resync(instance: VolumeInstance, view: NodeView) -> bool:
    """Wait a little for this copy to catch up; return whether the primary has recorded that."""
    if not decisions.is_catching_up(view):
        return False

    deadline = time.monotonic() + _CATCH_UP_S
    next_wake = 0.0
    while (now := time.monotonic()) < deadline:
        if instance.mirror.observe().is_in_sync:
            record = instance.cluster.read_record()
            if record is not None and instance.node in record.current:
                return True

            # The primary's DRBD finishes later than this one, so its monitor can look too early.
            if now >= next_wake:
                instance.cluster.wake_peers()
                next_wake = now + _WAKE_S

        time.sleep(_POLL_S)
    return False


def _seal_directories(instance: VolumeInstance, view: NodeView) -> None:
    # A script would fail halfway.
    if package_scripts.is_dpkg_running():
        return

    moved_in = view.record.directories if view.record else ()
    for directory in view.settings.directories:
        if directory in moved_in:
            seal(directory, view.settings.name)


def _drop_lapsed_request(instance: VolumeInstance, view: NodeView) -> None:
    if view.request not in ("", COPY_REQUEST, loss_request(view.record)):
        instance.cluster.clear_request()


def report(instance: VolumeInstance, faults: list[str]) -> NodeView:
    """Publish the state of this node with the *faults* of its upkeep, and return that state."""
    view = instance.look()
    if view.holds_copy:
        is_ready = view.mirror.disk is not DiskState.MISSING
    else:
        obstacles = attempt(lambda: _check_room(instance, view))
        obstacles += attempt(lambda: _check_encryption(instance))
        faults = list(dict.fromkeys((*faults, *obstacles)))
        is_ready = not obstacles

    faults = [*faults, *attempt(lambda: founding.report_files(view))]
    publish_report(instance, view, is_ready=is_ready)
    health = describe_secondary(view, faults, has_split_brain=instance.mirror.has_split_brain())
    if hold := founding.check_empty_start(instance, view):
        instance.cluster.publish_state(None, health.plus(hold))
    else:
        instance.cluster.publish_state(decisions.promotion_score(view), health)
    return view


def _check_room(instance: VolumeInstance, view: NodeView) -> None:
    keeps_old = view.record is not None and decisions.may_be_unique(view.local, view.record)
    needed_bytes = decisions.needed_bytes(view)
    if obstacle := instance.backing.find_obstacle(needed_bytes, keeps_old=keeps_old):
        raise ActionFailed(obstacle)


def _check_encryption(instance: VolumeInstance) -> None:
    if instance.settings.is_encrypted and not instance.state.get(_CAN_ENCRYPT):
        check_kernel(instance.settings.name, instance.cluster.addresses[instance.node])
        instance.state.set(_CAN_ENCRYPT)
