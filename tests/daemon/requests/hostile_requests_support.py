"""Helpers that `test_hostile_requests.py` shares with other tests."""

from annotationlib import type_repr
from random import Random
from typing import Any

TEXTS = (
    "", " ", "x", "n1", "n9", "web", "\0", "a\0b", "\x01", "é" * 200, "../../x", "-1", "1", "u8",
    "9" * 20, "true", "<x/>", "view.shared.x", "view.node.n1.x", "str", "stats.", "a" * 70_000,
    "\u2028", "\ufffe", "😀", "votes.n1", "wait_for_all", "profile", "reboot", "add", "update",
    "grant", "=", "10.0.0.1", "::1", "10.0.0.1 5450", "1:2:3", "start", "ocf:pcsx:dummy", "lsb:x",
    "n1=10.0.0.9", "٣", "00" * 32,
)  # fmt: skip
NUMBERS = (0, 1, -1, 2, 64, 65, 255, 1000, 60_000, 2**31, 2**63 - 1, -(2**63))
ENDS = frozenset(
    ("destroy", "stop", "cluster-force-new", "cluster-rejoin", "node-remove", "fence", "run-agent")
)
"""What rightly ends a daemon, or runs a program that the judge of resources does not know."""


class Spelled:
    """A request as the JSON that a client may send."""

    def __init__(self, plain: dict[str, Any]) -> None:
        self._plain = plain

    def to_json(self) -> dict[str, Any]:
        return dict(self._plain)


def value_of(kind: object, chance: Random) -> Any:
    match type_repr(kind):
        case "str":
            return chance.choice(TEXTS)
        case "int":
            return chance.choice(NUMBERS)
        case "bool":
            return chance.random() < 0.5
        case "tuple[str, ...]":
            return [chance.choice(TEXTS) for _ in range(chance.randrange(4))]
        case "tuple[tuple[str, str], ...]":
            return [[chance.choice(TEXTS) for _ in "kv"] for _ in range(chance.randrange(4))]
        case "tuple[int, int, int]":
            return [chance.choice(NUMBERS) for _ in range(3)]
        case _:
            return [{"name": chance.choice(TEXTS), "addresses": [chance.choice(TEXTS)]}]
