"""Test a node's watchdog: drain the node, let the watchdog fire, and record how long that took.

A machine cannot record its own reset. So the command runs on another node, and keeps asking the
tested one how long ago it last fed the watchdog. The reset lies between its last answer and the
next question.
"""

import time
from contextlib import ExitStack, suppress
from typing import Final

from pcsx.change.impact.planner import PlannedOperation
from pcsx.cib.edit import nodes
from pcsx.cib.edit.procedures import with_watchdog_test
from pcsx.common.status_model import DaemonNode
from pcsx.common.watchdog_tests import TEST_DURATION, WatchdogTest, WatchdogVerdict, judge_reset
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import CheckWatchdog, GetHardware, GetStatus, TestWatchdog
from pcsx.readiness.watchdogs import STATUS_COMMAND
from pcsx.replies import WatchdogTestReply
from pcsx.shell.change.outage_guard import guard_operation
from pcsx.shell.change.temporary import RETRY_TIMEOUT_S, commit_step, interruptible, retry
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import running_on
from pcsx.shell.procedures import migrations
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.evacuation import evacuated
from pcsx.shell.procedures.lock import one_disruption_at_a_time
from pcsx.shell.procedures.rollback import verified
from pcsx.shell.procedures.session import require
from pcsx.text.listing import listed

REBOOT_S: Final = 600.0
"""How long the node may take to rejoin without `--wait`. A server's self-test takes minutes."""
_POLL_S: Final = 0.1


