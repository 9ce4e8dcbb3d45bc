"""With only watchdogs, a node whose stop fails is ordered to reset itself."""

import pytest

from pcsx.daemon.member import watchdog_keeper
from pcsx.ring.port import Note
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import set_standby
from tests.sim.fencing.lease_support import (
    await_takeover,
    leader_of,
    place_service,
    powered_off,
    start,
)


def drain_with_failing_stop(cluster: Cluster, id: int) -> None:
    cluster.scripted_agents.failing.add((id, "db", "stop"))
    cluster.commit(leader_of(cluster), lambda tree: set_standby(tree, f"n{id}", "on"))


def cases(cluster: Cluster) -> list[tuple[bool, str, str]]:
    fencings = cluster.members()[0].member.ledger.fencings.values()
    return [(case.lost, case.verdict, case.device) for case in fencings]


@pytest.mark.parametrize("on_leader", [False, True])
def test_node_resets_itself_and_its_service_moves(on_leader):
    cluster = start()
    home = place_service(cluster, on_leader=on_leader)

    drain_with_failing_stop(cluster, home)

    assert await_takeover(cluster, home) < 10_000
    assert powered_off(cluster) == [home]
    assert cases(cluster) == [(False, "done", "watchdog")]


def test_watchdog_resets_a_node_that_cannot_reset_itself(monkeypatch):
    monkeypatch.setattr(watchdog_keeper, "ResetMachine", lambda why, **_: Note("node", why))
    cluster = start()
    home = place_service(cluster, on_leader=False)

    drain_with_failing_stop(cluster, home)

    assert await_takeover(cluster, home) < 16_000
    assert powered_off(cluster) == [home]


def test_node_that_reboots_before_its_lease_expires_counts_as_fenced():
    cluster = start()
    home = place_service(cluster, on_leader=False)
    drain_with_failing_stop(cluster, home)
    cluster.until(lambda: bool(powered_off(cluster)), 2000, 10)

    cluster.run(4000)
    cluster.power_on(home)

    await_takeover(cluster, home)
    assert cases(cluster) == [(False, "done", "watchdog")]


def test_stop_that_fails_everywhere_does_not_reset_node_after_node():
    cluster = start()
    cluster.scripted_agents.failing |= {(id, "db", "stop") for id in cluster.machines}

    for _ in range(4):
        for holder in cluster.active("db"):
            leader = leader_of(cluster)
            cluster.commit(leader, lambda tree, name=holder: set_standby(tree, name, "on"))
        cluster.run(11_000)
        for id in powered_off(cluster):
            cluster.power_on(id)
        cluster.run(2000)

    assert 1 <= len(cases(cluster)) <= 2


def test_node_that_quorum_depends_on_is_not_reset():
    cluster = start()
    home = place_service(cluster, on_leader=True)
    absent = max(cluster.machines.keys() - {home})
    cluster.power_off(absent)
    cluster.run(11_000)

    drain_with_failing_stop(cluster, home)
    cluster.run(12_000)

    assert powered_off(cluster) == [absent]
