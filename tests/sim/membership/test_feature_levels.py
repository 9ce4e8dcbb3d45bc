"""Laws of rolling upgrades: old and new programs run together, and step up at once."""

from __future__ import annotations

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
    made = Cluster(
        seed, count, profile="fast", faults=Faults(loss=0.02), properties=off, resources=POWER
    )
    for machine in made.machines.values():
        machine.features = PREVIOUS
    made.boot()
    made.until(made.at_rest, 20_000)
    return made


def levels(made: Cluster) -> set[int]:
    nodes = [machine.node for machine in made.members()]
    return {node.member.ring.log.committed_config.level for node in nodes if node and node.member}


def install(made: Cluster, id: int, features: Range) -> None:
    """Have the daemon of *id* end and another program begin in its place."""
    made.kill(id)
    made.machines[id].features = features
    made.run(300)
    made.boot(id)


def write(made: Cluster, id: int, value: str) -> None:
    call = made.commit(id, lambda tree: set_property(tree, "note", value))
    made.until(lambda: call.ok is not None, 15_000)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_all_step_up_once_the_last_node_is_upgraded_and_not_before(seed: int) -> None:
    made = old_cluster(seed)
    for id in made.machines:
        assert levels(made) == {OLDEST_LEVEL}
        install(made, id, NEW)
        made.until(made.at_rest, 20_000)
        write(made, id, f"after {id}")
    made.until(lambda: levels(made) == {NEW[1]}, 5000)
    write(made, 1, "at the new level")
    made.until(made.at_rest, 10_000)


def test_steps_are_made_one_at_a_time() -> None:
    made = old_cluster()
    seen: list[int] = []
    for id in made.machines:
        install(made, id, (NEW[0], NEW[1] + 1))
        made.until(made.at_rest, 20_000)
    made.until(lambda: levels(made) == {NEW[1] + 1}, 5000)
    for machine in made.members():
        entries = member_of(made, machine.id).ring.log.entries
        seen += [voters.newest.level for voters in entries.voters_after(1)]
    assert seen.index(NEW[1]) < seen.index(NEW[1] + 1)


def test_before_the_step_a_node_goes_back_to_the_old_program() -> None:
    made = old_cluster()
    for id in (1, 2):
        install(made, id, NEW)
        made.until(made.at_rest, 20_000)
    install(made, 1, PREVIOUS)
    made.until(made.at_rest, 20_000)
    write(made, 1, "gone back")
    assert levels(made) == {OLDEST_LEVEL}


def upgraded() -> Cluster:
    made = old_cluster()
    for id in made.machines:
        install(made, id, NEW)
        made.until(made.at_rest, 20_000)
    made.until(lambda: levels(made) == {NEW[1]}, 5000)
    return made


def test_who_goes_back_after_the_step_is_refused_and_comes_back_when_it_is_upgraded() -> None:
    made = upgraded()
    install(made, 3, PREVIOUS)
    made.until(lambda: _is_reported(made, 3), 20_000)
    call = made.ask(3, GetStatus())
    made.run(500)
    assert TOO_OLD in str(call.replies[-1])
    write(made, 1, "without it")
    assert levels(made) == {NEW[1]}
    install(made, 3, NEW)
    made.until(made.at_rest, 30_000)
    assert len(made.members()) == 3


def test_who_is_away_or_old_keeps_the_others_from_the_step_and_they_tell_who_it_is() -> None:
    made = old_cluster()
    made.power_off(3)
    for id in (1, 2):
        install(made, id, NEW)
        made.run(5000)
    assert levels(made) == {OLDEST_LEVEL}
    call = made.ask(1, RingStatus())
    made.run(500)
    assert call.ok is not None
    assert call.ok["feature"] == {"level": NEW[0], "speaks": NEW, "held_back": {"n3": "is offline"}}
    made.boot(3)
    made.until(made.at_rest, 30_000)
    call = made.ask(1, RingStatus())
    made.run(500)
    assert call.ok is not None
    assert call.ok["feature"]["held_back"] == {"n3": f"only supports levels up to {NEW[0]}"}


def test_who_refuses_one_that_missed_the_step_tells_why() -> None:
    made = upgraded()
    disk = made.machines[3].disk
    made.kill(3)
    # It has missed the step: the log on its disk ends before it.
    step = f'"level":{NEW[1]}'.encode()
    disk.entries = [*takewhile(lambda entry: step not in entry.payload, disk.entries)]
    made.machines[3].features = PREVIOUS
    made.boot(3)
    made.until(lambda: _is_reported(made, 3), 20_000)
    made.run(5000)
    held_out = [member_of(made, id).ring.held_out.get(3, "") for id in (1, 2)]
    text = f"refused: {TOO_OLD}"
    assert any(each.startswith(text) for each in held_out)
    assert f"n3 is {text}" in made.tail(60)


def _is_reported(made: Cluster, id: int) -> bool:
    node = made.machines[id].node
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
