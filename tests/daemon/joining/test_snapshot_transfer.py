"""A snapshot over TCP goes only from the leader to members, and arrives complete or not at all."""

from itertools import count
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.daemon.effects import CloseStream, OpenStream, SendStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.joining.acceptor import ConnectionAcceptor
from pcsx.daemon.joining.answers_to_nodes import answer_as_member
from pcsx.daemon.joining.outcomes import PeerRequest
from pcsx.daemon.joining.snapshot_transfer import (
    FETCH_MS,
    FetchResult,
    SnapshotFetcher,
    decode_snapshot,
    encode_snapshot,
    snapshot_as_json,
)
from pcsx.daemon.ports.dialogue import Credentials
from pcsx.ring.port import FetchSnapshot, Snapshot
from tests.daemon.joining.key_recovery_support import KEYS, THREE, me, now

OFFERED = Snapshot(40, 3, THREE, bytes(range(256)) * 20_000)
ORDER = FetchSnapshot(1, 40)


class Trip:
    """n3 fetches at n1's address, where *answers*."""

    def __init__(self, *, answers: str = "n1", asks: str = "n3") -> None:
        entropy = Random(1).randbytes
        self.fetcher = SnapshotFetcher(Credentials(me(asks), entropy), count(2, 2))
        self.acceptor = ConnectionAcceptor(Credentials(me(answers), entropy), count(2, 2))
        self.acceptor.is_node = lambda _key: True
        self.got: list[FetchResult] = []
        self.closed = 0
        self.raw = True
        """Whether the leader spells snapshots as they are; one of before knows of JSON alone."""

    def begin(self, order: FetchSnapshot = ORDER) -> None:
        self._do(self.fetcher.begin(order, THREE, now(0)))

    def poll(self, ms: int) -> None:
        self._do(self.fetcher.poll(now(ms)))

    def _do(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case OpenStream(stream, host):
                    assert host == "192.0.2.1"
                    self.acceptor.step(StreamOpened(stream, host, True), now(0))
                    self._do(self.fetcher.step(StreamOpened(stream, host, False)))
                case SendStream(stream, data):
                    self._answer(self.acceptor.step(StreamData(stream, data), now(0)))
                case CloseStream():
                    self.closed += 1
                case FetchResult():
                    self.got.append(effect)

    def _answer(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case SendStream(stream, data):
                    self._do(self.fetcher.step(StreamData(stream, data)))
                case PeerRequest(stream, _, key, question):
                    word = answer_as_member(
                        question,
                        key=key,
                        config=THREE,
                        keys=KEYS,
                        quorate=True,
                        offered=lambda: OFFERED,
                    )
                    if not isinstance(word, Snapshot):
                        self._answer(self.acceptor.send_json(stream, word or {}))
                    elif self.raw and question["raw"]:
                        self._answer(self.acceptor.send(stream, encode_snapshot(word)))
                    else:
                        self._answer(self.acceptor.send_json(stream, snapshot_as_json(word)))


@pytest.mark.parametrize("raw", [True, False])
def test_a_node_fetches_what_its_leader_offers_however_that_spells_it(raw: bool) -> None:
    trip = Trip()
    trip.raw = raw
    trip.begin()
    assert trip.got == [FetchResult(ORDER, OFFERED)]
    assert trip.closed == 1 and trip.fetcher.deadline_ms is None


def test_a_snapshot_that_is_there_no_more_is_not_replaced_by_another() -> None:
    trip = Trip()
    trip.begin(FetchSnapshot(1, 39))
    assert [each.snapshot for each in trip.got] == [None]
    assert "no longer exists" in trip.got[0].failure


def test_another_node_at_the_leaders_address_is_not_believed() -> None:
    for answers in ("n2", "stranger"):
        trip = Trip(answers=answers)
        trip.begin()
        assert [each.snapshot for each in trip.got] == [None]


def test_a_stranger_is_given_nothing() -> None:
    trip = Trip(asks="stranger")
    trip.begin()
    assert [each.snapshot for each in trip.got] == [None]


def test_late_or_interrupted_transfer_is_reported_once() -> None:
    fetcher = SnapshotFetcher(Credentials(me("n3"), bytes), count(2, 2))
    (opening,) = fetcher.begin(ORDER, THREE, now(0))
    assert isinstance(opening, OpenStream) and fetcher.poll(now(FETCH_MS - 1)) == []
    late = fetcher.poll(now(FETCH_MS))
    assert [type(each) for each in late] == [CloseStream, FetchResult]
    assert fetcher.poll(now(2 * FETCH_MS)) == []
    (opening,) = fetcher.begin(ORDER, THREE, now(0))
    assert isinstance(opening, OpenStream)
    effects = fetcher.step(StreamClosed(opening.stream))
    assert [type(each) for each in effects] == [FetchResult]


@given(st.binary(max_size=300), st.integers(0, 400))
def test_encoded_snapshot_decodes_equal_and_a_truncated_one_is_rejected(
    state: bytes, cut: int
) -> None:
    payload = encode_snapshot(Snapshot(40, 3, THREE, state))
    assert decode_snapshot(payload) == Snapshot(40, 3, THREE, state)
    head = len(payload) - len(state)
    if cut < head:
        with pytest.raises((ValueError, KeyError, TypeError)):
            decode_snapshot(payload[:cut])
