"""`pcsx status wait` succeeds only with quorum."""

from __future__ import annotations

import pytest

from tests.sim.resources.left_running_support import made_of


@pytest.mark.sample(2)
@pytest.mark.parametrize("alone_ms", [0, 20_000])
def test_wait_without_quorum_fails_and_says_so(typed, alone_ms):
    made = made_of()
    made.power_off(2)
    made.power_off(3)
    made.until(lambda: not made.machines[1].node.member.cluster_state.quorum.quorate, 20_000)
    made.run(alone_ms)
    ran = typed(made, 1, "status wait 3")
    assert ran.status == 7
    assert "no quorum" in ran.err and "busy" not in ran.err


def test_wait_succeeds_once_quorum_returns_and_services_run(typed):
    made = made_of()
    for id in (1, 2, 3):
        made.power_off(id)
    made.power_on(1)
    made.run(10_000)
    made.at(3000, lambda: [made.power_on(id) for id in (2, 3)])
    assert typed(made, 1, "status wait 60").status == 0
    assert len(made.active("db")) == 1
