"""Each rule of whether the other nodes keep quorum without a node, and recover its services."""

from dataclasses import replace
from itertools import product

import pytest

from pcsx.common.assessment import Grade
from pcsx.common.readiness_model import FaultyLink, LossFacts, Obstacle
from pcsx.readiness.decoding import NO_FAULTS
from pcsx.readiness.obstacles import LossAnalysis, RecoveryFacts
from pcsx.ring.config import RingConfig
from pcsx.ring.quorum import Voters
from tests.readiness.fence_readiness_support import evidence, fencing
from tests.ring.world import WITNESS_CONFIG, config_of

QUORUM_STATUS = "pcsx quorum status"
THREE = config_of(3)
WITH_WITNESS = config_of(2, witness=WITNESS_CONFIG)


def analysis(config: RingConfig = THREE, faults=None, *, offline=(), **fields) -> LossAnalysis:
    """Return the analysis of a quorate cluster. *faults* has those of the members, by id."""
    names = {node.id: node.name for node in config.nodes if node.id not in offline}
    members = {id: NO_FAULTS | {"slow": False} | (faults or {}).get(id, {}) for id in names}
    facts = RecoveryFacts(
        Voters(config), True, names | {50: "remote"}, members, (), False, False, ()
    )
    return LossAnalysis(facts._replace(**fields))


def loss(*args, id: int = 1, **fields) -> LossFacts:
    return analysis(*args, **fields).analyse(id, None, [])


def obstacle(*args, **fields) -> Obstacle | None:
    return loss(*args, **fields)["obstacle"]


def test_loss_in_a_sound_cluster_has_no_obstacle():
    for config in (config_of(2), THREE, WITH_WITNESS):
        assert loss(config) == {
            "name": "n1",
            "remote": False,
            "obstacle": None,
            "is_unfenceable": False,
            "doubts": [],
            "fencing": None,
            "fence_ways": [],
            "faulty_devices": [],
        }
    assert loss(id=50)["remote"] and obstacle(id=50, offline=[3]) is None


def test_nothing_recovers_without_quorum_or_another_node():
    assert obstacle(is_quorate=False) == Obstacle("there is no quorum")
    assert obstacle(config_of(1)) == Obstacle("no other node is online")


def test_too_few_votes_suggest_a_command_only_if_no_offline_node_explains_them():
    heavy = replace(THREE, nodes=(replace(THREE.nodes[0], votes=3), *THREE.nodes[1:]))
    for config, offline, command in (
        (THREE, [3], ""),
        (heavy, [], QUORUM_STATUS),
        (replace(heavy, witness=WITNESS_CONFIG), [], QUORUM_STATUS),
    ):
        why = "the other nodes have too few votes for quorum"
        assert obstacle(config, offline=offline) == Obstacle(why, command)


@pytest.mark.parametrize(
    "fault",
    [{"faults": {3: {"disk": "full"}}}, {"faults": {3: {"slow": True}}}, {"without_vote": [3]}],
)
def test_member_that_cannot_vote_does_not_count_for_the_quorum_of_the_survivors(fault: dict):
    assert obstacle(**fault) == Obstacle("quorum is lost: n3 cannot vote", QUORUM_STATUS)
    assert obstacle(id=3, **fault) is None and obstacle(config_of(5), **fault) is None


def test_only_survivors_are_named_as_unable_to_vote():
    assert obstacle(without_vote=[1, 3]).why == "quorum is lost: n3 cannot vote"


def test_survivor_of_two_nodes_continues_only_if_it_can_vote():
    assert obstacle(config_of(2), without_vote=[1]) is None
    assert obstacle(config_of(2), without_vote=[2]).why == "quorum is lost: n2 cannot vote"


