"""The OCF actions of the PostgreSQL agent: start, stop, monitor, promote, demote and notify.

Every server starts as a standby, and only `promote` makes it the primary. A *rebuild* is a
`pg_rewind` or `pg_basebackup` that runs in the background. The *record* is the cluster property
that identifies the database and its current primary (see `rules.py`).
"""

import contextlib
import json
import os
import sys
from collections.abc import Callable
from typing import Final

from pcsx.common.health import (
    CAUSE_PREFIX,
    SETTINGS_REJECTED,
    AgentHealth,
    Condition,
    critical,
    warning,
)
from pcsx.services.ocf.call import (
    FAILED,
    FAILED_PROMOTED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    PROMOTED,
    UNKNOWN_ACTION,
    ActionFailed,
    as_caller,
    get_parameter,
    is_probe,
)
from pcsx.services.ocf.handover import (
    HANDOVER_ACTIONS,
    VERIFY_S,
    HandoverMarker,
    HandoverPhase,
    ReleasedServer,
    await_success,
)
from pcsx.services.ocf.kill import run_killable
from pcsx.system.polling import wait_until

from .cluster import Cluster
from .commits import CommitWatch
from .evidence import DataEvidence
from .founding import awaits_adoption, check_node, create_first_database, stop_for_adoption
from .health import NO_SPACE_BYTES, Report, check_disks, explain_busy
from .hooks import deferred_recovery_end
from .inspection import Inspection
from .parameters import Parameters
from .peers import PeerServers
from .policy import check_policy, read_policy
from .primary import SCORE as PRIMARY_SCORE
from .primary import PrimaryRole, UnorderedPrimary
from .rebuild import Rebuild
from .recovery import StandbyRecovery
from .refusal import refuse_moved_addresses
from .replica import SCORE, SCORE_LAGGING, SCORE_OF_LAST_PRIMARY, SCORE_PAUSED, ReplicaRole
from .restart import InPlaceRestart
from .server import LOCKED, OPEN_S, LocalServer
from .slots import UserSlots
from .switchover import SWITCHOVER_ARCHIVE_S, prepare_shutdown, shut_down_for_switchover
from .trial import try_settings

HUNG_DISK_S: Final = 30
"""After a hung monitor, a disk that completes no write for this long fails the stop."""


