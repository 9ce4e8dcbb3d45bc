"""Fencing ends: nodes do not switch each other off for good, and no resource has them fenced for
ever or takes the cluster's quorum."""

from __future__ import annotations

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
    cluster,
    fail,
    offs,
    settle,
)

PLAIN = BAD.format("")
CLONE = f'<clone id="bad-clone">{PLAIN}</clone>'


def member(made: Cluster, id: int = 0):
    return (made.machines[id] if id else made.members()[0]).node.member


def restart(made: Cluster, seq: int = 1) -> None:
    """Change a parameter of `bad`, so that it is stopped and started."""

    def change(tree):
        (bad,) = tree.xpath("//primitive[@id='bad']")
        pairs = bad.makeelement("instance_attributes", id=f"i{seq}")
        pairs.append(bad.makeelement("nvpair", id=f"p{seq}", name=f"p{seq}", value="1"))
        bad.insert(0, pairs)

    made.commit(made.members()[0].id, change, seq)


def problems(made: Cluster) -> str:
    value, _ = status_object(member(made).cluster_state.document(), None, datetime.now(UTC))
    return "\n".join(f"{each['text']} {each['next']}" for each in value["problems"])


@pytest.mark.sample(2)
@pytest.mark.parametrize("count", [2, 3])
def test_a_resource_stays_off_after_the_second_fencing_until_it_is_cleaned_up(count):
    made = cluster(count, PLAIN)
    failing = fail(made, "start", "stop")
    restart(made)
    settle(made, count)
    assert len(offs(made)) == 2 and made.active("web") and not made.active("bad")
    names = " and ".join(dict.fromkeys(offs(made)))
    cause = f"its failed stop operations caused {names} to be fenced"
    assert f"bad is suspended, because {cause}" in problems(made)
    assert "pcsx resource cleanup bad" in problems(made)
    kept = Ledger.restored(member(made).ledger.snapshot()).failure_fencings.kept_off
    assert list(kept) == ["bad"]

    failing.clear()
    for id in made.machines:
        made.power_off(id)
    made.boot()
    settle(made, count)
    assert not made.active("bad")
    follower = next(m.id for m in made.members() if not m.node.member.cluster_state.leading)
    call = made.ask(follower, Cleanup("bad"))
    made.until(lambda: bool(call.ok and made.active("bad")), 10_000)
    assert "is suspended" not in problems(made)


@pytest.mark.slow
def test_a_deleted_resource_leaves_no_count_behind():
    made = cluster(3, PLAIN)
    fail(made, "stop")
    restart(made)
    settle(made, 3)
    assert len(offs(made)) == 1 and made.active("bad")
    assert member(made).ledger.failure_fencings.resources == ["bad"]
    made.commit(1, lambda tree: (bad := tree.find(".//*[@id='bad']")).getparent().remove(bad), 2)
    settle(made, 3)
    assert member(made).ledger.failure_fencings.resources == []


def test_on_fail_fence_of_a_monitor_ends_too():
    made = cluster(3, WATCHED)
    fail(made, "monitor")
    settle(made, 3)
    assert len(offs(made)) == 2 and not made.active("bad")
    names = " and ".join(dict.fromkeys(offs(made)))
    assert f"because its failed monitor operations caused {names} to be fenced" in problems(made)


@pytest.mark.parametrize("count", [2, 3, 5])
def test_a_stop_that_fails_on_all_nodes_leaves_none_off_and_keeps_quorum(count):
    made = cluster(count, CLONE)
    fail(made, "stop")
    seen = len(made.story)
    restart(made)
    settle(made, count)
    assert len(offs(made)) == 2
    assert count == 2 or not any("has no quorum" in line for line in made.story[seen:])
    assert made.active("web")


def test_instances_that_run_well_stay_when_their_clone_is_kept_off():
    made = cluster(3, f'<clone id="bad-clone">{WATCHED}</clone>')
    fail(made, "monitor", on=(2,))
    settle(made, 3)
    assert (offs(made), made.active("bad")) == (["n2", "n2"], ["n1", "n3"])
    assert "bad is suspended" in problems(made)