class WatchdogReset:
    """One test of the watchdog of the node *name*."""

    def __init__(self, run: Run, name: str) -> None:
        self._run = run
        self._name = name
        self._reboot_s = run.wait_s or REBOOT_S

    def carry_out(self) -> None:
        """Run the test, and raise `Failed` unless the watchdog passes and the node rejoins."""
        run = self._run
        run.mark_no_change()

        with one_disruption_at_a_time(run), interruptible(), ExitStack() as standby:
            timeout_ms = self._check_prerequisites()
            if not run.acts(f"drain {self._name}, and let its watchdog reset it"):
                return

            self._report(f"Moving the services off {self._name} ...")
            test_s = TEST_DURATION * timeout_ms / 1000 + RETRY_TIMEOUT_S
            limit_s = (run.wait_s or WAIT_S) + test_s + self._reboot_s
            with verified(run):
                standby.enter_context(evacuated(run, [self._name], limit_s))
            self._require_empty()

            self._report(f"Waiting for the watchdog to reset {self._name} ...")
            test = self._let_watchdog_fire()
            self._record(test)

            # Without the standby, services could return to a node whose watchdog is still unknown.
            if test.verdict is not WatchdogVerdict.NO_RESET:
                self._report(f"Waiting for {self._name} to rejoin ...")
                require(self._find_offline, self._reboot_s)

        if test.verdict is not WatchdogVerdict.PASSED:
            raise Failed(
                f"the watchdog of {self._name} failed the test, so it is not used for fencing",
                "Check the machine's firmware or hypervisor settings, or choose another device in "
                "pcsx.toml. Then repeat the test.",
            )

    def _check_prerequisites(self) -> int:
        """Raise an error unless the node can be tested; return its watchdog's timeout in ms."""
        run = self._run
        if run.source.call(GetStatus())["cluster"]["me"] == self._name:
            text = f"{self._name} cannot time its own reset"
            raise Failed(text, "Run this command on another node.")

        timeout_ms = run.source.call(CheckWatchdog(self._name, can_start=True))["timeout_ms"]
        drained = nodes.set_on_all(run.cib(), [self._name], {"standby": "on"})
        guard_operation(run, PlannedOperation(drained), evacuates=True)
        return timeout_ms

    def _require_empty(self) -> None:
        cib = self._run.cib()
        migrations.require_migrated(cib, hosts=[self._name])
        if remaining := running_on(cib, self._name):
            text = f"{self._name} was not reset, because it is still running {listed(remaining)}"
            raise Failed(text, f"To see why, run: pcsx why {remaining[0]}")

    def _let_watchdog_fire(self) -> WatchdogTest:
        boot_id = self._read_boot_id()
        try:
            return self._time_reset(boot_id)
        except KeyboardInterrupt:
            with suppress(PcsxError):  # it may be too late
                self._run.source.call(TestWatchdog(self._name, cancel=True))
            raise

    def _time_reset(self, boot_id: str) -> WatchdogTest:
        """Stop the feeding, and follow the node until it falls silent or feeds again."""
        asked_s = time.monotonic()
        last = self._run.source.call(TestWatchdog(self._name))
        self._run.mark_acted()

        while True:
            previous_s = asked_s
            round_trip_s = time.monotonic() - asked_s
            time.sleep(_POLL_S)

            asked_s = time.monotonic()
            reply = self._query()
            if reply is None or reply["state"] != "running":
                break
            last = reply

        if reply is not None and reply["state"] == "survived":
            return _test_with(reply, WatchdogVerdict.NO_RESET)

        self._require_reset(boot_id)
        # The reset came after the last answer, and by the question that got none.
        silent_ms = last["unfed_ms"] + int((asked_s - previous_s + round_trip_s) * 1000)
        verdict = judge_reset(last["unfed_ms"], silent_ms, last["timeout_ms"])
        if verdict is None:
            between = f"{last['unfed_ms'] / 1000:.1f} s and {silent_ms / 1000:.1f} s"
            raise self._inconclusive(f"the reset came at some time between {between}")
        return _test_with(last, verdict)

    def _query(self) -> WatchdogTestReply | None:
        """Return the node's answer, or None if there is none."""
        try:
            return self._run.source.call(CheckWatchdog(self._name), RETRY_TIMEOUT_S)
        except PcsxError:
            return None

    def _require_reset(self, boot_id: str) -> None:
        """Raise `Failed` if the node's silence has another cause, such as a crash of its daemon."""
        deadline_s = time.monotonic() + RETRY_TIMEOUT_S
        while time.monotonic() < deadline_s:
            node = self._read_node()
            if node["why"] == "silence":
                return

            # A virtual machine can be back before the others have declared it lost.
            with suppress(PcsxError):
                if self._read_boot_id() != boot_id:
                    return
                break
            time.sleep(_POLL_S)

        raise self._inconclusive(f"it was interrupted without a reset of {self._name}")

    def _inconclusive(self, why: str) -> Failed:
        hint = f"Nothing was recorded. Check the node with `{STATUS_COMMAND}`, and repeat the test."
        return Failed(f"the test has no result, because {why}", hint)

    def _record(self, test: WatchdogTest) -> None:
        commit_step(self._run, lambda cib: with_watchdog_test(cib, self._name, test))
        self._run.print(f"The watchdog of {self._name} {test.describe()}.")
        self._run.give({"node": self._name, **test._asdict()})

    def _find_offline(self) -> Blocker | None:
        if self._read_node()["online"]:
            return None
        return Blocker(
            f"{self._name} has not rejoined within {self._reboot_s:g} s of its reset",
            "Check that the machine has restarted, and that pcsx starts at boot.",
        )

    def _read_node(self) -> DaemonNode:
        status = retry(lambda: self._run.source.call(GetStatus()))
        for node in status["nodes"]:
            if node["name"] == self._name:
                return node
        raise Failed(f"{self._name} was removed or renamed during the test")

    def _read_boot_id(self) -> str:
        return self._run.source.call(GetHardware(self._name)).get("boot_id", "")

    def _report(self, text: str) -> None:
        if not self._run.as_json:
            self._run.note(text)


def _test_with(reply: WatchdogTestReply, verdict: WatchdogVerdict) -> WatchdogTest:
    now_s = int(time.time())
    return WatchdogTest(verdict, now_s, reply["unfed_ms"], reply["timeout_ms"], reply["driver"])
