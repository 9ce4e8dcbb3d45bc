"""The outbox holds back messages until the disk writes that they depend on have completed."""

import pytest

from pcsx.ring.messages import Direct
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import EntryKind, HardState, LogEntry, Note, Persist, SendFrame

ENTRY = LogEntry(2, 1, EntryKind.APP, b"x")


def test_an_effect_waits_for_its_disk_ticket() -> None:
    out = Outbox(HardState())
    out.remember(term=3)
    out.append([ENTRY])
    out.send_durable((2,), Direct(b"promise"))
    out.emit(Note("log", "now"))
    assert out.take() == [Persist(1, HardState(3), 0, (ENTRY,), None), Note("log", "now")]
    (durable,) = out.persisted(1)
    assert (durable.hard.term, durable.last_index, durable.last_term) == (3, 2, 1)
    assert [type(effect) for effect in out.take()] == [SendFrame]


def test_an_effect_waits_for_earlier_writes_too() -> None:
    out = Outbox(HardState())
    out.remember(term=3)
    out.take()
    out.send_durable((2,), Direct(b"later"))
    assert out.take() == []
    out.persisted(1)
    assert [type(effect) for effect in out.take()] == [SendFrame]


def test_no_effect_waits_without_a_write_under_way() -> None:
    out = Outbox(HardState())
    out.send_durable((2,), Direct(b"now"))
    assert [type(effect) for effect in out.take()] == [SendFrame]


def test_waiting_effects_are_dropped_when_the_disk_fails() -> None:
    out = Outbox(HardState())
    out.remember(term=3)
    out.send_durable((2,), Direct(b"never"))
    out.take()
    out.fail()
    out.remember(term=4)
    out.send_durable((2,), Direct(b"never"))
    assert out.take() == [] and out.in_flight == 0


def test_the_hard_state_never_falls_and_a_vote_is_final_in_its_term() -> None:
    out = Outbox(HardState(term=5, voted_for=2, view_epoch=4))
    for wrong in ({"term": 4}, {"view_epoch": 3}, {"voted_for": 3}):
        with pytest.raises(AssertionError):
            out.remember(**wrong)
    out.remember(term=6, voted_for=0)
    assert out.hard == HardState(6, 0, 4)


def test_an_unchanged_hard_state_is_not_written_again() -> None:
    out = Outbox(HardState(term=5))
    out.remember(term=5)
    assert out.take() == []


def test_a_message_to_nobody_is_not_sent() -> None:
    out = Outbox(HardState())
    out.send((), Direct(b"nobody"))
    assert out.take() == []
