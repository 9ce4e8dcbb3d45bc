"""The witness's exact answer to each message, for every relation of terms, logs and promises."""

import json
from dataclasses import replace
from itertools import product

import pytest

from pcsx.ring.config import RingConfig
from pcsx.ring.messages import App, AppResp, PreVote, PreVoteResp, Resigned, Vote, VoteResp
from pcsx.ring.witness import VoterState, Witness
from tests.ring.world import WITNESS_CONFIG, config_of

CONFIG = config_of(2, witness=WITNESS_CONFIG)
DOWN_MS = CONFIG.timers.down_ms
NOW_MS = 100_000
LOG = (4, 10)
LOGS = [(3, 99), (4, 9), LOG, (4, 11), (5, 1)]
STORED = VoterState(5, CONFIG, index=9, term=6, voted_for=1, last_term=4, last_index=10)


def heartbeat(term: int, *, number: int = 1, log: tuple[int, int] = LOG) -> App:
    return App(term, log[1], log[0], 0, number, 0, (), ())


def ask_pre_vote(witness: Witness, node: int, after_ms: int, log=LOG) -> int:
    """Return how long *node* is told to wait; 0 if it gets the pre-vote."""
    answer = witness.receive(node, 1, PreVote(7, *log, 0), NOW_MS + after_ms)
    assert answer.granted == (answer.wait_ms == 0)
    return answer.wait_ms


def test_new_witness_has_acknowledged_nothing_and_votes_at_once():
    assert VoterState(5, CONFIG) == VoterState(5, CONFIG, 0, 0, 0, 0, 0)
    assert Witness(VoterState(5, CONFIG), NOW_MS).receive(1, 1, Vote(1, 0, 0, 0), NOW_MS).granted


def test_stored_state_has_sorted_keys_and_is_read_back():
    keys = [*json.loads(STORED.to_bytes())]
    assert keys == sorted(keys) and VoterState.from_bytes(STORED.to_bytes()) == STORED


def test_restarted_witness_is_bound_for_as_long_as_any_promise_lasts():
    answer = Witness(STORED, NOW_MS).receive(1, 1, Vote(7, *LOG, 0), NOW_MS + 1)
    assert answer == VoteResp(6, False, DOWN_MS - 1, NOW_MS + 1)


def test_vote_needs_a_current_term_an_unused_vote_and_every_acknowledged_entry():
    for node, term, log in product((1, 2), (5, 6, 7), LOGS):
        witness = Witness(STORED, 0)
        is_granted = (term > 6 or (term, node) == (6, 1)) and log >= LOG
        answer = witness.receive(node, 1, Vote(term, *log, 0), NOW_MS)
        assert answer == VoteResp(max(term, 6), is_granted, NOW_MS if is_granted else 0, NOW_MS)
        voted_for = node if is_granted else 0 if term > 6 else 1
        assert witness.state == replace(STORED, term=max(term, 6), voted_for=voted_for)


def test_vote_says_since_when_the_witness_has_answered_no_leader():
    witness = Witness(STORED, 0)
    witness.receive(1, 1, heartbeat(6), NOW_MS)
    witness.receive(1, 1, heartbeat(5), NOW_MS + 100)  # a deposed leader is refused

    vote = witness.receive(2, 1, Vote(7, *LOG, 6), NOW_MS + 400)

    assert (vote.granted, vote.leaderless_ms, vote.wait_ms) == (True, 400, 0)


def test_pre_vote_needs_a_later_term_and_every_acknowledged_entry_and_stores_nothing():
    for term, log in product((5, 6, 7), LOGS):
        witness = Witness(STORED, 0)
        witness.receive(2, 1, PreVote(term, *log, 0), NOW_MS - 300)
        answer = witness.receive(2, 1, PreVote(term, *log, 0), NOW_MS)
        is_granted = term > 6 and log >= LOG
        assert answer == PreVoteResp(term if is_granted else 6, is_granted, 0, NOW_MS)
        assert witness.state == STORED