def test_witness_counts_if_one_survivor_that_can_vote_reaches_it():
    cut_off = {"witness": True}
    assert obstacle(WITH_WITNESS, {1: cut_off}) is None
    assert obstacle(WITH_WITNESS, {1: cut_off, 2: cut_off}, id=50) is None
    assert obstacle(WITH_WITNESS, {2: cut_off}).why == "quorum is lost: the witness cannot vote"
    four = config_of(4, witness=WITNESS_CONFIG)
    assert obstacle(four, {2: cut_off}, offline=[4]) is None
    assert obstacle(four, without_vote=[3, 4]).why == "quorum is lost: n3 and n4 cannot vote"


def test_witness_is_needed_if_the_members_that_can_vote_have_no_quorum_of_their_own():
    for config, is_quorate, without_vote in product(
        (WITH_WITNESS, config_of(2)), (False, True), ([], [2])
    ):
        is_needed = config is WITH_WITNESS and is_quorate and bool(without_vote)
        losses = analysis(config, is_quorate=is_quorate, without_vote=without_vote)
        assert losses.needs_witness == is_needed


@pytest.mark.parametrize(
    "state",
    [{"is_beside_pacemaker": True}, {"is_in_maintenance": True}, {"needs_confirmation": [1]}],
)
def test_state_that_suspends_recovery_is_an_obstacle_after_quorum(state: dict):
    assert obstacle(**state) is not None
    assert obstacle(is_quorate=False, **state) == obstacle(is_quorate=False)


def test_fencing_that_fails_is_an_obstacle_if_there_is_no_other():
    for result, is_quorate in product(("passed", "missed", "failed"), (False, True)):
        facts = analysis(is_quorate=is_quorate).analyse(2, fencing(evidence(result)), ["pdu"])
        assert facts["is_unfenceable"] == (is_quorate and result == "failed")
        assert (facts["obstacle"] is None) == (is_quorate and result != "failed")
        assert (facts["fencing"].grade is Grade.FAILS) == (result == "failed")
        assert (facts["fence_ways"], facts["faulty_devices"]) == ([["bmc"]], ["pdu"])


@pytest.mark.parametrize(("is_reported", "command"), [(False, "pcsx stonith config"), (True, "")])
def test_missing_device_suggests_a_command_unless_the_status_already_does(is_reported, command):
    facts = fencing(levels=[], is_reported_as_uncovered=is_reported)
    assert analysis().analyse(2, facts, [])["obstacle"].next == command


def with_links(*counts: int) -> RingConfig:
    config = config_of(len(counts))
    nodes = (replace(node, addresses=node.addresses * counts[node.id - 1]) for node in config.nodes)
    return replace(config, nodes=tuple(nodes))


def doubted_losses(config: RingConfig, faults: dict) -> list[int]:
    """Return the nodes whose loss is in doubt."""
    return [node.id for node in config.nodes if loss(config, faults, id=node.id)["doubts"]]


@pytest.mark.parametrize("kind", ["links", "lossy", "narrow"])
def test_bad_path_matters_if_both_ends_survive_or_could_fence_each_other(kind: str):
    faults = {1: {kind: [FaultyLink("n2", 0)]}}
    assert doubted_losses(THREE, faults) == [3]
    assert doubted_losses(config_of(2), faults) == [1, 2]
    assert loss(THREE, faults, id=3)["doubts"][0].grade is Grade.SUSPECT


def test_path_is_bad_only_if_every_link_that_both_ends_have_is():
    first = {1: {"links": [FaultyLink("n2", 0)]}}
    second = {2: {"lossy": [FaultyLink("n1", 1)]}}
    assert doubted_losses(with_links(2, 2, 2), first) == []
    assert doubted_losses(with_links(2, 2, 2), first | second) == [3]
    assert doubted_losses(with_links(2, 1, 2), first) == [3]
    assert doubted_losses(with_links(2, 1, 2), first | second) == [3]


def test_link_to_an_offline_node_or_to_the_node_itself_is_no_path():
    assert doubted_losses(THREE, {1: {"links": [FaultyLink("n9", 0), FaultyLink("n1", 0)]}}) == []
