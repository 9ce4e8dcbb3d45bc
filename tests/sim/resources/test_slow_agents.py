"""Slow operations hold up no unrelated service, and break no invariant."""

import pytest

from pcsx.daemon.controller.runs import Runs
from tests.sim import waiting
from tests.sim.chaos import Chaos
from tests.sim.swarm.generator import draw

pytestmark = pytest.mark.gate


def test_no_slow_operation_breaks_an_invariant(monkeypatch):
    busy = []
    reserve = Runs.reserve

    def recorded(runs: Runs, inherited):
        pairs = reserve(runs, inherited)
        busy.extend(pairs)
        return pairs

    monkeypatch.setattr(Runs, "reserve", recorded)
    for seed in range(1, 4):
        chaos = Chaos(draw(seed, ["group", "power", "fence-device"]))
        chaos.cluster.faults.agent_ms = (5, 4000)
        chaos.run()
    assert busy, "no operation was slow enough"


@pytest.mark.parametrize("seed", [2, 3])
def test_no_service_waits_for_an_unrelated_one(seed: int):
    assert waiting.check(seed), "no operation was slow"
