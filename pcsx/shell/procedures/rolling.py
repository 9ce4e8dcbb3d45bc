"""Take this node through a rolling update: drain it, run the command, reboot, and bring it back.

Only one node is updated at a time. That node holds the *turn*, a record in the cluster
configuration with the current phase, which therefore survives reboots and elections. A node whose
update fails keeps the turn, so the same update cannot go on to break a second node.
"""

import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from datetime import UTC, datetime
from typing import Final

from pcsx.change.impact.planner import PlannedOperation
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, procedures
from pcsx.cib.edit.procedures import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING, Turn
from pcsx.errors import Failed, NoCluster, NoQuorum, NotAuthorised, PcsxError, TimedOut
from pcsx.protocol import CheckReadiness, GetStatus
from pcsx.readiness.decoding import decode_facts, decode_start_report
from pcsx.readiness.reports import FAULTS, collect_remarks
from pcsx.shell.change.temporary import RETRY_TIMEOUT_S, retry
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.install import installing
from pcsx.shell.nodes import readiness
from pcsx.shell.output.running import running_on
from pcsx.shell.procedures import blockers, canary, machine, migrations, rolling_plan
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.evacuation import evacuated, keep_standby
from pcsx.shell.procedures.health import SOAK_S, ServiceWatch, find_failing_check
from pcsx.shell.procedures.lock import DisruptionLock
from pcsx.shell.procedures.relocation import Relocator
from pcsx.shell.procedures.rollback import Verification
from pcsx.shell.procedures.session import SHORT_WAIT_S, ProcedureSession, require, timestamp
from pcsx.shell.procedures.slot_guard import find_slot_loss
from pcsx.system.programs import run_program

TURN_TIMEOUT_S: Final = 86400.0
"""The default time limit for waiting for the turn. `--wait` overrides it."""
_POLL_INTERVAL_S: Final = 1.0


def await_rejoin(run: Run) -> ProcedureSession:
    """Return a session as soon as this node has rejoined its cluster after a reboot."""
    try:
        return retry(lambda: ProcedureSession(run), SHORT_WAIT_S)
    except NoCluster:
        if not machine.resumes_at_boot():
            raise
    # The node was a member when its turn began, so start it even if it is not enabled at boot.
    run_program([*installing.program(), "cluster", "start"])
    return retry(lambda: ProcedureSession(run), run.wait_s or TURN_TIMEOUT_S)


def turn_of(cib: Cib, node: str) -> Turn | None:
    """Return the turn of *node*, or None."""
    return next((turn for turn in procedures.turns(cib) if turn.node == node), None)


