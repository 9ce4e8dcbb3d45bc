"""Key recovery for a returning node: answers depend on its identity, and only known nodes count."""

from dataclasses import replace
from itertools import count
from random import Random
from typing import Any

import pytest

from pcsx.daemon.effects import CloseStream, OpenStream, SendStream
from pcsx.daemon.events import StreamData, StreamOpened
from pcsx.daemon.joining.acceptor import ConnectionAcceptor
from pcsx.daemon.joining.answers_to_nodes import answer_as_member
from pcsx.daemon.joining.key_recovery import (
    ISOLATION_DELAY_MS,
    KeyRecovery,
    MembershipEnded,
    NewKeys,
)
from pcsx.daemon.joining.outcomes import PeerRequest
from pcsx.daemon.ports.dialogue import Credentials
from pcsx.ring.config import Address, RingConfig, next_lineage
from pcsx.ring.port import Snapshot
from pcsx.ring.transport.first_trust import public_of, vouched
from tests.daemon.joining.key_recovery_support import KEYS, THREE, identity, me, now

OFFERED = Snapshot(40, 3, THREE, b"state")


def answer_to(
    question: dict[str, Any], key: str, known: RingConfig = THREE, *, quorate: bool = True
) -> Any:
    return answer_as_member(
        question,
        key=public_of(identity(key)),
        config=known,
        keys=KEYS,
        quorate=quorate,
        offered=lambda: OFFERED,
        here=OFFERED,
    )


# --- the end that answers -------------------------------------------------------------------------


def test_a_node_of_the_cluster_is_given_its_keys_with_quorum_or_without():
    for quorate in (True, False):
        given = answer_to({"ask": "recall", "lineage": 7}, "n3", quorate=quorate)
        assert given == {"keys": [key.hex() for key in KEYS], "quorate": quorate}


def test_whom_the_cluster_does_not_know_gets_no_key_and_only_quorum_says_removed():
    gone = replace(THREE, nodes=THREE.nodes[:2])
    assert answer_to({"ask": "recall", "lineage": 7}, "n3", gone)["verdict"] == "REMOVED"
    short_answer = answer_to({"ask": "recall", "lineage": 7}, "n3", gone, quorate=False)
    assert set(short_answer) == {"error", "hint"}
    assert "keys" not in answer_to({"ask": "rejoin", "lineage": 7}, "stranger")


def test_a_node_of_an_older_generation_hears_that_it_was_superseded_and_gets_no_key():
    anew = replace(THREE, lineage=next_lineage(7, bytes(7)))
    assert answer_to({"ask": "recall", "lineage": 7}, "n3", anew)["verdict"] == "SUPERSEDED"
    assert set(answer_to({"ask": "recall", "lineage": 8}, "n3")) == {"error"}
    assert set(answer_to({"ask": "recall", "lineage": anew.lineage}, "n3")) == {"error"}


def test_who_counts_in_the_cluster_keeps_its_log():
    anew = replace(THREE, lineage=next_lineage(7, bytes(7)))
    assert set(answer_to({"ask": "rejoin", "lineage": 7}, "n3", anew)) == {"error", "hint"}
    learner = replace(
        anew, nodes=(*anew.nodes[:2], replace(anew.nodes[2], votes=0, boot=4, over=6))
    )
    given = answer_to({"ask": "rejoin", "lineage": 7}, "n3", learner)
    assert (given["me"], given["boot"], given["state"]) == (3, 6, OFFERED.state.hex())
    assert "error" in answer_to({"ask": "rejoin", "lineage": 7}, "n3", learner, quorate=False)


@pytest.mark.parametrize(
    "question",
    [
        {},
        {"ask": "recall"},
        {"ask": "recall", "lineage": "x"},
        {"ask": 7, "lineage": 7},
        {"ask": "adopt", "lineage": 7},
    ],
)
def test_unreadable_or_forbidden_request_is_reported_and_reveals_nothing(question: dict[str, Any]):
    assert set(answer_to(question, "n3")) == {"error"}


# --- the end that asks ----------------------------------------------------------------------------


