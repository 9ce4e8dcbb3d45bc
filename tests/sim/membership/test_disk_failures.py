"""A node whose disk fails or hangs costs no more than a dead node, and status names it."""

import pytest

from pcsx.daemon.events import DiskHasRoom, Terminate
from pcsx.daemon.io.supervisor import EXIT_RESTART_AT_ONCE
from pcsx.daemon.state.node_states import LOG
from pcsx.ring.log import state
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Call, Cluster, set_property


def started(count: int, **properties: str) -> Cluster:
    pairs = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    cluster = Cluster(1, count, profile="fast", resources=RESOURCES, properties=pairs)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    return cluster


def member(cluster: Cluster, id: int):
    return cluster.machines[id].node.member


def sound_and_sick(cluster: Cluster, sick: str) -> tuple[int, int]:
    leader = member(cluster, 1).cluster_state.leader
    return (3 - leader, leader) if sick == "leader" else (leader, 3 - leader)


def change(cluster: Cluster, id: int, value: int) -> Call:
    return cluster.commit(id, lambda tree: set_property(tree, "turn", str(value)))


def commits(cluster: Cluster, id: int, value: int) -> bool:
    call = change(cluster, id, value)
    cluster.until(lambda: call.done, 2000, step_ms=5)
    cluster.run(20)  # until all members have the change
    return call.ok is not None


def votes(cluster: Cluster, id: int) -> list[int]:
    return [node.id for node in member(cluster, id).cluster_state.config.nodes if node.votes]


def shown(cluster: Cluster, on: int, of: int) -> str:
    return member(cluster, on).cluster_state.node_table.nodes[of].attributes.get(LOG, "")


@pytest.mark.parametrize("fencing", ["true", "false"])
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_pair_goes_on_after_one_disk_fails_and_nothing_is_stopped(role: str, fencing: str):
    cluster = started(2, stonith_enabled=fencing)
    sound, sick = sound_and_sick(cluster, role)
    before = {resource: cluster.active(resource) for resource in EXCLUSIVE}
    cluster.machines[sick].disk.failing = "Read-only file system"
    cluster.trace.clear()
    change(cluster, sound, 1)
    cluster.run(500)
    assert (
        votes(cluster, sound) == [sound]
        and commits(cluster, sound, 2)
        and commits(cluster, sick, 3)
    )
    cluster.until(cluster.at_rest, 2000)
    assert "failed state disk" in shown(cluster, sound, sick)
    assert {resource: cluster.active(resource) for resource in EXCLUSIVE} == before
    assert not cluster.judge.fencings and not any("no quorum" in line for line in cluster.trace)


def test_the_node_with_the_failed_disk_is_fenced_when_it_is_lost():
    cluster = started(2)
    cluster.machines[2].disk.failing = "Input/output error"
    change(cluster, 1, 1)
    cluster.run(500)
    cluster.power_off(2)
    cluster.until(lambda: all(cluster.active(resource) == ["n1"] for resource in EXCLUSIVE), 3000)


def test_without_fencing_nothing_is_taken_over_from_a_node_whose_disk_still_says_pair():
    cluster = started(2, stonith_enabled="false")
    cluster.machines[2].disk.failing = "No space left on device"
    change(cluster, 1, 1)
    cluster.run(500)
    kept = set(cluster.machines[2].services) & EXCLUSIVE
    cluster.partition((1,), (2,))
    cluster.machines[2].disk.failing = ""
    cluster.kill(2)
    cluster.boot(2)
    cluster.run(15_000)
    assert kept and all(cluster.active(resource) == ["n2"] for resource in kept)


def test_a_node_with_a_failed_disk_follows_the_log_in_memory(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(state, "WINDOW_ENTRIES", 4)
    cluster = started(3)
    cluster.machines[3].disk.failing = "Input/output error"
    change(cluster, 1, 0)
    cluster.run(500)
    assert all(commits(cluster, 1, turn) for turn in range(1, 10))
    cluster.run(200)
    assert (
        member(cluster, 3).ledger.replica.cib.digest == member(cluster, 1).ledger.replica.cib.digest
    )
    assert votes(cluster, 3) == [1, 2]


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_pair_goes_on_while_one_disk_hangs_and_is_whole_again_afterwards(role: str):
    cluster = started(2)
    sound, sick = sound_and_sick(cluster, role)
    cluster.hang_disk(sick, 12_000)
    change(cluster, sound, 1)
    cluster.until(lambda: votes(cluster, sound) == [sound], 8000)
    assert commits(cluster, sound, 2) and "is not responding" in shown(cluster, sound, sick)
    cluster.until(lambda: votes(cluster, sound) == [1, 2] and cluster.at_rest(), 15_000)
    assert not shown(cluster, sound, sick)
    assert set(cluster.machines[sick].quits) == {EXIT_RESTART_AT_ONCE}


@pytest.mark.parametrize("is_leaving", [False, True])
def test_room_on_a_full_disk_restarts_the_daemon_at_once_unless_it_is_leaving(is_leaving: bool):
    cluster = started(3)
    cluster.faults.agent_ms = (1000, 1000)
    names = cluster.active(min(EXCLUSIVE))
    (machine,) = (each for each in cluster.machines.values() if each.name in names)
    machine.disk.failing = "No space left on device"
    change(cluster, machine.id, 1)
    cluster.run(2000)
    machine.disk.failing = ""
    if is_leaving:
        cluster.deliver(machine, Terminate())
        cluster.run(100)
    assert not machine.quits
    cluster.deliver(machine, DiskHasRoom())
    cluster.run(15_000)
    assert machine.quits == [0 if is_leaving else EXIT_RESTART_AT_ONCE]
    assert not cluster.judge.fencings


@pytest.mark.parametrize("count", [2, 3])
def test_a_node_with_a_failed_disk_takes_part_in_one_view_after_another(count: int):
    cluster = started(count)
    cluster.machines[2].disk.failing = "Input/output error"
    change(cluster, 1, 1)
    cluster.run(500)
    for _ in range(2):
        cluster.kill(1)
        cluster.boot(1)
        cluster.run(1000)
        cluster.until(cluster.at_rest, 3000)
    assert not cluster.judge.fencings


def test_disks_that_hang_together_cost_no_vote():
    cluster = started(2)
    cluster.hang_disk(1, 10_000)
    cluster.hang_disk(2, 10_900)
    call = change(cluster, 1, 1)
    cluster.run(9000)
    assert "hung state disk" in shown(cluster, 1, 2) and "hung state disk" in shown(cluster, 2, 1)
    cluster.run(3000)
    assert call.ok and votes(cluster, 1) == [1, 2] and not shown(cluster, 1, 2)
    assert not any("disk failed" in line for line in cluster.trace)


def test_a_disk_that_hangs_and_is_not_needed_is_only_reported():
    cluster = started(3)
    cluster.hang_disk(3, 10_000)
    assert commits(cluster, 1, 1)
    cluster.run(9000)
    assert "hung state disk" in shown(cluster, 1, 3) and votes(cluster, 1) == [1, 2, 3]
    cluster.run(1500)
    assert not shown(cluster, 1, 3) and not cluster.machines[3].quits


@pytest.mark.parametrize(
    ("count", "fix"), [(1, "from a backup"), (2, "force-new --accept-loss n1")]
)
def test_a_lost_log_that_leaves_no_leader_is_shown_with_the_fix(count: int, fix: str):
    cluster = started(count)
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.machines[1].disk.rot()
    cluster.boot()
    cluster.run(3000)
    assert not member(cluster, count).cluster_state.leader and fix in shown(cluster, count, 1)
