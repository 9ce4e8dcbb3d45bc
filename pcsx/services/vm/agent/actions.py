"""The actions of the agent."""

import contextlib
import os
import shutil
import sys
import time
from collections.abc import Callable
from typing import Final

from pcsx.common.health import AgentHealth, warning
from pcsx.services.ocf.call import (
    FAILED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    ActionFailed,
    is_probe,
    run_action,
)
from pcsx.services.ocf.kill import run_killable
from pcsx.system.programs import run_program

from .conditions import GuestCondition, GuestObservation, guest_memory_mib
from .guest import LocalGuest
from .parameters import GuestParameters, is_true, meta
lazy from .definition import memory_mib, with_uuid
lazy from .disk_watcher import run_watcher, unwatch_guest, watch_guest
lazy from .disks import follow_disks
lazy from .migration import OutgoingMigration, abort_orphaned_job
lazy from .other_hosts import has_exited_here, search_other_hosts
lazy from .shutdown import GuestShutdown, kill_guest

_LIBVIRT_RESTART_S: Final = 15
"""How long a start waits for a libvirt that is restarting."""
_PAUSE_S: Final = 2
"""A shorter pause is no failure. libvirt learns the reason of a pause a moment after the pause."""
_LOCK_RETRY_S: Final = 2
_RESUME_S: Final = 1
"""A guest that still lacks space is paused again within this time after it was resumed."""
_START_SEARCH_S: Final = 3
"""How long a start waits for each answer from the libvirt of another host."""
_ALIVE: Final = (GuestCondition.RUNNING, GuestCondition.UNSUPERVISED, GuestCondition.OUT_OF_SPACE)
_SETTLED: Final = (*_ALIVE, GuestCondition.STOPPED)


def validate(guest: LocalGuest) -> int:
    """Check the parameters, and that libvirt's client is installed."""
    _checked_definition(guest.parameters)
    return OK


def _checked_definition(parameters: GuestParameters) -> str:
    parameters.validate()
    parameters.migrate_options("")
    definition = with_uuid(parameters.definition, parameters.uuid)
    if shutil.which("virsh") is None:
        raise ActionFailed("virsh is not installed", NOT_INSTALLED)
    return definition


def start(guest: LocalGuest) -> int:
    """Boot the guest as a transient domain, which libvirt never starts on its own."""
    definition = _checked_definition(guest.parameters)
    observation = guest.observe_until(lambda seen: seen.state or seen.pids, _LIBVIRT_RESTART_S)
    if observation.condition is GuestCondition.STOPPED and observation.state:
        _refuse_second_copy(guest)
        _forget_disks(guest)
        _create(guest, definition)
        observation = guest.observe()
    return _confirm_running(guest, observation)


def _refuse_second_copy(guest: LocalGuest) -> None:
    """Raise `ActionFailed` if somebody has started the guest on another host, or migrated it there.

    A host that does not respond cannot block the start, or a broken SSH login would prevent every
    failover. For that host, the cluster's last probe remains the evidence.
    """
    search = search_other_hosts(guest, _START_SEARCH_S)
    if search.active:
        raise ActionFailed(f"the guest is already running on {search.active}")
    if search.unchecked:
        print(
            f"Could not verify that the guest is not also running on {search.unchecked}",
            file=sys.stderr,
        )


def _create(guest: LocalGuest, definition: str) -> None:
    while True:
        with open(guest.start_marker, "w"):
            pass
        timeout_s = guest.parameters.remaining_s * 0.95
        result = guest.virsh.run("create", "/dev/stdin", stdin=definition, timeout_s=timeout_s)
        if not result.has_timed_out:
            os.remove(guest.start_marker)
        if not result.error:
            return
        # An NFS server keeps the disk locks of a fenced host until that host's lease expires.
        is_locked = "Failed to get" in result.error and '" lock' in result.error
        if not is_locked or not guest.parameters.has_time(15):
            raise ActionFailed(result.error)
        time.sleep(_LOCK_RETRY_S)


def _confirm_running(guest: LocalGuest, observation: GuestObservation) -> int:
    if observation.condition not in _ALIVE:
        raise ActionFailed(observation.description)
    guest.attributes.mark_running()
    _supervise(guest, observation)
    _report_memory(guest, observation)
    _order_host_shutdown()
    return OK


