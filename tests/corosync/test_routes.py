"""The routes that a bridge remembers change nothing that a program can see."""

import json
import struct
from collections import deque
from random import Random
from types import SimpleNamespace

import pytest

from pcsx.corosync import libqb
from pcsx.corosync.bridge import Bridge
from pcsx.corosync.cpg import CpgService
from pcsx.corosync.wire import pack_aligned, pack_name
from pcsx.group_wire import Arrived, pack_reply
from pcsx.protocol import HEADER

NAMES = {1: "a", 2: "b", 3: "a-longer-name"}
JOIN = 0
LEAVE = 1
SEND = 2
FINALIZE = 8


class Server:
    """Stands in for libqb, and keeps what programs are sent."""

    def __init__(self, _library, _loop, _name, handlers):
        self.handlers = handlers
        self.slow = set()
        self.open = set()
        self.sent = []

    def event(self, connection, message):
        if connection in self.open:
            self.sent.append((connection, message))

    answer = event

    def pause(self, *, on):
        assert not on


class Node:
    """A bridge whose messages go into *order*."""

    def __init__(self, id, order):
        self.unread = []

        def send_all(messages):
            self.members.in_flight += len(messages)
            order.extend((id, message) for message in messages)

        self.members = SimpleNamespace(
            client=SimpleNamespace(arrived=self._arrived),
            decode_update=json.loads,
            in_flight=0,
            send_all=send_all,
            is_subscribed_to_data=True,
            subscribe_data=lambda on: None,
        )
        self.bridge = Bridge()
        self.bridge._open_services(id)
        self.bridge._group_stream = self.members
        self.cpg = self.bridge._servers["cpg"]

    def _arrived(self):
        bodies = self.unread
        self.unread = []
        return bodies

    def turn(self):
        self.bridge._read_group_stream()
        self.bridge._flush_outgoing()
        service = self.bridge._cpg
        assert service.is_used == any(
            connection.group for connection in service._connections.values()
        )

    def act(self, random):
        """Have a program do something. A connection's number is used again, as libqb does."""
        connection = random.randrange(3)
        handlers = self.cpg.handlers
        kind = random.choices((JOIN, LEAVE, SEND, FINALIZE, None), (12, 2, 80, 1, 2))[0]
        service = self.bridge._cpg
        if connection not in self.cpg.open:
            self.cpg.open.add(connection)
            handlers.opened(connection, 100 + connection)
        elif kind is None:
            self.cpg.open.remove(connection)
            handlers.closed(connection)
        else:
            text = random.randbytes(random.choice((0, 1, 30)))
            body = pack_aligned(0, 2, len(text)) + text
            if kind != SEND:
                group = random.choice((b"g", b"g", b"group"))
                body = pack_name(group) + pack_aligned(100 + connection, 0)
            handlers.message(connection, struct.pack("<i4xi4x", kind, 16 + len(body)) + body)
        assert service.is_used == any(
            connection.group for connection in service._connections.values()
        )


def run_scenario(seed):
    """Return what the programs of each node got, while they and a bridge come and go."""
    random = Random(seed)
    order = deque()
    nodes = {id: Node(id, order) for id in NAMES}

    def broadcast(line):
        for node in nodes.values():
            node.unread.append(json.dumps(line).encode())

    def deliver(count):
        for _ in range(min(count, len(order))):
            id, message = order.popleft()
            for node in nodes.values():
                node.unread.append(pack_reply(1, Arrived(NAMES[id], 7, 70, message))[HEADER.size :])

    for step in range(3000):
        if step % 300 == 0:
            names = {name: id for id, name in NAMES.items()}
            broadcast({"view": [1 + step, 1], "nodes": names, "together": [*NAMES]})
        if step % 100 == 0:
            here = [name for id, name in NAMES.items() if id != 3 or step % 500 != 400]
            broadcast({"members": [{"node": name, "key": 7} for name in here]})
        random.choice([*nodes.values()]).act(random)
        deliver(random.randrange(4))
        random.choice([*nodes.values()]).turn()
    return [(node.cpg.sent, node.members.in_flight) for node in nodes.values()]


@pytest.mark.parametrize("seed", range(5))
def test_programs_get_the_same_with_and_without_routes(seed, monkeypatch):
    monkeypatch.setattr(libqb, "load", lambda: None)
    monkeypatch.setattr(libqb, "Server", Server)
    routed = []
    deliver_routed = CpgService.deliver_routed

    def counted(*arguments):
        routed.append(deliver_routed(*arguments))
        return routed[-1]

    monkeypatch.setattr(CpgService, "deliver_routed", counted)
    with_routes = run_scenario(seed)
    assert len([node for node in routed if node is not None]) > 500
    monkeypatch.setattr(CpgService, "learn_route", lambda *_: None)
    assert run_scenario(seed) == with_routes
