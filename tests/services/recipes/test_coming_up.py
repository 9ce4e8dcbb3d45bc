"""A recipe's wait ends well only if the service passes its check."""

from types import SimpleNamespace

import pytest

from pcsx.errors import Failed, TimedOut
from pcsx.shell.core.run import Run
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.services.recipes import coming_up


class Scripted(coming_up.ComingUp):
    """A cluster at rest. Each of its *states* has the fail count, and the checks that miss."""

    def __init__(self, *states: tuple[int, list[str]], wait_s: float = 60) -> None:
        super().__init__(Run([]), ["web"])
        self.states = [states[0], states[0], *states]
        self._wait_s = wait_s

    def _poll(self) -> bool:
        self._fail_count, self.missing = self.states.pop(0) if self.states[1:] else self.states[0]
        return True

    def _failing_checks(self):
        return iter(self.missing)


@pytest.fixture(autouse=True)
def at_once(monkeypatch):
    monkeypatch.setattr(coming_up, "wait_for_wanted", lambda run, spent_s: None)
    monkeypatch.setattr(coming_up, "wait_only_for_affected", lambda run, wanted: None)
    monkeypatch.setattr(coming_up, "POLL_INTERVAL_S", 0)


def test_the_wait_lasts_until_the_check_passes():
    wait = Scripted((0, ["refused"]), (0, ["refused"]), (0, []))
    wait.wait()
    assert wait.missing == []
    with pytest.raises(TimedOut, match="refused"):
        Scripted((0, ["refused"]), wait_s=0).wait()


def test_a_service_that_its_check_has_stopped_is_not_up():
    with pytest.raises(Failed, match="has failed"):
        Scripted((0, ["refused"]), (1, [])).wait()


def test_the_time_until_the_service_runs_counts_for_the_rest_of_the_wait(monkeypatch):
    spent = []
    monkeypatch.setattr(coming_up, "wait_for_wanted", lambda run, spent_s: spent.append(spent_s))
    wait = Scripted((0, []))
    wait._started_at_s -= 40
    wait.wait()
    assert spent[0] >= 40


def test_the_wait_lasts_until_the_address_has_moved(monkeypatch):
    wait = Scripted((0, []), wait_s=0)
    wait._instances = [SimpleNamespace(base_id="route", agent=("ocf", "pcsx", "move-address"))]
    monkeypatch.setattr(wait, "_unpromoted", list)
    monkeypatch.setattr(coming_up, "find_moving_address", lambda run, ids: Blocker("still moving"))
    with pytest.raises(TimedOut, match="still moving"):
        wait.wait()
