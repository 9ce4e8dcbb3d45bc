"""Quorum calculation: any two quorums share a node."""

from dataclasses import replace
from itertools import chain, combinations, product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.ring.config import WITNESS, RingConfig
from pcsx.ring.quorum import (
    Voters,
    flags_of,
    has_quorum,
    is_voters_change,
    keep_ms,
    tally,
    tie_breaker,
    waits_for_all,
    weights,
)
from tests.ring.world import WITNESS_CONFIG, config_of


def with_votes(votes: list[int], *options: tuple[str, str]) -> RingConfig:
    config = config_of(len(votes), options=options)
    nodes = zip(config.nodes, votes, strict=True)
    return replace(config, nodes=tuple(replace(node, votes=n) for node, n in nodes))


def subsets(count: int) -> list[tuple[int, ...]]:
    ids = range(1, count + 1)
    return list(chain.from_iterable(combinations(ids, n) for n in range(count + 1)))


votes_of = st.lists(st.integers(0, 3), min_size=1, max_size=6)
tie = st.sampled_from([(), (("auto_tie_breaker", "1"),)])


@given(votes_of, tie)
def test_any_two_quorums_share_a_node(
    votes: list[int], options: tuple[tuple[str, str], ...]
) -> None:
    config = with_votes(votes, *options)
    quorums = [set(nodes) for nodes in subsets(len(votes)) if has_quorum(config, nodes)]
    assert all(one & other for one in quorums for other in quorums)


@given(votes_of, st.lists(st.integers(0, 3), min_size=6, max_size=6), tie)
def test_a_joint_quorum_shares_a_node_with_every_quorum_of_either_side(
    votes: list[int], later: list[int], options: tuple[tuple[str, str], ...]
) -> None:
    old = with_votes(votes)
    new = with_votes(later[: len(votes)], *options)
    joint = Voters(old, new)
    for nodes in subsets(len(votes)):
        if joint.have_quorum(nodes):
            for other in subsets(len(votes)):
                if has_quorum(old, other) or has_quorum(new, other):
                    assert set(nodes) & set(other)


@given(votes_of, st.lists(st.integers(0, 9), min_size=6, max_size=6))
def test_agreed_value_is_the_highest_that_a_quorum_reached(
    votes: list[int], values: list[int]
) -> None:
    config = with_votes(votes)
    reached = dict(enumerate(values[: len(votes)], 1))
    agreed = Voters(config).agreed(reached)
    if not weights(config):
        assert agreed == 0
        return
    assert has_quorum(config, [n for n, value in reached.items() if value >= agreed])
    assert not has_quorum(config, [n for n, value in reached.items() if value > agreed])


def test_half_of_the_votes_is_enough_with_the_tie_breaker_and_not_without() -> None:
    even = with_votes([1, 1, 1, 1], ("auto_tie_breaker", "1"))
    assert has_quorum(even, (1, 2)) and not has_quorum(even, (3, 4))
    assert not has_quorum(with_votes([1, 1, 1, 1]), (1, 2))


def test_the_tie_breaker_is_the_lowest_the_highest_or_the_first_that_votes_of_a_list() -> None:
    on = ("auto_tie_breaker", "yes")
    assert tie_breaker(with_votes([0, 1, 1])) == 0
    assert tie_breaker(with_votes([0, 1, 1], on)) == 2
    assert tie_breaker(with_votes([1, 1, 1], on, ("auto_tie_breaker_node", "highest"))) == 3
    assert tie_breaker(with_votes([1, 0, 1], on, ("auto_tie_breaker_node", "2 n3"))) == 3
    assert tie_breaker(with_votes([1, 1, 1], on, ("auto_tie_breaker_node", "nobody"))) == 1


def test_status_counts_plain_votes() -> None:
    count = tally(Voters(with_votes([1, 1, 1])), (1, 2))
    assert (count.votes, count.expected, count.needed, count.quorate) == (2, 3, 2, True)
    count = tally(Voters(with_votes([1, 1, 1, 1])), (1, 2))
    assert (count.needed, count.quorate) == (3, False)
    assert count.reason == "only 2 of the 3 votes needed for quorum are present; missing: n3 n4"
    breaker = tally(Voters(with_votes([1, 1], ("auto_tie_breaker", "1"))), (1,))
    assert (breaker.needed, breaker.quorate) == (1, True)


def test_only_votes_and_tie_breaker_change_the_voters() -> None:
    config = config_of(2)
    booted = replace(config, nodes=(replace(config.nodes[0], boot=7), config.nodes[1]))
    assert not is_voters_change(config, booted)
    assert is_voters_change(config, with_votes([1, 0]))
    assert is_voters_change(config, replace(config, options=(("auto_tie_breaker", "1"),)))


def test_wait_for_all_is_off_unless_it_is_asked_for() -> None:
    assert not waits_for_all(config_of(3))
    assert waits_for_all(config_of(3, options=(("wait_for_all", "true"),)))


def with_witness(votes: list[int], witness_votes: int = 1) -> RingConfig:
    return replace(with_votes(votes), witness=replace(WITNESS_CONFIG, votes=witness_votes))


TIE_BREAKER = ("auto_tie_breaker", "1")