class Agent:
    """One call of the agent. Each action returns its exit code, or raises `ActionFailed`."""

    def __init__(self, parameters: Parameters) -> None:
        self.parameters = parameters
        self.server = LocalServer(parameters)
        self.cluster = Cluster(parameters)
        peers = PeerServers(self.server, self.cluster)
        self.rebuild = Rebuild(self.server, peers)
        self.replica = ReplicaRole(self.server, self.cluster, peers, self.rebuild)
        self.primary = PrimaryRole(self.server, self.cluster, peers)
        self.evidence = DataEvidence(self.server)
        self.inspection = Inspection(self.server, self.cluster)
        self.restart = InPlaceRestart(self.server)
        self.commits = CommitWatch(self.server, self.cluster)

    def _is_primary(self) -> bool:
        return bool(self.server.postmaster()) and not self.server.is_replica()

    def validate(self) -> int:
        """Check the parameters, and that the server could start on this node."""
        self.parameters.check()
        check_policy()
        try:
            record = self.cluster.record()
        except ActionFailed, OSError:  # there is no cluster, as when a file is verified
            return OK
        server = self.server
        if server.has_data() and (
            error := server.configuration.check_given() or try_settings(server)
        ):
            print(CAUSE_PREFIX + SETTINGS_REJECTED, file=sys.stderr)
            raise ActionFailed(f"PostgreSQL rejects this configuration: {error}", NOT_INSTALLED)
        check_node(self.server, self.cluster, record)
        return OK

    def start(self) -> int:
        """Start as a replica. An empty directory is initialized, or waits for a base backup."""
        server = self.server
        parameters = self.parameters
        parameters.check()

        if awaits_adoption(server, self.cluster):
            stop_for_adoption(server, self.cluster)
        if self._is_primary():
            raise ActionFailed("a primary is already running here")

        if not server.postmaster() and not self.rebuild.is_running():
            record = self.cluster.record()
            server.unmark("damaged")  # an administrator may have repaired it
            check_node(server, self.cluster, record)
            server.prepare()
            self.restart.take_request()  # this start satisfies a pending restart request

            # A crash may have left processes behind, and only stopped data can be inspected.
            self.rebuild.end()
            server.stop(OPEN_S)
            self.evidence.inspect(record)

            if record is None and parameters.node == parameters.first:
                create_first_database(server, self.cluster)
            if server.has_data():
                server.configure()
                try:
                    StandbyRecovery(server).start(record)
                    if server.is_open():
                        wait_until(
                            lambda: server.sql("SELECT pg_last_wal_receive_lsn()") != [[""]], 2
                        )
                except ActionFailed:
                    is_locked = server.is_open() and server.is_marked(LOCKED)
                    if not is_locked and not self.replica.mark_if_corrupt(is_starting=True):
                        raise

        self.cluster.report(*self._check_with_retry(self.replica.check, FAILED))
        return OK

    def stop(self) -> int:
        """Stop the server and any rebuild. This succeeds as soon as no process is left."""
        self._fail_if_disk_hangs()
        self.rebuild.end()
        self.server.stop(self.parameters.timeout_s)
        self.cluster.report_stop()
        self.inspection.forget()

        # The node may be leaving the cluster. A start writes the password again.
        with contextlib.suppress(OSError):  # a failed stop would get the node fenced
            os.unlink(f"{self.server.state_dir}/password")
        return OK

    def _fail_if_disk_hangs(self) -> None:
        """Get the node fenced now, not after minutes of waiting for processes that cannot exit."""
        if (
            self.cluster.is_hung()
            and self.cluster.has_fencing()  # otherwise the failure would block the database
            and self.commits.is_disk_hung(HUNG_DISK_S)
        ):
            raise ActionFailed("PostgreSQL cannot be stopped, because its disk is hung")

    def monitor(self) -> int:
        """Return the role, and report score and health. A probe does none of the role's work."""
        is_primary = self._is_primary()
        is_watched = not is_probe() and self.server.postmaster() and not self.rebuild.is_running()
        hanging_s = self.commits.test_disks() if is_watched else 0
        # The rest of the monitor writes files. It would time out, and so get the server restarted
        # or its node fenced even if that cannot help.
        if hanging_s and is_primary:
            health = AgentHealth("primary").plus(self.commits.check_primary(hanging_s))
            self.cluster.report(PRIMARY_SCORE, health)
            return PROMOTED
        if hanging_s:
            self.cluster.report(None, critical(self.commits.disk_fault(hanging_s)))
            return OK
        with self.cluster.monitoring(PRIMARY_SCORE if is_primary else None):
            return self._monitor()

    def _monitor(self) -> int:
        server = self.server
        if is_probe() and awaits_adoption(server, self.cluster):
            return NOT_RUNNING

        if not server.postmaster() and not self.rebuild.is_running():
            if server.processes():
                raise ActionFailed(
                    f"PostgreSQL processes are running without a postmaster in {server.data}; "
                    "either the postmaster has exited, or the directory was moved or unmounted"
                )
            if not (self.cluster.is_started() and self._needs_base_backup()):
                # A rebuild may have just finished and started the server.
                return OK if server.postmaster() else NOT_RUNNING

        if not is_probe() and not self.rebuild.is_running():
            with contextlib.suppress(OSError):  # first, because pg_hba.conf may lock the agent out
                server.refresh_configuration()
                server.prepare()
                if server.is_replica() and server.postmaster():
                    # The scheduler does not reload an instance whose last action was a demote.
                    self._restart_if_requested()
            if server.is_replica() and server.postmaster() and not server.has_own_options():
                # It does not read the agent's settings, so it would never follow the primary.
                raise ActionFailed("this replica was started outside of the cluster")

        if self.rebuild.is_running() or not self._is_primary():
            score, health = self._check_with_retry(
                lambda: self.replica.check(may_act=not is_probe()), FAILED
            )
            if score and not is_probe():
                fault = self.commits.check_replica()
                if fault.severity:
                    score = min(score, SCORE_PAUSED)
                    health = health.plus(fault)
            self._report(score, health)
            return OK

        score, health = self._check_with_retry(
            lambda: self.primary.check(may_act=not is_probe()), FAILED_PROMOTED
        )
        if not is_probe():
            health = health.plus(self.commits.check_primary())
        self._report(score, health)
        return PROMOTED

    def _report(self, score: int | None, health: AgentHealth) -> None:
        """Report score and health, with the warnings about configuration and slots."""
        self.cluster.publish_offset()
        if is_probe():
            self.inspection.forget()
        elif not self.rebuild.is_running():
            disks = [] if Condition.LOW_SPACE in health.conditions else check_disks(self.server)
            inspected = self.inspection.health()
            health = health.plus(warning(*disks), inspected)

            serves_clients = (inspected.replica or {}).get("serves", True)
            if score and not self._is_primary() and not serves_clients:
                score = min(score, SCORE_PAUSED)  # a switchover to it would lock the clients out
            if disks and self._is_primary() and check_disks(self.server, NO_SPACE_BYTES):
                health = health.plus(critical("is refusing writes that need more space"))

        # A replica that lacks a failover slot gets a lower score. Its promotion would destroy the
        # slot on every node, so a switchover must be forced, and a failover prefers another one.
        if score == SCORE and UserSlots(self.server, self.cluster).missing():
            score = SCORE_LAGGING
        self.cluster.report(score, health)

    def _needs_base_backup(self) -> bool:
        if not self.server.has_data() or self.rebuild.is_unfinished():
            return True
        return self.server.is_replica() and self.replica.mark_if_corrupt()

    def _check_with_retry(self, check: Callable[[], Report], failure_code: int) -> Report:
        """Run *check*, and retry once. A busy or recovering server has not failed."""
        try:
            return check()
        except UnorderedPrimary:
            raise
        except ActionFailed as error:
            is_busy = explain_busy(self.server, str(error))
            wait_until(self._is_responding_or_down, 2 if is_busy else self.parameters.timeout_s / 2)
        try:
            return check()
        except ActionFailed as error:
            if reason := explain_busy(self.server, str(error)):
                # A stop would disconnect its clients, or restart the recovery from the beginning.
                if failure_code == FAILED:
                    return None, warning("replica", reason)
                return PRIMARY_SCORE, warning("primary", reason)
            raise ActionFailed(str(error), failure_code) from None

    def _is_responding_or_down(self) -> bool:
        with contextlib.suppress(ActionFailed):
            return not self.server.postmaster() or bool(self.server.sql("SELECT 1"))
        return False

    def promote(self) -> int:
        """Become the primary, provided that this loses no acknowledged commit."""
        if self._is_primary():
            # raises if the cluster did not promote it
            self.cluster.report(*self.primary.check(may_act=False))
            return OK

        if self.rebuild.is_running() or not wait_until(self.server.is_open, OPEN_S):
            self.cluster.report(None, self.rebuild.progress("is replaying its WAL"))
            raise ActionFailed("this replica is not ready")

        if self.replica.is_replay_pending():
            self.restart.repair_paused_replica()
            self.replica.unblock_replay()

        self.inspection.discard_result()  # it describes a replica
        previous_record = self.cluster.record() if self.restart.has_raised_limits() else None
        try:
            with deferred_recovery_end(self.server):
                self.cluster.report(*self.primary.promote())
        except ActionFailed, OSError:
            self.replica.note_failed_promotion()
            raise

        # If the same node is promoted again, restart it to apply a lowered max_connections, as a
        # standalone server would. After a failover, the clients need the higher limit and no
        # further delay.
        if previous_record is not None and previous_record.primary == self.parameters.node:
            self.restart.run()
        return OK

    def demote(self) -> int:
        """Shut down cleanly, which sends all WAL to the replicas, and restart as a replica."""
        if not self.server.postmaster():
            return NOT_RUNNING
        self._fail_if_disk_hangs()
        if not self._is_primary():  # its promotion has failed, or was killed at its timeout
            self.replica.note_failed_promotion()
            return OK

        seconds = self.parameters.timeout_s - OPEN_S
        successors = self._successors()
        is_switchover = successors and self._is_responsive_primary()
        if is_switchover:
            seconds /= 2
            refuse_moved_addresses(self.cluster, self.parameters.port)
            shut_down_for_switchover(self.server, seconds, successors)
        self.server.stop(seconds)

        with contextlib.suppress(ActionFailed):
            if record := self.cluster.record():
                # someone may have restarted it since the last monitor
                self.evidence.inspect(record)
                self.primary.note_shutdown(record.system)
                self.primary.protect_last_commits(record, successors)

        if self.evidence.is_unordered():
            self.server.mark_as_standby()
            return OK  # it has failed, so a stop follows

        self.server.configure()
        if _is_stopping_everywhere():
            # pg_upgrade refuses a server that was last shut down in recovery.
            self.server.mark_as_standby()
            return OK

        self.server.start(0)  # the next promotion need not wait until it accepts connections
        is_excluded = self.parameters.node in read_policy().nofailover
        # A new score would abort the switchover's transition. The next monitor lowers it.
        score = PRIMARY_SCORE if is_switchover else SCORE_OF_LAST_PRIMARY
        self.cluster.report(None if is_excluded else score, AgentHealth("replica, demoted"))
        return OK

    def _successors(self) -> frozenset[str]:
        """Return the other nodes that the current transition promotes."""
        promoted = frozenset(get_parameter("CRM_meta_notify_promote_uname").split())
        return promoted - {self.parameters.node}

    def _is_responsive_primary(self) -> bool:
        # If the notification hung too, it would delay the recovery until the failure expires. The
        # cluster would then start over with a monitor, and never fail over.
        return not self.cluster.is_hung() and self._is_primary()

    def before_demote(self) -> int:
        """Prepare a switchover while clients are still served.

        The primary runs a checkpoint, to make its shutdown faster. A successor that cannot be
        promoted or is cut off reports that, which aborts the transition before anything stops.
        """
        if self.parameters.node not in get_parameter("CRM_meta_notify_demote_uname").split():
            if not self.commits.is_responding():
                self.cluster.report(None, critical("is not responding, so it cannot be promoted"))
                return OK
            score, health = self.replica.check(may_act=False)
            if score is None or not (health.replica or {}).get("is_current", True):
                self.cluster.report(score, health)
        elif self._is_responsive_primary():
            seconds = self.parameters.timeout_s * 0.8
            if self._successors():
                prepare_shutdown(self.server, seconds, SWITCHOVER_ARCHIVE_S)
            else:  # nobody would archive the rest, so the archiver must keep working
                self.server.sql(f"SET statement_timeout = {seconds * 1000:.0f}; CHECKPOINT")
        return OK

    def after_start(self) -> int:
        """Renew the score after a failed promotion, so that the former primary can resume."""
        if not self._is_primary() and self.commits.is_responding():
            self.cluster.report(*self.replica.check(may_act=False))
        return OK

    def after_promote(self) -> int:
        """Follow the new primary at once. The virtual IP waits for this, so verify it later."""
        promoted = get_parameter("CRM_meta_notify_promote_uname").split()
        is_idle = self.cluster.is_started() and not self.rebuild.is_running()
        if not promoted or not is_idle or self._is_primary():
            return OK
        if self.server.postmaster() and not self.rebuild.is_unfinished():
            self.replica.connect_to(promoted[0])
            return OK
        record = self.cluster.record()
        if record and record.primary == promoted[0] and (report := self.replica.follow(record)):
            self.cluster.report(*report)
        return OK

    def after_stop(self) -> int:
        """Stop waiting for replicas that were stopped or fenced."""
        if self._is_responsive_primary():
            self.primary.drop_senders(get_parameter("CRM_meta_notify_stop_uname").split())
            score, health = self.primary.check()
            # Without the inspection's result, a switchover could now drop a slot unannounced.
            health = health.plus(self.commits.check_primary(), self.inspection.last_health())
            self.cluster.report(score, health)
        return OK

    def reload(self) -> int:
        """Apply a new password and settings, and restart if requested. A monitor applies `mode`."""
        self.parameters.check()
        # No monitor runs during a reload, or between its timeout and the stop. So the reload
        # itself must report a hang, and leave the mark that lets the stop fail early.
        score = PRIMARY_SCORE if self._is_primary() else None
        with self.cluster.monitoring(score):
            self.server.prepare()
            if score:
                self.primary.set_password()
            if not self.server.postmaster() or self.rebuild.is_running():
                return OK
            self.server.refresh_configuration()
        with self.cluster.monitoring(None):  # a restart may take long without being hung
            self._restart_if_requested()
        with self.cluster.monitoring(score):
            self.inspection.health(now=True)
        return OK

    def _restart_if_requested(self) -> None:
        if self.restart.take_request():
            self.restart.run()


