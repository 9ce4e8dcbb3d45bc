"""The orders that a DC adds to a transition, because a resource without a history may run."""

from pcsx.cib.nodes.remote import CONNECTION
from pcsx.pe.probing.unknown import with_safe_orders
from pcsx.pe.transition import ActionKind, GraphAction, Transition


def action(id, task, resource, *inputs, agent=("ocf", "pcsx", "dummy"), **more):
    key = f"{resource}_{task}_0"
    return GraphAction(
        id, ActionKind.RSC, task, key, resource=resource, agent=agent, inputs=inputs, **more
    )


def inputs_of(*actions):
    return [each.inputs for each in with_safe_orders(Transition(actions)).actions]


def test_a_promotion_waits_for_the_probes_and_demotes_of_its_resource():
    assert inputs_of(
        action(1, "monitor", "db:1"),
        action(2, "demote", "db:2"),
        action(3, "monitor", "web"),
        action(4, "promote", "db:0"),
        action(5, "monitor", "db:0", interval_ms=1000),
    ) == [(), (), (), (1, 2), ()]


def test_a_promotion_that_a_probe_needs_does_not_wait_for_it():
    assert inputs_of(
        action(1, "promote", "db"), action(2, "start", "vm", 1), action(3, "monitor", "db", 2)
    ) == [(), (1,), (2,)]


def test_the_machine_of_a_guest_is_not_restarted_before_its_connection_is_probed():
    probe = action(1, "monitor", "guest", agent=CONNECTION, meta=(("container", "vm"),))
    assert inputs_of(probe, action(2, "stop", "vm"), action(3, "stop", "web")) == [(), (1,), ()]
