"""Rolling upgrades: old and new releases run together, and raise the feature level in one step."""

from itertools import takewhile

import pytest

from pcsx.common.releases import OLDEST_LEVEL
from pcsx.protocol import GetStatus, RingStatus
from pcsx.ring.feature_levels import Range
from tests.sim.cluster import NEW, PREVIOUS, Cluster, set_property
from tests.sim.faults import Faults
from tests.sim.membership.feature_levels_support import POWER, member_of, stored_at

TOO_OLD = f"it only supports feature levels up to {NEW[0]}, but the cluster is at level {NEW[1]}"


def old_cluster(seed: int = 1, count: int = 3) -> Cluster:
    off = (("stonith-action", "off"),)
    cluster = Cluster(
        seed, count, profile="fast", faults=Faults(loss=0.02), properties=off, resources=POWER
    )
    for machine in cluster.machines.values():
        machine.features = PREVIOUS
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def levels(cluster: Cluster) -> set[int]:
    nodes = [machine.node for machine in cluster.members()]
    return {node.member.ring.log.committed_config.level for node in nodes if node and node.member}


def install(cluster: Cluster, id: int, features: Range) -> None:
    """Have the daemon of *id* end and another program begin in its place."""
    cluster.kill(id)
    cluster.machines[id].features = features
    cluster.run(300)
    cluster.boot(id)


def write(cluster: Cluster, id: int, value: str) -> None:
    call = cluster.commit(id, lambda tree: set_property(tree, "note", value))
    cluster.until(lambda: call.ok is not None, 15_000)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_all_step_up_once_the_last_node_is_upgraded_and_not_before(seed: int) -> None:
    cluster = old_cluster(seed)
    for id in cluster.machines:
        assert levels(cluster) == {OLDEST_LEVEL}
        install(cluster, id, NEW)
        cluster.until(cluster.at_rest, 20_000)
        write(cluster, id, f"after {id}")
    cluster.until(lambda: levels(cluster) == {NEW[1]}, 5000)
    write(cluster, 1, "at the new level")
    cluster.until(cluster.at_rest, 10_000)


def test_steps_are_made_one_at_a_time() -> None:
    cluster = old_cluster()
    seen: list[int] = []
    for id in cluster.machines:
        install(cluster, id, (NEW[0], NEW[1] + 1))
        cluster.until(cluster.at_rest, 20_000)
    cluster.until(lambda: levels(cluster) == {NEW[1] + 1}, 5000)
    for machine in cluster.members():
        entries = member_of(cluster, machine.id).ring.log.entries
        seen += [voters.newest.level for voters in entries.voters_after(1)]
    assert seen.index(NEW[1]) < seen.index(NEW[1] + 1)


def test_before_the_step_a_node_goes_back_to_the_old_program() -> None:
    cluster = old_cluster()
    for id in (1, 2):
        install(cluster, id, NEW)
        cluster.until(cluster.at_rest, 20_000)
    install(cluster, 1, PREVIOUS)
    cluster.until(cluster.at_rest, 20_000)
    write(cluster, 1, "gone back")
    assert levels(cluster) == {OLDEST_LEVEL}


def upgraded() -> Cluster:
    cluster = old_cluster()
    for id in cluster.machines:
        install(cluster, id, NEW)
        cluster.until(cluster.at_rest, 20_000)
    cluster.until(lambda: levels(cluster) == {NEW[1]}, 5000)
    return cluster


def test_who_goes_back_after_the_step_is_refused_and_comes_back_when_it_is_upgraded() -> None:
    cluster = upgraded()
    install(cluster, 3, PREVIOUS)
    cluster.until(lambda: _is_reported(cluster, 3), 20_000)
    call = cluster.ask(3, GetStatus())
    cluster.run(500)
    assert TOO_OLD in str(call.replies[-1])
    write(cluster, 1, "without it")
    assert levels(cluster) == {NEW[1]}
    install(cluster, 3, NEW)
    cluster.until(cluster.at_rest, 30_000)
    assert len(cluster.members()) == 3


def test_who_is_away_or_old_keeps_the_others_from_the_step_and_they_tell_who_it_is() -> None:
    cluster = old_cluster()
    cluster.power_off(3)
    for id in (1, 2):
        install(cluster, id, NEW)
        cluster.run(5000)
    assert levels(cluster) == {OLDEST_LEVEL}
    call = cluster.ask(1, RingStatus())
    cluster.run(500)
    assert call.ok is not None
    assert call.ok["feature"] == {"level": NEW[0], "speaks": NEW, "held_back": {"n3": "is offline"}}
    cluster.boot(3)
    cluster.until(cluster.at_rest, 30_000)
    call = cluster.ask(1, RingStatus())
    cluster.run(500)
    assert call.ok is not None
    assert call.ok["feature"]["held_back"] == {"n3": f"only supports levels up to {NEW[0]}"}


def test_who_refuses_one_that_missed_the_step_tells_why() -> None:
    cluster = upgraded()
    disk = cluster.machines[3].disk
    cluster.kill(3)
    # It has missed the step: the log on its disk ends before it.
    step = f'"level":{NEW[1]}'.encode()
    disk.entries = [*takewhile(lambda entry: step not in entry.payload, disk.entries)]
    cluster.machines[3].features = PREVIOUS
    cluster.boot(3)
    cluster.until(lambda: _is_reported(cluster, 3), 20_000)
    cluster.run(5000)
    held_out = [member_of(cluster, id).ring.held_out.get(3, "") for id in (1, 2)]
    text = f"refused: {TOO_OLD}"
    assert any(each.startswith(text) for each in held_out)
    assert f"n3 is {text}" in cluster.tail(60)


def _is_reported(cluster: Cluster, id: int) -> bool:
    node = cluster.machines[id].node
    return node is not None and node.member is None and bool(node.life_cycle.rejection_reason)


@pytest.mark.parametrize("level", [1, OLDEST_LEVEL - 1])
def test_cluster_stored_at_an_old_level_starts_without_its_last_node(level: int) -> None:
    cluster = stored_at(level)
    cluster.machines[3].features = (1, OLDEST_LEVEL - 1)
    cluster.boot(1)
    cluster.boot(2)
    cluster.until(lambda: levels(cluster) == {OLDEST_LEVEL}, 10_000)
    cluster.boot(3)
    cluster.until(lambda: _is_reported(cluster, 3), 20_000)
    write(cluster, 1, "without the old node")
    install(cluster, 3, NEW)
    cluster.until(lambda: levels(cluster) == {NEW[1]} and cluster.at_rest(), 30_000)


@pytest.mark.parametrize("id", [1, 3])
def test_node_that_skips_a_release_stays_out_and_stops_no_other(id: int) -> None:
    cluster = stored_at(OLDEST_LEVEL - 1)
    for machine in cluster.machines.values():
        machine.features = (1, OLDEST_LEVEL - 1)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    install(cluster, id, NEW)
    cluster.until(lambda: _is_reported(cluster, id), 20_000)
    write(cluster, 2, "without the new node")
    cluster.run(2000)
    assert levels(cluster) == {OLDEST_LEVEL - 1}
    assert len(member_of(cluster, 2).cluster_state.members) == 2
