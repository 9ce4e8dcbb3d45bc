"""The loss of a node is planned by the time that the DC needs the plan."""

import pytest

from pcsx.cib.changes.planning_updates import UpdateWriter
from pcsx.daemon.controller import loss_planner as succession
from pcsx.daemon.effects import PlanTransition
from pcsx.pe.incremental.loss_plans import LossPlans
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.replication.diverged_state_support import leader_of


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize(
    ("is_large", "quiet_ms", "is_leader"),
    [(True, 100, True), (True, 12_000, True), (False, 12_000, True), (False, 100, False)],
)
def test_first_plan_after_a_loss_is_ready(
    monkeypatch: pytest.MonkeyPatch, seed: int, is_large: bool, quiet_ms: int, is_leader: bool
):
    monkeypatch.setattr(succession, "MIN_RESOURCES", 1)
    if is_large:
        monkeypatch.setattr(succession, "LARGE_FROM_PAIRS", 1)
    planned = []

    class Watched(Cluster):
        def _perform_one(self, machine, effect):
            if isinstance(effect, PlanTransition):
                planned.append((machine, effect))
            super()._perform_one(machine, effect)

    cluster = Watched(seed, 5, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.run(quiet_ms)
    planned.clear()
    assert any(machine.prepared for machine in cluster.members()) == (
        is_large and quiet_ms > 10_000
    )
    cluster.power_off(leader_of(cluster) if is_leader else leader_of(cluster) % 5 + 1)
    cluster.until(lambda: bool(planned), 20_000)
    machine, plan = planned[0]
    plans = LossPlans()
    written = UpdateWriter()
    for part in written.parts(machine.prepared.situation):
        plans.record_change(part)
    plans.mark_idle(only=machine.prepared.node)
    loss = plans.next_unplanned_loss()
    plans.store_plan(loss, plan.wall, None, "ready")
    assert plans.next_unplanned_loss() is None
    news = list(written.parts(plan.situation))
    assert news == [loss]
    for part in news:
        plans.record_change(part)
    assert plans.find_plan(plan.wall) == "ready"
