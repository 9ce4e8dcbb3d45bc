"""The failure timeout can be changed while the cluster runs, and every wait follows it."""

import pytest

from pcsx.protocol import QuorumUpdate
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import _hang
from tests.sim.fencing.watchdog_support import cut_off, place_of, watched
from tests.sim.membership.feature_levels_support import member_of
from tests.sim.remotes.remotes_support import served

WITHOUT_DEVICES = pytest.mark.parametrize(
    "properties",
    [{"stonith_watchdog_timeout": "-1"}, {"stonith_enabled": "false"}],
    ids=["watchdog", "unfenced"],
)


def fenced(count: int = 3) -> Cluster:
    cluster = Cluster(1, count, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def leader_of(cluster: Cluster) -> int:
    return member_of(cluster, cluster.members()[0].id).cluster_state.leader


def set_timeout(cluster: Cluster, timeout: str) -> None:
    call = cluster.ask(leader_of(cluster), QuorumUpdate((("failure_timeout", timeout),)))
    cluster.until(lambda: call.ok is not None, 5000)
    cluster.run(1000)


def service_on(cluster: Cluster, *, leader: bool) -> str:
    return next(id for id in EXCLUSIVE if (place_of(cluster, id) == leader_of(cluster)) == leader)


def wait_for_failover(cluster: Cluster, service: str, lost: int, within_ms: int) -> int:
    """Return how long it takes. The judge fails the test if the service runs twice."""
    return cluster.until(lambda: bool({*cluster.active(service)} - {f"n{lost}"}), within_ms)


@pytest.mark.sample(8)
@pytest.mark.parametrize("is_leader", [False, True])
@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("seconds", [40, 120])
def test_shorter_pause_is_tolerated_and_a_loss_is_recovered(seconds, count, is_leader):
    cluster = fenced(count)
    set_timeout(cluster, f"{seconds}s")
    service = service_on(cluster, leader=is_leader)
    node = place_of(cluster, service)
    since = len(cluster.trace)
    cluster.pause(node, (seconds - 2) * 1000)
    cluster.run((2 * seconds + 10) * 1000)
    assert not cluster.judge.fencings and cluster.at_rest()
    assert not [line for line in cluster.trace[since:] if " stop ok" in line]
    cluster.power_off(node)
    assert wait_for_failover(cluster, service, node, (seconds + 20) * 1000) > (seconds - 1) * 1000


@WITHOUT_DEVICES
def test_node_that_misses_a_shorter_timeout_is_given_the_former_one(properties):
    cluster = watched(**properties)
    set_timeout(cluster, "20s")
    service = service_on(cluster, leader=False)
    lost = place_of(cluster, service)
    cut_off(cluster, lost)
    set_timeout(cluster, "")
    assert wait_for_failover(cluster, service, lost, 90_000) > 40_000


@WITHOUT_DEVICES
def test_leader_does_not_use_a_longer_timeout_that_it_cannot_commit(properties):
    cluster = watched(**properties)
    service = service_on(cluster, leader=True)
    lost = leader_of(cluster)
    cut_off(cluster, lost)
    cluster.ask(lost, QuorumUpdate((("failure_timeout", "120s"),)))
    cluster.run(100)
    log = member_of(cluster, lost).ring.log
    assert (log.voters.timers.down_ms, log.timers.down_ms) == (120_000, 3000)
    wait_for_failover(cluster, service, lost, 40_000)


def test_loss_of_the_leader_after_a_reduction_does_not_cost_quorum():
    cluster = fenced()
    set_timeout(cluster, "15s")
    set_timeout(cluster, "1s")
    service = service_on(cluster, leader=True)
    lost = leader_of(cluster)
    cluster.power_off(lost)
    cluster.run(10_000)
    assert all(member_of(cluster, machine.id).ring.has_quorum for machine in cluster.members())
    wait_for_failover(cluster, service, lost, 10_000)


def test_former_timeout_ends_once_all_nodes_have_had_the_new_one_for_long_enough(typed):
    cluster = watched(stonith_enabled="false")
    member = member_of(cluster, 1)
    usual_wait = member.takeover.wait_for(2, None, beat_ms=0)
    set_timeout(cluster, "5s")
    cluster.terminate(3)
    cluster.run(1000)
    set_timeout(cluster, "4s")
    set_timeout(cluster, "")
    cluster.run(11_000)
    cluster.boot(3)
    cluster.run(9000)
    assert "Failure timeout: 3 s\nFormer timeout: 5 s" in typed(cluster, 1, "quorum status").out
    assert member.takeover.wait_for(2, None, beat_ms=0).wait_ms > usual_wait.wait_ms
    cluster.run(5000)
    assert "Former timeout" not in typed(cluster, 1, "quorum status").out
    assert member.takeover.wait_for(2, None, beat_ms=0) == usual_wait


def test_restarted_voter_keeps_a_promise_of_the_former_length():
    cluster = fenced()
    set_timeout(cluster, "30s")
    set_timeout(cluster, "")
    cluster.commit(1, lambda tree: tree.find(".//primitive").set("description", "a later write"))
    cluster.run(500)
    cut_off(cluster, 3)
    cluster.kill(3)
    cluster.boot(3)
    cluster.run(200)
    now = cluster.machines[3].clock.now(cluster.now_ms)
    assert member_of(cluster, 3).ring.log.promises.remaining_ms(now.ms) > 29_000


def test_restarted_voter_does_not_delay_a_planned_change_of_leader():
    cluster = fenced()
    set_timeout(cluster, "120s")
    leader = leader_of(cluster)
    restarted = leader % 3 + 1
    cluster.terminate(restarted)
    cluster.run(1000)
    cluster.boot(restarted)
    cluster.run(3000)
    cluster.terminate(leader)
    cluster.until(lambda: leader_of(cluster) not in (0, leader), 3000)


def test_voter_promises_no_longer_than_the_timeout_on_its_disk():
    cluster = fenced()
    slow, other = (id for id in cluster.machines if id != leader_of(cluster))
    cluster.hang_disk(slow, 3000)
    set_timeout(cluster, "30s")
    logs = [member_of(cluster, id).ring.log for id in (slow, other)]
    assert [(log.down_ms, log.promise_ms) for log in logs] == [(30_000, 3000), (30_000, 30_000)]


def test_stalled_brain_gets_the_whole_timeout():
    cluster = fenced()
    set_timeout(cluster, "40s")
    _hang(cluster, cluster.machines[leader_of(cluster) % 3 + 1], "node", 38_000)
    cluster.run(42_000)
    assert not cluster.judge.fencings and cluster.at_rest()


def test_remote_node_can_pause_for_as_long_as_a_cluster_node():
    cluster = served()
    set_timeout(cluster, "20s")
    cluster.pause(4, 16_000)
    cluster.run(20_000)
    assert not cluster.judge.fencings and cluster.active("db") == ["n4"]


def test_invalid_timeout_is_refused_even_with_force(typed):
    cluster = fenced(1)
    for value in ("0", "599ms", "301s", "30000", "-5s", "soon", "INFINITY"):
        for words in ("quorum update failure_timeout", "cluster setup prod n1 --failure-timeout"):
            ran = typed(cluster, 1, f"{words}={value} --force")
            assert ran.status and "from 600ms to 300s" in ran.err
    assert typed(cluster, 1, "quorum update former_timeout=1s --force").status


@pytest.mark.parametrize(
    ("totem", "before", "after"),
    [
        ("token: 30000", "", "30.65"),
        ("token: 20000\ntoken_coefficient: 0", "", "20"),
        ("token: 1000", "", "3"),
        ("token: 5000", "60s", "60"),
        ("token: 999999", "", "300"),
    ],
)
def test_import_extends_the_timeout_to_the_token(typed, tmp_path, totem, before, after):
    cluster = fenced()
    set_timeout(cluster, before)
    nodes = "".join(f"node {{\nring0_addr: n{id}\nnodeid: {id}\n}}\n" for id in cluster.machines)
    (tmp_path / "conf").write_text(f"totem {{\n{totem}\n}}\nnodelist {{\n{nodes}}}\n")
    (tmp_path / "cib").write_text(typed(cluster, 1, "cluster cib").out)
    ran = typed(
        cluster, 1, f"cluster import --force --corosync_conf={tmp_path}/conf {tmp_path}/cib"
    )
    assert ran.status == 0, ran.err
    assert ("--failure-timeout=" in ran.out) == (after != "3")
    assert f"Failure timeout: {after} s" in typed(cluster, 1, "quorum status").out
