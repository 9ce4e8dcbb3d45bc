"""Total order within a view: sequence numbers, retransmission, stability and flow control."""

from random import Random

import pytest

from pcsx.ring.messages import (
    Ack,
    Data,
    Message,
    Nack,
    Ordered,
    decode,
)
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import Deliver, HardState, SendFrame, View, ViewId, ViewMember
from pcsx.ring.transport.frames import Boot, Transmit
from pcsx.ring.view.batches import (
    BATCH_FROM,
    BATCH_MS,
    BUSY_MS,
    UNREAD_BYTES,
    UNREAD_MESSAGES,
    UNREAD_MS,
)
from pcsx.ring.view.coordinator_order import LAG_MAX, CoordinatorOrder
from pcsx.ring.view.member_order import ACK_EVERY, ACK_MS, NACK_MS, NACK_RANGES, MemberOrder
from pcsx.ring.view.total_order import BATCH_MESSAGES, WINDOW_MESSAGES, Readers

VIEW = View(ViewId(3, 1), tuple(ViewMember(n, Boot(1, n)) for n in (1, 2, 3)))


def _all(_payload: bytes) -> None:
    return None


class Party:
    """The members of a view, and a network that loses what it is told to."""

    def __init__(self, loss: float = 0.0, seed: int = 0, readers: Readers = _all) -> None:
        self.outs = {node: Outbox(HardState()) for node in VIEW.nodes}
        self.orders = {
            node: (CoordinatorOrder if node == 1 else MemberOrder)(node, VIEW, out, readers)
            for node, out in self.outs.items()
        }
        self.delivered: dict[int, list[bytes]] = {node: [] for node in VIEW.nodes}
        self.sent: list[tuple[int, int, Message]] = []
        self.now_ms = 0
        self.loss = loss
        self.random = Random(seed)
        self.deaf: set[int] = set()

    def collect(self) -> list[tuple[int, int, Message]]:
        """Return what all want sent now, by sender and receiver, and note what is delivered."""
        found = []
        for node, out in self.outs.items():
            for effect in out.take():
                match effect:
                    case SendFrame(frame=Transmit(targets, payload)):
                        found += [(node, target, decode(payload)) for target in targets]
                    case Deliver(payload=payload):
                        self.delivered[node].append(payload)
        return found

    def pass_on(self) -> None:
        """Carry what is sent until all is quiet."""
        while messages := self.collect():
            self.sent += messages
            for sender, receiver, message in messages:
                if receiver in self.deaf or self.random.random() < self.loss:
                    continue
                self.hear(sender, receiver, message)

    def hear(self, sender: int, receiver: int, message: Message) -> None:
        order = self.orders[receiver]
        match message:
            case Data():
                order.on_data(sender, message.first, message.offers, self.now_ms)
            case Ordered(_, first, stable, items) if any(safe for _, _, safe, _ in items):
                order.on_ordered(first, stable, items, self.now_ms)
            case Ordered(_, first, stable, items):
                order.on_agreed(first, stable, items, self.now_ms)
            case Ack():
                order.on_ack(sender, message, self.now_ms)
            case Nack():
                order.on_nack(sender, message)

    def run(self, duration_ms: int) -> None:
        for _ in range(duration_ms):
            self.now_ms += 1
            for order in self.orders.values():
                if order.deadline_ms is not None and order.deadline_ms <= self.now_ms:
                    order.tick(self.now_ms)
            self.pass_on()

    def multicast(self, node: int, payload: bytes, *, safe: bool = False) -> None:
        self.orders[node].multicast(payload, safe=safe, now_ms=self.now_ms)


def test_a_message_is_delivered_to_all_within_the_same_moment() -> None:
    party = Party()
    party.multicast(2, b"hello")
    party.pass_on()
    assert party.delivered == {1: [b"hello"], 2: [b"hello"], 3: [b"hello"]}


@pytest.mark.parametrize("seed", range(5))
def test_lost_messages_are_repaired_and_all_deliver_the_same_order(seed: int) -> None:
    party = Party(loss=0.3, seed=seed)
    for number in range(150):
        party.multicast(1 + number % 3, b"%d" % number, safe=number % 7 == 0)
        if number % 5 == 0:
            party.run(1)
    party.run(6000)
    assert sorted(party.delivered[1], key=int) == [b"%d" % n for n in range(150)]
    assert party.delivered[1] == party.delivered[2] == party.delivered[3]


def test_a_safe_message_waits_until_all_hold_it() -> None:
    party = Party()
    party.deaf = {3}
    party.multicast(2, b"careful", safe=True)
    party.multicast(2, b"after it")
    party.run(500)
    assert party.delivered == {1: [], 2: [], 3: []}
    party.deaf = set()
    party.run(1000)
    assert party.delivered == {node: [b"careful", b"after it"] for node in (1, 2, 3)}


