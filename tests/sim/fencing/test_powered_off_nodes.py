"""A lost node whose devices report that it has no power is over without being cut off."""

from __future__ import annotations

from functools import partial

import pytest

from pcsx.protocol import FenceHistory, GetStatus
from tests.sim.chaos import EXCLUSIVE, RESOURCES, SECOND
from tests.sim.cluster import Cluster

WELL_MS = 50_000
"""By then the devices were asked about all nodes."""


def cluster(count: int = 3, resources: str = RESOURCES, **more: str) -> Cluster:
    made = Cluster(5, count, resources=resources, **more)
    made.judge.exclusive = set(EXCLUSIVE)
    made.switch.report({})
    made.boot()
    made.until(made.at_rest, 10_000)
    return made


def runs_elsewhere(made: Cluster, where: str, resource: str = "db") -> bool:
    return made.active(resource) not in ([where], [])


def blows(made: Cluster) -> list[tuple[str, str]]:
    return [(name, action) for _, name, action in made.judge.fencings if action != "on"]


def role(made: Cluster, where: str) -> str:
    member = made.machines[int(where[1:])].node.member
    return "leads" if member.cluster_state.leading else "follows"


@pytest.mark.parametrize("count", [2, 3])
def test_a_node_without_power_is_not_fenced_but_switched_on_again(count: int):
    roles = set()
    for resource in ("vip", "db"):
        made = cluster(count)
        (where,) = made.active(resource)
        roles.add(role(made, where))
        made.run(WELL_MS)
        made.power_off(int(where[1:]))
        took_ms = made.until(partial(runs_elsewhere, made, where, resource), 10_000)
        # A lost leader has promises that end only after the silence that its profile has.
        assert took_ms < (1600 if count == 2 or resource == "db" else 3500)
        assert blows(made) == []
        lost = made.machines[int(where[1:])]
        made.until(lambda lost=lost: lost.is_up, 10_000)
        asked = made.ask(next(m.id for m in made.members() if m is not lost), FenceHistory(where))
        made.run(100)
        newest = asked.ok["history"][0]
        assert (newest["verdict"], newest["device"]) == ("done", "power")
    assert roles == {"leads", "follows"}


def test_virtual_machines_that_may_be_moved_have_all_the_time_of_their_profile():
    made = cluster(profile="vm")
    (where,) = made.active("db")
    made.run(WELL_MS)
    made.power_off(int(where[1:]))
    # The silence counts from the last heartbeat, which is up to 200 ms older.
    assert 7800 < made.until(partial(runs_elsewhere, made, where), 20_000) < 8500
    assert blows(made) == []


def test_a_node_that_was_cut_off_is_fenced():
    made = cluster()
    (where,) = made.active("db")
    made.run(WELL_MS)
    cut = int(where[1:])
    made.partition((cut,), tuple(id for id in made.machines if id != cut))
    made.until(partial(runs_elsewhere, made, where), 20_000)
    assert blows(made) == [(where, "off")]


@pytest.mark.parametrize("count", [2, 3])
def test_services_start_when_a_slow_device_reports_off_not_when_its_agent_ends(count: int):
    made = cluster(count)
    made.faults.fence_ms = (2000, 2000)
    made.faults.fence_lingers_ms = 10_000
    made.run(WELL_MS + 20_000)
    (where,) = made.active("db")
    lost = made.machines[int(where[1:])]
    yields_ms = 15_000 if count == 2 and role(made, where) == "leads" else 0
    made.pause(lost.id, 60_000)
    assert made.until(partial(runs_elsewhere, made, where), 30_000) < 9000 + yields_ms
    assert blows(made) == [(where, "off")] and not lost.powered
    made.until(lambda: lost.powered, 20_000)


def test_the_power_of_another_machine_is_not_believed():
    """Each device reports the power of the next machine, which is off when this one is cut off."""
    for cut, off, after_ms in ((1, 2, 0), (2, 3, 500), (3, 4, 1500), (4, 5, 2500), (5, 1, 6000)):
        made = cluster(5)
        made.switch.habits[""] = "next"
        made.run(WELL_MS)
        made.power_off(off)
        made.run(after_ms)
        made.partition((cut,), tuple(id for id in made.machines if id != cut))
        made.run(20_000)
        assert f"n{cut}" in {name for name, _ in blows(made)}


def test_a_device_that_does_not_answer_is_tried_last():
    made = cluster(resources=RESOURCES + SECOND)
    (where,) = made.active("db")
    made.run(WELL_MS)
    made.switch.habits[""] = "silent"
    cut = int(where[1:])
    made.partition((cut,), tuple(id for id in made.machines if id != cut))
    made.until(partial(runs_elsewhere, made, where), 20_000)
    assert any("power is not responding; trying supply first" in line for line in made.story)


def test_status_names_a_device_that_reports_another_machine():
    made = cluster()
    made.switch.report({"": "off"})
    made.run(WELL_MS)
    for machine in made.members():
        asked = made.ask(machine.id, GetStatus())
        made.run(100)
        faults = asked.ok["cluster"]["fencing"]["device_faults"]
        assert {"device": "power", "node": "n2", "fault": "off"} in faults


@pytest.mark.parametrize("after_ms", [0, 70, 130])
def test_a_node_is_suspected_when_its_time_is_over_not_at_the_next_heartbeat(after_ms: int):
    made = Cluster(1, 3)
    made.boot()
    made.run(5000 + after_ms)
    made.power_off(3)
    health = made.machines[1].heart.ring.peers[3].health
    made.until(lambda: health.reach.name == "SUSPECT", 2000, 1)
    assert 1000 < made.machines[1].clock.now(made.now_ms).ms - health.heard_ms <= 1003


@pytest.mark.parametrize("resource", ["vip", "db"])
@pytest.mark.parametrize("count", [2, 3])
def test_services_fail_over_once_a_refusing_device_reports_off(count: int, resource: str):
    made = cluster(count)
    (where,) = made.active(resource)
    lost = made.machines[int(where[1:])]
    made.switch.refuses.add(lost.id)
    made.run(WELL_MS)
    made.pause(lost.id, 600_000)
    made.run(20_000)
    assert made.active(resource) == [where]
    made.power_off(lost.id)
    made.until(partial(runs_elsewhere, made, where, resource), 120_000)
    assert blows(made) == []
