"""Reproduce the iteration order of Pacemaker's hash tables, which breaks ties between nodes.

Of two equal nodes, Pacemaker takes the one that comes first in a GLib hash table keyed by node id.
That order depends only on the ids, so a compatible scheduler must reproduce it. The hash is 31 h +
c over the bytes of the id. The table uses open addressing, and rehashes when it fills up.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.pe.model import Node

_PRIMES: Final = (1, 2, 3, 7, 13, 31, 61, 127, 251, 509, 1021, 2039, 4093, 8191, 16381, 32749)
_SHIFT_MIN: Final = 3


def in_table_order(nodes: Iterable[Node], *, copies: int = 0) -> list[Node]:
    """Return *nodes* in the order of a Pacemaker hash table that was filled in the given order.

    Each colocation that changed the scores has copied the table, in the order of the table before.
    *copies* is the number of such copies.
    """
    ordered = list(nodes)
    for _ in range(1 + copies):
        table = _HashTable()
        for node in ordered:
            table.add(node)
        ordered = [node for node in table.slots if node is not None]
    return ordered


def _hash_of(text: str) -> int:
    value = 0
    for byte in text.encode():
        signed = byte - 256 if byte > 127 else byte
        value = (value * 31 + signed) & 0xFFFFFFFF
    return value if value > 1 else 2  # 0 and 1 mark empty and deleted slots


class _HashTable:
    """A hash table with open addressing, which probes 1, 3, 6, 10… slots further."""

    def __init__(self) -> None:
        self.shift = _SHIFT_MIN
        self.slots: list[Node | None] = [None] * (1 << self.shift)
        self.count = 0

    def add(self, node: Node) -> None:
        """Put *node* in the first free slot of its probe sequence. Grow the table if it is full."""
        slot = self._home_slot(node)
        step = 0
        while self.slots[slot] is not None:
            step += 1
            slot = (slot + step) & (len(self.slots) - 1)
        self.slots[slot] = node
        self.count += 1
        if len(self.slots) <= self.count + self.count // 16:
            self._grow()

    def _home_slot(self, node: Node) -> int:
        return (_hash_of(node.id) * 11 & 0xFFFFFFFF) % _PRIMES[self.shift]

    def _grow(self) -> None:
        """Enlarge the table and move all nodes. A node whose slot is needed is moved next."""
        size = len(self.slots)
        self.shift = max(_SHIFT_MIN, (self.count * 1333 // 1000).bit_length())
        self.slots += [None] * ((1 << self.shift) - size)
        settled: set[int] = set()
        for start in range(size):
            moving = self.slots[start]
            if moving is None or start in settled:
                continue
            self.slots[start] = None
            while moving is not None:
                slot = self._home_slot(moving)
                step = 0
                while slot in settled:
                    step += 1
                    slot = (slot + step) & (len(self.slots) - 1)
                settled.add(slot)
                moving, self.slots[slot] = self.slots[slot], moving