@pytest.mark.parametrize(("kind", "answer"), [(PreVote, PreVoteResp), (Vote, VoteResp)])
def test_promise_refuses_every_candidate_unless_its_term_has_resigned(kind, answer):
    witness = Witness(STORED, 0)
    witness.receive(1, 1, heartbeat(6), NOW_MS)
    for resigned in (0, 5):
        refusal = witness.receive(2, 1, kind(7, *LOG, resigned), NOW_MS + 400)
        assert refusal == answer(6, False, DOWN_MS - 400, NOW_MS + 400)
    witness.receive(2, 1, kind(7, *LOG, 6), NOW_MS + 400)
    assert witness.receive(2, 1, kind(7, *LOG, 0), NOW_MS + 700).granted


@pytest.mark.parametrize("node", [1, 2, 3])
def test_only_the_holder_of_a_promise_can_resign(node: int):
    witness = Witness(STORED, 0)
    witness.receive(2, 1, heartbeat(6), NOW_MS)
    assert witness.receive(node, 1, Resigned(6), NOW_MS) is None
    assert witness.receive(2, 1, Vote(7, *LOG, 0), NOW_MS).granted == (node == 2)


def test_current_leader_is_acknowledged_and_the_stored_position_only_advances():
    for term, log in product((6, 7), LOGS):
        witness = Witness(STORED, 0)
        answer = witness.receive(2, 1, heartbeat(term, number=8, log=log), NOW_MS)
        assert answer == AppResp(term, True, log[1], 8, DOWN_MS, NOW_MS)
        assert witness.state == VoterState(
            5, CONFIG, 9, term, 1 if term == 6 else 0, *max(log, LOG)
        )


def test_deposed_leader_gets_no_acknowledgement_and_no_promise():
    witness = Witness(STORED, 0)
    answer = witness.receive(2, 1, heartbeat(5, number=8, log=(5, 1)), NOW_MS)
    assert answer == AppResp(6, False, 0, 8, 0, NOW_MS) and witness.state == STORED
    assert witness.receive(1, 1, Vote(7, *LOG, 0), NOW_MS).granted


def test_entries_outside_a_round_bring_no_promise():
    witness = Witness(STORED, 0)
    witness.receive(1, 1, heartbeat(6, number=0), NOW_MS)
    assert witness.receive(2, 1, Vote(7, *LOG, 0), NOW_MS).granted


def test_lowest_id_wins_among_candidates_with_equal_logs():
    witness = Witness(STORED, 0)
    asked = ((2, 0), (1, 100), (1, 299), (2, 300), (1, 300))
    assert [ask_pre_vote(witness, *request) for request in asked] == [300, 200, 1, 300, 0]


@pytest.mark.parametrize(("after_ms", "wait_ms"), [(600, 300), (601, 0)])
def test_better_candidate_that_has_gone_silent_stops_blocking_the_other(after_ms, wait_ms):
    witness = Witness(STORED, 0)
    ask_pre_vote(witness, 2, 0, log=(4, 11))
    ask_pre_vote(witness, 1, 100)
    assert ask_pre_vote(witness, 1, after_ms) == wait_ms


def test_comparison_of_candidates_starts_again_after_a_vote():
    witness = Witness(replace(STORED, term=5), 0)
    ask_pre_vote(witness, 1, 0)
    assert witness.receive(1, 1, Vote(6, *LOG, 0), NOW_MS + 300).granted
    assert ask_pre_vote(witness, 1, 400) == 300


def test_configuration_is_replaced_only_by_a_later_one_of_the_same_lineage():
    for index, lineage in product((8, 9, 10), (999, 1000, 1001)):
        stored = replace(STORED, config=replace(CONFIG, lineage=1000))
        witness = Witness(stored, 0)
        offered = RingConfig.from_bytes(replace(CONFIG, name="new", lineage=lineage).to_bytes())
        witness.configure(offered, index)
        is_used = (index, lineage) == (10, 1000)
        assert witness.state == (replace(stored, config=offered, index=10) if is_used else stored)
