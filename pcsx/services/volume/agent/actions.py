"""The actions of the volume agent."""

import contextlib
import os
import shutil
from collections.abc import Callable
from typing import Final

from pcsx.services.ocf.call import (
    FAILED,
    NOT_CONFIGURED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    PROMOTED,
    UNKNOWN_ACTION,
    ActionFailed,
    get_parameter,
    is_probe,
    print_exit_reason,
)
from pcsx.services.ocf.files import read
from pcsx.services.ocf.kill import run_killable
from pcsx.services.volume.decisions import DiskState
from pcsx.services.volume.settings import PARAMETERS, VolumeSettings, is_volume_name

from . import fence_peer, founding, primary, promotion, receipts, secondary
from .instance import RunState, VolumeInstance, connect_to_cluster, take_down
from .kill import kill_volume
from .mirror import Mirror, check_version, load_module
from .release import RELEASE_ACTIONS
from .upkeep import attempt

_STARTED: Final = "started"
_PROGRAMS: Final = {
    "drbdadm": "drbd-utils",
    "mkfs.ext4": "e2fsprogs",
    "losetup": "mount",
    "fallocate": "util-linux",
}
"""One program of each package that the agent needs."""


def _read_settings() -> VolumeSettings:
    try:
        return VolumeSettings.parse({name: get_parameter(name) for name in PARAMETERS})
    except ValueError as error:
        raise ActionFailed(str(error), NOT_CONFIGURED) from None


def _validate() -> int:
    _read_settings()
    for program, package in _PROGRAMS.items():
        if shutil.which(program) is None:
            raise ActionFailed(f"{package} is not installed", NOT_INSTALLED)
    check_version()
    return OK


def _start() -> int:
    _validate()
    load_module()

    instance = VolumeInstance(_read_settings())
    instance.state.set(_STARTED)
    fence_peer.install_handler(instance)
    secondary.report(instance, secondary.tend(instance))
    return OK


def _promote() -> int:
    instance = VolumeInstance(_read_settings())
    fence_peer.install_handler(instance)
    promotion.promote(instance)
    primary.report(instance, [], probes=False)
    return OK


def _demote() -> int:
    if not is_volume_name(name := get_parameter("name")):
        return OK

    promotion.demote(name)
    attempt(lambda: secondary.report(VolumeInstance(_read_settings()), []))
    return OK


def _stop() -> int:
    # A stop that fails gets the node fenced, so it depends on no other parameter, nor on quorum.
    if not is_volume_name(name := get_parameter("name")):
        return OK

    promotion.demote(name)
    had_disk = Mirror(name).observe().disk is not DiskState.MISSING
    take_down(name)
    RunState(name).set(_STARTED, "")

    # Without a receipt, the copy is merely compared when it returns.
    if had_disk:
        attempt(lambda: receipts.issue_receipt(VolumeInstance(_read_settings())))

    with contextlib.suppress(ActionFailed):
        connect_to_cluster(name).withdraw()
    return OK


def _kill() -> None:
    if is_volume_name(name := get_parameter("name")):
        kill_volume(name)


def _monitor() -> int:
    if not is_volume_name(name := get_parameter("name")):
        return NOT_RUNNING

    state = RunState(name)
    mirror = Mirror(name).observe()
    if not state.get(_STARTED) and not mirror.exists:
        attempt(lambda: founding.report_when_stopped(_read_settings()))
        return NOT_RUNNING

    instance = VolumeInstance(_read_settings())
    fence_peer.install_handler(instance)  # an upgrade may have moved the program

    # A probe changes nothing.
    only_reports = is_probe()
    if mirror.is_primary:
        primary.report(instance, [] if only_reports else primary.tend(instance))
        return PROMOTED

    if state.get(promotion.PROMOTED):
        raise ActionFailed("DRBD is no longer primary, although the cluster has not demoted it")

    faults = [] if only_reports else secondary.tend(instance)
    view = secondary.report(instance, faults)
    if view.mirror.exists and view.mirror.disk is DiskState.MISSING:
        raise ActionFailed("this node's disk has failed")

    # A failover to this node needs its promotion score, which must not wait for another monitor.
    if not only_reports and secondary.follow_resync(instance, view):
        secondary.report(instance, faults)
    return OK


def _reload() -> int:
    """Accept new parameters. The monitors apply them."""
    _read_settings()
    return OK


def _print_metadata() -> int:
    print(read(os.path.join(os.path.dirname(__file__), "metadata.xml")), end="")
    return OK


_ACTIONS: Final[dict[str, Callable[[], int]]] = {
    "start": _start,
    "stop": _stop,
    "promote": _promote,
    "demote": _demote,
    "monitor": _monitor,
    "reload-agent": _reload,
    "validate-all": _validate,
    "meta-data": _print_metadata,
    fence_peer.ACTION: lambda: fence_peer.fence_peer(VolumeInstance(_read_settings())),
}


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    return run_killable(action, _perform, _kill)


def _perform(action: str) -> int:
    try:
        if action in RELEASE_ACTIONS:
            RELEASE_ACTIONS[action]()
            return OK
        if action not in _ACTIONS:
            raise ActionFailed(f"no such action: '{action}'", UNKNOWN_ACTION)
        return _ACTIONS[action]()
    except ActionFailed as failure:
        print_exit_reason(failure)
        # DRBD reads other codes as promises about the peer.
        return FAILED if action == fence_peer.ACTION else failure.code
    except OSError as error:
        print_exit_reason(error)
        return FAILED
