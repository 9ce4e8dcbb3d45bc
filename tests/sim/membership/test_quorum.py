"""Changing quorum options and votes on simulated clusters."""

from dataclasses import replace

import pytest

from pcsx.protocol import QuorumExpect, QuorumInfo, QuorumUnblock, QuorumUpdate
from pcsx.ring.quorum import Voters
from tests.sim.membership.quorum_support import asked, start_cluster


def test_options_and_votes_change_while_the_cluster_runs():
    cluster = start_cluster(5)
    pairs = (("auto_tie_breaker", "1"), ("votes.n5", "0"))
    assert asked(cluster, 2, QuorumUpdate(pairs))["ok"]["changed"]
    shown = asked(cluster, 1, QuorumInfo())["ok"]
    assert shown["options"] == {"auto_tie_breaker": "1"}
    assert shown["expected_votes"] == 4
    cluster.partition((1, 2), (3, 4, 5))
    cluster.run(8000)
    assert asked(cluster, 1, QuorumInfo())["ok"]["quorate"], "the half with the tie-breaker"
    assert not asked(cluster, 3, QuorumInfo())["ok"]["quorate"] or not cluster.machines[3].is_up


@pytest.mark.parametrize(
    "pairs",
    [
        (("two_node", "1"),),
        (("nonsense", "1"),),
        (("last_man_standing", "maybe"),),
        (("votes.n9", "1"),),
        (("profile", "lazy"),),
        (("votes.n1", "0"), ("votes.n2", "0"), ("votes.n3", "0")),
    ],
)
def test_invalid_options_are_refused_with_a_message(pairs: tuple[tuple[str, str], ...]):
    cluster = start_cluster()
    assert asked(cluster, 2, QuorumUpdate(pairs))["error"]["code"] == "refused"


def test_expected_votes_counts_out_who_is_away_and_they_vote_again_when_back():
    cluster = start_cluster(5, options=())
    cluster.faults.fence_fails = 1.0
    cluster.power_off(4)
    cluster.power_off(5)
    cluster.run(8000)
    assert asked(cluster, 1, QuorumExpect(2))["error"]["code"] == "refused"
    assert asked(cluster, 1, QuorumExpect(3))["ok"]["changed"]
    assert asked(cluster, 1, QuorumInfo())["ok"]["needed_votes"] == 2
    cluster.boot(4, 5)
    cluster.until(cluster.at_rest, 60_000)
    assert asked(cluster, 1, QuorumInfo())["ok"]["expected_votes"] == 5


@pytest.mark.slow
def test_expected_votes_chooses_the_absent_nodes_whose_votes_add_up():
    cluster = start_cluster(5, options=())
    assert asked(cluster, 1, QuorumUpdate((("votes.n1", "3"), ("votes.n4", "2"))))["ok"]["changed"]
    cluster.faults.fence_fails = 1.0
    cluster.power_off(4)
    cluster.power_off(5)
    cluster.run(8000)
    assert asked(cluster, 1, QuorumExpect(7))["ok"]["changed"]
    assert asked(cluster, 1, QuorumInfo())["ok"]["expected_votes"] == 7


def test_a_node_that_waits_for_all_goes_on_by_a_persons_word():
    cluster = start_cluster(options=(("wait_for_all", "1"),))
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot(1, 2)
    cluster.run(15_000)
    shown = asked(cluster, 1, QuorumInfo())["ok"]
    assert shown["blocked"] and not shown["quorate"]
    assert asked(cluster, 1, QuorumUnblock())["ok"]["unblocked"]
    cluster.until(lambda: asked(cluster, 1, QuorumInfo())["ok"]["quorate"], 10_000)
    assert any("root cancelled the wait for all voters" in line for line in cluster.trace)


@pytest.mark.slow
def test_later_leader_does_not_record_an_unblock_again():
    cluster = start_cluster(options=(("wait_for_all", "1"),))
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot(1, 2)
    cluster.run(15_000)
    assert asked(cluster, 1, QuorumUnblock())["ok"]["unblocked"]
    cluster.until(lambda: any("root cancelled the wait" in line for line in cluster.trace), 10_000)
    cluster.boot(3)
    cluster.until(cluster.at_rest, 40_000)
    since = len(cluster.trace)
    leader = cluster.machines[1].node.member.cluster_state.leader
    cluster.machines[3].disk.slow_ms = 2000  # the other node that saw the order must be elected
    cluster.power_off(leader)
    cluster.until(lambda: cluster.machines[3 - leader].node.member.cluster_state.leading, 30_000)
    cluster.run(6000)
    assert not any("root cancelled the wait" in line for line in cluster.trace[since:])


def test_effect_of_a_loss_is_predicted_by_the_same_arithmetic():
    cluster = start_cluster()
    one = asked(cluster, 1, QuorumInfo(("n2",)))["ok"]["foreseen"]
    two = asked(cluster, 1, QuorumInfo(("n2", "n3")))["ok"]["foreseen"]
    assert one["quorate"] and not two["quorate"]
    assert (
        two["sentence"]
        == "Without n2 and n3: n1 would stop, with 1 of the 2 votes needed for quorum."
    )


def test_the_wait_without_fencing_is_reported_with_its_end_and_its_reason():
    cluster = start_cluster(properties=(("stonith-enabled", "false"),))
    cluster.partition((3,), (1, 2))
    cluster.run(4500)
    (dc,) = {m.node.member.cluster_state.leader for m in cluster.members() if m.id != 3}
    (wait,) = asked(cluster, dc, QuorumInfo())["ok"]["waits"]
    assert wait["node"] == "n3" and wait["kind"] == "likely"
    assert 0 < wait["left_ms"] < wait["wait_ms"]


def test_last_man_standing_goes_down_step_by_step():
    cluster = start_cluster(
        4, options=(("last_man_standing", "1"), ("last_man_standing_window", "1000"))
    )
    for lost in (4, 3):
        cluster.power_off(lost)
        cluster.machines[lost].boots += 1
        cluster.faults.fence_fails = 1.0
        cluster.run(8000)
    assert asked(cluster, 1, QuorumInfo())["ok"]["quorate"]
    assert asked(cluster, 1, QuorumInfo())["ok"]["expected_votes"] == 2


@pytest.mark.parametrize("policy", ["fence", "suicide"])
def test_by_the_policy_fence_a_node_without_quorum_ends_its_own_life(policy: str):
    cluster = start_cluster(properties=(("no-quorum-policy", policy),))
    cluster.faults.fence_fails = 1.0
    cluster.partition((3,), (1, 2))
    cluster.run(9000)
    assert not cluster.machines[3].services
    assert cluster.machines[3].disk.hard.boot_counter > 1


@pytest.mark.parametrize("lost", ["n3", "n4"])
def test_quorum_is_explained_while_the_removal_of_a_member_is_uncommitted(lost: str):
    cluster = start_cluster(4)
    log = cluster.machines[2].member.ring.log
    remaining = replace(log.voters.newest, nodes=log.voters.newest.nodes[:3])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(type(log), "voters", Voters(log.voters.config, joint=remaining))
        request = QuorumInfo((lost,), "stopped")
        call = cluster.ask(2, request)
        cluster.run(0)
    assert call.ok["foreseen"]["sentence"].startswith(f"Without {lost}: n1 n2")
