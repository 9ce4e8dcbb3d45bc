"""A copy of a machine at another address is never its original; a machine that moved is found."""

from __future__ import annotations

import pytest

from pcsx.daemon.state.node_states import LOG
from pcsx.protocol import ConfirmFence, Destroy, NodeInfo, NodeStart, NodeStop
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine

ON_N2 = '<rsc_location id="l" rsc="db" node="n2" score="100"/>'
UNFENCED = (("stonith-enabled", "false"),)


def started(count: int, **more) -> Cluster:
    wish = ON_N2 if count > 1 else ""
    made = Cluster(1, count, resources=RESOURCES, constraints=wish, **more)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 15_000)
    return made


def booted_copy(made: Cluster, id: int) -> Machine:
    copy = made.clone(id, elsewhere=True)
    made.boot(copy.id)
    return copy


def hosts(made: Cluster, on: int) -> list[str]:
    nodes = made.machines[on].node.member.cluster_state.config.nodes
    return [node.addresses[0].host for node in nodes]


def is_whole(made: Cluster) -> bool:
    return len(made.members()) == len(made.machines) and made.at_rest()


@pytest.mark.parametrize(
    ("count", "id", "options"), [(2, 2, ()), (3, 2, ()), (1, 1, ()), (2, 1, ("auto_tie_breaker",))]
)
def test_a_copy_stays_out_and_its_original_reports_it(count: int, id: int, options: tuple[str]):
    made = started(count, options=tuple((name, "1") for name in options))
    original = made.machines[id].node.member
    view = original.cluster_state.view
    before = hosts(made, id)
    copy = booted_copy(made, id)
    made.until(lambda: copy.out == "ever", 8000)
    assert (
        f"another machine, at 10.0.0.{id}, is already running as node n{id}"
        in copy.node.life_cycle.rejection_reason
    )
    assert f"has been cloned. The clone at {copy.host}" in original.local.attributes[LOG]
    assert original.cluster_state.view == view and hosts(made, id) == before
    assert not made.judge.fencings and not copy.services


def test_a_copy_does_not_lead_while_slow_agents_look_for_resources_to_stop():
    made = started(1)
    made.faults.agent_ms = (6000, 6000)
    copy = booted_copy(made, 1)
    made.until(lambda: copy.out == "ever", 60_000)


def test_a_copy_does_not_lead_while_the_test_of_its_addresses_is_slow():
    made = started(1)
    made.trial_ms = 5000
    copy = booted_copy(made, 1)
    made.until(lambda: copy.out == "ever", 8000)
    made.kill(1)
    made.boot(1)
    made.until(made.at_rest, 8000)


def test_a_copy_that_is_started_again_at_once_does_not_lead():
    made = started(1)
    copy = booted_copy(made, 1)
    made.until(lambda: copy.out == "ever", 8000)
    start = made.ask(copy.id, NodeStart())
    made.until(lambda: start.done, 1000, step_ms=1)
    made.until(lambda: copy.out == "ever", 8000)
    assert start.ok


def test_a_copy_does_not_replace_an_original_that_was_stopped():
    made = started(3)
    copy = made.clone(2, elsewhere=True)
    stop = made.ask(2, NodeStop())
    made.until(lambda: stop.done, 10_000)
    made.boot(copy.id)
    made.until(lambda: copy.out == "ever", 8000)
    made.ask(2, NodeStart())
    made.until(lambda: is_whole(made), 10_000)


@pytest.mark.parametrize("count", [2, 3])
def test_a_copy_that_cannot_reach_its_original_is_not_followed_while_that_may_run(count: int):
    made = started(count)
    copy = booted_copy(made, 2)
    made.partition((2,), (copy.id,))
    made.run(12_000)
    assert "n2 is still sending heartbeats" in copy.node.member.cluster_state.left_out
    made.switch.dead |= {1, 2}
    made.partition((2,), (1, 3, copy.id))
    made.run(15_000)
    assert "pcsx stonith confirm n2" in copy.node.member.cluster_state.left_out
    assert hosts(made, 1)[1] == "10.0.0.2"
    assert sum("might be a clone" in line for line in made.story) == 2 * (count - 1)


def test_a_node_without_quorum_does_not_make_one_with_a_copy():
    made = started(3)
    copy = booted_copy(made, 2)
    made.switch.dead.add(1)
    made.partition((2, 3), (1, copy.id))
    made.run(20_000)
    assert "with n3" in copy.node.member.cluster_state.left_out


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("how", ["while it runs", "after a crash", "after a blackout"])
def test_a_machine_that_moved_is_found(count: int, how: str):
    made = started(count, properties=UNFENCED if how == "while it runs" else ())
    off = {"while it runs": (), "after a crash": (2,)}.get(how, tuple(made.machines))
    for id in off:
        made.power_off(id)
    made.readdress(made.machines[2])
    for id in off:
        made.boot(id)
    made.until(lambda: is_whole(made) and hosts(made, 1)[1] == made.machines[2].host, 40_000)


def test_a_pair_without_fencing_follows_a_crashed_node_once_that_is_confirmed():
    made = started(2, properties=UNFENCED)
    made.power_off(2)
    made.readdress(made.machines[2])
    made.boot(2)
    made.run(10_000)
    assert "pcsx stonith confirm n2" in made.machines[2].node.member.cluster_state.left_out
    made.ask(1, ConfirmFence("n2"))
    made.until(lambda: is_whole(made) and hosts(made, 1)[1] == made.machines[2].host, 20_000)


def test_a_node_keeps_its_name_when_the_host_gets_another():
    made = started(3)
    machine = made.machines[2]
    made.kill(2)
    machine.name = "web02"
    made.boot(2)
    made.until(lambda: is_whole(made), 10_000)
    assert machine.node.member.local.executor.host.node == "n2"
    for request, name in ((NodeStop(), "n2"), (Destroy("sim"), "web02")):
        done = made.ask(2, request)
        made.until(lambda done=done: done.done, 10_000)
        call = made.ask(2, NodeInfo())
        made.run(10)
        assert call.ok["name"] == name
