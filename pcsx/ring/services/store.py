"""A key-value store of typed values, replicated on all members of a view.

Only node NAME writes `view.node.NAME.*`, so these keys cannot conflict when partitions merge: each
node simply sends its own again. Any node may write `view.shared.*`. After a merge, the copy of the
partition that had quorum wins, or else that of the node with the lowest id. All members report
their copy in a `ServiceState`, and each makes the same choice once the last report has arrived.
Writes made in the meantime are applied afterwards.

Node names can contain dots. A key that fits several members belongs to the one with the longest
name, so `view.node.a.b.x` is a key of `a.b` and not of `a`.
"""

import re
import struct
from collections.abc import Collection, Iterable
from enum import StrEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.services.service_messages import ServiceState, Written

NODE: Final = "view.node."
SHARED: Final = "view.shared."
KEY_MAX: Final = 255
VALUE_MAX: Final = 64 << 10
SHARED_MAX: Final = 256 << 10
"""Largest size of the keys and values of one owner, in bytes: they all go into a `ServiceState`."""
_KEY: Final = re.compile(r"[A-Za-z0-9_./:-]+")


class StoredType(StrEnum):
    """Type of a value."""

    I8 = "i8"
    U8 = "u8"
    I16 = "i16"
    U16 = "u16"
    I32 = "i32"
    U32 = "u32"
    I64 = "i64"
    U64 = "u64"
    FLOAT = "float"
    DOUBLE = "double"
    STRING = "str"
    BYTES = "bytes"


def entry_error(key: str, kind: str, value: str) -> str:
    """Return why an entry is invalid, or "" if it is valid.

    Numbers are written in decimal, bytes in hexadecimal.
    """
    if len(key) > KEY_MAX or not _KEY.fullmatch(key):
        return f"{key!r:.40} is not a valid key; use up to {KEY_MAX} letters, digits and _./:-"
    if kind not in tuple(StoredType):
        return f"unknown type {kind!r}; use one of {', '.join(StoredType)}"
    if len(value) > VALUE_MAX:
        return f"the value is too long ({len(value)} characters; the limit is {VALUE_MAX})"
    if not key.removeprefix(SHARED):
        return f"{key} is only a prefix; add a name after it"
    if not _is_valid_value(StoredType(kind), value):
        return f"{value!r:.40} is not a valid {kind}"
    return ""


def _is_valid_value(kind: StoredType, value: str) -> bool:
    try:
        match kind:
            case StoredType.STRING:
                return True
            case StoredType.BYTES:
                return bytes.fromhex(value).hex() == value.lower()
            case StoredType.FLOAT:
                struct.pack(">f", float(value))
            case StoredType.DOUBLE:
                float(value)
            case _:
                bits = int(kind[1:])
                signed = kind.startswith("i")
                low = -(1 << bits - 1) if signed else 0
                return low <= int(value) < low + (1 << bits)
    except ValueError, OverflowError:
        return False
    return True


@dataclass(frozen=True, slots=True)
class StoreEntry:
    """*key* now has *value* of the type *kind*. An empty *kind* means that it was deleted."""

    key: str
    kind: str
    value: str


StoreEffect = StoreEntry
type Triple = tuple[str, str, str]


