"""The ownership record prevents a second copy if the scheduler errs, and blocks no recovery.

The record has a *claim* for each node on which a service may be running. `forget` hides a running
service from the scheduler, so that only its claim keeps it from being started elsewhere.
`holders` lists the nodes with a claim, and `holds` the blocked starts with their advice.
"""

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


def start_cluster(kind=Cluster, count=3, **more) -> Cluster:
    cluster = kind(1, count, resources=RESOURCES, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.run(1200)
    return cluster


def claim_entries(cluster: Cluster) -> list[ClaimsChanged]:
    """Return the log entries that change claims."""
    stored = (entry for entry in cluster.members()[0].disk.entries if entry.kind is EntryKind.APP)
    facts = (decode(entry.payload) for entry in stored)
    return [fact for fact in facts if isinstance(fact, ClaimsChanged)]


def holder_and_other(cluster: Cluster, resource: str):
    """Return the machine on which *resource* is running, and another machine."""
    holder = next(m for m in cluster.machines.values() if resource in m.services)
    return holder, next(m for m in cluster.machines.values() if m is not holder)


def move(cluster: Cluster, resource: str, node: str, role: str = "Started") -> None:
    location = f'<rsc_location id="move" rsc="{resource}" node="{node}" role="{role}" score="900"/>'
    cluster.commit(1, lambda tree: append_to(tree, "configuration/constraints", location))


def move_forgotten_service(monkeypatch):
    cluster = start_cluster()
    holder, other = holder_and_other(cluster, "db")
    forget(monkeypatch, "db", holder.name)
    move(cluster, "db", other.name)
    cluster.run(2000)
    return cluster, holder, other


def move_forgotten_primary(monkeypatch):
    cluster = start_cluster(RoleCluster, notify=True)
    (holder,) = cluster.promoted()
    forget(monkeypatch, "store", holder.name, rc=0)
    move(cluster, "stores", "n1" if holder.name != "n1" else "n2", "Promoted")
    cluster.run(3000)
    return cluster, holder


def test_forgotten_service_is_held_until_a_probe_finds_it_stopped(monkeypatch):
    cluster, holder, other = move_forgotten_service(monkeypatch)
    assert cluster.active("db") == holders(cluster, "db") == [holder.name] and cluster.at_rest()
    assert holds(cluster) == [(["db"], f"pcsx resource confirm-stopped db {holder.name}")]

    del holder.services["db"]  # stopped by hand
    cluster.until(lambda: cluster.active("db") == [other.name] and cluster.at_rest(), 12_000)
    assert holds(cluster) == []


def turn_record_off(monkeypatch) -> None:
    monkeypatch.setattr(controller.Controller, "_take_evidence", lambda *_: None)


def test_no_second_instance_is_promoted_beside_a_forgotten_primary(monkeypatch):
    cluster, holder = move_forgotten_primary(monkeypatch)
    assert cluster.promoted() == [holder] and cluster.at_rest()
    assert holds(cluster) == [(["store"], f"pcsx resource confirm-stopped store {holder.name}")]


@pytest.mark.parametrize("scenario", [move_forgotten_service, move_forgotten_primary])
def test_simulator_reports_a_violation_if_the_scheduler_forgets_and_the_record_is_off(
    monkeypatch, scenario
):
    turn_record_off(monkeypatch)
    with pytest.raises(Violation, match=r"^S[17] "):
        scenario(monkeypatch)


def test_forgotten_service_stays_held_after_all_daemons_restart(monkeypatch):
    cluster, holder, _ = move_forgotten_service(monkeypatch)
    for id in cluster.machines:
        cluster.kill(id)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.run(1000)
    assert cluster.active("db") == [holder.name] and holds(cluster)


def test_probe_releases_an_outdated_promotion_claim_of_a_standby(monkeypatch):
    monkeypatch.setattr(NodeHistory, "newest", NodeHistory.last_action)  # as without monitors
    cluster = start_cluster(RoleCluster)
    standby, target = (m for m in cluster.members() if m not in cluster.promoted())
    dc = cluster.machine_of(standby.member.cluster_state.dc).member
    dc.controller.runs.interlock._evidence.add(Claim("store", True, standby.id, 1, 1))
    move(cluster, "stores", target.name, "Promoted")
    cluster.until(lambda: cluster.promoted() == [target], 2000)


def test_move_of_a_group_commits_once_and_before_its_stops_end():
    cluster = start_cluster()
    holder, other = holder_and_other(cluster, "vip")
    known = len(claim_entries(cluster))

    cluster.faults.agent_ms = (200, 200)
    move(cluster, "service", other.name)
    cluster.until(lambda: not cluster.active("web"), 1000, 5)
    assert holders(cluster, "vip") == holders(cluster, "web") == sorted((holder.name, other.name))
    cluster.until(lambda: cluster.active("web") == [other.name], 1000, 5)
    assert sum(bool(entry.added) for entry in claim_entries(cluster)[known:]) == 1
    cluster.run(1500)
    assert holders(cluster, "vip") == holders(cluster, "web") == [other.name]


def test_start_waits_for_its_commit():
    cluster = start_cluster()
    _, other = holder_and_other(cluster, "db")
    for machine in cluster.machines.values():
        machine.disk.slow_ms = 400
    move(cluster, "db", other.name)
    cluster.until(lambda: cluster.active("db") == [other.name], COMMIT_WAIT_MS, 5)
    assert other.name in holders(cluster, "db")


def test_restart_on_the_same_node_commits_nothing():
    cluster = start_cluster()
    holder, _ = holder_and_other(cluster, "vip")
    move(cluster, "service", holder.name)
    cluster.run(500)
    known = claim_entries(cluster)

    cluster.faults.agent_ms = (700, 700)

    del holder.services["vip"]  # the service crashes
    cluster.until(lambda: cluster.active("vip") == [holder.name] and cluster.at_rest(), 12_000)
    cluster.run(1200)
    assert claim_entries(cluster) == known != []


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("fault", ["all hang", "the leader's is full"])
def test_failed_service_moves_although_state_disks_fail(fault, count):
    cluster = start_cluster(count=count)
    cluster.commit(1, lambda tree: set_meta(tree, "primitive", "vip", "migration-threshold", "1"))
    cluster.run(1500)
    holder, _ = holder_and_other(cluster, "vip")
    for machine in cluster.machines.values():
        if fault == "all hang":
            cluster.hang_disk(machine.id, 60_000)
        elif machine.node.member.cluster_state.leading:
            machine.disk.failing = "No space left on device"

    del holder.services["vip"]  # the service crashes
    cluster.until(lambda: cluster.active("web") not in ([], [holder.name]), 6000 + COMMIT_WAIT_MS)


def test_running_services_get_their_claims_if_the_stored_state_has_none(monkeypatch):
    with monkeypatch.context() as earlier_release:
        turn_record_off(earlier_release)
        cluster = start_cluster(RoleCluster)
    assert claim_entries(cluster) == []

    known = len(cluster.trace)
    for machine in cluster.machines.values():
        cluster.kill(machine.id)
        cluster.boot(machine.id)
        cluster.run(500)
        cluster.until(cluster.at_rest, 20_000)
    cluster.run(2000)
    assert all(holders(cluster, id) == cluster.active(id) != [] for id in EXCLUSIVE)
    assert holders(cluster, "store", promoted=True) == [cluster.promoted()[0].name]
    assert (
        holders(cluster, "sentry") == holders(cluster, "store") == holders(cluster, "power") == []
    )
    assert not any("db start" in line for line in cluster.trace[known:])
    ledger = cluster.members()[0].node.member.ledger
    assert set(Ledger.restored(ledger.snapshot()).claims) == set(ledger.claims)


def test_stopped_deleted_cloned_and_released_services_leave_no_claims(typed):
    cluster = start_cluster()
    cluster.judge.exclusive.remove("vip")
    for command in (
        "resource delete web",
        "resource clone service",
        "property set stop-orphan-resources=false",
        "resource delete db",
        "resource refresh db",
    ):
        assert holders(cluster, "db") == cluster.active("db")
        ran = typed(cluster, 1, f"{command} --force")
        assert ran.status == 0, ran
        cluster.run(1500)
    assert len(cluster.active("db")) == 1 and len(cluster.active("vip")) == 3
    assert list(cluster.members()[0].node.member.ledger.claims) == []


def test_migration_claims_both_ends():
    cluster = start_cluster()
    holder, other = holder_and_other(cluster, "db")
    cluster.commit(1, lambda tree: set_meta(tree, "primitive", "db", "allow-migrate", "true"))
    cluster.run(200)

    cluster.faults.agent_ms = (1500, 1500)
    move(cluster, "db", other.name)
    for _ in range(2):  # during migrate_to, and during migrate_from
        cluster.run(1400)
        assert holders(cluster, "db") == sorted((holder.name, other.name))
    cluster.run(3000)
    assert cluster.moved and holders(cluster, "db") == [other.name]


def test_service_that_requires_only_quorum_does_not_wait_for_fencing():
    cluster = start_cluster()
    holder, _ = holder_and_other(cluster, "db")
    cluster.commit(1, lambda tree: set_meta(tree, "primitive", "db", "requires", "quorum"))
    cluster.run(200)
    cluster.judge.exclusive.remove("db")
    cluster.faults.fence_fails = 1
    cluster.power_off(holder.id)
    cluster.until(lambda: bool(cluster.active("db")), 20_000)
