"""A controller that decides the same again and again without effect pauses, and says why."""

from dataclasses import replace

from pcsx.daemon.effects import PlanTransition
from pcsx.daemon.events import Planned
from pcsx.daemon.ports.controller import (
    MembershipChanged,
    MulticastOrder,
    OperationReported,
    ReplanNeeded,
)
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from tests.bench.takeover import DUMMY, Dc

PROBE = GraphAction(
    id=1,
    kind=ActionKind.RSC,
    task="monitor",
    key="r1_monitor_0",
    node="n2",
    resource="r1",
    agent=DUMMY,
)


def carry_out(dc: Dc, job: int) -> None:
    """Have the DC begin the same transition once more, and node 2 do what it says."""
    effects = dc.controller.step(Planned(job, Transition((PROBE,))), dc.now)
    (order,) = [
        effect.message.orders[0] for effect in effects if isinstance(effect, MulticastOrder)
    ]
    record = replace(dc.record(1, "monitor", order.action), transition=order.transition)
    dc.controller.step(OperationReported(2, record), dc.now)


def decisions(dc: Dc, *, for_ms: int) -> int:
    """Have something ask for a new decision every 50 ms; return how many were made."""
    made = 0
    end_ms = dc.ms + for_ms
    while dc.ms < end_ms:
        dc.ms += 50
        for effect in dc.controller.step(ReplanNeeded("something changed"), dc.now):
            if isinstance(effect, PlanTransition):
                made += 1
                carry_out(dc, effect.job)
    return made


def test_equal_transitions_without_effect_come_less_and_less_often():
    dc = Dc(4)
    carry_out(dc, dc.job)
    assert decisions(dc, for_ms=2000) >= 9
    assert "r1_monitor_0 on n2" in dc.controller.waits_for
    assert 8 <= decisions(dc, for_ms=60_000) <= 16


def test_the_pause_ends_when_a_node_is_lost():
    dc = Dc(4)
    carry_out(dc, dc.job)
    decisions(dc, for_ms=20_000)
    effects = dc.controller.step(MembershipChanged("the view changed", view=True), dc.now)
    assert any(isinstance(effect, PlanTransition) for effect in effects)
    assert not dc.controller.waits_for