def _is_stopping_everywhere() -> bool:
    """Return whether the current transition stops every instance, and promotes none."""
    active, stopping, promoted = (
        set(get_parameter(f"CRM_meta_notify_{kind}_uname").split())
        for kind in ("active", "stop", "promote")
    )
    return bool(stopping) and active <= stopping and not promoted


_ACTIONS: Final[dict[str, Callable[[Agent], int]]] = {
    "validate-all": Agent.validate,
    "start": Agent.start,
    "stop": Agent.stop,
    "monitor": Agent.monitor,
    "promote": Agent.promote,
    "demote": Agent.demote,
    "reload-agent": Agent.reload,
    "pre-demote": Agent.before_demote,
    "post-promote": Agent.after_promote,
    "post-stop": Agent.after_stop,
    "post-start": Agent.after_start,
}


def _hand_over(agent: Agent, marker: HandoverMarker, action: str, phase: HandoverPhase) -> int:
    """Run one of `HANDOVER_ACTIONS`, or another action during the *phase* of a handover."""
    with as_caller():  # imported late, because they would slow every monitor
        from .existing import describe_existing
        from .release import ServerRelease

    release = ServerRelease(agent.server, marker)
    match action, phase:
        case "inspect", _:
            print(json.dumps(describe_existing(agent.server, len(agent.cluster.addresses))))
        case "adopt-begin", _:
            release.begin_adoption()
        case "adopt-end", _:
            release.end_adoption()
        case "release-check", _:
            release.check()
            print(json.dumps(ReleasedServer(unit=release.find_unit(), fault="")))
        case "release", _:
            print(json.dumps(release.release()))
        case "handover-verify", _:
            await_success(release.verify, min(VERIFY_S, agent.parameters.timeout_s / 2))
        case "demote" | "stop", _:
            if phase == "adopting":
                release.undo_adoption()
            agent.cluster.report_stop()
            agent.inspection.forget()
        case _, "adopting":
            return _ACTIONS[action](agent)
        case "monitor", "released":
            return NOT_RUNNING
        case "start" | "promote", "released":
            raise ActionFailed("the server has been handed back", NOT_INSTALLED)
    return OK