def _order_host_shutdown() -> None:
    """Make systemd stop the guests' scopes only after pcsx has migrated the guests.

    Both are ordered against this target, and the order counts only while the target is active.
    """
    if os.path.isdir("/run/systemd/system") and os.geteuid() == 0:
        command = ("systemctl", "start", "--no-block", "virt-guest-shutdown.target")
        with contextlib.suppress(OSError):
            run_program(command, timeout_s=3)


def stop(guest: LocalGuest) -> int:
    """Shut the guest down, or destroy it. This succeeds only once its process is gone."""
    if guest.parameters.has_valid_uuid:  # otherwise no start can have succeeded
        GuestShutdown(guest).run()
    with contextlib.suppress(FileNotFoundError):
        os.remove(guest.start_marker)
    _forget_guest(guest)
    # The next start may have another size than the guest that has just stopped.
    guest.attributes.report_guest_memory(_defined_memory_mib(guest))
    return OK


def _kill() -> None:
    parameters = GuestParameters()
    if parameters.has_valid_uuid:  # otherwise no start can have succeeded
        guest = LocalGuest(parameters)
        if is_true(meta("pcsx_extra_copy")):
            _require_second_copy(guest)
        kill_guest(guest)


def _require_second_copy(guest: LocalGuest) -> None:
    """Raise `ActionFailed` unless the guest is running both here and on another host.

    After `virsh migrate`, the cluster takes the only copy for an extra one until its next monitor.
    """
    # In this order, or a migration could end between the two questions.
    observation = guest.observe()
    if observation.condition is not GuestCondition.RUNNING:
        raise ActionFailed(observation.description)

    search = search_other_hosts(guest, _START_SEARCH_S)
    if not search.is_running:
        unchecked = f"cannot check {search.unchecked}" if search.unchecked else ""
        raise ActionFailed(unchecked or "the guest is not running on another host")


def monitor(guest: LocalGuest) -> int:
    """Report whether the guest is running here. This never needs the definition."""
    if not guest.parameters.has_valid_uuid:
        guest.parameters.validate()

    observation = _probe(guest) if is_probe() else _check(guest)
    if observation.condition is GuestCondition.OUT_OF_SPACE and not is_probe() and _is_managed():
        observation = _retry_writes(guest)
    if is_probe() or guest.attributes.has_unsent_memory():
        _report_memory(guest, observation)

    if observation.condition is GuestCondition.STOPPED:
        if not is_probe() and (reason := _explain_disappearance(guest)):
            # A reported failure would make the cluster start a second copy on the same disks.
            guest.attributes.report_health(warning(reason))
            if guest.attributes.request_probes():
                return OK
        _forget_guest(guest)
        return NOT_RUNNING

    if observation.condition not in _ALIVE:
        is_excused = not is_probe() and _is_being_migrated(guest, observation)
        if not is_excused:
            raise ActionFailed(observation.description)

    _supervise(guest, observation)
    if is_probe():
        _order_host_shutdown()
    return OK


def _is_managed() -> bool:
    return is_true(meta("is_managed") or "true") and not is_true(meta("maintenance"))


def _retry_writes(guest: LocalGuest) -> GuestObservation:
    """Resume a guest that lacked space. QEMU repeats its writes, and pauses it if they fail."""
    guest.virsh.on_guest("resume")
    return guest.observe_until(lambda seen: seen.state != "running", _RESUME_S)


def _forget_guest(guest: LocalGuest) -> None:
    _forget_disks(guest)
    guest.attributes.report_health(AgentHealth())
    guest.attributes.hold_checks(False)


def _forget_disks(guest: LocalGuest) -> None:
    unwatch_guest(guest)
    with contextlib.suppress(OSError):
        os.remove(guest.disk_record)


def _explain_disappearance(guest: LocalGuest) -> str:
    """Return why a guest that has vanished may be running elsewhere; else an empty string."""
    if not os.path.exists(guest.disk_record):  # a monitor of the role Stopped expects no guest
        return ""

    search = search_other_hosts(guest)
    if search.active:
        return f"it was migrated to {search.active} with virsh"
    if search.unchecked and not has_exited_here(guest):
        return f"it may have been migrated to {search.unchecked}"
    return ""


