"""Stops a guest: by a clean shutdown if it can still respond to one, otherwise by force."""

import os
import signal
import sys
import time
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.kill import kill_processes
from pcsx.system.process_state import (
    list_processes,
    send_signal,
)

from . import qemu
from .conditions import GuestCondition, GuestObservation, PauseCause
from .disks import follow_disks
from .guest import POLL_S, LocalGuest
from .migration import abort_orphaned_job

SIGN_OF_LIFE_S: Final = 5
"""A failed guest that does not touch its disks for this long after the request is hung."""
_REPEAT_S: Final = 10
"""The request is repeated, because a guest that is still booting misses it."""
_DESTROY_S: Final = 20
"""The part of the timeout that is kept for destroying the guest."""
_TERMINATE_S: Final = 3
_ABORT_S: Final = 10
_WAKE_COMMANDS: Final[dict[tuple[str, str | PauseCause], str]] = {
    ("paused", "user"): "resume",
    ("paused", PauseCause.NO_SPACE): "resume",
    ("pmsuspended", "unknown"): "dompmwakeup",
}
"""The states from which a guest can continue, and so write its caches to disk."""


def kill_guest(guest: LocalGuest) -> None:
    """Kill the process of *guest*. libvirt is not asked, because it may be waiting for storage."""

    def find_processes() -> list[int]:
        pids = qemu.find_processes(guest.parameters.uuid)
        if pids is None:
            raise ActionFailed("the process table is unreadable")

        # After an interrupted stop, QEMU may have lost its command line and still be writing.
        exiting = [
            process.pid
            for process in list_processes()
            if process.is_exiting and process.name.startswith("qemu")
        ]
        return [*pids, *exiting]

    kill_processes(find_processes)
    if os.path.exists(guest.start_marker):
        raise ActionFailed("libvirt may still carry out a request to start the guest")


class GuestShutdown:
    """One stop of *guest*."""

    def __init__(self, guest: LocalGuest) -> None:
        self._guest = guest
        self._virsh = guest.virsh
        self._parameters = guest.parameters
        self._pids: set[int] = set()
        """Every process that was seen running the guest."""

    def run(self) -> None:
        """Return once the guest's process is gone; raise `ActionFailed` if that is not certain."""
        observation = self._observe()
        # libvirt forgets the guest's current disk images when it stops.
        if observation.state in ("running", "paused"):
            try:
                follow_disks(self._guest)
            except ActionFailed as error:  # a failed stop would get the host fenced
                print(f"The next start may use an outdated disk image: {error}", file=sys.stderr)
            observation = self._end_migration(observation)
        if observation.condition is not GuestCondition.STOPPED:
            if self._parameters.shutdown_mode != "destroy":
                observation = self._shut_down(observation)
            if observation.condition is not GuestCondition.STOPPED:
                self._destroy(observation)
        while not all(map(qemu.has_exited, self._pids)):
            self._wait(f"its process {min(self._pids)} has not exited")

    def _end_migration(self, observation: GuestObservation) -> GuestObservation:
        """Abort a migration that has outlived its agent, and return the guest's state afterwards.

        Otherwise the guest could escape to the target, and its exit would be taken for a shutdown.
        """
        if (job := self._virsh.job()) is None or not job.is_outgoing_migration:
            return observation
        if not abort_orphaned_job(self._guest, min(_ABORT_S, self._parameters.remaining_s / 4)):
            self._destroy(observation)
        return self._observe()

    def _observe(self) -> GuestObservation:
        observation = self._guest.observe()
        self._pids.update(observation.pids or ())
        return observation

    def _wait(self, obstacle: str) -> None:
        # With a short timeout, a fixed margin would leave a destroyed guest no time to exit.
        if self._parameters.remaining_s < min(2, self._parameters.timeout_s / 12):
            raise ActionFailed(f"cannot confirm that the guest has stopped, because {obstacle}")
        time.sleep(POLL_S)

    def _shut_down(self, observation: GuestObservation) -> GuestObservation:
        """Ask the guest to shut down. Return once it has, or when waiting is of no more use."""
        is_frozen = observation.cause is PauseCause.FROZEN
        wake = _WAKE_COMMANDS.get((observation.state, observation.cause or observation.reason))
        if is_frozen:
            send_signal(observation.pids or (), signal.SIGCONT)
        elif wake:
            self._virsh.on_guest(wake)
        if is_frozen or wake:
            observation = self._observe()
        if observation.condition in (GuestCondition.FAILED, GuestCondition.IN_TRANSIT):
            return observation

        is_suspect = is_frozen or bool(wake) or self._guest.attributes.has_failed_health_check()
        requests = self._virsh.disk_requests() if is_suspect else None
        is_suspect = requests is not None  # without statistics, nothing shows that it is hung

        began = time.monotonic()
        requested = None
        while self._can_shut_down(observation) and self._parameters.has_time(_DESTROY_S):
            is_due = requested is None or time.monotonic() - requested >= _REPEAT_S
            if is_due and self._request_shutdown(observation):
                requested = time.monotonic()

            if is_suspect and time.monotonic() - began >= SIGN_OF_LIFE_S:
                # A guest whose service has died still shuts down, and would lose data by force.
                if self._virsh.disk_requests() == requests:
                    break
                is_suspect = False
            time.sleep(POLL_S if time.monotonic() - began < SIGN_OF_LIFE_S else 1)
            observation = self._observe()
        return observation

    def _can_shut_down(self, observation: GuestObservation) -> bool:
        if observation.condition is GuestCondition.UNSUPERVISED:
            # After the shutdown, QEMU waits for libvirt to terminate it.
            replies = [qemu.ask_monitor(pid, "query-status") for pid in observation.pids or ()]
            return any(reply is None or reply.get("running") for reply in replies)
        return observation.condition in (GuestCondition.RUNNING, GuestCondition.UNKNOWN)

    def _request_shutdown(self, observation: GuestObservation) -> bool:
        """Return whether the request has reached QEMU."""
        if observation.condition is GuestCondition.RUNNING:
            mode = self._parameters.shutdown_mode
            return not self._virsh.on_guest("shutdown", *(("--mode", mode) if mode else ())).error
        pids = observation.pids or ()
        return any(qemu.ask_monitor(pid, "system_powerdown") is not None for pid in pids)

    def _destroy(self, observation: GuestObservation) -> None:
        print(f"Destroying the guest; {observation.description}", file=sys.stderr)
        if observation.state:
            self._virsh.on_guest("destroy")
        began = time.monotonic()
        while (observation := self._observe()).condition is not GuestCondition.STOPPED:
            # On SIGTERM, QEMU still writes its own caches to the disks.
            is_patient = time.monotonic() - began < _TERMINATE_S and self._parameters.has_time(5)
            send_signal(observation.pids or (), signal.SIGTERM if is_patient else signal.SIGKILL)
            self._wait(observation.description)
            if observation.state and not observation.pids:
                self._virsh.on_guest("destroy")