def test_messages_of_one_sender_keep_their_order() -> None:
    party = Party(loss=0.2, seed=4)
    for number in range(100):
        party.multicast(3, b"%d" % number)
    party.run(5000)
    assert party.delivered[2] == [b"%d" % n for n in range(100)]


def test_sender_keeps_to_its_window() -> None:
    party = Party()
    for number in range(3 * WINDOW_MESSAGES):
        party.multicast(2, b"%d" % number)
    offered = [message for _, _, message in party.collect() if isinstance(message, Data)]
    assert sum(len(message.offers) for message in offered) == WINDOW_MESSAGES


def test_coordinator_pauses_for_a_slow_member_and_names_it() -> None:
    party = Party()
    party.deaf = {3}
    for number in range(LAG_MAX + 300):
        party.multicast(1, b"%d" % number)
        party.run(1)
    assert len(party.delivered[2]) == LAG_MAX
    assert party.orders[1].slow(party.now_ms, 10_000) == ()
    assert party.orders[1].slow(party.now_ms + 10_000, 10_000) == (3,)
    party.deaf = set()
    party.run(3000)
    assert len(party.delivered[3]) == len(party.delivered[1]) == LAG_MAX + 300


def test_an_idle_view_sends_nothing() -> None:
    party = Party()
    party.multicast(1, b"one", safe=True)
    party.multicast(2, b"two")
    party.run(1000)
    quiet = len(party.sent)
    party.run(2000)
    assert len(party.sent) == quiet
    assert all(order.deadline_ms is None for order in party.orders.values())


def test_end_of_a_view_returns_unordered_messages() -> None:
    party = Party()
    party.multicast(2, b"placed")
    party.run(50)
    party.deaf = {1}
    party.multicast(2, b"not placed", safe=True)
    party.pass_on()
    order = party.orders[2]
    assert order.upto == 1
    assert order.finish(1, 1) == []
    assert [offer[-1] for offer in order.unsent()] == [b"not placed"]


def test_partly_held_safe_message_follows_the_transitional_configuration() -> None:
    party = Party()
    party.deaf = {3}
    for payload, safe in ((b"a", False), (b"b", True), (b"c", False)):
        party.multicast(1, payload, safe=safe)
    party.run(20)
    assert party.delivered[2] == [b"a"]
    late = party.orders[2].finish(3, 0)
    party.collect()
    assert party.delivered[2] == [b"a"]
    assert [deliver.payload for deliver in late] == [b"b", b"c"]


def test_many_large_messages_are_sent_in_pieces_that_a_packet_can_hold() -> None:
    party = Party()
    for number in range(6):
        party.multicast(1, b"%d" % number * 200_000)
    party.run(10)
    sizes = [
        sum(len(item[-1]) for item in message.items)
        for _, _, message in party.sent
        if isinstance(message, Ordered)
    ]
    assert max(sizes) <= 400_000
    assert len(party.delivered[3]) == 6


def test_messages_are_batched_while_more_events_are_queued():
    for me, kind in ((1, Ordered), (2, Data)):
        party = Party()
        order = party.orders[me]
        out = party.outs[me]
        out.batching = True
        for number in range(5):
            order.multicast(b"%d" % number, safe=False, now_ms=7)
        assert party.collect() == []
        assert order.deadline_ms is not None and order.deadline_ms <= 7
        out.batching = False
        order.tick(7)
        sent = {message for _, _, message in party.collect()}
        assert [type(message) for message in sent] == [kind]
        (message,) = sent
        carried = message.items if isinstance(message, Ordered) else message.offers
        assert [each[-1] for each in carried] == [b"0", b"1", b"2", b"3", b"4"]


def test_single_messages_are_sent_at_once_and_many_are_batched():
    party = Party()
    order = party.orders[1]
    placed = 0

    def fanned_out(count: int) -> int:
        nonlocal placed
        offers = tuple((False, b"x") for _ in range(count))
        order.on_data(2, placed + 1, offers, 7)
        placed += count
        return sum(
            len(m.items) for _, to, m in party.collect() if to == 3 and isinstance(m, Ordered)
        )

    assert [fanned_out(1) for _ in range(3)] == [1, 1, 1]
    assert fanned_out(BATCH_FROM) == BATCH_FROM
    assert [fanned_out(1), fanned_out(BATCH_FROM)] == [0, 0]
    assert len(party.delivered[1]) == placed
    assert order.deadline_ms == 7 + BATCH_MS
    order.tick(7 + BATCH_MS)
    (message,) = (message for _, to, message in party.collect() if to == 3)
    assert isinstance(message, Ordered) and len(message.items) == 1 + BATCH_FROM


