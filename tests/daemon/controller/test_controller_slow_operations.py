"""A slow operation holds up the resources that depend on it, and no others."""

from dataclasses import replace

from pcsx.daemon.effects import PlanTransition
from pcsx.daemon.events import Planned
from pcsx.daemon.ports.controller import (
    ControllerIdle,
    MembershipChanged,
    MulticastOrder,
    OperationReported,
    ReplanNeeded,
)
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.values import Tick
from tests.bench.takeover import DUMMY, Dc


def action(id, task, resource, *, inputs=(), priority=0, kind=ActionKind.RSC, meta=()):
    return GraphAction(
        id=id,
        kind=kind,
        task=task,
        key=f"{resource}_{task}_0",
        node="n2",
        resource=resource,
        agent=DUMMY,
        inputs=inputs,
        priority=priority,
        timeout_ms=60_000,
        meta=meta,
    )


class Run:
    """A DC that carries out one transition."""

    def __init__(self, *actions):
        self.dc = Dc(4, is_stopped=True)
        self.effects = []
        self.orders = {}
        self.plan(*actions)

    def step(self, event, later_ms=0):
        self.dc.ms += later_ms
        self.effects = self.dc.step(event)
        for effect in self.effects:
            if isinstance(effect, MulticastOrder):
                self.orders |= {order.resource: order for order in effect.message.orders}
            elif isinstance(effect, PlanTransition):
                self.dc.job = effect.job
        return [effect for effect in self.effects if isinstance(effect, PlanTransition)]

    def plan(self, *actions):
        self.step(Planned(self.dc.job, Transition(actions)))

    def ended(self, resource):
        order = self.orders[resource]
        number = int(resource.removeprefix("r"))
        record = self.dc.record(number, order.task, order.action)
        return self.step(OperationReported(2, replace(record, transition=order.transition)))


def test_a_transition_is_made_around_a_slow_operation():
    run = Run(action(1, "start", "r1"))
    (plan,) = run.step(ReplanNeeded("r2 failed"))
    assert plan.busy == (("r1", "n2"),)
    run.plan(action(1, "start", "r2"))
    assert not run.ended("r2")
    assert not any(isinstance(effect, ControllerIdle) for effect in run.effects)
    run.step(Tick(), 3000)
    assert "start of r1 on n2, 3 of 60 s" in run.dc.controller.waits_for
    (plan,) = run.ended("r1")
    assert not plan.busy
    run.plan()
    assert any(isinstance(effect, ControllerIdle) for effect in run.effects)


def test_a_slow_migration_concerns_both_of_its_nodes():
    ends = (("migrate_source", "n2"), ("migrate_target", "n1"))
    run = Run(action(1, "migrate_to", "r1", meta=ends))
    (plan,) = run.step(ReplanNeeded("r2 failed"))
    assert plan.busy == (("r1", "n2"), ("r1", "n1"), ("", "n2"), ("", "n1"))
    run.plan(action(1, "start", "r2"))
    assert len(run.dc.controller.runs) == 2
    assert not run.ended("r2")
    (plan,) = run.ended("r1")
    assert not plan.busy


def test_a_slow_operation_is_over_with_the_boot_of_its_node():
    run = Run(action(1, "start", "r1"))
    run.step(ReplanNeeded("r2 failed"))
    run.plan()
    run.step(Tick(), 3000)
    assert "start of r1 on n2" in run.dc.controller.waits_for
    node = run.dc.cluster_state.node_table.nodes[2]
    node.boot = replace(node.boot, counter=node.boot.counter + 1)
    run.step(MembershipChanged("status of node 2"))
    assert "start of r1 on n2" not in run.dc.controller.waits_for


def test_a_slow_operation_without_an_answer_is_given_up():
    run = Run(action(1, "start", "r1"))
    run.step(ReplanNeeded("r2 failed"))
    run.plan()
    (plan,) = run.step(Tick(), 120_000)
    assert not plan.busy


def test_a_change_of_view_forgets_slow_operations():
    run = Run(action(1, "start", "r1"))
    run.step(ReplanNeeded("r2 failed"))
    run.plan()
    (plan,) = run.step(MembershipChanged("the view changed", view=True))
    assert not plan.busy


def test_notification_after_a_slow_operation_is_sent_beside_the_next_transition():
    notify = action(2, "notify", "r1", inputs=(1,), priority=1_000_000)
    run = Run(action(1, "start", "r1"), notify)
    (plan,) = run.step(ReplanNeeded("r2 failed"))
    assert plan.busy == (("r1", "n2"),)
    run.plan(action(1, "start", "r2"))
    assert not run.ended("r1")
    assert (run.orders["r1"].task, run.orders["r2"].task) == ("notify", "start")


def test_follow_up_plan_aborts_no_transition():
    run = Run(action(1, "start", "r1"))
    run.step(ReplanNeeded("r2 failed"))
    run.plan(action(1, "start", "r2"), action(2, "start", "r3", inputs=(1,)))
    run.step(Tick(), 1000)
    (plan,) = run.ended("r1")
    assert plan.busy == (("r2", "n2"), ("r3", "n2"))
    run.ended("r2")
    assert run.orders["r3"].task == "start"


def test_failure_in_one_transition_aborts_the_others():
    run = Run(action(1, "start", "r1"))
    run.step(ReplanNeeded("r2 failed"))
    run.plan(action(1, "start", "r2"), action(2, "start", "r3", inputs=(1,)))
    (plan,) = run.step(OperationReported(2, replace(run.dc.record(1, "start", 1), rc=1)))
    assert plan.busy == (("r2", "n2"),)


def test_a_transition_without_other_news_waits_for_its_slow_operation():
    run = Run(action(1, "start", "r1"), action(2, "start", "r2", inputs=(1,)))
    assert not run.step(Tick(), 30_000)
    run.ended("r1")
    assert run.orders["r2"].task == "start"