def _kill() -> None:
    """Kill the server and any rebuild. The next start recovers from the WAL, as after a crash."""
    try:
        parameters = Parameters()
    except ActionFailed:  # no server can run without its account
        return

    parameters.drop_privileges()
    HandoverMarker(f"{parameters.state_dir}/handover").refuse_kill()

    agent = Agent(parameters)
    agent.rebuild.end()  # first, because it starts the server when it has finished
    agent.server.kill()


def main(action: str) -> int:
    """Run an action, or the notification `TYPE-OPERATION`; return the exit code."""
    return run_killable(action, _perform, _kill)


def _perform(action: str) -> int:
    try:
        if action not in (*_ACTIONS, *HANDOVER_ACTIONS):
            raise ActionFailed(f"no such action: '{action}'", UNKNOWN_ACTION)

        parameters = Parameters()
        parameters.drop_privileges()
        agent = Agent(parameters)
        marker = HandoverMarker(f"{parameters.state_dir}/handover")

        phase = "" if action in ("validate-all", *HANDOVER_ACTIONS) else marker.read_phase()
        if phase or action in HANDOVER_ACTIONS:
            return _hand_over(agent, marker, action, phase)
        return _ACTIONS[action](agent)
    except (ActionFailed, OSError) as error:
        code = error.code if isinstance(error, ActionFailed) else FAILED
        if code == NOT_INSTALLED and action in ("stop", "monitor") and not _might_be_running():
            return OK if action == "stop" else NOT_RUNNING
        print(
            f"{os.environ.get('OCF_EXIT_REASON_PREFIX', 'ocf-exit-reason:')}{error}",
            file=sys.stderr,
        )
        return code


def _might_be_running() -> bool:
    """Return whether a server might be running even though its package is partly missing."""
    try:
        return bool(LocalServer(Parameters()).processes())
    except ActionFailed:
        return False