def test_the_coordinator_delivers_its_own_message_at_once():
    party = Party()
    order = party.orders[1]

    def fanned_out() -> list[bytes]:
        carried = (message for _, to, message in party.collect() if to == 3)
        return [item[-1] for m in carried if isinstance(m, Ordered) for item in m.items]

    order.multicast(b"a", safe=False, now_ms=7)
    assert fanned_out() == [b"a"]
    order.multicast(b"b", safe=False, now_ms=7)
    assert fanned_out() == [] and party.delivered[1] == [b"a", b"b"]
    assert order.deadline_ms == 7 + BATCH_MS
    order.tick(7 + BATCH_MS)
    assert fanned_out() == [b"b"]
    order.multicast(b"c", safe=False, now_ms=7 + BATCH_MS)
    order.on_data(2, 1, ((False, b"d"),), 7 + BATCH_MS)
    assert fanned_out() == [b"c", b"d"]
    order.multicast(b"e", safe=True, now_ms=7 + BATCH_MS)
    assert fanned_out() == [b"e"] and b"e" not in party.delivered[1]


def test_many_messages_are_acknowledged_at_once_and_few_later():
    party = Party()
    member = party.orders[2]
    place = 1

    def acknowledged(count: int) -> list[int]:
        nonlocal place
        items = tuple((1, place + n, False, b"x") for n in range(count))
        member.on_ordered(place, 0, items, 7)
        place += count
        return [message.upto for _, _, message in party.collect() if isinstance(message, Ack)]

    assert acknowledged(ACK_EVERY - 1) == []
    assert acknowledged(1) == [ACK_EVERY]
    assert acknowledged(1) == []
    assert member.deadline_ms == 7 + ACK_MS
    member.tick(7 + ACK_MS)
    (ack,) = (message for _, _, message in party.collect())
    assert ack == Ack(VIEW.id, ACK_EVERY + 1, False)


def test_missing_ranges_are_requested_together():
    party = Party()
    member = party.orders[2]
    last = 2 * (NACK_RANGES + 3)

    def hear(place: int, now_ms: int) -> None:
        member.on_ordered(place, 0, ((1, place, False, b"x"),), now_ms)

    def tick(now_ms: int) -> list[tuple[int, int]]:
        member.tick(now_ms)
        nacks = [message for _, _, message in party.collect() if isinstance(message, Nack)]
        return [(nack.first, nack.last) for nack in nacks]

    for place in range(2, last + 1, 2):
        hear(place, 0)
    asked = tick(NACK_MS[0])
    assert asked == [(place, place) for place in range(1, 2 * NACK_RANGES, 2)]
    hear(1, 100)
    assert tick(100 + NACK_MS[0])[0] == (3, 3)


def test_a_batch_never_exceeds_one_message():
    party = Party()
    party.outs[2].batching = True
    for number in range(BATCH_MESSAGES):
        party.orders[2].multicast(b"%d" % number, safe=False, now_ms=7)
    (message,) = (message for _, _, message in party.collect())
    assert isinstance(message, Data) and len(message.offers) == BATCH_MESSAGES


def _some(payload: bytes) -> set[int]:
    """Read a message's readers from its payload: `12:text` is for nodes 1 and 2."""
    return {int(digit) for digit in payload.partition(b":")[0].decode()}


def _items(party: Party, to: int) -> list[bytes]:
    carried = (message for _, target, message in party.collect() if target == to)
    return [item[-1] for m in carried if isinstance(m, Ordered) for item in m.items]


def test_members_where_nobody_reads_get_messages_later_and_together():
    party = Party(readers=_some)
    order = party.orders[1]
    for number in range(5):
        order.multicast(b"1:%d" % number, safe=False, now_ms=7)
    assert party.collect() == [] and len(party.delivered[1]) == 5
    assert order.deadline_ms == 7 + UNREAD_MS
    order.tick(7 + UNREAD_MS)
    (message,) = {message for _, _, message in party.collect()}
    assert isinstance(message, Ordered) and len(message.items) == 5


def test_only_the_sender_and_readers_get_a_message_at_once():
    party = Party(readers=_some)
    order = party.orders[1]
    order.on_data(2, 1, ((False, b"1:a"),), 7)
    sent = party.collect()
    assert [to for _, to, _ in sent] == [2], "it waits for the order of its own message"
    order.on_data(2, 2, ((False, b"3:b"),), 7)
    sent = party.collect()
    assert {to: len(m.items) for _, to, m in sent if isinstance(m, Ordered)} == {2: 1, 3: 2}


def test_a_reader_outside_of_the_view_is_sent_nothing():
    party = Party(readers=lambda _payload: {1, 3, 4})
    party.multicast(1, b"a")
    party.run(1)
    assert [to for _, to, _ in party.sent] == [3]


