"""Clients get quorum and store notifications complete, in order, once, and within size limits."""

from datetime import UTC, datetime
from random import Random
from typing import Any

import pytest

from pcsx.daemon import events
from pcsx.daemon.services.interface import UNORDERED_MAX
from pcsx.daemon.services.services import CODEC, Services
from pcsx.daemon.state import messages
from pcsx.daemon.state.compression import packed
from pcsx.errors import Failed
from pcsx.protocol import (
    GroupJoin,
    GroupList,
    GroupSend,
    LockAcquire,
    LockList,
    QuorumUpdate,
    QuorumWatch,
    Request,
    StoreGet,
    StoreSet,
)
from pcsx.ring.port import ViewId
from pcsx.ring.ring import PAYLOAD_MAX
from pcsx.ring.services import groups, locks, store
from pcsx.ring.services.service_messages import ServiceState
from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.heart_port import Datagram
from pcsx.ring.transport.packets import BEAT, MAGIC
from pcsx.values import Now
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Call, Cluster

KEYS = {
    "quorate",
    "view",
    "members",
    "votes",
    "expected_votes",
    "needed_votes",
    "flags",
    "reason",
    "revision",
}


def start_cluster(options: tuple[tuple[str, str], ...] = ()) -> Cluster:
    cluster = Cluster(7, 3, resources=RESOURCES, options=options)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def watched(cluster: Cluster, id: int, revision: str = "") -> Call:
    call = cluster.ask(id, QuorumWatch(revision))
    cluster.until(lambda: bool(call.replies) or bool(revision), 1000, 5)
    return call


def lines(call: Call) -> list[dict[str, Any]]:
    return [reply["progress"] for reply in call.replies]


def test_quorum_is_reported_whole_and_each_change_of_it() -> None:
    cluster = start_cluster()
    call = watched(cluster, 1)
    (first,) = lines(call)
    assert set(first) == KEYS | {"resync"} and first["resync"] is False
    assert first["quorate"] is True and sorted(first["members"]) == ["n1", "n2", "n3"]
    assert (first["votes"], first["expected_votes"], first["needed_votes"]) == (3, 3, 2)
    assert first["flags"] == [] and first["reason"] == "all votes present"

    cluster.ask(2, QuorumUpdate((("wait_for_all", "1"), ("votes.n3", "2"))))
    cluster.run(2000)
    last = lines(call)[-1]
    assert set(last) == KEYS
    assert last["flags"] == ["wait_for_all"] and last["expected_votes"] == 4
    assert any("changing" in line["flags"] for line in lines(call)), "the joint change is seen"

    cluster.faults.fence_ms = (20_000, 20_000)  # else it is off before it sees that it is alone
    cluster.partition((1,), (2, 3))
    cluster.run(8000)
    alone = lines(call)[-1]
    assert alone["quorate"] is False and alone["members"] == ["n1"] and alone["votes"] == 1
    assert alone["view"] != first["view"] and "missing: n2 n3" in alone["reason"]
    numbers = [int(line["revision"].rpartition(":")[2]) for line in lines(call)]
    assert numbers == list(range(numbers[0], numbers[0] + len(numbers))), "once, without gap"


