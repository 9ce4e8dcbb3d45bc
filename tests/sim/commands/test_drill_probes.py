"""A drill passes only if the service responds over the network, and gives up soon if not."""

import time
from math import inf

import pytest

from pcsx.cib.resources.health_checks import Check
from pcsx.errors import Failed
from pcsx.shell.core.run import Run
from pcsx.shell.procedures import drill
from pcsx.shell.procedures.drill_plan import MOVE, DrillStep
from pcsx.shell.procedures.session import ProcedureSession
from tests.sim.reporting.event_history_support import started


class Meter:
    """A probe from the drill's node. It succeeds all the time, or never."""

    last_error = "timed out"
    last_success_s = inf

    def __init__(self, check: Check) -> None:
        self.check = check

    def start(self) -> None:
        pass

    def end(self) -> float:
        return 0


def move(typed, monkeypatch, *, is_blocked: bool, wait: str = ""):
    """Run one step of a drill, and return its error and its duration in seconds."""
    cluster, home = started(action="off", on_dc=False)
    target = home % 3 + 1
    check = Check("tcp://192.0.2.9:80", options=(("timeout", "2s"),))
    monkeypatch.setattr(drill, "find_downtime_check", lambda *_: check)
    monkeypatch.setattr(drill, "OutageMeter", Meter)
    monkeypatch.setattr(Meter, "last_success_s", -inf if is_blocked else inf)
    with typed.connected(cluster, home):
        run = Run(["drill"])
        began_s = time.monotonic()
        run.take({"wait": wait} if wait else {})
        try:
            work = drill.Drill(ProcedureSession(run))
            step = DrillStep(MOVE, f"n{target}", ("web",))
            work._run_step(step, work._watch(step))
        except Failed as error:
            return str(error), time.monotonic() - began_s
        return "", time.monotonic() - began_s


@pytest.mark.parametrize(
    ("wait", "limit_s"), [("3", 4), pytest.param("", 13, marks=pytest.mark.slow)]
)
def test_blocked_port_fails_the_step_soon(typed, monkeypatch, wait, limit_s):
    error, took_s = move(typed, monkeypatch, is_blocked=True, wait=wait)
    assert "web is not responding" in error and took_s < limit_s


@pytest.mark.slow
def test_step_passes_if_the_service_responds(typed, monkeypatch):
    assert move(typed, monkeypatch, is_blocked=False)[0] == ""
