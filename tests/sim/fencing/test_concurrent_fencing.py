"""Concurrent fencing requests, and which member runs a device that only some may use."""

from pcsx.protocol import Fence
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.switch import is_of_switch


def is_at_work(cluster: Cluster) -> bool:
    """Return whether a member carries out a case and waits for a fence agent."""
    return any(
        is_of_switch(child)
        for machine in cluster.members()
        if machine.node.member.fences.fencer.cases
        for child in machine.children.values()
    )


def slow(**more: str) -> Cluster:
    cluster = Cluster(1, 3, resources=RESOURCES, faults=Faults(fence_ms=(9000, 9000)), **more)  # type: ignore[arg-type]
    cluster.boot()
    cluster.until(cluster.at_rest, 90_000)
    return cluster


def test_who_asks_for_what_is_under_way_is_answered_with_it_and_it_is_done_once():
    cluster = slow()
    first = cluster.ask(1, Fence("n3"))
    second = cluster.ask(2, Fence("n3"))
    cluster.until(lambda: first.done and second.done, 60_000)
    assert first.ok is not None and first.ok == second.ok
    assert [name for _, name, _ in cluster.judge.fencings] == ["n3"]


def test_concurrent_request_for_another_action_is_refused_and_gets_no_success():
    cluster = slow()
    first = cluster.ask(1, Fence("n3"))
    cluster.until(lambda: is_at_work(cluster), 5000)
    other = cluster.ask(2, Fence("n3", "off"))
    cluster.until(lambda: other.done, 5000)
    assert other.ok is None and "(reboot) is already in progress" in str(other.replies)
    cluster.until(lambda: first.done, 60_000)


def test_a_node_that_is_lost_while_it_is_let_in_is_cut_off_all_the_same():
    cluster = slow()
    (where,) = cluster.active("db")
    lost = int(where[1:])
    assert lost != 1
    let_in = cluster.ask(1, Fence(f"n{lost}", "on"))
    cluster.until(lambda: is_at_work(cluster), 5000)
    cluster.partition((lost,), tuple(id for id in cluster.machines if id != lost))
    cluster.until(lambda: let_in.done, 60_000)
    cluster.until(lambda: (f"n{lost}", "reboot") in [f[1:] for f in cluster.judge.fencings], 60_000)


BANNED = '<rsc_location id="ban" rsc="power" node="{}" score="-INFINITY"/>'


def test_a_device_that_the_one_in_charge_must_not_use_is_used_by_others():
    cluster = Cluster(1, 3, resources=RESOURCES, constraints=BANNED.format("n1"))
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    call = cluster.ask(1, Fence("n3"))
    cluster.until(lambda: call.done, 30_000)
    assert call.ok is not None and call.ok["delegate"] == "n2"