def test_a_pair_says_that_it_is_one() -> None:
    cluster = Cluster(5, 2, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    assert lines(watched(cluster, 1))[0]["flags"] == ["two_node"]


def test_who_names_the_last_revision_gets_the_rest_and_of_another_life_a_resync() -> None:
    cluster = start_cluster()
    call = watched(cluster, 2)
    seen = lines(call)[0]["revision"]
    cluster.partition((1,), (2, 3))
    cluster.run(8000)
    after = lines(call)[1:]
    assert after
    again = watched(cluster, 2, seen)
    cluster.run(100)
    assert lines(again) == after
    other = watched(cluster, 2, "9.abc:3")
    cluster.run(100)
    assert [line["resync"] for line in lines(other)] == [True]
    assert {k: v for k, v in lines(other)[0].items() if k != "resync"} == after[-1]


def test_heart_counters_are_in_the_store_under_the_documented_names() -> None:
    cluster = start_cluster()
    heart = cluster.machines[2].heart
    assert heart is not None
    source = cluster.config.node(1).addresses[0]
    for data in (b"short", bytes([MAGIC, BEAT]) + bytes(60), bytes([MAGIC, BEAT]) + bytes(60)):
        heart.step(Datagram(0, source, data), cluster.machines[2].clock.now(cluster.now_ms))
    cluster.pause(2, 400)
    cluster.run(1000)
    call = cluster.ask(2, StoreGet("stats."))
    cluster.run(50)
    entries = {key: (kind, value) for key, kind, value in call.replies[-1]["ok"]["entries"]}
    assert entries["stats.ring.drop.malformed"] == ("i64", "1")
    assert entries["stats.ring.drop.session"] == ("i64", "2")
    not_taken = cluster.machines[2].node.member.ring.dropped
    assert entries["stats.ring.not_taken"] == ("i64", str(not_taken))
    assert {"stats.schedmiss.0.timestamp", "stats.schedmiss.0.delay"} <= set(entries)


# --- bounds -----------------------------------------------------------------------------------


class Alone:
    """The services of a node that is alone: what is said is delivered when asked for."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []
        self.replies: list[Any] = []
        self.place = 0
        self.services = Services(1, Boot(1, 1), lambda id: f"n{id}", self._send)
        self.services.view_begins(ViewId(1, 1), (1,), (1,))
        self.services.quorum_changed({"quorate": True, "view": [1, 1], "members": ["n1"]})
        self.deliver()

    def _send(self, message: bytes, safe: bool) -> list[Any]:
        self.sent.append(message)
        return []

    def deliver(self) -> None:
        sent = self.sent
        self.sent = []
        for message in sent:
            self.place += 1
            self.services.receive(1, message, self.place)

    def ask(self, request: Request, client: int = 1) -> None:
        self.services.handle_request(client, 100 + client, request, self.answer)

    def keys(self, prefix: str) -> list[str]:
        return [entry.key for entry in self.services.store.read(prefix)]

    def answer(self, reply: Any, last: bool) -> list[Any]:
        self.replies.append(reply)
        return []

    def write(self, key: str, value: str) -> None:
        self.ask(StoreSet(key, value))


def noise(chance: Random, count: int) -> str:
    """Return text of which each letter takes four bytes, and that no packing makes small."""
    return "".join(chr(chance.randrange(0x10000, 0x10FFFF)) for _ in range(count))


def test_bytes_are_counted_and_a_client_over_the_limit_gets_an_error() -> None:
    alone = Alone()
    alone.write("view.shared.a", "é" * 65_000)
    alone.deliver()
    alone.write("view.shared.b", "é" * 65_000)
    alone.deliver()
    with pytest.raises(Failed, match="has been used up"):
        alone.write("view.shared.c", "é" * 10_000)
    assert alone.keys("view.shared.") == ["view.shared.a", "view.shared.b"]


def test_of_many_writes_at_once_those_beyond_the_room_are_refused_on_all_nodes() -> None:
    alone = Alone()
    for number in range(8):
        alone.write(f"view.shared.{number}", "x" * 60_000)
    alone.deliver()
    assert len(alone.keys("view.shared.")) == 4
    done = [reply for reply in alone.replies if not isinstance(reply, Failed)]
    assert len(done) == 4 and len(alone.replies) == 8


def test_all_that_clients_may_have_fits_the_first_message_of_a_view() -> None:
    chance = Random(1)
    alone = Alone()
    for owner in ("view.shared.", "view.node.n1."):
        for number in range(4):
            alone.write(f"{owner}{number}", noise(chance, 16_300))
        alone.deliver()
    for number in range(groups.JOINED_MAX):
        alone.ask(GroupJoin(f"{number:04}{noise(chance, 31)}"))
    for number in range(locks.LOCKS_MAX):
        alone.ask(LockAcquire(f"{number:04}{noise(chance, 31)}"), 2)
    alone.deliver()
    with pytest.raises(Failed, match="group memberships"):
        alone.ask(GroupJoin("more"))
    with pytest.raises(Failed, match="held or requested"):
        alone.ask(LockAcquire("more"))
    alone.services.view_begins(ViewId(2, 1), (1,), (1,))
    (sent,) = alone.sent
    standing = CODEC.decode(sent)
    assert isinstance(standing, ServiceState)
    assert len(standing.groups) == groups.JOINED_MAX and len(standing.locks) == locks.LOCKS_MAX
    assert len(packed(messages.encode(messages.Served(sent)))) <= PAYLOAD_MAX


def test_a_full_queue_says_try_again_and_takes_more_once_what_waits_has_its_place() -> None:
    alone = Alone()
    for number in range(UNORDERED_MAX):
        alone.write("view.shared.x", str(number))
    with pytest.raises(Failed) as refused:
        alone.write("view.shared.x", "more")
    assert "waiting to be delivered" in str(refused.value) and "Try again" in refused.value.hint
    assert len(alone.sent) == UNORDERED_MAX and alone.replies == []
    alone.deliver()
    assert len(alone.replies) == UNORDERED_MAX
    alone.write("view.shared.x", "more")
    alone.deliver()
    assert [entry.value for entry in alone.services.store.read("view.shared.x")] == ["more"]


def test_a_shared_key_has_a_name() -> None:
    assert store.entry_error("view.shared.", "str", "x")
    assert not store.entry_error("view.shared.x", "str", "x")


@pytest.mark.parametrize("id", (1, 2))
def test_client_actions_during_a_view_change_count_in_the_next_view(id: int) -> None:
    cluster = start_cluster()

    def leave(call: Call) -> None:
        key = next(key for key, known in cluster.calls.items() if known is call)
        machine = cluster.machines[id]
        cluster._schedule_call(
            machine, 0, lambda: cluster._step_node(machine, events.ClientGone(key[0]))
        )

    member = cluster.ask(id, GroupJoin("old"))
    holder = cluster.ask(id, LockAcquire("held"))
    cluster.until(lambda: bool(member.replies and holder.replies), 5000)
    views = cluster.machines[id].node.member.ring.views  # type: ignore[union-attr]
    cluster.partition((3,), (1, 2))
    cluster.until(lambda: views._stopped, 10_000, 1)
    leave(member)
    leave(holder)
    cluster.ask(id, GroupJoin("new"))
    waits = cluster.ask(id, LockAcquire("wanted"))
    cluster.ask(id, StoreSet(f"view.node.n{id}.x", "1", "u8"))
    cluster.run(5000)

    assert lines(waits)[0]["granted"] == "wanted"
    for each in (1, 2):
        asked = [
            cluster.ask(each, request) for request in (GroupList(), LockList(), StoreGet("view"))
        ]
        cluster.run(100)
        groups, locked, stored = (call.replies[-1]["ok"] for call in asked)
        assert list(groups["groups"]) == ["new"]
        assert [lock["name"] for lock in locked["locks"]] == ["wanted"]
        assert stored["entries"] == [[f"view.node.n{id}.x", "u8", "1"]]


def test_a_node_without_members_of_a_group_is_sent_its_messages_later_and_together() -> None:
    cluster = start_cluster()
    streams = {id: cluster.ask(id, GroupJoin("g")) for id in (1, 2)}
    cluster.run(100)
    sent: list[int] = []
    for id in (2, 3):
        member = cluster.machines[id].node.member  # type: ignore[union-attr]
        assert member is not None
        order = member.ring.views.order

        def recorded(*message: Any, id: int = id, hear: Any = order.on_ordered) -> None:
            _, _, items, _ = message
            if items:
                sent.append(id)
            hear(*message)

        order.on_ordered = recorded  # type: ignore[method-assign]
        order.on_agreed = recorded  # type: ignore[method-assign]
    client = next(number for number, call in cluster.calls.items() if call is streams[1])[0]
    for _ in range(5):
        cluster.ask_as(1, client, GroupSend("g", b"hello"))
        cluster.run(2)
    cluster.run(50)
    assert (sent.count(2), sent.count(3)) == (5, 1)
    assert sum("message" in line for line in lines(streams[2])) == 5


NOW = Now(0, datetime(2030, 1, 1, tzinfo=UTC))


def test_a_grant_that_the_last_view_did_not_order_is_not_lost_at_once() -> None:
    alone = Alone()
    alone.ask(LockAcquire("backup"))
    alone.deliver()
    alone.services.locks.arbitrate(NOW, may_grant=True, over=())
    alone.services.view_begins(ViewId(2, 1), (1,), (1,))
    for _ in range(2):
        alone.deliver()
        alone.services.locks.arbitrate(NOW, may_grant=True, over=())
    assert [reply["progress"]["granted"] for reply in alone.replies] == ["backup"]
