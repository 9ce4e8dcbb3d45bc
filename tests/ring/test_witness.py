"""The witness votes once per term, durably, and only for a node that has what it acknowledged."""

from dataclasses import replace

import pytest

from pcsx.ring.config import WITNESS, RingConfig
from pcsx.ring.messages import App, AppResp, PreVote, PreVoteResp, Resigned, Vote, VoteResp
from pcsx.ring.quorum import Voters, has_quorum, tally
from pcsx.ring.witness import COMPARE_MS, VoterState, Witness
from tests.ring.chaos import rest, storm
from tests.ring.world import WITNESS_CONFIG, World, config_of

PAIR = config_of(2, witness=WITNESS_CONFIG)
DOWN = PAIR.timers.down_ms


def witness(**known: int) -> Witness:
    return Witness(replace(VoterState(5, PAIR), **known), 0)


def ask(term: int, log: tuple[int, int] = (1, 1), resigned: int = 0) -> Vote:
    return Vote(term, *log, resigned)


def would(term: int, log: tuple[int, int] = (1, 1)) -> PreVote:
    return PreVote(term, *log, 0)


def round_of(term: int, number: int, last: tuple[int, int] = (0, 0)) -> App:
    return App(term, last[1], last[0], 0, number, 0, (), ())


def vote(voter: Witness, sender: int, message: Vote, at_ms: int = 0) -> VoteResp:
    answer = voter.receive(sender, 1, message, at_ms)
    assert isinstance(answer, VoteResp)
    return answer


# --- who counts -----------------------------------------------------------------------------------


def test_one_node_and_the_witness_are_a_quorum():
    voters = Voters(PAIR)
    assert has_quorum(PAIR, {1, WITNESS}) and has_quorum(PAIR, {1, 2})
    assert not has_quorum(PAIR, {1}) and not has_quorum(PAIR, {WITNESS})
    assert voters.pair == () and voters.has_witness
    assert tally(voters, {1, WITNESS}).quorate
    assert tally(voters, {1}).reason.endswith("missing: n2 and the witness")


def test_configuration_with_a_witness_survives_encoding():
    assert RingConfig.from_bytes(PAIR.to_bytes()) == PAIR
    assert b"witness" not in config_of(2).to_bytes()


def test_state_survives_encoding():
    state = VoterState(5, PAIR, 9, 4, 2, 3, 8)
    assert VoterState.from_bytes(state.to_bytes()) == state


# --- its votes ------------------------------------------------------------------------------------


def test_witness_votes_once_a_term_and_repeats_its_vote():
    voter = witness()
    assert vote(voter, 1, ask(2)).granted
    assert not vote(voter, 2, ask(2)).granted
    assert vote(voter, 1, ask(2)).granted
    assert vote(voter, 2, ask(3)).granted


def test_vote_survives_a_restart():
    state = witness(term=2, voted_for=1).state
    later = Witness(state, 0)
    assert not vote(later, 2, ask(2), at_ms=DOWN).granted
    assert vote(later, 1, ask(2), at_ms=DOWN).granted


def test_candidate_without_acknowledged_entries_gets_no_vote():
    voter = witness()
    answer = voter.receive(1, 1, round_of(4, 1, (4, 10)), 0)
    assert isinstance(answer, AppResp) and answer.granted and answer.match == 10
    assert (voter.state.last_term, voter.state.last_index) == (4, 10)
    assert not vote(voter, 2, ask(5, (4, 9)), at_ms=DOWN).granted
    assert not vote(voter, 2, ask(6, (3, 99)), at_ms=DOWN).granted
    assert vote(voter, 2, ask(7, (4, 10)), at_ms=DOWN).granted


def test_acknowledged_index_never_falls():
    voter = witness(term=4, last_term=4, last_index=10)
    voter.receive(1, 1, round_of(4, 1), DOWN)
    voter.receive(1, 1, round_of(4, 2, (4, 7)), DOWN)
    assert (voter.state.last_term, voter.state.last_index) == (4, 10)


# --- its promises ---------------------------------------------------------------------------------


