"""After a kernel panic, the crash kernel's notice replaces only the failure timeout."""

from typing import Any

import pytest

from pcsx.ring.transport.frames import ReachReason
from tests.sim.chaos import EXCLUSIVE, RESOURCES, Chaos
from tests.sim.cluster import Cluster
from tests.sim.swarm.generator import draw


def start_cluster(count: int = 3, **more: Any) -> Cluster:
    cluster = Cluster(11, count, resources=RESOURCES, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def holder(cluster: Cluster) -> int:
    (name,) = cluster.active("web")
    return next(id for id, machine in cluster.machines.items() if machine.name == name)


@pytest.mark.parametrize("count", [2, 3])
def test_who_panicked_is_out_at_once_fenced_at_once_and_then_replaced(count: int) -> None:
    cluster = start_cluster(count)
    lost = holder(cluster)
    boot = cluster.machines[lost].disk.hard.boot_counter
    others = [machine for id, machine in cluster.machines.items() if id != lost]
    cluster.panic(lost)
    began_ms = cluster.now_ms

    def out() -> bool:
        return all(
            m.node.member.cluster_state.members == tuple(x.id for x in others) for m in others
        )

    cluster.until(out, 1000, 5)
    # The crash kernel takes 200 ms to say its first word.
    assert cluster.now_ms - began_ms < 400, "out of the view"
    assert others[0].node.member.cluster_state.node_table.nodes[lost].why is ReachReason.PANIC
    over = [m.node.member.ledger for m in others]
    cluster.until(lambda: all(each.boots.over.get(lost, 0) >= boot for each in over), 2500, 5)
    assert cluster.now_ms - began_ms < 2500, "it was fenced without waiting for *down*"
    cluster.until(lambda: cluster.active("web") in ([m.name] for m in others), 5000, 5)


def test_without_fencing_a_panic_shortens_no_wait() -> None:
    cluster = start_cluster(properties=(("stonith-enabled", "false"),))
    lost = holder(cluster)
    cluster.panic(lost)
    began_ms = cluster.now_ms
    cluster.until(lambda: bool(cluster.active("web")), 60_000, 10)
    assert cluster.now_ms - began_ms > 6000, "twice *down*, and the time for the stops"


@pytest.mark.parametrize("seed", range(1, 9))
@pytest.mark.sample(4)
def test_panic_among_other_faults_breaks_no_invariant(seed: int) -> None:
    Chaos(draw(seed, ["panic"])).run()
