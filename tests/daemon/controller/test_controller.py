"""The DC's work grows no faster than the number of resources."""

from pcsx.cib.resources.stop_time import stop_rules_of
from pcsx.daemon.events import Planned
from pcsx.daemon.ports.controller import MembershipChanged
from pcsx.daemon.state.messages import NodeStatus
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.ring.transport.frames import Boot
from tests.bench.takeover import LOST, Dc
from tests.steps import calls_of


def test_the_wait_for_a_lost_node_is_worked_out_once_for_each_configuration():
    dc = Dc(20)
    asked = []
    honest = dc.takeover.wait_for
    dc.takeover.wait_for = lambda node, *rest, **more: (
        asked.append(node) or honest(node, *rest, **more)
    )
    for _ in range(50):
        dc.event()
    assert asked == []
    dc.takeover.set_stop_rules(stop_rules_of(dc.cluster_state.ledger.replica.cib))
    for _ in range(50):
        dc.event()
    assert asked == [LOST]


def test_an_event_costs_the_same_with_many_resources():
    few = Dc(50)
    many = Dc(800)
    assert calls_of(many.event) == calls_of(few.event)


def test_starting_many_resources_takes_no_more_work_for_each():
    few = Dc(50, is_stopped=True)
    many = Dc(800, is_stopped=True)
    assert calls_of(many.start_all) / 800 < 1.5 * calls_of(few.start_all) / 50


def test_a_node_that_stopped_and_is_back_at_once_holds_nothing_up():
    dc = Dc(4)
    stop = GraphAction(1, ActionKind.CRM, "do_shutdown", "do_shutdown-n2", node="n2")
    dc.controller.step(Planned(dc.job, Transition((stop,))), dc.now)
    assert dc.controller.runs
    dc.cluster_state.node_table.take(2, NodeStatus(Boot(2, 2), 0, (), (), (), (), (), (), 3, 1, 0))
    dc.controller.step(MembershipChanged("status of node 2"), dc.now)
    assert not dc.controller.runs
