"""Helpers that `test_key_recovery.py` shares with other tests."""

import hashlib
from datetime import UTC, datetime

from pcsx.daemon.ports.dialogue import LocalEndpoint
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.ring.transport.first_trust import public_of
from pcsx.values import NodeName, Now

KEYS = (b"n" * 32, b"o" * 32)


def identity(name: str) -> bytes:
    return hashlib.sha256(name.encode()).digest()


def me(name: str) -> LocalEndpoint:
    return LocalEndpoint(name, "", 5450, identity(name), "0.1.0")


def config(*names: str) -> RingConfig:
    nodes = tuple(
        RingNode(id, NodeName(name), (Address(f"192.0.2.{id}", 5450),), public_of(identity(name)))
        for id, name in enumerate(names, 1)
    )
    return RingConfig("c" * 32, "web", 7, nodes)


THREE = config("n1", "n2", "n3")


def now(ms: int) -> Now:
    return Now(ms, datetime(2030, 1, 1, tzinfo=UTC))