def test_witness_promises_in_each_round_and_keeps_the_promise():
    voter = witness()
    answer = voter.receive(1, 1, round_of(2, 7), 100)
    assert isinstance(answer, AppResp)
    assert (answer.round, answer.promise_ms, answer.match) == (7, DOWN, 0)
    refused = vote(voter, 2, ask(3), at_ms=100 + DOWN - 1)
    assert not refused.granted and refused.wait_ms == 1
    assert vote(voter, 2, ask(3), at_ms=100 + DOWN).granted


def test_resigned_leader_ends_the_promise():
    voter = witness()
    voter.receive(1, 1, round_of(2, 7), 100)
    voter.receive(2, 1, Resigned(2), 110)
    assert not vote(voter, 2, ask(3), at_ms=120).granted, "another's word for it is none"
    voter.receive(1, 1, Resigned(2), 130)
    assert vote(voter, 2, ask(3), at_ms=140).granted


def test_started_witness_waits_before_it_votes():
    voter = witness(term=2)
    assert not vote(voter, 1, ask(3), at_ms=DOWN - 1).granted
    assert vote(voter, 1, ask(3), at_ms=DOWN).granted


def test_leader_of_an_old_term_gets_the_new_term_and_no_promise():
    voter = witness(term=5)
    answer = voter.receive(1, 1, round_of(4, 3, (4, 9)), DOWN)
    assert isinstance(answer, AppResp)
    assert (answer.term, answer.granted, answer.promise_ms) == (5, False, 0)
    assert voter.state.last_index == 0


def test_candidate_with_the_longer_log_is_preferred():
    voter = witness()
    for at_ms, sender, log in ((0, 1, (1, 4)), (100, 2, (1, 5))):
        answer = voter.receive(sender, 1, would(2, log), at_ms)
        assert isinstance(answer, PreVoteResp)
        assert not answer.granted and answer.wait_ms == COMPARE_MS - at_ms
    later = voter.receive(1, 1, would(2, (1, 4)), COMPARE_MS)
    assert isinstance(later, PreVoteResp) and not later.granted and later.wait_ms
    best = voter.receive(2, 1, would(2, (1, 5)), COMPARE_MS + 1)
    assert isinstance(best, PreVoteResp) and best.granted


def test_single_candidate_waits_only_for_the_comparison():
    voter = witness()
    voter.receive(1, 1, would(2), 0)
    answer = voter.receive(1, 1, would(2), COMPARE_MS)
    assert isinstance(answer, PreVoteResp) and answer.granted


def test_only_a_newer_configuration_of_the_lineage_is_used():
    voter = witness()
    five = config_of(5, witness=WITNESS_CONFIG)
    voter.configure(replace(five, lineage=8), 9)
    assert voter.state.config == PAIR
    voter.configure(five, 9)
    voter.configure(PAIR, 8)
    assert (voter.state.config, voter.state.index) == (five, 9)


# --- in a world -----------------------------------------------------------------------------------


def with_witness(seed: int = 5) -> World:
    world = World(2, seed, config=PAIR)
    world.start()
    world.settle()
    world.run(1000)
    return world


@pytest.mark.parametrize("leads", [True, False])
def test_survivor_of_a_pair_continues_with_the_witness(leads: bool):
    world = with_witness()
    leader = world.leader()
    assert leader is not None
    lost = leader if leads else 3 - leader
    here = 3 - lost
    world.crash(lost)
    world.run(2 * DOWN + 1500)
    assert world.leader() == here and world.machine(here).has_quorum
    ticket = world.propose(here, b"alone")
    world.run(500)
    assert world.sites[here].proposed[ticket].index
    assert world.voter_state.last_index >= world.sites[here].proposed[ticket].index
    world.start(lost)
    rest(world)


