"""Each event is routed once, to the component that started the operation."""

from datetime import UTC, datetime
from typing import Any

from pcsx.agents.types import Exit
from pcsx.daemon.events import ChildExited, Planned, Stored, StreamClosed, StreamData
from pcsx.daemon.owners import Owners
from pcsx.values import Now

NOW = Now(0, datetime(2030, 1, 1, tzinfo=UTC))


class Part:
    def __init__(self) -> None:
        self.got: list[Any] = []

    def take(self, event: Any, _now: Now) -> list[Any]:
        self.got.append(event)
        return []


def test_two_parts_never_share_a_number_and_each_gets_its_own_events():
    owners = Owners()
    one = Part()
    two = Part()
    ones = owners.numbers(one.take)
    twos = owners.numbers(two.take)
    mine = next(ones)
    yours = next(twos)
    assert mine != yours and mine % 2 == yours % 2 == 0, "odd numbers are of incoming streams"
    for event in (ChildExited(yours, Exit(code=0)), Stored(mine)):
        take = owners.find(event)
        assert take is not None
        take(event, NOW)
    assert (one.got, two.got) == ([Stored(mine)], [ChildExited(yours, Exit(code=0))])


def test_an_answer_comes_once_and_a_stream_goes_on_until_it_is_closed():
    owners = Owners()
    part = Part()
    ticket = owners.number(part.take)
    stream = owners.number(part.take)
    assert owners.find(Stored(ticket)) is not None and owners.find(Stored(ticket)) is None
    assert owners.find(StreamData(stream, b"x")) and owners.find(StreamData(stream, b"y"))
    assert owners.find(StreamClosed(stream)) is not None
    assert owners.find(StreamData(stream, b"z")) is None


def test_an_event_without_a_number_of_this_table_goes_by_its_kind():
    owners = Owners()
    assert owners.number(Part().take) == 2
    assert owners.find(Planned(2, None)) is None
