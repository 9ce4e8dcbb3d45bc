"""The peers of a restarted daemon connect to it at different times. That costs them nothing."""

from __future__ import annotations

import pytest

from tests.sim.resources.left_running_support import made_of


@pytest.mark.parametrize("lag_ms", [400, 2000])
@pytest.mark.parametrize("deaf", [{(2, 3)}, {(3, 2)}, {(2, 3), (3, 2)}], ids=["to", "from", "both"])
def test_a_restarted_node_does_not_displace_a_member_that_it_cannot_reach_yet(deaf, lag_ms):
    made = made_of()
    made.kill(2)
    made.run(1100)
    made.story.clear()
    made.network.deaf |= deaf
    made.boot(2)
    made.run(lag_ms)
    made.network.heal()
    made.run(4000)
    assert "n3" not in {name for _, name, _ in made.judge.fencings}
    views = [line for line in made.story if "n1 ring view" in line]
    assert views and all("n3" in line for line in views)
    made.until(made.at_rest, 30_000)


@pytest.mark.parametrize("deaf", [{(2, 3)}, {(3, 2)}], ids=["to", "from"])
def test_a_short_break_between_two_members_fences_nobody_while_a_third_restarts(deaf):
    made = made_of(4)
    made.network.deaf |= deaf
    made.run(1200)
    made.kill(4)
    made.run(100)
    made.boot(4)
    made.run(1200)
    made.network.heal()
    made.run(6000)
    assert made.at_rest() and not made.judge.fencings
