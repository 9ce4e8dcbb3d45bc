"""Helpers that `test_witness.py` shares with other tests."""

import hashlib
from collections import deque
from datetime import UTC, datetime
from itertools import count
from random import Random
from typing import Any

from pcsx.daemon.effects import CloseStream, OpenStream, SendStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.ports.dialogue import Credentials, LocalEndpoint
from pcsx.daemon.witness.line import (
    WitnessLine,
    WitnessMessage,
)
from pcsx.daemon.witness.witness import UseToken, VoterStateWritten, WitnessServer, WriteVoterState
from pcsx.ring.config import Address, RingConfig, RingNode, WitnessConfig
from pcsx.ring.messages import decode, encode
from pcsx.ring.transport.first_trust import Token, digest_of, public_of
from pcsx.ring.witness import VoterState
from pcsx.values import NodeName, Now


def identity(name: str) -> bytes:
    return hashlib.sha256(name.encode()).digest()


def config(*names: str, witness: WitnessConfig | None = None) -> RingConfig:
    nodes = tuple(
        RingNode(id, NodeName(name), (Address(f"192.0.2.{id}", 5450),), public_of(identity(name)))
        for id, name in enumerate(names, 1)
    )
    return RingConfig("c" * 32, "web", 7, nodes, witness=witness)


WITNESS_KEY = public_of(identity("witness"))
TOKEN = Token("0" * 32, digest_of(WITNESS_KEY), bytes(range(16)), ("192.0.2.9 5451",))
WITNESS_CONFIG = WitnessConfig((Address("192.0.2.9", 5451),), WITNESS_KEY, 5)
PAIR = config("n1", "n2", witness=WITNESS_CONFIG)


class Stand:
    """A witness, and ends that talk with it; its disk answers when it is told to."""

    def __init__(self, states: dict[str, VoterState] | None = None, key: str = "witness") -> None:
        self.tokens = {TOKEN.id: TOKEN.shared}
        self.random = Random(3)
        self.hub = WitnessServer(
            identity(key), self.random.randbytes, states or {}, self.tokens.get, 0
        )
        self.ends: list[tuple[int, Any]] = []
        self.got: dict[int, list[Any]] = {}
        self.writes: deque[WriteVoterState] = deque()
        self.slow = False
        self.ms = 0

    def now(self) -> Now:
        return Now(self.ms, datetime(2030, 1, 1, tzinfo=UTC))

    def own(self, name: str) -> Credentials:
        return Credentials(
            LocalEndpoint(name, "", 5450, identity(name), "0"), self.random.randbytes
        )

    def line(self, name: str, known: RingConfig = PAIR, boot: int = 1) -> WitnessLine:
        line = WitnessLine(self.own(name), count(2, 2))
        self.poll(line, known, boot)
        return line

    def poll(
        self, line: WitnessLine, known: RingConfig = PAIR, boot: int = 1, index: int = 1
    ) -> None:
        self.do(line, line.poll(known, (index, known), boot, self.now()))

    def do(self, end: Any, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case OpenStream(stream, host):
                    # Each end numbers for itself; the two of a test must differ here.
                    self.ends.append((stream, end))
                    self.hubs(self.hub.step(StreamOpened(self.key(end), host, True), self.ms))
                    self.tell(end, StreamOpened(stream, host, False))
                case SendStream(_, data):
                    self.hubs(self.hub.step(StreamData(self.key(end), data), self.ms))
                case CloseStream():
                    self.hubs(self.hub.step(StreamClosed(self.key(end)), self.ms))
                case _:
                    self.got.setdefault(id(end), []).append(effect)

    def key(self, end: Any) -> int:
        return id(end)

    def tell(self, end: Any, event: Any) -> None:
        is_line = isinstance(end, WitnessLine)
        self.do(end, end.step(event, self.now()) if is_line else end.step(event))

    def hubs(self, effects: list[Any]) -> None:
        for effect in effects:
            match effect:
                case SendStream(stream, data):
                    for own, end in list(self.ends):
                        if self.key(end) == stream:
                            self.tell(end, StreamData(own, data))
                case CloseStream(stream):
                    for own, end in list(self.ends):
                        if self.key(end) == stream:
                            self.tell(end, StreamClosed(own))
                case WriteVoterState():
                    self.writes.append(effect)
                    if not self.slow:
                        self.written()
                case UseToken(used):
                    self.tokens.pop(used)

    def written(self, failure: str = "") -> None:
        kept = self.writes.popleft()
        self.hubs(self.hub.step(VoterStateWritten(kept.cluster, failure), self.ms))

    def received(self, line: WitnessLine) -> list[Any]:
        return [
            decode(each.payload)
            for each in self.got.get(id(line), [])
            if type(each) is WitnessMessage
        ]

    def ask(self, line: WitnessLine, message: Any) -> None:
        self.do(line, line.send(encode(message)))
