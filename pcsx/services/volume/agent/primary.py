"""The monitor of the primary: check the mounts, keep the record true, and heal the mirror."""

import time
from typing import Final

from pcsx.services.filesystem.probe import WriteProbe, probe_writes
from pcsx.services.ocf.call import FAILED_PROMOTED, ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import DiskState, NodeView
from pcsx.services.volume.record import VERIFY_REQUEST, VolumeCopy, VolumeRecord

from . import mounts, package_scripts, repair, verifying
from .data_sets import steady_mounts
from .flushing import keep_flushing, read_flush_error
from .health import PrimaryFacts, describe_primary
from .instance import UNPROVEN, VolumeInstance
from .promotion import create_token
from .upkeep import attempt, publish_report

_PROBE_S: Final = 3
_GROWN_TO: Final = "grown-to"
"""The capacity for which DRBD was last resized, and the sectors that the file system then had."""


def tend(instance: VolumeInstance) -> list[str]:
    """Bring the record and the mirror in line, and return what has failed."""
    view = instance.look()
    if view.mirror.is_suspended:
        # The service's checks must know this before the commit, which may have to wait for quorum.
        report(instance, [])
        return attempt(lambda: _resume_writes(instance))

    faults = attempt(lambda: _keep_flushing(instance, view))
    faults += attempt(lambda: instance.keep_connected(view))
    faults += instance.link_faults
    faults += attempt(lambda: _keep_record(instance, view))
    faults += attempt(lambda: instance.save_record(view))
    faults += attempt(instance.backing.reserve_space)
    faults += attempt(instance.mapping.tend)
    faults += attempt(lambda: _grow(instance, view))
    faults += attempt(lambda: repair.conclude(instance, view))
    faults += attempt(lambda: verifying.tend(instance))
    faults += attempt(lambda: package_scripts.register(view.settings.directories))

    if view.request not in ("", VERIFY_REQUEST):
        faults += attempt(instance.cluster.clear_request)
    return faults


def _keep_flushing(instance: VolumeInstance, view: NodeView) -> None:
    # A counter that was created beside the volume would keep the process running for ever.
    if instance.root not in mounts.mount_points(instance.device):
        return

    # A counter below the record's would make both copies look rolled back after a crash.
    first_count = view.record.counter if view.record else 0
    directory = instance.settings.directories[0]
    keep_flushing(instance.root, directory, instance.state.directory, first_count)

    if error := read_flush_error(instance.state.directory):
        raise ActionFailed(f"flushing the volume has failed, so writes may be lost ({error})")


def _resume_writes(instance: VolumeInstance) -> None:
    """Do the work of a fence-peer handler that has given up, or was killed."""
    view = instance.look()
    instance.keep_connected(view)
    if view.mirror.is_connected:
        return

    instance.revise(decisions.restored, view)
    if instance.revise(decisions.without_peer):
        instance.mirror.resume_writes()


def _keep_record(instance: VolumeInstance, view: NodeView) -> None:
    now_s = int(time.time())

    def revision(view: NodeView) -> VolumeRecord | None:
        if standby := decisions.choose_standby(view, instance.cluster.addresses, now_s):
            return decisions.with_standby(view, VolumeCopy(standby, create_token()))
        return decisions.restored(view) or decisions.observed(view, now_s)

    record = instance.revise(revision, view)
    if record is None:
        return

    # DRBD fills a copy with a new token in full, whatever this copy's bitmap says.
    if view.record is not None and record.copies != view.record.copies:
        instance.state.set(UNPROVEN, "")
    instance.keep_connected(instance.look())


def _grow(instance: VolumeInstance, view: NodeView) -> None:
    """Use the space that both copies have."""
    capacity = instance.backing.capacity_bytes()
    if connection := instance.connection(view):
        standby = view.reports.get(connection.peer)
        if standby is None or view.mirror.peer_disk is not DiskState.UP_TO_DATE:
            return
        capacity = min(capacity, standby.capacity_bytes)

    # DRBD may grow only after its command has ended, when the peer has reported its new size.
    has_grown = instance.state.get(_GROWN_TO) == f"{capacity} {instance.mapping.count_sectors()}"
    if has_grown or view.mirror.disk is not DiskState.UP_TO_DATE:
        return

    # DRBD cannot grow during a verification, which may go on for a day.
    verifying.interrupt(instance)

    # The new part of two devices can differ, and the next verification would report that.
    instance.mirror.grow(is_zeroed=not instance.settings.device)
    instance.mapping.tend()

    sectors = instance.mapping.count_sectors()
    mounts.grow_file_system(instance.device)
    instance.state.set(_GROWN_TO, f"{capacity} {sectors}")


def report(instance: VolumeInstance, faults: list[str], *, probes: bool = True) -> None:
    """Publish the state of the primary, and raise `ActionFailed` if it needs to be recovered."""
    view = instance.look()
    with steady_mounts(instance.settings.name):
        points = mounts.mount_points(instance.device)
    unmounted = [path for path in (instance.root, *view.settings.directories) if path not in points]

    # Anything that touches a suspended file system would hang.
    is_accessible = not unmounted and not view.mirror.is_suspended
    probe = _probe(instance) if is_accessible and probes else None

    facts = PrimaryFacts(
        probe=probe,
        space=mounts.measure(instance.root) if is_accessible else None,
        has_split_brain=instance.mirror.has_split_brain(),
        now_s=int(time.time()),
        integrity=instance.cluster.read_integrity(),
    )
    failure = _find_failure(view, unmounted, probe)

    publish_report(instance, view, is_ready=True)
    health = describe_primary(view, facts, faults, failure)
    instance.cluster.publish_state(decisions.primary_score(view), health)
    if failure:
        raise ActionFailed(failure, FAILED_PROMOTED)


def _probe(instance: VolumeInstance) -> WriteProbe:
    lock_file = f"{instance.state.directory}/probe"
    return probe_writes(instance.root, lock_file=lock_file, timeout_s=_PROBE_S)


def _find_failure(view: NodeView, unmounted: list[str], probe: WriteProbe | None) -> str:
    if not decisions.has_claim(view):
        return "DRBD is primary here, but the cluster has not recorded that"
    if not view.mirror.has_data:
        return "this node's disk has failed"

    # It works until the next reboot, so only a current standby is a reason to fail over.
    if not view.local.token and view.mirror.peer_disk is DiskState.UP_TO_DATE:
        return "this node's copy has been deleted"

    if unmounted:
        return f"the volume is not mounted at {unmounted[-1]}"
    if probe is not None and probe.needs_recovery:
        return probe.describe(view.settings.directories[0])
    return ""
