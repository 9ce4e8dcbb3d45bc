"""A TCP dialogue: the first address that answers is asked, and only the right machine."""

import re
from itertools import count
from random import Random
from typing import Any

import pytest

from pcsx.daemon.effects import CloseStream, OpenStream, SendStream
from pcsx.daemon.events import KeyRead, StreamClosed, StreamData, StreamOpened
from pcsx.daemon.joining.acceptor import CODE_TRIES, ConnectionAcceptor
from pcsx.daemon.joining.outcomes import HandshakeLimitReached, PeerRequest
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, DialogueEnd, DialogueStep
from pcsx.ring.config import Address
from pcsx.ring.transport.first_trust import RefusalCause, public_of
from tests.daemon.joining.key_recovery_support import THREE, identity, me, now

PLACES = (Address("192.0.2.8", 5450), Address("192.0.2.9", 5450))


class Call:
    """A dialogue of n1 with the node *answers*, which listens at the last address alone."""

    def __init__(self, answers: str = "n2") -> None:
        chance = Random(1)
        self.acceptor = ConnectionAcceptor(Credentials(me(answers), chance.randbytes), count(2, 2))
        self.acceptor.is_node = lambda _key: True
        self.dialogue = Dialogue(
            count(2, 2),
            PLACES,
            Credentials(me("n1"), chance.randbytes).by_node_key(THREE.cluster),
            accepts_key=public_of(identity("n2")).__eq__,
            question={"ask": "anything"},
        )
        self.steps: list[DialogueStep] = []
        self.asked: list[dict[str, Any]] = []
        self.closed: list[int] = []
        self.do(self.dialogue.connect())

    def take(self, event: Any) -> None:
        step = self.dialogue.step(event)
        self.steps.append(step)
        self.do(step.effects)

    def do(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case OpenStream(stream, host) if host != PLACES[-1].host:
                    self.take(StreamClosed(stream, "ECONNREFUSED"))
                case OpenStream(stream, host):
                    self.acceptor.step(StreamOpened(stream, host, True), now(0))
                    self.take(StreamOpened(stream, host, False))
                case SendStream(stream, data):
                    self.answer(self.acceptor.step(StreamData(stream, data), now(0)))
                case CloseStream(stream):
                    self.closed.append(stream)

    def answer(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case SendStream(stream, data):
                    self.take(StreamData(stream, data))
                case PeerRequest(stream, _, _, question):
                    self.asked.append(question)
                    self.answer(self.acceptor.send_json(stream, {"ok": True}))


def test_the_next_address_is_tried_and_the_question_is_asked_once():
    call = Call()
    assert call.asked == [{"ask": "anything"}]
    assert [step.message for step in call.steps if step.message] == [{"ok": True}]
    assert sum(step.proven for step in call.steps) == 1 and call.dialogue.is_open


def test_refusal_without_a_code_has_no_cause():
    text = "n2 is waiting for someone to run pcsx cluster accept"
    channel = Credentials(me("n1"), Random(1).randbytes).by_bootstrap(bytes(32))()
    channel.start()
    channel.take(b"pcsx-refused-2:" + text.encode())
    assert (channel.failure, channel.refusal) == (text, None)


@pytest.mark.parametrize("cause", RefusalCause)
def test_refusal_is_understood_by_its_code_in_any_wording(cause: RefusalCause):
    open_channel = Credentials(me("n1"), Random(1).randbytes).by_bootstrap(bytes(32))
    refusal = open_channel().refuse_for(cause, node="n2", cluster="prod", suite="fips")

    channel = open_channel()
    channel.start()
    channel.take(re.sub(rb"(its?|is) ", b"reworded ", refusal))
    assert (channel.refusal, channel.peer_cluster) == (cause, "prod")
    assert "reworded" in channel.failure and "cause" not in channel.failure


def test_another_machine_is_asked_nothing_and_left():
    call = Call("n3")
    ended = next(step for step in call.steps if step.end)
    assert ended.end is DialogueEnd.STRANGER and "192.0.2.9" in ended.reason
    assert not call.asked and call.closed and not call.dialogue.is_open


def test_a_connection_that_breaks_after_the_proof_is_lost_and_not_repeated():
    call = Call()
    call.take(StreamClosed(call.dialogue.stream, "ECONNRESET"))
    assert (call.steps[-1].end, call.steps[-1].reason) == (DialogueEnd.LOST, "ECONNRESET")
    assert call.dialogue.ask({"ask": "more"}) == []


@pytest.mark.parametrize("event", [StreamData(99, b"{}"), StreamClosed(99)])
def test_events_of_an_earlier_connection_change_nothing(event: Any):
    call = Call()
    call.take(event)
    assert call.steps[-1] == DialogueStep() and call.dialogue.is_open


def test_a_acceptor_answers_three_handshakes_by_code_whether_they_are_finished_or_not():
    own = Credentials(me("n2"), Random(1).randbytes)
    acceptor = ConnectionAcceptor(own, count(2, 2))
    acceptor.code_tries = CODE_TRIES
    refused = []
    for stream in range(1, 2 * CODE_TRIES + 2, 2):
        channel = own.by_bootstrap(None)()
        acceptor.step(StreamOpened(stream, "192.0.2.7", True), now(0))
        (read,) = acceptor.step(StreamData(stream, channel.start()), now(0))
        answer, *rest = acceptor.step(KeyRead(read.ticket, None, ""), now(0))
        channel.take(answer.data)
        refused.append(bool(channel.failure))
        acceptor.step(StreamClosed(stream), now(0))
    assert refused == [False, False, False, True] and rest[-1] == HandshakeLimitReached("192.0.2.7")


def test_a_member_does_not_read_the_bootstrap_key():
    own = Credentials(me("n2"), Random(1).randbytes)
    acceptor = ConnectionAcceptor(own, count(2, 2), "web")
    channel = own.by_bootstrap(bytes(32))()
    acceptor.step(StreamOpened(1, "192.0.2.7", True), now(0))
    answer, closing = acceptor.step(StreamData(1, channel.start()), now(0))
    channel.take(answer.data)
    assert (channel.failure, closing) == ("n2 is in a cluster already: web", CloseStream(1))
