"""The ownership record prevents a second copy whatever the scheduler believes, and no recovery."""

from __future__ import annotations

import pytest

from pcsx.daemon.controller import controller
from pcsx.daemon.controller.interlock import COMMIT_WAIT_MS
from pcsx.daemon.state.ledger import Ledger, decode
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.daemon.state.ownership import Claim, ClaimsChanged
from pcsx.ring.port import EntryKind
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.judge import Violation
from tests.sim.remotes.world import append_to
from tests.sim.resources.left_running_support import set_meta
from tests.sim.resources.ownership_support import forget, holders, holds
from tests.sim.roles import RoleCluster


def started(kind=Cluster, count=3, **more) -> Cluster:
    made = kind(1, count, resources=RESOURCES, **more)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 20_000)
    made.run(1200)
    return made


def entries(made: Cluster) -> list[ClaimsChanged]:
    stored = (entry for entry in made.members()[0].disk.entries if entry.kind is EntryKind.APP)
    facts = (decode(entry.payload) for entry in stored)
    return [fact for fact in facts if isinstance(fact, ClaimsChanged)]


def home_and_other(made: Cluster, resource: str):
    home = next(m for m in made.machines.values() if resource in m.services)
    return home, next(m for m in made.machines.values() if m is not home)


def move(made: Cluster, resource: str, node: str, role: str = "Started") -> None:
    wish = f'<rsc_location id="move" rsc="{resource}" node="{node}" role="{role}" score="900"/>'
    made.commit(1, lambda tree: append_to(tree, "configuration/constraints", wish))


def move_forgotten_service(monkeypatch):
    made = started()
    home, other = home_and_other(made, "db")
    forget(monkeypatch, "db", home.name)
    move(made, "db", other.name)
    made.run(2000)
    return made, home, other


def move_forgotten_primary(monkeypatch):
    made = started(RoleCluster, notify=True)
    (home,) = made.promoted()
    forget(monkeypatch, "store", home.name, rc=0)
    move(made, "stores", "n1" if home.name != "n1" else "n2", "Promoted")
    made.run(3000)
    return made, home


def test_forgotten_service_is_held_until_a_probe_finds_it_stopped(monkeypatch):
    made, home, other = move_forgotten_service(monkeypatch)
    assert made.active("db") == holders(made, "db") == [home.name] and made.at_rest()
    assert holds(made) == [(["db"], "pcsx resource refresh db")]
    del home.services["db"]
    made.until(lambda: made.active("db") == [other.name] and made.at_rest(), 12_000)
    assert holds(made) == []


def turn_record_off(monkeypatch) -> None:
    monkeypatch.setattr(controller.Controller, "_take_evidence", lambda *_: None)


def test_forgotten_primary_gets_no_rival(monkeypatch):
    made, home = move_forgotten_primary(monkeypatch)
    assert made.promoted() == [home] and made.at_rest()
    assert holds(made) == [(["store"], "pcsx resource refresh store")]


@pytest.mark.parametrize("scenario", [move_forgotten_service, move_forgotten_primary])
def test_judge_fails_if_the_scheduler_forgets_and_the_record_is_off(monkeypatch, scenario):
    turn_record_off(monkeypatch)
    with pytest.raises(Violation, match=r"^S[17] "):
        scenario(monkeypatch)


def test_forgotten_service_stays_held_after_all_daemons_restart(monkeypatch):
    made, home, _ = move_forgotten_service(monkeypatch)
    for id in made.machines:
        made.kill(id)
    made.boot()
    made.until(made.at_rest, 20_000)
    made.run(1000)
    assert made.active("db") == [home.name] and holds(made)


def test_probe_releases_an_outdated_promotion_claim_of_a_standby(monkeypatch):
    monkeypatch.setattr(NodeHistory, "newest", NodeHistory.last_action)  # as without monitors
    made = started(RoleCluster)
    standby, target = (m for m in made.members() if m not in made.promoted())
    dc = made.machine_of(standby.member.cluster_state.dc).member
    dc.controller.runs.interlock._evidence.add(Claim("store", True, standby.id, 1, 1))
    move(made, "stores", target.name, "Promoted")
    made.until(lambda: made.promoted() == [target], 2000)