class RollingUpdate:
    """The update of this node with *command*, followed by a reboot if *reboots* is true."""

    def __init__(
        self, session: ProcedureSession, command: Sequence[str] = (), *, reboots: bool = False
    ) -> None:
        self._session = session
        self._me = session.me
        self._command = command
        self._reboots = reboots
        self._lock = DisruptionLock(session.run)
        """Held while services move, but not during the command, which may need it itself."""
        self._watch: ServiceWatch | None = None
        """The services that have moved since this node left standby."""

    def begin(self) -> str:
        """Wait for the turn and run the update; return `rebooting` or `done`."""
        with closing(self._lock):
            return self._run_phases(self._await_turn())

    def resume(self) -> str:
        """Finish a turn whose process has exited; return `done`, or `idle` if there is no turn."""
        cib = retry(self._session.run.source.newest, self._session.run.wait_s or TURN_TIMEOUT_S)
        turn = turn_of(cib, self._me)
        if turn is None:
            machine.resume_at_boot(wanted=False)
            return "idle"
        if turn.phase == REBOOTING and machine.awaits_reboot(turn.since):
            raise Failed(f"{self._me} has not rebooted yet")
        if turn.phase in (REBOOTING, RETURNING):
            with closing(self._lock):
                return self._run_phases(turn._replace(phase=RETURNING))
        cause = turn.reason or (
            f"the process exited or the machine went down during the '{turn.phase}' phase"
        )
        raise self._fail(turn, Failed(cause))

    # --- the turn

    def _await_turn(self) -> Turn:
        limit_s = self._session.run.wait_s or TURN_TIMEOUT_S
        until_s = time.monotonic() + limit_s
        last_reason = ""
        while isinstance(outcome := self._try_turn(), Blocker):
            self._lock.close()
            if time.monotonic() >= until_s:
                raise TimedOut(
                    f"waiting for {self._me}'s turn",
                    limit_s,
                    f"{outcome.why}.\n{outcome.next}",
                )
            if outcome.why != last_reason:
                self._session.report(f"Waiting: {outcome.why}.")
            last_reason = outcome.why
            time.sleep(_POLL_INTERVAL_S)
        return outcome

    def _try_turn(self) -> Turn | Blocker:
        if blocker := self._find_blocker():
            return blocker
        if blockers.node_of(self._session.status(), self._me)["type"] != "member":
            return self._try_turn_without_lock()
        try:
            self._lock.acquire(SHORT_WAIT_S)
            self._session.cib()  # catch up, so that the status shows every turn already taken
            return self._find_blocker() or self._take_turn()
        except TimedOut as timeout:
            return self._find_lock_holder() or Blocker(str(timeout), "pcsx lock list")
        except NoQuorum as error:
            return Blocker(str(error), "pcsx quorum status")

    def _try_turn_without_lock(self) -> Turn | Blocker:
        """Take the turn on a remote node, which is not permitted to take locks.

        A drill takes the lock and then checks for turns. This node takes the turn and then checks
        for the lock, so at least one of the two sees the other. `_take_turn` excludes other
        updates.
        """
        former = turn_of(self._session.cib(), self._me)
        turn = self._find_lock_holder() or self._take_turn()
        if isinstance(turn, Turn) and (holder := self._find_lock_holder()):
            self._give_up_turn(former)
            return holder
        return turn

    def _find_lock_holder(self) -> Blocker | None:
        holder = retry(self._lock.describe_holder)
        return Blocker(holder, "pcsx lock list") if holder else None

    def _give_up_turn(self, former: Turn | None) -> None:
        """Give up a turn that was just taken, and restore the *former* one, if any.

        A turn that had failed must stay in place, or the other nodes would proceed.
        """
        self._session.commit(
            lambda cib: (
                procedures.with_turn(cib, former)
                if former
                else procedures.without_turn(cib, self._me)
            )
        )

    def _find_blocker(self) -> Blocker | None:
        status = self._session.status()
        require(lambda: rolling_plan.refusal_reason(status, self._me))
        for own_turn in (turn for turn in status["rolling"] if turn["node"] == self._me):
            if own_turn["phase"] == REBOOTING and machine.awaits_reboot(own_turn["since"]):
                release = f"pcsx node rolling-release {self._me}"
                raise Failed(
                    f"{self._me} is about to reboot", f"If it does not reboot, run: {release}"
                )
            # A retry must not wait for failover readiness, which this node's own standby prevents.
            if blockers.node_of(status, self._me)["standby"] and status["cluster"]["quorate"]:
                return blockers.find_active_update(status, but=self._me)

        return (
            self._find_slot_loss(standby="on")
            or rolling_plan.wait_reason(status, self._me)
            # While a service is unhealthy elsewhere, this may be the last node on which it works.
            or find_failing_check(self._session, but=self._me)
        )

    def _find_slot_loss(self, standby: str) -> Blocker | None:
        cib = self._session.cib()
        new = nodes.set_attributes(cib, self._me, {"standby": standby})
        return find_slot_loss(cib, PlannedOperation(new))

    def _take_turn(self) -> Turn | Blocker:
        former = turn_of(self._session.cib(), self._me)
        is_standby = blockers.node_of(self._session.status(), self._me)["standby"]
        # On a retry, the former turn may have left the node in standby, so its record counts.
        was_standby = former.was_standby if former else is_standby
        turn = Turn(self._me, DRAINING, timestamp(), was_standby)
        machine.resume_at_boot(wanted=True)
        self._session.commit(lambda cib: procedures.with_turn(cib, turn))
        if procedures.turns(self._session.cib()) == [turn]:
            return turn
        # Another node took a turn at the same time. It is a remote node, or it got the lock during
        # an election.
        self._give_up_turn(former)
        return Blocker("another node is being updated")

    def _change(self, edit: Callable[[Cib], Cib]) -> None:
        """Commit *edit* if this node still holds the turn."""

        def guarded(cib: Cib) -> Cib:
            if turn_of(cib, self._me) is None:
                raise Failed(
                    f"another command has ended {self._me}'s turn in the rolling update",
                    "pcsx status",
                )
            return edit(cib)

        self._session.commit(guarded)

    def _enter_phase(self, turn: Turn, phase: str, reason: str = "") -> Turn:
        new = turn._replace(phase=phase, since=timestamp(), reason=reason)
        self._change(lambda cib: procedures.with_turn(cib, new))
        return new

    def _set_standby(self, value: str) -> None:
        self._change(lambda cib: nodes.set_attributes(cib, self._me, {"standby": value}))

    def _fail(self, turn: Turn, error: PcsxError) -> Failed:
        """Mark the turn as failed without releasing it, and return the error for the user."""
        text = f"the rolling update failed on {self._me}: {error}"
        with suppress(PcsxError):  # without quorum, the turn stays in its phase
            if turn_of(self._session.cib(), self._me) is None:
                return Failed(text, error.hint)
            if turn.phase == RETURNING:  # keep the services on the nodes that were not updated
                self._set_standby("on")
            if turn.phase != FAILED:
                self._enter_phase(turn, FAILED, str(error))
            machine.resume_at_boot(wanted=False)
            if self._watch is not None:
                Relocator(self._session).restore(self._watch)
        return Failed(
            text,
            f"{error.hint}\nThe other nodes will not be updated until {self._me} has finished. "
            "Fix the cause and repeat this command, or let the other nodes proceed: pcsx node "
            f"rolling-release {self._me}".lstrip(),
        )

    # --- the phases

    def _run_phases(self, turn: Turn) -> str:
        handlers = {DRAINING: self._drain, RUNNING: self._run_command, RETURNING: self._bring_back}
        phase: str | None = turn.phase

        try:
            while phase is not None:
                turn = self._enter_phase(turn, phase)
                if phase == REBOOTING:
                    self._session.report(
                        f"Rebooting {self._me}; the update will finish after the reboot."
                    )
                    machine.reboot(turn.since)
                    return REBOOTING
                handlers[phase](turn)
                phase = rolling_plan.next_phase(phase, reboots=self._reboots)
            self._session.commit(lambda cib: procedures.without_turn(cib, self._me))
        except KeyboardInterrupt:
            if turn.phase == REBOOTING and machine.awaits_reboot(turn.since):
                return REBOOTING  # the signal came from the shutdown
            raise self._fail(turn, Failed("the update was interrupted")) from None
        except PcsxError as error:
            raise self._fail(turn, error) from None

        machine.resume_at_boot(wanted=False)
        return "done"

    def _drain(self, _turn: Turn) -> None:
        self._session.report(f"Moving the services off {self._me} ...")
        run = self._session.run
        # The services may move to an updated node. If they do not work there, continuing would
        # break one node after another.
        verification = Verification(run, WAIT_S, only_moves=True, is_strict=True)
        with verification.concluding(), evacuated(run, [self._me], WAIT_S):
            migrations.require_migrated(run.cib(), hosts=[self._me])
            if remaining := running_on(run.cib(), self._me):
                text = f"{', '.join(remaining)} did not move off the node"
                raise Failed(text, f"pcsx why {remaining[0]}")
            keep_standby(run, [self._me])
        run.wanted.empty_nodes.clear()

    def _run_command(self, turn: Turn) -> None:
        self._lock.close()
        self._change(
            lambda cib: canary.with_update_begun(cib, self._me, self._command, datetime.now(UTC))
        )
        if self._command:
            self._session.report(f"Running {self._command[0]} ...")
            machine.run_command(self._command, to_stderr=self._session.run.as_json)
        # A service that started here during the command may still be running the old version. It
        # would be mistaken for a test of the new version, and a reboot would interrupt it.
        if not blockers.node_of(self._session.status(), self._me)["standby"]:
            self._session.report(
                f"{self._me} was taken out of standby during the update; draining it again ..."
            )
            self._drain(turn)

    def _bring_back(self, turn: Turn) -> None:
        def find_offline() -> Blocker | None:
            node = blockers.node_of(self._session.status(), self._me)
            return None if node.get("online") else Blocker("the node is not online")

        self._session.report(f"Checking whether {self._me} can run the services ...")
        require(find_offline, 10 * RETRY_TIMEOUT_S)
        if blockers.node_of(self._session.status(), self._me)["type"] == "member":
            retry(self._require_readiness)
            retry(lambda: self._lock.acquire(WAIT_S))
        if not turn.was_standby:
            require(lambda: self._find_slot_loss(standby=""))  # a primary may prefer this node
            self._watch = watch = ServiceWatch(self._session, is_strict=True)
            watch.include((), nodes.set_attributes(watch.cib_before, self._me, {"standby": ""}))
            self._set_standby("")
            watch.require_working(WAIT_S)
            self._test_canaries(watch)

    def _test_canaries(self, watch: ServiceWatch) -> None:
        """Test on this node each service that has not yet passed its checks on an updated node."""
        session = self._session
        relocator = Relocator(self._session)
        tried = list[str]()
        if residents := canary.resident_canaries(session.cib(), self._me, datetime.now(UTC)):
            watch.include(residents)
            watch.require_working(WAIT_S, SOAK_S)

        try:
            while id := canary.next_canary(session.cib(), self._me, datetime.now(UTC), tried):
                tried.append(id)
                scores = relocator.find_scores(id, self._me)
                cib = session.cib()
                moved = procedures.with_drill_scores(cib, id, *scores)
                if blocker := find_slot_loss(cib, PlannedOperation(moved)):
                    session.warn_unchecked(f"{id} on {self._me}", blocker.why)
                    continue

                session.report(f"Moving {id} to {self._me}, to test it on an updated node ...")
                watch.include([id], moved)
                relocator.set_scores(id, scores)
                watch.require_running(WAIT_S)
                relocator.require_arrival(id, self._me)
                watch.require_working(WAIT_S, SOAK_S)
        except NotAuthorised:
            session.warn_unchecked(f"{tried[-1]} on {self._me}", "this node may not move it")
            return
        finally:
            relocator.remove_scores()

        if tried:  # a service without stickiness moves back, and must be healthy for the next turn
            watch.require_working(WAIT_S)
        self._change(lambda cib: canary.with_update_proven(cib, self._me, datetime.now(UTC)))

    def _require_readiness(self) -> None:
        call = self._session.run.source.call
        own_report = decode_start_report(call(CheckReadiness(), readiness.TIMEOUT_S))
        facts = decode_facts(call(GetStatus()).get("reserve_facts"))
        if own_report is None or facts is None:
            raise Failed("the results of the readiness checks are invalid", "pcsx cluster check")
        for remark in collect_remarks(facts["readiness"] | {self._me: own_report}):
            if remark.kind == FAULTS and self._me in remark.nodes:
                raise Failed(remark.text, "pcsx cluster check")
