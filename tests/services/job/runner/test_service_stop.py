"""The runner renews a stop of the job's service, and ends a run that cannot rely on it."""

import pytest

from pcsx.errors import NoQuorum
from pcsx.services.job.runner import service_stop
from pcsx.services.job.runner.plan import JobPlan

PLAN = JobPlan("tick", "n1", "", "tick.service", [], interval_s=60, delay_s=0, source="")


class Machine:
    """A clock, and a run that ends after 100 s unless it is stopped."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.stopped_s: float | None = None

    def time(self) -> float:
        return self.now_s

    monotonic = time

    def wait(self, seconds: float) -> bool:
        self.now_s += seconds
        return self.now_s >= 100

    def systemctl(self, *_words: str, check: bool) -> None:
        self.stopped_s = self.now_s


@pytest.mark.parametrize(
    ("until_s", "quorate_until_s", "stopped_s"),
    [(0, 100, None), (0, 20, None), (300, 100, None), (60, 100, 60), (300, 20, 30)],
    ids=["no stop", "no stop or quorum", "in time", "too long", "no quorum"],
)
def test_run_is_ended_before_its_service_returns(monkeypatch, until_s, quorate_until_s, stopped_s):
    machine = Machine()

    def renew(_plan, _id) -> int:
        if machine.now_s > quorate_until_s:
            raise NoQuorum("no leader")
        return until_s

    monkeypatch.setattr(service_stop, "time", machine)
    monkeypatch.setattr(service_stop, "systemctl", machine.systemctl)
    monkeypatch.setattr(service_stop, "_renew_stop", renew)

    reason = service_stop.sustain_service_stop(PLAN, "a", machine)
    assert machine.stopped_s == stopped_s and bool(reason) == bool(stopped_s)
