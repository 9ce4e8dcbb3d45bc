"""A component of the member is registered once, and then gets its ticks, messages and updates."""

from datetime import UTC, datetime
from types import SimpleNamespace

from pcsx.daemon.member.message_dispatch import MessageDispatch
from pcsx.daemon.member.parts import Parts
from pcsx.daemon.ports.part import CibApplied, LedgerRestored, MemberPart
from pcsx.daemon.state import messages
from pcsx.ring.port import Note
from pcsx.values import Now, Tick
from tests.sim.cluster import Cluster


def at(ms: int) -> Now:
    return Now(ms, datetime(2030, 1, 1, tzinfo=UTC))


class Reminder(MemberPart):
    """Notes its name once at *due_ms*, and for each message and news that it asks for."""

    def __init__(self, name: str, due_ms: int | None = None) -> None:
        self.name = name
        self.due_ms = due_ms

    @property
    def deadline_ms(self):
        return self.due_ms

    def tick(self, now):
        self.due_ms = None
        return [Note("reminder", self.name)]

    def message_handlers(self):
        kinds = (messages.NodeReleased, messages.KeyOffer)
        return dict.fromkeys(kinds, lambda sender, _message, _now: [(self.name, sender)])

    def news_handlers(self):
        return {CibApplied: lambda _news, _now: [self.name]}


def test_a_part_added_to_a_running_member_wakes_its_node_once():
    cluster = Cluster(1, 1)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    machine = cluster.machines[1]
    due_ms = machine.clock.now(cluster.now_ms).ms + 3000
    reminder = machine.node.member.parts.add(Reminder("the time has come", due_ms))
    cluster.run(2900)
    assert reminder.due_ms == due_ms
    cluster.run(200)
    assert reminder.due_ms is None
    cluster.run(3000)
    assert sum("the time has come" in line for line in cluster.trace) == 1


def test_only_parts_that_are_due_get_a_tick_and_in_their_order():
    parts = Parts()
    parts.add(Reminder("first", 20))
    parts.add(Reminder("late", 30))
    parts.add_machine(SimpleNamespace(deadline_ms=10), lambda event, _now: [event])
    parts.add(MemberPart())
    assert parts.deadline_ms == 10
    assert parts.tick(at(9)) == []
    assert parts.tick(at(20)) == [Note("reminder", "first"), Tick()]


def test_news_reaches_all_parts_that_follow_its_kind():
    parts = Parts()
    parts.add(Reminder("a"))
    parts.add(Reminder("b"))
    assert parts.publish(CibApplied(), at(0)) == ["a", "b"]
    assert parts.publish(LedgerRestored(), at(0)) == []


def test_a_message_counts_only_on_the_way_that_is_meant_for_its_kind():
    parts = Parts()
    parts.add(Reminder("a"))
    dispatch = MessageDispatch(None, parts, None, None)
    ordered = messages.encode(messages.NodeReleased(1))
    direct = messages.encode(messages.KeyOffer(b"k"))
    assert dispatch.deliver(2, ordered, 1, at(0)) == [("a", 2)]
    assert dispatch.received(2, direct, at(0)) == [("a", 2)]
    assert dispatch.deliver(2, direct, 2, at(0)) == []
    assert dispatch.received(2, ordered, at(0)) == []
