"""The Raft log in memory: the entries after the snapshot, and the voters at each index."""

import struct
from collections.abc import Iterable
from typing import Final

from pcsx.ring.config import RingConfig
from pcsx.ring.port import EntryKind, LogEntry
from pcsx.ring.quorum import Voters

_LENGTH: Final = struct.Struct(">I")


def encode_joint_payload(old: RingConfig, new: RingConfig) -> bytes:
    """Return the payload of a JOINT entry: both configurations."""
    first = old.to_bytes()
    return _LENGTH.pack(len(first)) + first + new.to_bytes()


def decode_joint_payload(payload: bytes) -> Voters:
    """Return the voters in a payload of `encode_joint_payload`.

    Raise ValueError, KeyError or TypeError if it is invalid.
    """
    if len(payload) < _LENGTH.size:
        raise ValueError("the joint configuration is truncated")

    (length,) = _LENGTH.unpack_from(payload)
    body = payload[_LENGTH.size :]
    old = RingConfig.from_bytes(body[:length])
    new = RingConfig.from_bytes(body[length:])
    return Voters(old, new)


def voters_of(entry: LogEntry) -> Voters | None:
    """Return the voters that *entry* establishes, or None if it does not change them."""
    match entry.kind:
        case EntryKind.CONFIG:
            return Voters(RingConfig.from_bytes(entry.payload))
        case EntryKind.JOINT:
            return decode_joint_payload(entry.payload)
        case _:
            return None


class Entries:
    """Consecutive entries after (*base_index*, *base_term*)."""

    def __init__(self, base_index: int, base_term: int, config: RingConfig) -> None:
        self.base_index = base_index
        self.base_term = base_term
        self._entries: list[LogEntry] = []
        self._voters: list[tuple[int, Voters]] = [(base_index, Voters(config))]

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.base_index + len(self._entries)

    @property
    def last_term(self) -> int:
        """The term of the last entry."""
        return self._entries[-1].term if self._entries else self.base_term

    @property
    def voters(self) -> Voters:
        """The voters according to the newest configuration entry, committed or not."""
        return self._voters[-1][1]

    @property
    def voters_index(self) -> int:
        """The index of the entry that `voters` comes from."""
        return self._voters[-1][0]

    def voters_at(self, index: int) -> Voters:
        """Return the voters at *index*."""
        return next(
            voters for start_index, voters in reversed(self._voters) if start_index <= index
        )

    def voters_after(self, index: int) -> list[Voters]:
        """Return the voters of each configuration entry after *index*, in order."""
        return [voters for start_index, voters in self._voters if start_index > index]

    def term_at(self, index: int) -> int | None:
        """Return the term of the entry at *index*, or None if the log does not have it."""
        if index == self.base_index:
            return self.base_term
        position = index - self.base_index - 1
        return self._entries[position].term if 0 <= position < len(self._entries) else None

    def at(self, index: int) -> LogEntry:
        """Return the entry at *index*, which must be in the log."""
        assert index > self.base_index
        return self._entries[index - self.base_index - 1]

    def since(self, first: int, *, count_max: int, bytes_max: int) -> tuple[LogEntry, ...]:
        """Return entries from *first* on: up to *count_max* entries and *bytes_max* bytes.

        At least one entry is returned, even if it is larger.
        """
        position = first - self.base_index - 1
        assert position >= 0
        entries = self._entries[position : position + count_max]
        size = 0
        for count, entry in enumerate(entries):
            size += len(entry.payload)
            if size > bytes_max and count:
                return tuple(entries[:count])
        return tuple(entries)

    def append(self, entries: Iterable[LogEntry]) -> None:
        """Append *entries*, which must directly follow the last entry."""
        for entry in entries:
            assert entry.index == self.last_index + 1, "a gap in the log"
            self._entries.append(entry)
            if (voters := voters_of(entry)) is not None:
                self._voters.append((entry.index, voters))

    def truncate(self, index: int) -> None:
        """Drop the entries from *index* on."""
        assert index > self.base_index
        del self._entries[index - self.base_index - 1 :]
        while self._voters[-1][0] >= index:
            self._voters.pop()

    def first_of_term(self, index: int) -> int:
        """Return the first index in the log that has the same term as the entry at *index*."""
        term = self.term_at(index)
        while index - 1 > self.base_index and self.term_at(index - 1) == term:
            index -= 1
        return index

    def compact(self, index: int) -> None:
        """Drop the entries up to *index* from the front."""
        if index <= self.base_index:
            return
        term = self.term_at(index)
        assert term is not None
        voters = self.voters_at(index)
        del self._entries[: index - self.base_index]
        self.base_index = index
        self.base_term = term
        self._voters = [(index, voters), *(item for item in self._voters if item[0] > index)]

    def reset(self, index: int, term: int, config: RingConfig) -> None:
        """Drop all entries, and continue after *index*."""
        self.base_index = index
        self.base_term = term
        self._entries = []
        self._voters = [(index, Voters(config))]

    def size_from(self, index: int) -> int:
        """Return the size of the payloads from *index* on."""
        position = max(0, index - self.base_index - 1)
        return sum(len(entry.payload) for entry in self._entries[position:])
