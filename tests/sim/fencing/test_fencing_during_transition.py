"""A confirmed fencing does not end the transition that waits for it."""

from __future__ import annotations

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def test_a_transition_goes_on_after_its_fencing():
    made = Cluster(1, 3, resources=RESOURCES)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 40_000)
    (where,) = made.active("db")
    began = len(made.story)
    made.power_off(int(where[1:]))
    made.until(lambda: made.active("db") != [], 30_000)
    made.run(2_000)
    story = "\n".join(made.story[began:])
    assert (
        "fencing of" in story and "stopped: the cluster's node configuration changed" not in story
    ), story