def test_a_safe_message_goes_to_all_at_once_with_those_before_it():
    party = Party(readers=_some)
    order = party.orders[1]
    order.multicast(b"1:a", safe=False, now_ms=7)
    order.multicast(b"1:b", safe=True, now_ms=7)
    assert _items(party, 3) == [b"1:a", b"1:b"]


@pytest.mark.parametrize(("size", "count"), [(10, UNREAD_MESSAGES), (UNREAD_BYTES // 2, 2)])
def test_members_where_nobody_reads_get_small_batches(size: int, count: int):
    party = Party(readers=_some)
    order = party.orders[1]
    for _ in range(count):
        assert order.deadline_ms != 7
        order.multicast(b"1:" + bytes(size), safe=False, now_ms=7)
    assert order.deadline_ms == 7
    order.tick(7)
    assert len(_items(party, 3)) == count


def _sends(party: Party, node: int, number: int, now_ms: int) -> dict[int, int]:
    """Have the coordinator hear a message for all; return how many each member is sent."""
    party.orders[1].on_data(node, number, ((False, b"123:x"),), now_ms)
    return {to: len(m.items) for _, to, m in party.collect() if isinstance(m, Ordered)}


def test_a_busy_sender_gets_the_messages_of_others_with_its_own():
    party = Party(readers=_some)
    assert _sends(party, 2, 1, 10) == _sends(party, 2, 2, 11) == {2: 1, 3: 1}
    assert _sends(party, 3, 1, 12) == {3: 1}
    assert _sends(party, 2, 3, 13) == {2: 2, 3: 1}


def test_a_safe_message_waits_for_no_busy_sender():
    party = Party(readers=_some)
    _sends(party, 2, 1, 10), _sends(party, 2, 2, 11), _sends(party, 3, 1, 12)
    party.orders[1].multicast(b"1:a", safe=True, now_ms=12)
    assert _items(party, 2) == [b"123:x", b"1:a"]


def test_members_that_answer_each_other_are_seldom_kept_waiting():
    party = Party(readers=_some)
    waits = []
    now_ms = 10
    order = party.orders[1]
    for turn in range(4000):
        sender, reader = (2, 3) if turn % 2 else (3, 2)
        if reader not in _sends(party, sender, 1 + turn // 2, now_ms):
            began_ms = now_ms
            while not _items(party, reader):
                order.tick(now_ms := now_ms + 1)
            waits.append(now_ms - began_ms)
        for node in (2, 3):
            order.on_ack(node, Ack(VIEW.id, turn + 1, False), now_ms)
        party.collect()
        now_ms += 1
    assert 0 < len(waits) < 20 and max(waits) <= BUSY_MS


def test_a_member_that_loses_the_last_unread_messages_is_reminded():
    party = Party(readers=_some)
    party.deaf = {2, 3}
    party.multicast(1, b"1:a")
    party.run(UNREAD_MS + 1)
    party.deaf = set()
    party.run(1000)
    assert party.delivered[2] == party.delivered[3] == [b"1:a"]


def test_unread_messages_never_exceed_one_batch():
    party = Party(readers=_some)
    order = party.orders[1]
    for number in range(BATCH_MESSAGES):
        order.multicast(b"1:%d" % number, safe=False, now_ms=7)
    assert len(_items(party, 3)) == BATCH_MESSAGES


@pytest.mark.parametrize("seed", range(5))
def test_all_deliver_the_same_order_whoever_reads(seed: int) -> None:
    party = Party(loss=0.3, seed=seed, readers=_some)
    for number in range(150):
        readers = b"%d" % (1 + number % 5 % 3)
        party.multicast(1 + number % 3, readers + b":%d" % number, safe=number % 17 == 0)
        if number % 5 == 0:
            party.run(1)
    party.run(6000)
    assert len(party.delivered[1]) == 150
    assert party.delivered[1] == party.delivered[2] == party.delivered[3]
    quiet = len(party.sent)
    party.run(2000)
    assert len(party.sent) == quiet
    assert all(order.deadline_ms is None for order in party.orders.values())


@pytest.mark.parametrize("seed", range(6))
def test_messages_without_a_gap_are_handled_as_all_others(seed: int, monkeypatch) -> None:
    def run_once():
        party = Party(loss=0.05 * (seed % 3), seed=seed, readers=_some)
        chance = Random(seed)
        for number in range(600):
            text = b"%d:%d" % (chance.randint(1, 3), number)
            party.multicast(chance.randint(1, 3), text, safe=chance.random() < 0.03)
            party.run(chance.choice((0, 0, 1, 30)) if number > 300 else 0)
        party.run(3000)
        kept = [(order.have(), order.deadline_ms) for order in party.orders.values()]
        return party.sent, party.delivered, kept

    short = run_once()
    monkeypatch.setattr(MemberOrder, "on_agreed", MemberOrder.on_ordered)
    assert run_once() == short
