"""Live migration on its source. A migration that fails leaves the guest running there."""

import contextlib
import math
import signal
import subprocess
import tempfile
import time
from typing import Final

from pcsx.common.health import AgentHealth, Condition
from pcsx.services.ocf.call import ActionFailed

from .conditions import ABSENT, GuestCondition
from .convergence import ConvergenceWatch, JobStatistics, describe_progress
from .disks import follow_disks
from .guest import POLL_S, LocalGuest
from .virsh import Virsh, error_in

_OPTIONS: Final = ("--live", "--auto-converge", "--abort-on-error")
_CLEAN_UP_S: Final = 30
"""The part of the timeout that is kept for aborting the job and resuming the guest."""
_ABORT_S: Final = 10
_REPORT_S: Final = 1


class OutgoingMigration:
    """One live migration of *guest* to the node *target*."""

    def __init__(self, guest: LocalGuest, target: str) -> None:
        self._guest = guest
        self._virsh = guest.virsh
        self._parameters = guest.parameters
        self._target = target
        self._uri = guest.parameters.remote_uri(target)
        self._remote = Virsh(guest.parameters, self._uri)
        self._is_interrupted = False

    def run(self) -> None:
        """Return once the guest is running on the target; else raise `ActionFailed`."""
        observation = self._guest.observe()
        if observation.condition is not GuestCondition.RUNNING:
            raise ActionFailed(observation.description)
        # The target would not notice that the guest has switched images.
        follow_disks(self._guest)
        signal.signal(signal.SIGTERM, self._interrupt)
        try:
            self._set_downtime()
            if error := self._migrate():
                self._recover(error)
        finally:
            self._guest.attributes.report_health(AgentHealth())

    def _interrupt(self, *_: object) -> None:
        self._is_interrupted = True

    def _set_downtime(self) -> None:
        if self._parameters.downtime_ms != "0":
            self._virsh.on_guest("migrate-setmaxdowntime", self._parameters.downtime_ms)

    def _migrate(self) -> str:
        """Run the migration; return why it failed, or an empty string."""
        options = (*_OPTIONS, *self._parameters.migrate_options(self._target))
        command = (*self._virsh.command, "migrate", self._parameters.uuid, self._uri, *options)
        # A pipe would stay open for as long as ssh outlives virsh.
        with tempfile.TemporaryFile("w+", errors="replace") as errors:
            client = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=errors,
                env=self._virsh.environment,
            )
            if reason := self._watch(client):
                self._abort(client)
            if client.returncode == 0:  # it may have finished just before the abort
                return ""
            errors.seek(0)
            return (
                f"the migration was aborted because {reason}" if reason else error_in(errors.read())
            )

    def _watch(self, client: subprocess.Popen[bytes]) -> str:
        """Report progress until *client* exits; return early with a reason to abort."""
        watch = ConvergenceWatch(time.monotonic())
        progress = ""
        while not _has_exited(client, _REPORT_S):
            job = self._virsh.job() or JobStatistics()
            progress = describe_progress(job) or progress
            parts = (f"migrating to {self._target}", progress)
            health = AgentHealth(", ".join(filter(None, parts))).having(Condition.MIGRATING)
            self._guest.attributes.report_health(health)
            reason = watch.step(job, time.monotonic())
            if self._is_interrupted:
                reason = "the agent was terminated"
            elif not self._parameters.has_time(_CLEAN_UP_S):
                reason = f"it cannot finish within the timeout of {self._parameters.timeout_s:g} s"
            if reason:
                return f"{reason} ({progress})" if progress else reason
        return ""

    def _abort(self, client: subprocess.Popen[bytes]) -> None:
        deadline = time.monotonic() + min(_ABORT_S, self._parameters.remaining_s / 2)
        # Before the target has answered, there is no job to abort yet.
        while self._virsh.on_guest("domjobabort").error and time.monotonic() < deadline:
            if _has_exited(client, POLL_S):
                return
        if not _has_exited(client, deadline - time.monotonic()):
            client.kill()
            client.wait()

    def _recover(self, error: str) -> None:
        """Find the guest after *error*. Return only if it has reached the target after all."""
        # With --p2p, libvirt continues a migration whose client has gone. The guest could then
        # leave after this operation has reported that it stays.
        if not abort_orphaned_job(self._guest, _ABORT_S):
            raise ActionFailed(f"{error}, but libvirt is still migrating the guest")
        settled = (GuestCondition.RUNNING, GuestCondition.STOPPED)
        observation = self._guest.observe_until(lambda seen: seen.condition in settled, _ABORT_S)
        if observation.condition is GuestCondition.STOPPED:
            if self._remote.state()[0] == "running":
                return
        # Unless the target is known to be empty, the guest could run twice on the same disks.
        elif observation.reason == "migrating" and self._remote.state()[0] == ABSENT:
            self._virsh.on_guest("resume")
        raise ActionFailed(error)


def abort_orphaned_job(guest: LocalGuest, limit_s: float = math.inf) -> bool:
    """Abort an outgoing migration that no agent is watching. Return whether none is left."""
    deadline = time.monotonic() + limit_s
    while (job := guest.virsh.job()) is not None and job.is_outgoing_migration:
        if not guest.parameters.has_time(5) or time.monotonic() > deadline:
            return False
        guest.virsh.on_guest("domjobabort")
        time.sleep(POLL_S)
    return True


def _has_exited(process: subprocess.Popen[bytes], timeout_s: float) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(max(0, timeout_s))
    return process.returncode is not None
