"""A leader that is confirmed late does not stop the services of a view that has the votes."""

import pytest

from pcsx.daemon.member.leader_wait import LEADER_WAIT_MS
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def without_leader(for_ms: int, **properties: str) -> tuple[Cluster, str]:
    """Return a cluster whose leader hangs while the disks of the others are too slow to elect."""
    pairs = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    cluster = Cluster(5, 3, resources=RESOURCES, properties=pairs)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    lead = cluster.machines[1].node.member.cluster_state.leader
    for machine in cluster.machines.values():
        machine.disk.slow_ms = for_ms
    cluster.machines[lead].hung_ms["node"] = cluster.now_ms + 9_000
    began = len(cluster.trace)
    cluster.until(
        lambda: any("no leader has been confirmed" in x for x in cluster.trace[began:]), 12_000
    )
    cluster.run(for_ms)
    return cluster, "\n".join(cluster.trace[began:])


@pytest.mark.parametrize("policy", ["stop", "demote"])
def test_services_go_on_while_the_view_has_the_votes(policy: str):
    cluster, trace = without_leader(12_000, no_quorum_policy=policy)
    assert " stop ok" not in trace and " demote ok" not in trace, trace
    for machine in cluster.machines.values():
        machine.disk.slow_ms = 0
    cluster.until(cluster.at_rest, 60_000)


def test_the_policy_takes_effect_when_no_leader_comes_in_time():
    _, trace = without_leader(LEADER_WAIT_MS + 20_000)
    assert " stop ok" in trace, trace


@pytest.mark.parametrize(("alone_ms", "stops"), [(1000, False), (6000, True)])
def test_a_restarted_daemon_stops_its_services_only_if_it_stays_alone(alone_ms: int, stops: bool):
    cluster = Cluster(5, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.switch.dead.add(3)
    cluster.kill(3)
    cluster.partition((1, 2), (3,))
    cluster.boot(3)
    cluster.run(alone_ms)
    assert cluster.machines[3].node.member.cluster_state.members == (3,)
    assert ("sentry" not in cluster.machines[3].services) is stops


def unfenced(profile: str) -> Cluster:
    properties = (("stonith-enabled", "false"),)
    cluster = Cluster(5, 3, profile=profile, resources=RESOURCES, properties=properties)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.trace.clear()
    return cluster


@pytest.mark.parametrize("profile", ["fast", "standard", "vm", "wan"])
def test_without_fencing_a_restart_without_a_death_notice_stops_nothing(profile: str):
    cluster = unfenced(profile)
    cluster.kill(3)
    cluster.boot(3)
    cluster.run(100)
    cluster.until(cluster.at_rest, 20_000)
    assert not any(" stop ok" in line for line in cluster.trace), cluster.tail()


@pytest.mark.parametrize("sync_ms", [0, 4300])
def test_without_fencing_a_restarted_daemon_that_stays_alone_stops_in_time(sync_ms: int):
    cluster = unfenced("standard")
    cluster.kill(3)
    cluster.partition((1, 2), (3,))
    cluster.machines[3].disk.slow_ms = sync_ms
    cluster.boot(3)
    cluster.until(lambda: not cluster.machines[3].services, 5400)
