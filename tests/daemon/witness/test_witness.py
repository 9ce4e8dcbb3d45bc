"""The witness daemon accepts only authenticated nodes, and answers only after writing to disk."""

from dataclasses import replace
from itertools import count
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pcsx.daemon.effects import CloseStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.witness.line import (
    Enrolled,
    Enrolment,
    EnrolmentRefused,
    WitnessLine,
    WitnessReachability,
)
from pcsx.daemon.witness.witness import UseToken, WriteVoterState
from pcsx.ring.config import PROFILES, RingConfig, next_lineage
from pcsx.ring.messages import PreVote, PreVoteResp, Vote, VoteResp, encode
from pcsx.ring.transport.first_trust import Token
from pcsx.ring.witness import COMPARE_MS, VoterState
from tests.daemon.witness.witness_support import (
    PAIR,
    TOKEN,
    WITNESS_CONFIG,
    WITNESS_KEY,
    Stand,
    config,
)


def enrolled_stand(**known: int) -> Stand:
    return Stand({PAIR.cluster: replace(VoterState(5, PAIR, 1), **known)})


def enroll(stand: Stand, token: Token = TOKEN, name: str = "n1") -> Any:
    enroller = Enrolment(token, stand.own(name), count(2, 2), replace(PAIR, witness=None), 4)
    stand.do(enroller, enroller.begin(stand.now()))
    (end,) = stand.got[id(enroller)]
    return end


# --- enrolling ------------------------------------------------------------------------------------


def test_a_cluster_enrolls_by_a_token_once_and_its_state_is_on_the_disk_first():
    stand = Stand()
    stand.slow = True
    enroller = Enrolment(TOKEN, stand.own("n1"), count(2, 2), replace(PAIR, witness=None), 4)
    stand.do(enroller, enroller.begin(stand.now()))
    assert id(enroller) not in stand.got and stand.writes
    stand.written()
    (enrolled,) = stand.got[id(enroller)]
    assert isinstance(enrolled, Enrolled)
    assert (
        enrolled.witness.key == WITNESS_KEY
        and enrolled.witness.addresses == WITNESS_CONFIG.addresses
    )
    assert isinstance(enroll(stand), EnrolmentRefused), "the token was used"


def test_who_is_no_node_of_the_cluster_does_not_enroll_it():
    outcome = enroll(Stand(), name="stranger")
    assert isinstance(outcome, EnrolmentRefused) and "not in that cluster" in str(outcome.error)


def test_another_daemon_at_the_witnesss_address_is_not_believed():
    outcome = enroll(Stand(key="impostor"))
    assert isinstance(outcome, EnrolmentRefused) and "a different machine responded" in str(
        outcome.error
    )


def test_a_cluster_that_enrolls_again_keeps_what_the_state_must_never_forget():
    stand = enrolled_stand(term=4, voted_for=2, last_term=4, last_index=9)
    outcome = enroll(stand)
    assert isinstance(outcome, Enrolled) and outcome.witness.nonce == 5
    line = stand.line("n1", replace(PAIR, witness=outcome.witness))
    stand.ms = PAIR.timers.down_ms
    stand.ask(line, Vote(5, 4, 8, 0))
    (answer,) = stand.received(line)
    assert not answer.granted


def test_an_enrolment_during_another_write_waits_for_its_own():
    stand = enrolled_stand()
    line = stand.line("n2")
    stand.slow = True
    stand.ask(line, Vote(2, 1, 1, 0))
    enroller = Enrolment(TOKEN, stand.own("n1"), count(2, 2), replace(PAIR, witness=None), 4)
    stand.do(enroller, enroller.begin(stand.now()))
    stand.written()
    assert id(enroller) not in stand.got
    stand.written()
    assert isinstance(stand.got[id(enroller)][0], Enrolled)


# --- the line -------------------------------------------------------------------------------------


def test_a_node_attends_by_its_key_and_is_answered():
    stand = enrolled_stand()
    line = stand.line("n2")
    assert line.is_reachable and WitnessReachability(True) in stand.got[id(line)]
    stand.ask(line, PreVote(1, 1, 1, 0))
    stand.ms = COMPARE_MS
    stand.ask(line, PreVote(1, 1, 1, 0))
    first, second = stand.received(line)
    assert isinstance(first, PreVoteResp) and not first.granted and second.granted


@pytest.mark.parametrize(
    ("known", "name", "fault"),
    [
        (PAIR, "stranger", "that node is not registered"),
        (replace(PAIR, witness=replace(WITNESS_CONFIG, nonce=6)), "n1", "lost its state"),
        (replace(PAIR, cluster="d" * 32), "n1", "that cluster is not registered"),
        (replace(PAIR, lineage=next_lineage(7, bytes(7))), "n1", "history has diverged"),
    ],
)
def test_caller_from_an_unknown_cluster_gets_an_error_and_is_ignored(
    known: RingConfig, name: str, fault: str
):
    stand = enrolled_stand()
    line = stand.line(name, known)
    assert not line.is_reachable and fault in line.fault
    assert line.send(encode(Vote(1, 1, 1, 0))) == []


