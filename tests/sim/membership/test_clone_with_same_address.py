"""A copy that has the addresses of its original gets no session while the original is heard."""

from dataclasses import replace

import pytest

from pcsx.daemon.effects import DistrustLog
from pcsx.daemon.state.node_states import LOG
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property


def sets_turn(cluster: Cluster, turn: int) -> bool:
    """Have one of those that are no copies asked to set `turn`; return whether it did."""
    up = [m for m in cluster.members() if m.id in (1, 2) and m.node and m.node.member]
    if not up:
        return False
    call = cluster.commit(up[0].id, lambda tree: set_property(tree, "turn", str(turn)))
    cluster.run(1000)
    return call.done and call.ok is not None


@pytest.mark.parametrize("id", (1, 3))
@pytest.mark.parametrize("age", ("new", "of an earlier boot"))
def test_a_copy_at_the_same_address_stays_out_and_costs_no_view(id: int, age: str):
    cluster = Cluster(id, 3, profile="fast", resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    disk = cluster.machines[id].disk.copy()
    if age != "new":
        cluster.power_off(id)
        cluster.until(lambda: cluster.machines[id].is_up and cluster.at_rest(), 30_000)
    copy = cluster.clone(id)
    copy.disk = disk
    view = cluster.machines[2].node.member.cluster_state.view
    cluster.boot(copy.id)  # from here on each step is judged as ever: terms, votes, entries
    assert all(sets_turn(cluster, turn) for turn in range(3))
    # Both answer the calls of the others, which see the copy only when its answer is the first.
    cluster.until(lambda: copy.out == "ever", 60_000)
    assert "is a clone" in copy.node.life_cycle.rejection_reason and not copy.services
    assert cluster.machines[2].node.member.cluster_state.view == view
    cluster.remove_clone(copy)
    cluster.until(cluster.at_rest, 1000)
    members = [m.node.member for m in cluster.members()]
    assert len({member.ledger.replica.cib.digest for member in members}) == 1
    assert not any(member.local.attributes.get(LOG) for member in members)


def test_an_old_disk_is_not_taken_for_each_fenced_boot_since():
    cluster = Cluster(1, 3, profile="fast", resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    machine = cluster.machines[3]
    old = machine.disk.copy()
    cluster.power_off(3)
    machine.disk.hard = replace(machine.disk.hard, boot_counter=500)
    cluster.until(lambda: machine.is_up and cluster.at_rest(), 30_000)
    cluster.power_off(3)
    machine.disk = old
    cluster.judge.restored(machine)
    cluster.lost_disks.add(3)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 15_000)


def test_a_node_whose_later_boots_have_ended_begins_beyond_them():
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    machine = cluster.machines[3]
    member = machine.node.member
    ended = 70_000
    nodes = tuple(
        replace(node, over=ended) if node.id == 3 else node
        for node in member.cluster_state.config.nodes
    )
    config = replace(member.cluster_state.config, nodes=nodes)
    effects = member._on_config_committed(config, machine.clock.now(cluster.now_ms))
    assert member.shutdown.verdict == "CLONED"
    left = machine.node.life_cycle._restart("CLONED", member)
    assert effects and isinstance(left[0], DistrustLog) and left[0].boot >= ended