class Call:
    """A recall of n3 to whoever answers at every address."""

    def __init__(
        self, answers: str, known: RingConfig = THREE, *, quorate: bool = True, former: str = ""
    ) -> None:
        chance = Random(1)
        self.recall = KeyRecovery(Credentials(me("n3"), chance.randbytes), count(2, 2))
        self.acceptor = ConnectionAcceptor(Credentials(me(answers), chance.randbytes), count(2, 2))
        self.acceptor.is_node = lambda _key: True
        self.known = known
        self.quorate = quorate
        self.answers = answers
        self.former = former
        self.got: list[Any] = []
        self.opened: list[OpenStream] = []

    def poll(self, ms: int, *, is_isolated: bool = True) -> None:
        self._do(self.recall.poll(THREE, 3, is_isolated=is_isolated, now=now(ms)))

    def _do(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case OpenStream(stream, host):
                    self.opened.append(effect)
                    self.acceptor.step(StreamOpened(stream, host, True), now(0))
                    self._do(self.recall.step(StreamOpened(stream, host, False)))
                case SendStream(stream, data):
                    self._answer(self.acceptor.step(StreamData(stream, data), now(0)))
                case NewKeys() | MembershipEnded() | CloseStream():
                    self.got.append(effect)

    def _answer(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case SendStream(stream, data):
                    self._do(self.recall.step(StreamData(stream, data)))
                case PeerRequest(stream, cluster, key, question):
                    assert cluster == THREE.cluster
                    word = answer_as_member(
                        question,
                        key=key,
                        config=self.known,
                        keys=KEYS,
                        quorate=self.quorate,
                        offered=lambda: OFFERED,
                    )
                    assert isinstance(word, dict)
                    if self.former:
                        new = public_of(identity(self.answers))
                        word["formerly"] = vouched(identity(self.former), key, new)
                    self._answer(self.acceptor.send_json(stream, word))


def test_nobody_is_asked_while_somebody_is_heard_or_silence_is_short():
    call = Call("n1")
    call.poll(0, is_isolated=False)
    call.poll(10_000)
    call.poll(10_000 + ISOLATION_DELAY_MS - 1)
    assert not call.opened
    call.poll(10_000 + ISOLATION_DELAY_MS)
    assert len(call.opened) == 1


def test_who_hears_nobody_is_given_the_keys_by_a_node_that_it_knows():
    call = Call("n1")
    call.poll(0)
    call.poll(ISOLATION_DELAY_MS)
    assert NewKeys(KEYS) in call.got


@pytest.mark.parametrize("former", ["", "another stranger", "n3"])
def test_a_stranger_at_a_nodes_address_is_not_believed(former: str):
    call = Call("stranger", former=former)
    call.poll(0)
    call.poll(ISOLATION_DELAY_MS)
    assert [type(each) for each in call.got] == [CloseStream]


def test_a_node_with_a_new_key_vouches_for_it_with_the_one_that_is_known():
    call = Call("n1 renewed", former="n1")
    call.poll(0)
    call.poll(ISOLATION_DELAY_MS)
    assert NewKeys(KEYS) in call.got


def test_one_that_was_removed_hears_it():
    call = Call("n2", replace(THREE, nodes=THREE.nodes[:2]))
    call.poll(0)
    call.poll(ISOLATION_DELAY_MS)
    assert [each.verdict for each in call.got if isinstance(each, MembershipEnded)] == ["REMOVED"]


def test_the_others_are_asked_in_turn_ever_more_slowly():
    call = Call("nobody")
    moments = []
    for ms in range(0, 60_000, 100):
        before = len(call.opened)
        call.poll(ms)
        moments += [ms] * (len(call.opened) - before)
    hosts = [opened.host for opened in call.opened]
    assert hosts[:4] == ["192.0.2.1", "192.0.2.2", "192.0.2.1", "192.0.2.2"]
    assert moments[1] - moments[0] == 1000 and moments[-1] - moments[-2] == 10_000


def test_unanswered_call_times_out():
    chance = Random(1)
    recall = KeyRecovery(Credentials(me("n3"), chance.randbytes), count(2, 2))
    recall.poll(THREE, 3, is_isolated=True, now=now(0))
    (opened,) = recall.poll(THREE, 3, is_isolated=True, now=now(ISOLATION_DELAY_MS))
    assert isinstance(opened, OpenStream)
    assert recall.deadline_ms is not None
    ended = recall.poll(THREE, 3, is_isolated=True, now=now(ISOLATION_DELAY_MS + 5000))
    assert ended[0] == CloseStream(opened.stream)
    assert recall.step(StreamOpened(opened.stream, "192.0.2.1", False)) == []


@pytest.mark.parametrize("peers", [1, 2])
@pytest.mark.parametrize("links", [1, 2, 3, 4])
def test_both_keys_of_a_rotation_are_tried_on_every_link(peers: int, links: int):
    nodes = tuple(
        replace(node, addresses=tuple(Address(f"192.0.{n}.{node.id}", 5450) for n in range(links)))
        for node in THREE.nodes[: peers + 1]
    )
    config = replace(THREE, nodes=nodes)
    recovery = KeyRecovery(Credentials(me("n1"), Random(1).randbytes), count(2, 2))
    recovery.coming = identity("next")

    attempts = set()
    for minute in range(2 * links * peers + 1):
        for effect in recovery.poll(config, 1, is_isolated=True, now=now(minute * 60_000)):
            if isinstance(effect, OpenStream):
                attempts.add((effect.host, recovery._private_key))

    assert len(attempts) == 2 * links * peers
