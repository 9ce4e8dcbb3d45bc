"""A node's life cycle: each request to leave is answered, whatever else is asked meanwhile."""

import pytest

from pcsx.daemon.effects import ExitDaemon
from pcsx.daemon.events import Stored, Terminate
from pcsx.daemon.phases import IN_RING, TRANSITIONS, NodePhase, NodeTrigger
from pcsx.protocol import Destroy, NodeRemove, NodeStop
from tests.sim.resources.left_running_support import start_cluster


def reachable(start: NodePhase) -> set[NodePhase]:
    found = set()
    new = {start}
    while new:
        found |= new
        new = {after for phase in new for after in TRANSITIONS[phase].values()} - found
    return found


def test_each_phase_can_be_reached_and_can_end():
    assert reachable(NodePhase.WAITING_TO_JOIN) == set(TRANSITIONS) == set(NodePhase)
    assert all(NodePhase.EXITED in reachable(phase) for phase in NodePhase)


def test_a_node_that_got_sigterm_never_runs_on():
    for steps in TRANSITIONS.values():
        if NodeTrigger.TERMINATE in steps:
            later = reachable(steps[NodeTrigger.TERMINATE])
            assert not later & {NodePhase.WAITING_TO_JOIN, NodePhase.MEMBER, NodePhase.STOPPED}


def test_a_member_can_be_ended_in_each_way_in_each_phase():
    ways = {NodeTrigger.LEFT, NodeTrigger.REMOVED, NodeTrigger.REFUSED, NodeTrigger.ROLL_BACK}
    for phase in IN_RING:
        assert not {TRANSITIONS[phase][way] for way in ways} & IN_RING


@pytest.mark.parametrize("order", ["stop destroy destroy", "destroy stop"])
def test_requests_to_leave_are_all_answered(order):
    cluster = start_cluster()
    cluster.faults.agent_ms = (1000, 1000)
    requests = {"stop": NodeStop(), "destroy": Destroy("sim")}
    calls = [cluster.ask(2, requests[word]) for word in order.split()]
    cluster.until(lambda: all(call.replies for call in calls), 30_000)
    assert all(call.ok for call in calls)
    assert cluster.machines[2].node.life_cycle.life.phase is NodePhase.WAITING_TO_JOIN


def test_a_node_that_is_starting_is_not_destroyed():
    cluster = start_cluster()
    stop = cluster.ask(2, NodeStop())
    cluster.until(lambda: stop.ok, 30_000)
    life_cycle = cluster.machines[2].node.life_cycle
    answers = []
    life_cycle.reopen(life_cycle.cluster)
    life_cycle.destroy(lambda reply, _last: answers.append(reply) or [], life_cycle.now)
    assert "is starting" in str(*answers) and life_cycle.life.phase is NodePhase.STARTING


def test_a_setup_that_is_undone_while_its_first_boot_is_read_makes_no_member():
    cluster = start_cluster()
    destroy = cluster.ask(2, Destroy("sim"))
    cluster.until(lambda: destroy.ok, 30_000)
    node = cluster.machines[2].node
    (reopen,) = node.life_cycle.reopen("00" * 16)
    node.life_cycle.drop()
    node.step(Stored(reopen.ticket, boot_record=object()), node.life_cycle.now)
    assert node.life_cycle.life.phase is NodePhase.WAITING_TO_JOIN


def test_sigterm_waits_until_the_state_is_archived():
    cluster = start_cluster()
    stop = cluster.ask(2, NodeStop())
    cluster.until(lambda: stop.ok, 30_000)
    node = cluster.machines[2].node
    now = node.life_cycle.now
    *_, discard = node.life_cycle.destroy(lambda _reply, _last: [], now)
    assert ExitDaemon(0) not in node.step(Terminate(), now)
    assert ExitDaemon(0) in node.step(Stored(discard.ticket), now)


@pytest.mark.slow
def test_node_removed_while_it_exits_archives_its_state_at_the_next_start(monkeypatch):
    cluster = start_cluster(stonith_enabled="false")
    machine = cluster.machines[2]
    cluster.power_off(2)
    cluster.run(10_000)
    remove = cluster.ask(1, NodeRemove(machine.name, force=True))
    cluster.until(lambda: remove.ok, 30_000)
    cluster.boot(2)
    cluster.until(lambda: machine.is_up, 10_000, step_ms=1)
    life_cycle = machine.node.life_cycle
    member = machine.node.member
    on_rejected = member.shutdown.on_rejected

    def reject_after_sigterm(*arguments):
        life_cycle._transition(NodeTrigger.TERMINATE)
        return on_rejected(*arguments)

    monkeypatch.setattr(member.shutdown, "on_rejected", reject_after_sigterm)
    cluster.until(lambda: not machine.is_up, 60_000)
    assert member.shutdown.verdict == "REMOVED" and not machine.disk.blank
    cluster.boot(machine.id)
    cluster.until(lambda: machine.disk.blank, 60_000)