class Store:
    """All entries of the store."""

    def __init__(self) -> None:
        self._entries: dict[str, tuple[str, str]] = {}
        self._member_names: tuple[str, ...] = ()
        self._unreported: set[int] = set()
        """Members of the view that have not reported their `ServiceState`."""
        self._reports: dict[int, ServiceState] = {}
        self._held_back: list[Written] = []

    def get(self, prefix: str = "") -> list[StoreEntry]:
        """Return the entries whose keys begin with *prefix*, sorted."""
        return [
            StoreEntry(key, *self._entries[key])
            for key in sorted(self._entries)
            if key.startswith(prefix)
        ]

    def triples(self, prefix: str) -> tuple[Triple, ...]:
        """Return the entries under *prefix* in the form of `ServiceState`."""
        return tuple((entry.key, entry.kind, entry.value) for entry in self.get(prefix))

    def is_owner(self, name: str, key: str) -> bool:
        """Return whether *key* is one of the keys that only the node *name* writes."""
        return _owner_of(key, (name, *self._member_names)) == name

    def has_room(self, prefix: str, key: str, value: str) -> bool:
        """Return whether setting *key* to *value* keeps *prefix* within `SHARED_MAX`."""
        others = (
            _size(name, stored)
            for name, (_, stored) in self._entries.items()
            if name != key and name.startswith(prefix)
        )
        return _size(key, value) + sum(others) <= SHARED_MAX

    def holds(self, write: Written) -> bool:
        """Return whether *write* was applied, or may still be once all members have reported."""
        if self._unreported and write.key.startswith(SHARED):
            return True
        return self._entries.get(write.key) == ((write.kind, write.value) if write.kind else None)

    def view_changed(self, nodes: Collection[int], names: Iterable[str]) -> list[StoreEffect]:
        """Delete the entries of nodes that have left the view. *names* are the members' names.

        Writes to shared keys are then held back until all members have reported their copy.
        """
        old_names = self._member_names
        self._member_names = tuple(names)

        stale_keys = []
        for entry in self.get(NODE):
            owner = _owner_of(entry.key, self._member_names)
            # When `a.b` leaves, its keys must not pass to `a`.
            if owner is None or owner != _owner_of(entry.key, old_names):
                stale_keys.append(entry.key)

        self._unreported = set(nodes)
        self._reports = {}
        return [self._put(key, "", "") for key in stale_keys]

    def hear(self, sender: int, name: str, message: Written | ServiceState) -> list[StoreEffect]:
        """Handle an ordered message of *sender*, whose node is called *name*."""
        if isinstance(message, ServiceState):
            return self._replace_state(sender, name, message)
        if message.key.startswith(NODE):
            own = f"{NODE}{name}."
            return self._write(message, own) if self.is_owner(name, message.key) else []
        if not message.key.startswith(SHARED):
            return []
        if self._unreported:
            self._held_back.append(message)
            return []
        return self._write(message, SHARED)

    def _replace_state(self, sender: int, name: str, reported: ServiceState) -> list[StoreEffect]:
        own = tuple(triple for triple in reported.own if self.is_owner(name, triple[0]))
        old_entries = [entry for entry in self.get(NODE) if self.is_owner(name, entry.key)]
        effects = self._replace(old_entries, own)

        if sender in self._unreported:
            self._unreported.discard(sender)
            self._reports[sender] = reported
            if not self._unreported:
                effects += self._merge()
        return effects

    def _merge(self) -> list[StoreEffect]:
        """Adopt the shared keys of the winning partition, then apply the held writes."""
        winner = min(self._reports, key=lambda node: (not self._reports[node].quorate, node))
        shared = tuple(
            triple for triple in self._reports[winner].shared if triple[0].startswith(SHARED)
        )
        effects = self._replace(self.get(SHARED), shared)
        self._reports = {}
        held_back = self._held_back
        self._held_back = []
        for write in held_back:
            effects += self._write(write, SHARED)
        return effects

    def _replace(
        self, old_entries: list[StoreEntry], triples: tuple[Triple, ...]
    ) -> list[StoreEffect]:
        wanted = {key: (kind, value) for key, kind, value in triples}
        stale_keys = [entry.key for entry in old_entries if entry.key not in wanted]
        effects = [self._put(key, "", "") for key in stale_keys]
        for key, (kind, value) in sorted(wanted.items()):
            if self._entries.get(key) != (kind, value):
                effects.append(self._put(key, kind, value))
        return effects

    def _write(self, write: Written, prefix: str) -> list[StoreEffect]:
        current = self._entries.get(write.key)
        wanted = (write.kind, write.value) if write.kind else None
        # Concurrent writers may each have seen enough free space. The write that no longer fits is
        # dropped, and every node drops the same one.
        if current == wanted or (wanted and not self.has_room(prefix, write.key, write.value)):
            return []
        return [self._put(write.key, write.kind, write.value)]

    def _put(self, key: str, kind: str, value: str) -> StoreEntry:
        if kind:
            self._entries[key] = (kind, value)
        else:
            self._entries.pop(key, None)
        return StoreEntry(key, kind, value)


def _owner_of(key: str, names: Iterable[str]) -> str | None:
    """Return which of the nodes *names* owns *key*, if any."""
    candidates = (name for name in names if key.startswith(f"{NODE}{name}."))
    return max(candidates, key=len, default=None)


def _size(key: str, value: str) -> int:
    return len(key) + len(value.encode(errors="replace"))
