"""A returning standby gets the primary to record its copy, without waiting for the next monitor."""

from types import SimpleNamespace

import pytest

from pcsx.services.volume.agent import secondary
from tests.services.volume.views_support import (
    ALONE,
    CONNECTED,
    CURRENT,
    DETACHED,
    MIRRORED,
    view_of,
)

CONNECTING = DETACHED._replace(is_standalone=False)
RETURNING = view_of("n2", ALONE, CONNECTING, reports={"n1": CURRENT})


class Standby:
    """An instance whose DRBD is in the state *mirror*. The primary records it at a certain wake."""

    node = "n2"

    def __init__(self, mirror, wakes_needed):
        self.mirror = SimpleNamespace(observe=lambda: mirror)
        self.cluster = self
        self.wakes = 0
        self._wakes_needed = wakes_needed

    def wake_peers(self):
        self.wakes += 1

    def read_record(self):
        return MIRRORED if self.wakes >= self._wakes_needed else ALONE


@pytest.fixture(autouse=True)
def _simulated_clock(monkeypatch):
    sleeps = []
    clock = SimpleNamespace(monotonic=lambda: sum(sleeps), sleep=sleeps.append)
    monkeypatch.setattr(secondary, "time", clock)


@pytest.mark.parametrize("wakes_needed", [1, 2])
def test_primary_is_woken_until_it_has_recorded_the_copy(wakes_needed):
    standby = Standby(CONNECTED, wakes_needed)
    assert secondary.follow_resync(standby, RETURNING)
    assert standby.wakes == wakes_needed


def test_monitor_ends_if_the_primary_does_not_record_the_copy():
    standby = Standby(CONNECTED, wakes_needed=100)
    assert not secondary.follow_resync(standby, RETURNING)
    assert standby.wakes < 5


def test_primary_is_not_woken_before_the_resync_has_finished():
    standby = Standby(CONNECTING, wakes_needed=1)
    assert not secondary.follow_resync(standby, RETURNING)
    assert standby.wakes == 0
