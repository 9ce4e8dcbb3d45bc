"""Takes this node through its turn of a rolling update."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, upkeep
from pcsx.cib.edit.upkeep import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING, Turn
from pcsx.client import Lock
from pcsx.errors import Failed, NoCluster, NoQuorum, PcsxError, TimedOut
from pcsx.pe.reserve.readiness import FAULTS, remarks_of
from pcsx.protocol import CheckReadiness, GetStatus
from pcsx.shell import installing, readiness
from pcsx.shell.core.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import running_on
from pcsx.shell.upkeep import hindrances, machine, rolling_plan
from pcsx.shell.upkeep.hindrances import Hindrance
from pcsx.shell.upkeep.session import (
    LOCK,
    LOCK_S,
    PATIENCE_S,
    UpkeepSession,
    patiently,
    require,
    timestamp,
)

TURN_S: Final = 86400.0
"""Longest wait for the turn, unless `--wait` gives another, in seconds."""
_LOOK_S: Final = 1.0


def joined(run: Run) -> UpkeepSession:
    """Return a session as soon as this node is in its cluster again, after a boot."""
    try:
        return patiently(lambda: UpkeepSession(run), LOCK_S)
    except NoCluster:
        if not machine.resumes_at_boot():
            raise
    # The node was in its cluster when its turn began, even if it does not join at boot.
    subprocess.run([*installing.program(), "cluster", "start"], capture_output=True, check=False)
    return patiently(lambda: UpkeepSession(run), run.wait_s or TURN_S)


def turn_of(cib: Cib, node: str) -> Turn | None:
    """Return the turn of *node*, or None."""
    return next((turn for turn in upkeep.turns(cib) if turn.node == node), None)


class RollingUpdate:
    """The update of this node by *command*, with a reboot if *reboots*."""

    def __init__(
        self, session: UpkeepSession, command: Sequence[str] = (), *, reboots: bool = False
    ) -> None:
        self._session, self._me = session, session.me
        self._command, self._reboots = command, reboots

    def begin(self) -> str:
        """Wait for the turn and use it; return `rebooting` or `done`."""
        return self._go_on(self._await_turn())

    def resume(self) -> str:
        """End the turn whose process has ended; return `done`, or `idle` if there is no turn."""
        cib = patiently(self._session.run.source.newest, self._session.run.wait_s or TURN_S)
        turn = turn_of(cib, self._me)
        if turn is None:
            machine.resume_at_boot(wanted=False)
            return "idle"
        if turn.phase == REBOOTING and machine.awaits_reboot(turn.since):
            raise Failed(f"{self._me} has not rebooted yet")
        if turn.phase in (REBOOTING, RETURNING):
            return self._go_on(turn._replace(phase=RETURNING))
        cause = turn.reason or f"its process or the machine ended in the phase '{turn.phase}'"
        raise self._fail(turn, Failed(cause))

    # --- the turn

    def _await_turn(self) -> Turn:
        limit_s = self._session.run.wait_s or TURN_S
        until_s, last = time.monotonic() + limit_s, ""
        while isinstance(found := self._try_turn(), Hindrance):
            if time.monotonic() >= until_s:
                raise TimedOut(f"the turn of {self._me}", limit_s, f"{found.why}.\n{found.next}")
            if found.why != last:
                self._session.report(f"Waiting: {found.why}.")
            last = found.why
            time.sleep(_LOOK_S)
        return found

    def _try_turn(self) -> Turn | Hindrance:
        if found := self._hindrance():
            return found
        try:
            with Lock(LOCK, wait_s=LOCK_S):
                self._session.run.source.newest()  # the status now has every turn that was taken
                return self._hindrance() or self._take_turn()
        except TimedOut:
            return Hindrance("a drill is running", "pcsx lock list")
        except NoQuorum as error:
            return Hindrance(str(error), "pcsx quorum status")

    def _hindrance(self) -> Hindrance | None:
        status = self._session.status()
        require(lambda: rolling_plan.refusal(status, self._me))
        for own in (turn for turn in status["rolling"] if turn["node"] == self._me):
            if own["phase"] == REBOOTING and machine.awaits_reboot(own["since"]):
                release = f"pcsx node rolling-release {self._me}"
                raise Failed(f"{self._me} is about to reboot", f"If it does not: {release}")
            # The repair of this node does not wait for a reserve that this node has broken.
            if hindrances.node_of(status, self._me)["standby"] and status["cluster"]["quorate"]:
                return hindrances.of_turns(status, but=self._me)
        return rolling_plan.wait_reason(status, self._me)

    def _take_turn(self) -> Turn | Hindrance:
        former = turn_of(self._session.cib(), self._me)
        is_standby = hindrances.node_of(self._session.status(), self._me)["standby"]
        turn = Turn(self._me, DRAINING, timestamp(), former.was_standby if former else is_standby)
        machine.resume_at_boot(wanted=True)
        self._session.commit(lambda cib: upkeep.with_turn(cib, turn))
        if upkeep.turns(self._session.cib()) == [turn]:
            return turn
        # The lock was lost in an election, and another node has taken a turn too.
        self._session.commit(lambda cib: upkeep.without_turn(cib, self._me))
        return Hindrance("another node has the turn")

    def _change(self, edit: Callable[[Cib], Cib]) -> None:
        """Commit *edit* if this node still has its turn."""

        def guarded(cib: Cib) -> Cib:
            if turn_of(cib, self._me) is None:
                raise Failed(f"the turn of {self._me} was released meanwhile", "pcsx status")
            return edit(cib)

        self._session.commit(guarded)

    def _enter(self, turn: Turn, phase: str, reason: str = "") -> Turn:
        new = turn._replace(phase=phase, since=timestamp(), reason=reason)
        self._change(lambda cib: upkeep.with_turn(cib, new))
        return new

    def _set_standby(self, *, on: bool) -> None:
        self._change(lambda cib: nodes.set_attributes(cib, self._me, {"standby": "on" * on}))

    def _fail(self, turn: Turn, error: PcsxError) -> Failed:
        """Record *error* in the turn, which stays, and return the error for the user."""
        text = f"the rolling update failed on {self._me}: {error}"
        with suppress(PcsxError):  # without quorum, the turn stays in its phase
            if turn_of(self._session.cib(), self._me) is None:
                return Failed(text, error.hint)
            if turn.phase == RETURNING or (turn.phase == DRAINING and not turn.was_standby):
                # The services go to the nodes that are unchanged.
                self._set_standby(on=turn.phase == RETURNING)
            if turn.phase != FAILED:
                self._enter(turn, FAILED, str(error))
            machine.resume_at_boot(wanted=False)
        return Failed(
            text,
            f"{error.hint}\n{self._me} keeps the turn. Repair it and repeat this command, or let "
            f"the others go on: pcsx node rolling-release {self._me}".lstrip(),
        )

    # --- the phases

    def _go_on(self, turn: Turn) -> str:
        work = {DRAINING: self._drain, RUNNING: self._run, RETURNING: self._return}
        phase: str | None = turn.phase
        try:
            while phase is not None:
                turn = self._enter(turn, phase)
                if phase == REBOOTING:
                    self._session.report(f"Rebooting {self._me}; it ends its turn when it is back.")
                    machine.reboot(turn.since)
                    return REBOOTING
                work[phase](turn)
                phase = rolling_plan.next_phase(phase, reboots=self._reboots)
            self._session.commit(lambda cib: upkeep.without_turn(cib, self._me))
        except KeyboardInterrupt:
            if turn.phase == REBOOTING and machine.awaits_reboot(turn.since):
                return REBOOTING  # the shutdown ends this process
            raise self._fail(turn, Failed("it was interrupted")) from None
        except PcsxError as error:
            raise self._fail(turn, error) from None
        machine.resume_at_boot(wanted=False)
        return "done"

    def _drain(self, _turn: Turn) -> None:
        self._session.report(f"Moving the services off {self._me} ...")
        self._switch(standby=True)
        if left := running_on(self._session.cib(), self._me):
            raise Failed(f"{', '.join(left)} did not leave it", f"pcsx why {left[0]}")

    def _switch(self, *, standby: bool) -> None:
        """Begin or end the standby, and raise `Failed` unless all services run afterwards."""
        before = self._session.status()
        self._set_standby(on=standby)
        self._session.settle(WAIT_S)
        require(lambda: hindrances.of_failures(before, self._session.status()))
        require(lambda: hindrances.of_services(self._session.status()), LOCK_S)

    def _run(self, _turn: Turn) -> None:
        if self._command:
            self._session.report(f"Running {self._command[0]} ...")
            machine.run_command(self._command, to_stderr=self._session.run.as_json)

    def _return(self, turn: Turn) -> None:
        def absence() -> Hindrance | None:
            node = hindrances.node_of(self._session.status(), self._me)
            return None if node.get("online") else Hindrance("it is not online")

        self._session.report(f"Checking whether {self._me} can run the services ...")
        require(absence, 10 * PATIENCE_S)
        if hindrances.node_of(self._session.status(), self._me)["type"] == "member":
            patiently(self._require_readiness)
        if not turn.was_standby:
            self._switch(standby=False)

    def _require_readiness(self) -> None:
        call = self._session.run.source.call
        own = call(CheckReadiness(), readiness.TIMEOUT_S)
        reports = call(GetStatus())["reserve_facts"]["readiness"] | {self._me: own}
        for remark in remarks_of(reports):
            if remark.kind == FAULTS and self._me in remark.nodes:
                raise Failed(remark.text, "pcsx cluster check")
