"""A lost node counts as fenced without a power action if its devices report that it is off."""

from functools import partial

import pytest

from pcsx.protocol import FenceHistory, GetStatus
from tests.sim.chaos import EXCLUSIVE, RESOURCES, SECOND
from tests.sim.cluster import Cluster

WELL_MS = 50_000
"""By then the devices were asked about all nodes."""


def start_cluster(count: int = 3, resources: str = RESOURCES, **more: str) -> Cluster:
    cluster = Cluster(5, count, resources=resources, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    return cluster


def runs_elsewhere(cluster: Cluster, where: str, resource: str = "db") -> bool:
    return cluster.active(resource) not in ([where], [])


def fence_actions(cluster: Cluster) -> list[tuple[str, str]]:
    return [(name, action) for _, name, action in cluster.judge.fencings if action != "on"]


def role(cluster: Cluster, where: str) -> str:
    member = cluster.machines[int(where[1:])].node.member
    return "leads" if member.cluster_state.leading else "follows"


@pytest.mark.parametrize("count", [2, 3])
def test_a_node_without_power_is_not_fenced_but_switched_on_again(count: int):
    roles = set()
    for resource in ("vip", "db"):
        cluster = start_cluster(count)
        (where,) = cluster.active(resource)
        roles.add(role(cluster, where))
        cluster.run(WELL_MS)
        cluster.power_off(int(where[1:]))
        took_ms = cluster.until(partial(runs_elsewhere, cluster, where, resource), 10_000)
        # A lost leader has promises that end only after the silence that its profile has.
        assert took_ms < (1600 if count == 2 or resource == "db" else 3500)
        assert fence_actions(cluster) == []
        lost = cluster.machines[int(where[1:])]
        cluster.until(lambda lost=lost: lost.is_up, 10_000)
        asked = cluster.ask(
            next(m.id for m in cluster.members() if m is not lost), FenceHistory(where)
        )
        cluster.run(100)
        newest = asked.ok["history"][0]
        assert (newest["verdict"], newest["device"]) == ("done", "power")
    assert roles == {"leads", "follows"}


def test_virtual_machines_that_may_be_moved_have_all_the_time_of_their_profile():
    cluster = start_cluster(profile="vm")
    (where,) = cluster.active("db")
    cluster.run(WELL_MS)
    cluster.power_off(int(where[1:]))
    # The silence counts from the last heartbeat, which is up to 200 ms older.
    assert 7800 < cluster.until(partial(runs_elsewhere, cluster, where), 20_000) < 8500
    assert fence_actions(cluster) == []


def test_a_node_that_was_cut_off_is_fenced():
    cluster = start_cluster()
    (where,) = cluster.active("db")
    cluster.run(WELL_MS)
    cut = int(where[1:])
    cluster.partition((cut,), tuple(id for id in cluster.machines if id != cut))
    cluster.until(partial(runs_elsewhere, cluster, where), 20_000)
    assert fence_actions(cluster) == [(where, "off")]


@pytest.mark.parametrize("count", [2, 3])
def test_services_start_when_a_slow_device_reports_off_not_when_its_agent_ends(count: int):
    cluster = start_cluster(count)
    cluster.faults.fence_ms = (2000, 2000)
    cluster.faults.fence_lingers_ms = 10_000
    cluster.run(WELL_MS + 20_000)
    (where,) = cluster.active("db")
    lost = cluster.machines[int(where[1:])]
    yields_ms = 15_000 if count == 2 and role(cluster, where) == "leads" else 0
    cluster.pause(lost.id, 60_000)
    assert cluster.until(partial(runs_elsewhere, cluster, where), 30_000) < 9000 + yields_ms
    assert fence_actions(cluster) == [(where, "off")] and not lost.powered
    cluster.until(lambda: lost.powered, 20_000)


def test_the_power_of_another_machine_is_not_believed():
    """Each device reports the power of the next machine, which is off when this one is cut off."""
    for cut, off, after_ms in ((1, 2, 0), (2, 3, 500), (3, 4, 1500), (4, 5, 2500), (5, 1, 6000)):
        cluster = start_cluster(5)
        cluster.switch.habits[""] = "next"
        cluster.run(WELL_MS)
        cluster.power_off(off)
        cluster.run(after_ms)
        cluster.partition((cut,), tuple(id for id in cluster.machines if id != cut))
        cluster.run(20_000)
        assert f"n{cut}" in {name for name, _ in fence_actions(cluster)}


def test_a_device_that_does_not_answer_is_tried_last():
    cluster = start_cluster(resources=RESOURCES + SECOND)
    (where,) = cluster.active("db")
    cluster.run(WELL_MS)
    cluster.switch.habits[""] = "silent"
    cut = int(where[1:])
    cluster.partition((cut,), tuple(id for id in cluster.machines if id != cut))
    cluster.until(partial(runs_elsewhere, cluster, where), 20_000)
    assert any("power is not responding; trying supply first" in line for line in cluster.trace)


def test_status_names_a_device_that_reports_another_machine():
    cluster = start_cluster()
    cluster.switch.report({"": "off"})
    cluster.run(WELL_MS)
    for machine in cluster.members():
        asked = cluster.ask(machine.id, GetStatus())
        cluster.run(100)
        faults = asked.ok["cluster"]["fencing"]["device_faults"]
        assert {"device": "power", "node": "n2", "fault": "off"} in faults


@pytest.mark.parametrize("after_ms", [0, 70, 130])
def test_a_node_is_suspected_when_its_time_is_over_not_at_the_next_heartbeat(after_ms: int):
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.run(5000 + after_ms)
    cluster.power_off(3)
    health = cluster.machines[1].heart.ring.peers[3].health
    cluster.until(lambda: health.reach.name == "SUSPECT", 2000, 1)
    assert 1000 < cluster.machines[1].clock.now(cluster.now_ms).ms - health.heard_ms <= 1003


@pytest.mark.parametrize("resource", ["vip", "db"])
@pytest.mark.parametrize("count", [2, 3])
def test_services_fail_over_once_a_refusing_device_reports_off(count: int, resource: str):
    cluster = start_cluster(count)
    (where,) = cluster.active(resource)
    lost = cluster.machines[int(where[1:])]
    cluster.switch.refuses.add(lost.id)
    cluster.run(WELL_MS)
    cluster.pause(lost.id, 600_000)
    cluster.run(20_000)
    assert cluster.active(resource) == [where]
    cluster.power_off(lost.id)
    cluster.until(partial(runs_elsewhere, cluster, where, resource), 120_000)
    assert fence_actions(cluster) == []
