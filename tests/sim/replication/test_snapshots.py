"""Snapshots are written and read in the background while the cluster keeps working."""

import pytest

from pcsx.daemon import effects as out
from pcsx.ring.log import applying
from tests.sim.cluster import Cluster, set_property
from tests.sim.machine import Machine
lazy from pcsx.daemon.events import StateWritten

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


class Counting(Cluster):
    """Counts what is written and read, and how much of it there is."""

    def __init__(self, seed: int, count: int = 3) -> None:
        self.written = 0
        self.read = 0
        super().__init__(seed, count, profile="fast", resources=POWER)

    def _perform_one(self, machine: Machine, effect: out.Effect) -> None:
        self.written += isinstance(effect, out.EncodeSnapshot)
        self.read += isinstance(effect, out.ReadState)
        super()._perform_one(machine, effect)


def settled(seed: int) -> Counting:
    cluster = Counting(seed)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def write(cluster: Cluster, count: int) -> None:
    leader = cluster.members()[0].id
    for number in range(count):
        cluster.commit(leader, lambda tree, n=number: set_property(tree, f"note-{n}", "x"))
        cluster.run(300)


def test_a_snapshot_is_written_while_decisions_go_on_and_a_start_goes_by_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(applying, "SNAPSHOT_ENTRIES", 10)
    cluster = settled(3)
    write(cluster, 25)
    assert cluster.written >= 3
    for machine in cluster.machines.values():
        assert machine.disk.snapshot.index > 10
        cluster.kill(machine.id)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)


def test_copied_log_is_read_before_it_is_used(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(applying, "VALIDATE_IN_THREAD_BYTES", 1)
    cluster = settled(4)
    write(cluster, 3)
    leader = cluster.members()[0].node
    assert leader is not None and leader.member is not None
    lost = next(id for id in cluster.machines if id != leader.member.cluster_state.leader)
    cluster.power_off(lost)
    cluster.machines[lost].disk.rot()
    cluster.run(4000)
    cluster.boot(lost)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000)
    assert cluster.read >= 1


def test_an_answer_for_a_member_that_has_left_the_ring_is_dropped() -> None:
    cluster = settled(5)
    node = cluster.machines[1].node
    assert node is not None and node.member is not None
    member = node.member
    now = cluster.machines[1].clock.now(cluster.now_ms)
    written = []

    def then(state: bytes, _: object) -> list[out.Effect]:
        written.append(state)
        return []

    (first,) = member.states.encode(then)
    (second,) = member.states.encode(then)
    assert isinstance(first, out.EncodeSnapshot) and isinstance(second, out.EncodeSnapshot)
    node.step(StateWritten(first.job, b"1"), now)
    node.life_cycle.drop()
    node.step(StateWritten(second.job, b"2"), now)
    assert written == [b"1"]