@pytest.mark.parametrize("fault", ["fails", "hangs"])
@pytest.mark.parametrize("leads", [True, False])
def test_a_pair_continues_with_the_witness_beside_a_bad_disk(leads: bool, fault: str):
    world = with_witness()
    leader = world.leader()
    assert leader is not None
    sick = leader if leads else 3 - leader
    setattr(world.sites[sick].disk, "failing" if fault == "fails" else "hangs", True)
    world.propose(leader, b"first")
    world.run(4 * DOWN + 3000)
    assert world.leader() == 3 - sick and world.machine(3 - sick).has_quorum
    ticket = world.propose(3 - sick, b"beside it")
    world.run(500)
    assert world.sites[3 - sick].proposed[ticket].index


def test_restarted_leader_does_not_delay_an_election_that_needs_only_the_witness():
    world = with_witness()
    restarted = world.leader()
    world.crash(restarted)
    world.run(DOWN - 200)
    world.witness_cut = {restarted}  # so it does not vote until its startup hold has expired
    world.start(restarted)
    assert world.run(DOWN // 2, until=lambda: world.leader() == 3 - restarted)


def test_only_the_side_with_the_witness_continues():
    for reaching in (1, 2):
        world = with_witness()
        world.cut |= {(1, 2), (2, 1)}
        world.witness_cut = {3 - reaching}
        world.run(3 * DOWN)
        assert world.leader() == reaching
        assert world.machine(reaching).has_quorum and not world.machine(3 - reaching).has_quorum
        world.cut.clear()
        world.witness_cut.clear()
        rest(world)


def test_one_side_continues_if_both_reach_the_witness():
    world = with_witness()
    world.cut |= {(1, 2), (2, 1)}
    world.run(4 * DOWN)
    assert [world.machine(node).has_quorum for node in (1, 2)].count(True) == 1


def test_follower_without_a_link_to_the_witness_shares_the_quorum_of_its_leader():
    world = World(4, 5, config=config_of(4, witness=WITNESS_CONFIG))
    world.start()
    world.settle()
    leader = world.leader()
    follower, *lost = (node for node in (1, 2, 3, 4) if node != leader)
    world.witness_cut = {follower}
    for node in lost:
        world.crash(node)
    world.run(3 * DOWN)
    assert world.leader() == leader
    assert world.machine(leader).has_quorum and world.machine(follower).has_quorum
    world.witness_cut = {follower, leader}
    world.run(DOWN + 1000)
    assert not world.machine(leader).has_quorum and not world.machine(follower).has_quorum


def test_node_without_acknowledged_entries_does_not_lead():
    world = with_witness()
    world.crash(2)
    world.run(2 * DOWN + 1500)
    world.propose(1, b"only here and at the witness")
    world.run(500)
    world.crash(1)
    world.start(2)
    world.run(4 * DOWN)
    assert world.leader() is None and not world.machine(2).has_quorum
    world.start(1)
    rest(world)


def test_two_nodes_continue_without_the_witness():
    world = with_witness()
    world.end_witness()
    world.run(2 * DOWN)
    assert all(world.machine(node).has_quorum for node in (1, 2))


def test_witness_is_added_and_removed_at_run_time():
    world = World(2, 3, config=replace(PAIR, witness=None))
    world.start()
    world.settle()
    leader = world.leader()
    assert leader is not None
    plain = world.machine(leader).log.committed_config
    world.witness = Witness(world.voter_state, 0)
    world.config = PAIR
    ticket = world.reconfigure(leader, replace(plain, witness=WITNESS_CONFIG))
    world.run(2000)
    assert world.sites[leader].proposed[ticket].index
    assert world.machine(3 - leader).log.voters.has_witness
    other = replace(WITNESS_CONFIG, nonce=6)
    ticket = world.reconfigure(
        leader, replace(world.machine(leader).log.committed_config, witness=other)
    )
    world.run(100)
    assert world.sites[leader].proposed[ticket].refusal
    ticket = world.reconfigure(
        leader, replace(world.machine(leader).log.committed_config, witness=None)
    )
    world.run(2000)
    assert world.sites[leader].proposed[ticket].index
    assert not world.machine(leader).log.voters.has_witness


@pytest.mark.parametrize("seed", range(40))
def test_nothing_is_lost_in_storms_with_a_witness(seed: int):
    storm(seed, count=(2, 2, 3, 4)[seed % 4], rounds=6, witness=WITNESS_CONFIG)