def test_a_node_that_answers_is_fenced_only_when_the_others_have_quorum_without_it():
    made = cluster(3, PLAIN)
    (holder,) = made.active("bad")
    away = next(m.id for m in made.members() if m.name != holder)
    call = made.ask(away % 3 + 1, Fence(f"n{away}", "off"))
    made.until(lambda: call.done and made.at_rest(), 20_000)
    failing = fail(made, "stop")
    restart(made)
    made.run(3000)
    next(m for m in made.members() if "web" in m.services).services.clear()
    made.ask(made.members()[0].id, Cleanup("web", refresh=True))
    settle(made, 2)
    assert offs(made) == [f"n{away}"] and made.active("web")
    assert f"Node {holder} was not fenced after the failed stop of bad" in problems(made)
    failing.clear()
    made.power_on(away)
    settle(made, 3)
    assert offs(made) == [f"n{away}", holder] and made.active("bad")


@pytest.mark.parametrize(("count", "targets"), [(2, (1, 2)), (3, (1, 2)), (3, (1, 2, 3))])
@pytest.mark.parametrize("gap_ms", [0, 150])
def test_nodes_that_are_fenced_by_hand_at_once_all_come_back(count, targets, gap_ms):
    made = cluster(count)
    made.faults = replace(made.faults, fence_ms=(300, 300))
    for id in targets:
        made.ask(count, Fence(f"n{id}", "reboot"))
        made.run(gap_ms)
    made.until(lambda: bool(offs(made)), 5000)
    made.run(2000)
    made.until(lambda: len(made.members()) == count and made.at_rest(), 120_000, 500)


@pytest.mark.parametrize("is_closed", [False, True])
def test_the_last_node_switches_on_what_a_lost_fencer_left_off(is_closed):
    made = cluster(3)
    made.faults = replace(made.faults, fence_ms=(300, 300))
    target = member(made).cluster_state.leader % 3 + 1
    made.pause(target, 5000)
    made.until(lambda: not made.machines[target].powered, 10_000, 1)
    (fencer,) = (m.id for m in made.members() if m.node.member.fences.fencer.cases)
    (last,) = set(made.machines) - {target, fencer}
    if is_closed:
        made.until(lambda: member(made, last).cluster_state.is_clean_down(target), 1000, 1)
    made.power_off(fencer)
    made.switch.dead.add(fencer)
    made.until(lambda: made.machines[target].powered, 20_000 if is_closed else 120_000, 500)
    assert any("without quorum, because its reboot" in line for line in made.story)


def test_a_node_that_boots_alone_does_not_switch_on_what_was_fenced_long_ago():
    made = cluster(3, properties=(("stonith-timeout", "5s"),))
    made.machines[3].disk.failing = "boot"
    made.power_off(3)
    made.until(lambda: made.machines[3].powered and made.at_rest(), 20_000)
    later = made.commit(1, lambda tree: set_property(tree, "batch-limit", "9"))
    made.run(8000)
    for id in made.machines:
        made.power_off(id)
    made.boot(1)
    made.run(10_000)
    assert later.ok and not made.machines[3].powered


def test_a_node_that_may_not_fence_does_not_plan_it_again_and_again():
    made = cluster(3, properties=(("no-quorum-policy", "ignore"),))
    made.switch.dead.add(3)
    made.partition((1, 2), (3,))
    made.run(20_000)
    assert sum(" n3 controller transition" in line for line in made.story) < 12


def test_a_fenced_boot_that_runs_on_enters_no_view_and_has_no_quorum_again():
    made = cluster(3, CLONE, properties=(("no-quorum-policy", "ignore"),))
    made.judge.exclusive = set()
    made.switch.lies.add(3)
    made.switch.habits = {"": "off"}
    made.partition((1, 2), (3,))
    made.until(lambda: member(made, 1).cluster_state.config.node(3).over > 0, 20_000)
    fenced = member(made, 3)
    seen = len(made.story)
    made.faults = replace(made.faults, agent_ms=(2000, 2000))
    made.partition()
    made.until(lambda: not made.machines[3].is_up, 20_000)
    assert fenced.shutdown.verdict == "FENCED"
    assert not [line for line in made.story[seen:] if "has quorum" in line or "n1 n2 n3" in line]
