"""Fencing ends: nodes do not switch each other off for good, and no resource has them fenced for
ever or takes the cluster's quorum."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pcsx.daemon.state.ledger import Ledger
from pcsx.protocol import Cleanup, Fence
from pcsx.status.build import status_object
from tests.sim.cluster import Cluster, set_property
from tests.sim.fencing.fencing_loops_support import (
    BAD,
    WATCHED,
    fail,
    offs,
    settle,
    start_cluster,
)

PLAIN = BAD.format("")
CLONE = f'<clone id="bad-clone">{PLAIN}</clone>'


def member(cluster: Cluster, id: int = 0):
    return (cluster.machines[id] if id else cluster.members()[0]).node.member


def restart(cluster: Cluster, seq: int = 1) -> None:
    """Change a parameter of `bad`, so that it is stopped and started."""

    def change(tree):
        (bad,) = tree.xpath("//primitive[@id='bad']")
        pairs = bad.makeelement("instance_attributes", id=f"i{seq}")
        pairs.append(bad.makeelement("nvpair", id=f"p{seq}", name=f"p{seq}", value="1"))
        bad.insert(0, pairs)

    cluster.commit(cluster.members()[0].id, change, seq)


def problems(cluster: Cluster) -> str:
    value, _ = status_object(member(cluster).cluster_state.document(), None, datetime.now(UTC))
    return "\n".join(f"{each['text']} {each['next']}" for each in value["problems"])


@pytest.mark.sample(2)
@pytest.mark.parametrize("count", [2, 3])
def test_a_resource_stays_off_after_the_second_fencing_until_it_is_cleaned_up(count):
    cluster = start_cluster(count, PLAIN)
    failing = fail(cluster, "start", "stop")
    restart(cluster)
    settle(cluster, count)
    assert len(offs(cluster)) == 2 and cluster.active("web") and not cluster.active("bad")
    names = " and ".join(dict.fromkeys(offs(cluster)))
    cause = f"its failed stop operations caused {names} to be fenced"
    assert f"bad is suspended, because {cause}" in problems(cluster)
    assert "pcsx resource cleanup bad" in problems(cluster)
    kept = Ledger.restored(member(cluster).ledger.snapshot()).failure_fencings.kept_off
    assert list(kept) == ["bad"]

    failing.clear()
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot()
    settle(cluster, count)
    assert not cluster.active("bad")
    follower = next(m.id for m in cluster.members() if not m.node.member.cluster_state.leading)
    call = cluster.ask(follower, Cleanup("bad"))
    cluster.until(lambda: bool(call.ok and cluster.active("bad")), 10_000)
    assert "is suspended" not in problems(cluster)


@pytest.mark.slow
def test_a_deleted_resource_leaves_no_count_behind():
    cluster = start_cluster(3, PLAIN)
    fail(cluster, "stop")
    restart(cluster)
    settle(cluster, 3)
    assert len(offs(cluster)) == 1 and cluster.active("bad")
    assert member(cluster).ledger.failure_fencings.resources == ["bad"]
    cluster.commit(1, lambda tree: (bad := tree.find(".//*[@id='bad']")).getparent().remove(bad), 2)
    settle(cluster, 3)
    assert member(cluster).ledger.failure_fencings.resources == []


def test_on_fail_fence_of_a_monitor_ends_too():
    cluster = start_cluster(3, WATCHED)
    fail(cluster, "monitor")
    settle(cluster, 3)
    assert len(offs(cluster)) == 2 and not cluster.active("bad")
    names = " and ".join(dict.fromkeys(offs(cluster)))
    assert f"because its failed monitor operations caused {names} to be fenced" in problems(cluster)


@pytest.mark.parametrize("count", [2, 3, 5])
def test_a_stop_that_fails_on_all_nodes_leaves_none_off_and_keeps_quorum(count):
    cluster = start_cluster(count, CLONE)
    fail(cluster, "stop")
    seen = len(cluster.trace)
    restart(cluster)
    settle(cluster, count)
    assert len(offs(cluster)) == 2
    assert count == 2 or not any("has no quorum" in line for line in cluster.trace[seen:])
    assert cluster.active("web")


def test_instances_that_run_well_stay_when_their_clone_is_kept_off():
    cluster = start_cluster(3, f'<clone id="bad-clone">{WATCHED}</clone>')
    fail(cluster, "monitor", on=(2,))
    settle(cluster, 3)
    assert (offs(cluster), cluster.active("bad")) == (["n2", "n2"], ["n1", "n3"])
    assert "bad is suspended" in problems(cluster)


def test_a_node_that_answers_is_fenced_only_when_the_others_have_quorum_without_it():
    cluster = start_cluster(3, PLAIN)
    (holder,) = cluster.active("bad")
    away = next(m.id for m in cluster.members() if m.name != holder)
    call = cluster.ask(away % 3 + 1, Fence(f"n{away}", "off"))
    cluster.until(lambda: call.done and cluster.at_rest(), 20_000)
    failing = fail(cluster, "stop")
    restart(cluster)
    cluster.run(3000)
    next(m for m in cluster.members() if "web" in m.services).services.clear()
    cluster.ask(cluster.members()[0].id, Cleanup("web", refresh=True))
    settle(cluster, 2)
    assert offs(cluster) == [f"n{away}"] and cluster.active("web")
    assert f"Node {holder} was not fenced after the failed stop of bad" in problems(cluster)
    failing.clear()
    cluster.power_on(away)
    settle(cluster, 3)
    assert offs(cluster) == [f"n{away}", holder] and cluster.active("bad")


@pytest.mark.parametrize(("count", "targets"), [(2, (1, 2)), (3, (1, 2)), (3, (1, 2, 3))])
@pytest.mark.parametrize("gap_ms", [0, 150])
def test_nodes_that_are_fenced_by_hand_at_once_all_come_back(count, targets, gap_ms):
    cluster = start_cluster(count)
    cluster.faults = replace(cluster.faults, fence_ms=(300, 300))
    for id in targets:
        cluster.ask(count, Fence(f"n{id}", "reboot"))
        cluster.run(gap_ms)
    cluster.until(lambda: bool(offs(cluster)), 5000)
    cluster.run(2000)
    cluster.until(lambda: len(cluster.members()) == count and cluster.at_rest(), 120_000, 500)


@pytest.mark.parametrize("is_closed", [False, True])
def test_the_last_node_switches_on_what_a_lost_fencer_left_off(is_closed):
    cluster = start_cluster(3)
    cluster.faults = replace(cluster.faults, fence_ms=(300, 300))
    target = member(cluster).cluster_state.leader % 3 + 1
    cluster.pause(target, 5000)
    cluster.until(lambda: not cluster.machines[target].powered, 10_000, 1)
    (fencer,) = (m.id for m in cluster.members() if m.node.member.fences.fencer.cases)
    (last,) = set(cluster.machines) - {target, fencer}
    if is_closed:
        cluster.until(lambda: member(cluster, last).cluster_state.is_clean_down(target), 1000, 1)
    cluster.power_off(fencer)
    cluster.switch.dead.add(fencer)
    cluster.until(lambda: cluster.machines[target].powered, 20_000 if is_closed else 120_000, 500)
    assert any("without quorum, because its reboot" in line for line in cluster.trace)


def test_a_node_that_boots_alone_does_not_switch_on_what_was_fenced_long_ago():
    cluster = start_cluster(3, properties=(("stonith-timeout", "5s"),))
    cluster.machines[3].disk.failing = "boot"
    cluster.power_off(3)
    cluster.until(lambda: cluster.machines[3].powered and cluster.at_rest(), 20_000)
    later = cluster.commit(1, lambda tree: set_property(tree, "batch-limit", "9"))
    cluster.run(8000)
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot(1)
    cluster.run(10_000)
    assert later.ok and not cluster.machines[3].powered


def test_a_node_that_may_not_fence_does_not_plan_it_again_and_again():
    cluster = start_cluster(3, properties=(("no-quorum-policy", "ignore"),))
    cluster.switch.dead.add(3)
    cluster.partition((1, 2), (3,))
    cluster.run(20_000)
    assert sum(" n3 controller transition" in line for line in cluster.trace) < 12


def test_a_fenced_boot_that_runs_on_enters_no_view_and_has_no_quorum_again():
    cluster = start_cluster(3, CLONE, properties=(("no-quorum-policy", "ignore"),))
    cluster.judge.exclusive = set()
    cluster.switch.lies.add(3)
    cluster.switch.habits = {"": "off"}
    cluster.partition((1, 2), (3,))
    cluster.until(lambda: member(cluster, 1).cluster_state.config.node(3).over > 0, 20_000)
    fenced = member(cluster, 3)
    seen = len(cluster.trace)
    cluster.faults = replace(cluster.faults, agent_ms=(2000, 2000))
    cluster.partition()
    cluster.until(lambda: not cluster.machines[3].is_up, 20_000)
    assert fenced.shutdown.verdict == "FENCED"
    assert not [line for line in cluster.trace[seen:] if "has quorum" in line or "n1 n2 n3" in line]
