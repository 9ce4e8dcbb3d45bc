"""A node whose disk fails or hangs costs no more than a dead node, and status names it."""

from __future__ import annotations

import pytest

from pcsx.daemon.events import DiskHasRoom, Terminate
from pcsx.daemon.io.supervisor import EXIT_RESTART_AT_ONCE
from pcsx.daemon.state.node_states import LOG
from pcsx.ring.log import state
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Call, Cluster, set_property


def started(count: int, **properties: str) -> Cluster:
    pairs = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    made = Cluster(1, count, profile="fast", resources=RESOURCES, properties=pairs)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 15_000)
    return made


def member(made: Cluster, id: int):
    return made.machines[id].node.member


def sound_and_sick(made: Cluster, sick: str) -> tuple[int, int]:
    leader = member(made, 1).cluster_state.leader
    return (3 - leader, leader) if sick == "leader" else (leader, 3 - leader)


def change(made: Cluster, id: int, value: int) -> Call:
    return made.commit(id, lambda tree: set_property(tree, "turn", str(value)))


def commits(made: Cluster, id: int, value: int) -> bool:
    call = change(made, id, value)
    made.until(lambda: call.done, 2000, step_ms=5)
    made.run(20)  # until all members have the change
    return call.ok is not None


def votes(made: Cluster, id: int) -> list[int]:
    return [node.id for node in member(made, id).cluster_state.config.nodes if node.votes]


def shown(made: Cluster, on: int, of: int) -> str:
    return member(made, on).cluster_state.node_table.nodes[of].attributes.get(LOG, "")


@pytest.mark.parametrize("fencing", ["true", "false"])
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_pair_goes_on_after_one_disk_fails_and_nothing_is_stopped(role: str, fencing: str):
    made = started(2, stonith_enabled=fencing)
    sound, sick = sound_and_sick(made, role)
    before = {resource: made.active(resource) for resource in EXCLUSIVE}
    made.machines[sick].disk.failing = "Read-only file system"
    made.story.clear()
    change(made, sound, 1)
    made.run(500)
    assert votes(made, sound) == [sound] and commits(made, sound, 2) and commits(made, sick, 3)
    made.until(made.at_rest, 2000)
    assert "failed state disk" in shown(made, sound, sick)
    assert {resource: made.active(resource) for resource in EXCLUSIVE} == before
    assert not made.judge.fencings and not any("no quorum" in line for line in made.story)


def test_the_node_with_the_failed_disk_is_fenced_when_it_is_lost():
    made = started(2)
    made.machines[2].disk.failing = "Input/output error"
    change(made, 1, 1)
    made.run(500)
    made.power_off(2)
    made.until(lambda: all(made.active(resource) == ["n1"] for resource in EXCLUSIVE), 3000)


def test_without_fencing_nothing_is_taken_over_from_a_node_whose_disk_still_says_pair():
    made = started(2, stonith_enabled="false")
    made.machines[2].disk.failing = "No space left on device"
    change(made, 1, 1)
    made.run(500)
    kept = set(made.machines[2].services) & EXCLUSIVE
    made.partition((1,), (2,))
    made.machines[2].disk.failing = ""
    made.kill(2)
    made.boot(2)
    made.run(15_000)
    assert kept and all(made.active(resource) == ["n2"] for resource in kept)


def test_a_node_with_a_failed_disk_follows_the_log_in_memory(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(state, "WINDOW_ENTRIES", 4)
    made = started(3)
    made.machines[3].disk.failing = "Input/output error"
    change(made, 1, 0)
    made.run(500)
    assert all(commits(made, 1, turn) for turn in range(1, 10))
    made.run(200)
    assert member(made, 3).ledger.replica.cib.digest == member(made, 1).ledger.replica.cib.digest
    assert votes(made, 3) == [1, 2]


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_pair_goes_on_while_one_disk_hangs_and_is_whole_again_afterwards(role: str):
    made = started(2)
    sound, sick = sound_and_sick(made, role)
    made.hang_disk(sick, 12_000)
    change(made, sound, 1)
    made.until(lambda: votes(made, sound) == [sound], 8000)
    assert commits(made, sound, 2) and "is not responding" in shown(made, sound, sick)
    made.until(lambda: votes(made, sound) == [1, 2] and made.at_rest(), 15_000)
    assert not shown(made, sound, sick)
    assert set(made.machines[sick].quits) == {EXIT_RESTART_AT_ONCE}


@pytest.mark.parametrize("is_leaving", [False, True])
def test_room_on_a_full_disk_restarts_the_daemon_at_once_unless_it_is_leaving(is_leaving: bool):
    made = started(3)
    made.faults.agent_ms = (1000, 1000)
    names = made.active(min(EXCLUSIVE))
    (machine,) = (each for each in made.machines.values() if each.name in names)
    machine.disk.failing = "No space left on device"
    change(made, machine.id, 1)
    made.run(2000)
    machine.disk.failing = ""
    if is_leaving:
        made.hand(machine, Terminate())
        made.run(100)
    assert not machine.quits
    made.hand(machine, DiskHasRoom())
    made.run(15_000)
    assert machine.quits == [0 if is_leaving else EXIT_RESTART_AT_ONCE]
    assert not made.judge.fencings


@pytest.mark.parametrize("count", [2, 3])
def test_a_node_with_a_failed_disk_takes_part_in_one_view_after_another(count: int):
    made = started(count)
    made.machines[2].disk.failing = "Input/output error"
    change(made, 1, 1)
    made.run(500)
    for _ in range(2):
        made.kill(1)
        made.boot(1)
        made.run(1000)
        made.until(made.at_rest, 3000)
    assert not made.judge.fencings


def test_disks_that_hang_together_cost_no_vote():
    made = started(2)
    made.hang_disk(1, 10_000)
    made.hang_disk(2, 10_900)
    call = change(made, 1, 1)
    made.run(9000)
    assert "hung state disk" in shown(made, 1, 2) and "hung state disk" in shown(made, 2, 1)
    made.run(3000)
    assert call.ok and votes(made, 1) == [1, 2] and not shown(made, 1, 2)
    assert not any("disk failed" in line for line in made.story)


def test_a_disk_that_hangs_and_is_not_needed_is_only_reported():
    made = started(3)
    made.hang_disk(3, 10_000)
    assert commits(made, 1, 1)
    made.run(9000)
    assert "hung state disk" in shown(made, 1, 3) and votes(made, 1) == [1, 2, 3]
    made.run(1500)
    assert not shown(made, 1, 3) and not made.machines[3].quits


@pytest.mark.parametrize(
    ("count", "cure"), [(1, "from a backup"), (2, "force-new --accept-loss n1")]
)
def test_a_lost_log_that_leaves_no_leader_is_shown_with_the_cure(count: int, cure: str):
    made = started(count)
    for id in made.machines:
        made.power_off(id)
    made.machines[1].disk.rot()
    made.boot()
    made.run(3000)
    assert not member(made, count).cluster_state.leader and cure in shown(made, count, 1)