def _check(guest: LocalGuest) -> GuestObservation:
    return guest.observe_until(lambda seen: seen.condition in _SETTLED, _PAUSE_S)


def _is_being_migrated(guest: LocalGuest, observation: GuestObservation) -> bool:
    """Return whether a job explains the pause. A guest that a job has left paused has failed."""
    if observation.condition is not GuestCondition.IN_TRANSIT:
        return False
    job = guest.virsh.job()
    return job is None or job.is_active or _check(guest).condition in _ALIVE


def _probe(guest: LocalGuest) -> GuestObservation:
    """Return the guest's state once no migration can change it behind the cluster's back."""
    observation = _check(guest)
    if observation.state in ("running", "paused") and _is_managed():
        if not abort_orphaned_job(guest):
            raise ActionFailed("a migration of the guest is still in progress")
        observation = _check(guest)
    if observation.condition is GuestCondition.IN_TRANSIT:
        return guest.observe_until(lambda seen: seen.condition in _SETTLED, 60)
    return observation


def _supervise(guest: LocalGuest, observation: GuestObservation) -> None:
    """Follow the disk images of a running guest, and report its health."""
    if observation.condition is GuestCondition.UNSUPERVISED:
        problem = f"it is running, but cannot be migrated because {observation.description}"
    else:
        try:
            problem = follow_disks(guest)
        except ActionFailed as error:
            problem = str(error)
        watch_guest(guest)
    health = warning(problem)
    is_out_of_space = observation.condition is GuestCondition.OUT_OF_SPACE
    if is_out_of_space:
        text = "it is paused because its storage is full, and will resume once space is available"
        health = AgentHealth(text, "critical")
    # A paused guest fails its health checks, and the restart would lose its pending writes.
    guest.attributes.hold_checks(is_out_of_space)
    guest.attributes.report_health(health)


def _report_memory(guest: LocalGuest, observation: GuestObservation) -> None:
    """Publish the sizes from which the cluster decides where guests fit."""
    size_mib = guest.virsh.guest_memory_mib() if observation.state == "running" else 0
    guest.attributes.report_guest_memory(size_mib or _defined_memory_mib(guest))
    guest.attributes.report_host_memory(guest_memory_mib(guest.virsh.host_memory_mib()))


def _defined_memory_mib(guest: LocalGuest) -> int:
    with contextlib.suppress(ActionFailed):  # an invalid definition is reported by `validate`
        return memory_mib(guest.parameters.definition)
    return 0


def migrate_to(guest: LocalGuest) -> int:
    """Migrate the guest to the target that the cluster has chosen."""
    try:
        guest.parameters.validate()
        if not meta("migrate_target"):
            raise ActionFailed("the operation does not specify migrate_target")
        OutgoingMigration(guest, meta("migrate_target")).run()
    except ActionFailed as error:
        error.code = FAILED  # for any other code, the cluster would stop the healthy guest
        raise
    return OK


def migrate_from(guest: LocalGuest) -> int:
    """Confirm that the guest has arrived."""
    observation = guest.observe_until(lambda seen: seen.condition in _SETTLED, 60)
    return _confirm_running(guest, observation)


def reload_agent(guest: LocalGuest) -> int:
    """Accept new parameters. A new definition takes effect at the guest's next start.

    This never fails, because the cluster would then restart the guest.
    """
    _report_memory(guest, guest.observe())
    return OK


_ACTIONS: Final[dict[str, Callable[[LocalGuest], int]]] = {
    "start": start,
    "stop": stop,
    "monitor": monitor,
    "migrate_to": migrate_to,
    "migrate_from": migrate_from,
    "reload-agent": reload_agent,
    "validate-all": validate,
}


def main(action: str) -> int:
    """Run *action*, and return its exit code."""
    return run_killable(action, _perform, _kill)


def _perform(action: str) -> int:
    if action == "watch-disks":  # not an operation; the agent starts itself with this argument
        run_watcher()
        return OK

    def perform() -> int:
        return _ACTIONS[action](LocalGuest(GuestParameters()))

    return run_action(action, dict.fromkeys(_ACTIONS, perform), os.path.dirname(__file__))