def test_weight_is_twice_the_votes_and_one_more_for_the_tie_breaker() -> None:
    assert weights(with_votes([3, 0, 1, 5])) == {1: 6, 3: 2, 4: 10}
    assert weights(with_votes([3, 0, 1, 5], TIE_BREAKER)) == {1: 7, 3: 2, 4: 10}
    highest = with_votes([3, 0, 1, 5], TIE_BREAKER, ("auto_tie_breaker_node", "highest"))
    assert weights(highest) == {1: 6, 3: 2, 4: 11}
    assert weights(with_witness([1, 1], 3)) == {1: 2, 2: 2, WITNESS: 6}


def test_quorum_is_more_than_half_of_the_votes() -> None:
    for votes in product((0, 1, 3), repeat=4):
        config = with_votes([*votes])
        for nodes in subsets(4):
            is_majority = 2 * sum(votes[node - 1] for node in nodes) > sum(votes)
            assert has_quorum(config, nodes) == Voters(config).have_quorum(nodes) == is_majority


def test_change_of_the_voters_needs_both_quorums_and_no_more() -> None:
    joint = Voters(with_votes([1, 1, 1, 0]), with_votes([0, 1, 1, 1]))
    quorums = [nodes for nodes in subsets(4) if joint.have_quorum(nodes)]
    assert quorums == [(2, 3), (1, 2, 3), (1, 2, 4), (1, 3, 4), (2, 3, 4), (1, 2, 3, 4)]
    assert joint.agreed({1: 9, 2: 8, 3: 5, 4: 2}) == joint.agreed({1: 2, 2: 5, 3: 8, 4: 9}) == 5


def test_node_that_has_not_answered_has_reached_nothing() -> None:
    assert Voters(config_of(3)).agreed({1: 9}) == 0
    assert Voters(with_votes([0])).agreed({1: 9}) == 0


def test_value_that_only_half_of_the_votes_have_reached_is_not_agreed() -> None:
    reached = {1: 9, 2: 9, 3: 4, 4: 4}
    assert Voters(config_of(4)).agreed(reached) == 4
    assert Voters(with_votes([1, 1, 1, 1], TIE_BREAKER)).agreed(reached) == 9
    assert Voters(with_votes([200, 200])).agreed({1: 9, 2: 4}) == 4


@pytest.mark.parametrize(
    ("setting", "node"), [("lowest", 1), ("highest", 4), ("3,2", 3), ("n9 n2", 2), ("any", 1)]
)
def test_tie_breaker_follows_its_setting_in_a_stored_configuration(setting: str, node: int) -> None:
    config = with_votes([1] * 4, TIE_BREAKER, ("auto_tie_breaker_node", setting))
    tie_breaker.cache_clear()
    assert tie_breaker(RingConfig.from_bytes(config.to_bytes())) == node


def test_cluster_without_voters_has_no_tie_breaker() -> None:
    assert tie_breaker(with_votes([0, 0], TIE_BREAKER)) == 0


def test_only_two_equal_voters_that_need_each_other_are_a_pair() -> None:
    assert Voters(with_votes([2, 0, 2])).pair == (1, 3)
    for config in (
        config_of(1),
        config_of(3),
        with_votes([1, 2]),
        with_votes([1, 1], TIE_BREAKER),
        with_witness([1]),
        with_witness([1, 1]),
    ):
        assert Voters(config).pair == ()


def test_voters_list_the_nodes_of_both_configurations_in_their_newer_form() -> None:
    old = config_of(3)
    new = with_votes([2, 0])
    assert Voters(old).nodes == old.nodes
    assert Voters(old, new).nodes == (*new.nodes, old.nodes[2])
    assert Voters(config_of(1), old).nodes == old.nodes
    assert Voters(old, new).ids == (1, 2, 3)


def test_votes_needed_are_the_fewest_that_give_the_partition_quorum() -> None:
    for count, options in product(range(1, 8), ((), (TIE_BREAKER,))):
        voters = Voters(with_votes([1] * count, *options))
        for nodes in subsets(count):
            votes = tally(voters, nodes)
            assert (votes.votes, votes.expected) == (len(nodes), count)
            assert isinstance(votes.needed, int)
            assert votes.quorate == voters.have_quorum(nodes) == (votes.votes >= votes.needed)


def test_tally_counts_the_witness_and_no_unknown_node() -> None:
    votes = tally(Voters(with_witness([2, 2], 3)), (1, WITNESS, 77))
    assert (votes.votes, votes.expected, votes.needed) == (5, 7, 4)


def test_tally_explains_which_votes_are_missing() -> None:
    voters = Voters(with_witness([1, 1]))
    assert tally(voters, (1, 2, WITNESS)).reason == "all votes present"
    assert tally(voters, (1, 2)).reason == "without the witness"
    changing = Voters(config_of(3), config_of(1))
    assert tally(changing, (1,)).reason == "the old configuration has no quorum without n2 n3"
    assert tally(changing, (2,)).reason.startswith("only 0 of the 1 votes")


def test_flags_name_every_difference_from_a_plain_majority() -> None:
    assert flags_of(Voters(config_of(3)), blocked=False) == ()
    assert flags_of(Voters(config_of(2)), blocked=True) == ("blocked", "two_node")
    joint = Voters(config_of(2), replace(with_witness([1, 1]), options=(("wait_for_all", "1"),)))
    assert flags_of(joint, blocked=False) == ("changing", "wait_for_all", "witness")


@pytest.mark.parametrize(("down_ms", "kept_ms"), [(1000, 5000), (2501, 5002), (9000, 18_000)])
def test_quorum_is_kept_for_two_timeouts_but_at_least_five_seconds(down_ms: int, kept_ms: int):
    assert keep_ms(replace(config_of(3).timers, down_ms=down_ms)) == kept_ms
