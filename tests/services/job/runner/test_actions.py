"""A stop leaves no run behind, and a probe finds one. A stand-in has the units' states."""

import pytest

from pcsx.services.job.runner import actions
from pcsx.services.ocf import kill
from pcsx.services.ocf.call import NOT_RUNNING, OK

TIMER = "pcsx-run-tick.timer"
RUNNER = "pcsx-run-tick.service"
SERVICE = "pcsx-job-tick.service"


class Machine:
    """The active units, each of which ignores SIGTERM if it is *stubborn*, and a clock."""

    def __init__(self) -> None:
        self.active = {TIMER, RUNNER, SERVICE}
        self.stubborn: set[str] = set()
        self.has_quorum = True
        self.now_s = 0.0
        self.ended: dict[str, float] = {}

    def monotonic(self) -> float:
        return self.now_s

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds

    def systemctl(self, verb: str, *words: str, check: bool = True) -> None:
        unit = words[-1]
        if verb == "kill" or unit not in self.stubborn:
            self.active.remove(unit)
            self.ended[unit] = self.now_s


@pytest.fixture
def machine(monkeypatch) -> Machine:
    machine = Machine()
    replacements = {
        "time": machine,
        "systemctl": machine.systemctl,
        "find_active": lambda *units: [unit for unit in units if unit in machine.active],
        "has_processes": lambda _: False,
        "read_plan": lambda _: None,
        "remove_units": lambda _: None,
        "_has_quorum": lambda _: machine.has_quorum,
    }
    for name, replacement in replacements.items():
        monkeypatch.setattr(actions, name, replacement)
    monkeypatch.setenv("OCF_RESKEY_CRM_meta_timeout", "340000")
    return machine


def test_stop_waits_for_a_run_and_then_ends_the_runner_before_the_job(machine: Machine):
    assert actions.stop("tick") == OK
    assert [*machine.ended.items()] == [(TIMER, 0), (RUNNER, 300), (SERVICE, 300)]


def test_stop_does_not_wait_without_quorum(machine: Machine):
    machine.has_quorum = False
    assert actions.stop("tick") == OK and machine.ended[SERVICE] < 5


def test_job_is_killed_before_a_short_stop_operation_times_out(machine: Machine, monkeypatch):
    monkeypatch.setenv("OCF_RESKEY_CRM_meta_timeout", "20000")
    monkeypatch.setenv("OCF_RESKEY_drain_timeout", "invalid")
    machine.stubborn = {SERVICE}
    assert actions.stop("tick") == OK and not machine.active and machine.now_s < 15


def test_kill_ends_the_runner_and_then_the_job_at_once(machine: Machine, monkeypatch, tmp_path):
    monkeypatch.setattr(actions, "UNIT_DIRECTORY", tmp_path)
    monkeypatch.setattr(kill, "_lock_cleanup", lambda: None)
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "tick")
    monkeypatch.setenv("PCSX_KILL", "1")
    machine.stubborn = {RUNNER, SERVICE}

    assert actions.main("stop") == OK
    assert [*machine.ended] == [TIMER, RUNNER, SERVICE] and machine.now_s < 0.2


def test_probe_finds_a_run_without_its_timer(machine: Machine):
    machine.active = {SERVICE}
    assert actions.monitor("tick") == OK
    machine.active = set()
    assert actions.monitor("tick") == NOT_RUNNING