def test_a_node_that_was_removed_is_heard_no_more():
    stand = enrolled_stand()
    first = stand.line("n1")
    second = stand.line("n2")
    rest = replace(PAIR, nodes=PAIR.nodes[:1])
    stand.poll(first, rest, index=9)
    assert first.is_reachable and not second.is_reachable
    stand.ms = 60_000
    stand.poll(second)
    assert not second.is_reachable and "that node is not registered" in second.fault


def test_a_vote_leaves_only_once_the_disk_has_it_and_others_wait_meanwhile():
    stand = enrolled_stand()
    first = stand.line("n1")
    second = stand.line("n2")
    stand.slow = True
    stand.ask(first, Vote(2, 1, 1, 0))
    stand.ask(second, Vote(2, 1, 1, 0))
    assert stand.received(first) == stand.received(second) == []
    state = VoterState.from_bytes(stand.writes[0].data)
    assert (state.term, state.voted_for) == (2, 1)
    stand.written()
    (mine,) = stand.received(first)
    (theirs,) = stand.received(second)
    assert isinstance(mine, VoteResp) and mine.granted and not theirs.granted


def test_a_state_that_cannot_be_kept_answers_no_more():
    stand = enrolled_stand()
    line = stand.line("n1")
    stand.slow = True
    stand.ask(line, Vote(2, 1, 1, 0))
    stand.written("no space left on device")
    assert stand.received(line) == [] and not line.is_reachable


def test_silent_connection_is_closed_and_opened_again():
    stand = enrolled_stand()
    line = stand.line("n1")
    stand.ms = PAIR.timers.down_ms + 1
    stand.poll(line)
    assert WitnessReachability(False) in stand.got[id(line)]
    stand.ms += 10_000
    stand.poll(line)
    assert line.is_reachable


def test_without_a_witness_in_the_configuration_there_is_no_line():
    stand = enrolled_stand()
    line = stand.line("n1")
    stand.poll(line, replace(PAIR, witness=None))
    assert not line.is_reachable and line.deadline_ms is None


# --- strangers ------------------------------------------------------------------------------------


@settings(deadline=None, max_examples=40)
@given(st.lists(st.binary(max_size=300), max_size=6))
def test_garbage_ends_the_stream_and_changes_nothing(messages: list[bytes]):
    stand = enrolled_stand(term=3)
    stand.hub.step(StreamOpened(1, "192.0.2.200", True), 0)
    effects = [each for data in messages for each in stand.hub.step(StreamData(1, data), 0)]
    assert not any(isinstance(each, WriteVoterState | UseToken) for each in effects)


@settings(deadline=None, max_examples=40)
@given(st.one_of(st.binary(max_size=400), st.dictionaries(st.text(), st.text()).map(repr)))
def test_unreadable_message_from_a_node_does_no_harm(garbage: Any):
    stand = enrolled_stand(term=3)
    line = stand.line("n1")
    payload = garbage if isinstance(garbage, bytes) else b"{" + garbage.encode()
    stand.do(line, line.send(payload))
    other = stand.line("n2")
    assert other.is_reachable
    assert stand.hub._voters[PAIR.cluster].witness.state.term == 3 or payload[:1] == b"\x01"


def test_a_token_does_not_take_the_state_of_other_nodes():
    stand = Stand({PAIR.cluster: VoterState(5, PAIR, 1)})
    enroller = Enrolment(TOKEN, stand.own("x1"), count(2, 2), config("x1", "x2"), 99)
    stand.do(enroller, enroller.begin(stand.now()))
    assert "registered with a different set of nodes" in str(stand.got[id(enroller)][0].error)
    assert stand.line("n2").is_reachable


def test_ping_during_a_write_does_not_break_the_connection():
    stand = enrolled_stand()
    line = stand.line("n1")
    stand.slow = True
    stand.ms = 1000
    stand.ask(line, Vote(2, 1, 1, 0))
    stand.poll(line)
    assert stand.writes and not stand.received(line)
    stand.written()
    assert line.is_reachable and len(stand.received(line)) == 1


@pytest.mark.parametrize("profile", PROFILES)
@pytest.mark.parametrize("opened_ms", [None, 700])
def test_line_to_a_silent_witness_gives_up_at_its_deadline(profile: str, opened_ms: int | None):
    stand = Stand()
    known = replace(PAIR, profile=profile)
    line = WitnessLine(stand.own("n1"), count(2, 2))
    (opening,) = line.poll(known, (1, known), 1, stand.now())
    if opened_ms is not None:
        stand.ms = opened_ms
        line.step(StreamOpened(opening.stream, opening.host, False), stand.now())
    stand.ms = line.deadline_ms
    assert line.poll(known, (1, known), 1, stand.now()) == [CloseStream(opening.stream)]
    assert line.deadline_ms > stand.ms


def test_witness_that_does_not_respond_is_reported_with_its_address():
    stand = Stand()
    enroller = Enrolment(TOKEN, stand.own("n1"), count(2, 2), replace(PAIR, witness=None), 4)
    (opening,) = enroller.begin(stand.now())
    (refused,) = enroller.step(StreamClosed(opening.stream, "ETIMEDOUT"))
    assert f"no response at {opening.host} port {opening.port}" in str(refused.error)
    assert "--address" in refused.error.hint