def test_move_of_a_group_commits_once_and_before_its_stops_end():
    made = started()
    home, other = home_and_other(made, "vip")
    known = len(entries(made))
    made.faults.agent_ms = (200, 200)
    move(made, "service", other.name)
    made.until(lambda: not made.active("web"), 1000, 5)
    assert holders(made, "vip") == holders(made, "web") == sorted((home.name, other.name))
    made.until(lambda: made.active("web") == [other.name], 1000, 5)
    assert sum(bool(entry.added) for entry in entries(made)[known:]) == 1
    made.run(1500)
    assert holders(made, "vip") == holders(made, "web") == [other.name]


def test_start_waits_for_its_commit():
    made = started()
    _, other = home_and_other(made, "db")
    for machine in made.machines.values():
        machine.disk.slow_ms = 400
    move(made, "db", other.name)
    made.until(lambda: made.active("db") == [other.name], COMMIT_WAIT_MS, 5)
    assert other.name in holders(made, "db")


def test_restart_on_the_same_node_commits_nothing():
    made = started()
    home, _ = home_and_other(made, "vip")
    move(made, "service", home.name)
    made.run(500)
    known = entries(made)
    made.faults.agent_ms = (700, 700)
    del home.services["vip"]
    made.until(lambda: made.active("vip") == [home.name] and made.at_rest(), 12_000)
    made.run(1200)
    assert entries(made) == known != []


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("fault", ["all hang", "the leader's is full"])
def test_failed_service_moves_although_state_disks_fail(fault, count):
    made = started(count=count)
    made.commit(1, lambda tree: set_meta(tree, "primitive", "vip", "migration-threshold", "1"))
    made.run(1500)
    home, _ = home_and_other(made, "vip")
    for machine in made.machines.values():
        if fault == "all hang":
            made.hang_disk(machine.id, 60_000)
        elif machine.node.member.cluster_state.leading:
            machine.disk.failing = "No space left on device"
    del home.services["vip"]
    made.until(lambda: made.active("web") not in ([], [home.name]), 6000 + COMMIT_WAIT_MS)


def test_running_services_get_their_claims_if_the_stored_state_has_none(monkeypatch):
    with monkeypatch.context() as earlier_release:
        turn_record_off(earlier_release)
        made = started(RoleCluster)
    assert entries(made) == []

    known = len(made.story)
    for machine in made.machines.values():
        made.kill(machine.id)
        made.boot(machine.id)
        made.run(500)
        made.until(made.at_rest, 20_000)
    made.run(2000)
    assert all(holders(made, id) == made.active(id) != [] for id in EXCLUSIVE)
    assert holders(made, "store", promoted=True) == [made.promoted()[0].name]
    assert holders(made, "sentry") == holders(made, "store") == holders(made, "power") == []
    assert not any("db start" in line for line in made.story[known:])
    ledger = made.members()[0].node.member.ledger
    assert set(Ledger.restored(ledger.snapshot()).claims) == set(ledger.claims)


def test_stopped_deleted_cloned_and_released_services_leave_no_claims(typed):
    made = started()
    made.judge.exclusive.remove("vip")
    for command in (
        "resource delete web",
        "resource clone service",
        "property set stop-orphan-resources=false",
        "resource delete db",
        "resource refresh db",
    ):
        assert holders(made, "db") == made.active("db")
        ran = typed(made, 1, f"{command} --force")
        assert ran.status == 0, ran
        made.run(1500)
    assert len(made.active("db")) == 1 and len(made.active("vip")) == 3
    assert list(made.members()[0].node.member.ledger.claims) == []


def test_migration_claims_both_ends():
    made = started()
    home, other = home_and_other(made, "db")
    made.commit(1, lambda tree: set_meta(tree, "primitive", "db", "allow-migrate", "true"))
    made.run(200)
    made.faults.agent_ms = (1500, 1500)
    move(made, "db", other.name)
    for _ in range(2):  # during migrate_to, and during migrate_from
        made.run(1400)
        assert holders(made, "db") == sorted((home.name, other.name))
    made.run(3000)
    assert made.moved and holders(made, "db") == [other.name]


def test_service_that_requires_only_quorum_does_not_wait_for_fencing():
    made = started()
    home, _ = home_and_other(made, "db")
    made.commit(1, lambda tree: set_meta(tree, "primitive", "db", "requires", "quorum"))
    made.run(200)
    made.judge.exclusive.remove("db")
    made.faults.fence_fails = 1
    made.power_off(home.id)
    made.until(lambda: bool(made.active("db")), 20_000)
