"""libcmap: a map of typed values on this node, which is not replicated.

The bridge sets the keys that programs read. Programs may add others, which exist until the bridge
ends.
"""

from __future__ import annotations

import struct
from typing import Final

from pcsx.corosync.facts import ClusterFacts
from pcsx.corosync.service import SendAnswer, SendEvent, ServiceEffect
from pcsx.corosync.wire import CsError, answer, number, pack_key, read_key
from pcsx.lean import dataclass

U8: Final = 2
U32: Final = 6
U64: Final = 8
STRING: Final = 11
_SIZES: Final = {1: 1, 2: 1, 3: 2, 4: 2, 5: 4, 6: 4, 7: 8, 8: 8, 9: 4, 10: 8}
"""The length of each type's values, in bytes; strings and binary values have any length."""
_INTEGERS: Final = {1: "b", 2: "B", 3: "h", 4: "H", 5: "i", 6: "I", 7: "q", 8: "Q"}
VALUE_MAX: Final = 64 << 10
KEYS_MAX: Final = 10_000
"""Most keys that programs may add."""
KEY_LEAST: Final = 3

_DELETED: Final = 1
_MODIFIED: Final = 2
_ADDED: Final = 4
_PREFIX: Final = 8

_READ_ONLY: Final = (
    "nodelist.", "runtime.services.", "runtime.config.", "runtime.totem.", "runtime.members.",
    "internal_configuration.", "system.", "uidgid.config.",
)  # fmt: skip
_READ_ONLY_KEYS: Final = frozenset(
    ("totem.cluster_name", "totem.transport", "totem.version", "totem.rrp_mode")
)

Value = tuple[int, bytes]
"""A type and the bytes of the value; a string ends with a NUL."""


@dataclass(frozen=True, slots=True)
class _Track:
    connection: int
    kinds: int
    key: str
    mark: int


class CmapService:
    """The map, its iterations and its subscriptions."""

    def __init__(self, me: int) -> None:
        self.values: dict[str, Value] = {}
        self._facts = ClusterFacts(me)
        self._ours: frozenset[str] = frozenset()
        self._joined: dict[int, int] = {}
        """How often each node has joined since the bridge started."""
        self._tracks: dict[int, _Track] = {}
        self._iterations: dict[int, tuple[int, list[str]]] = {}
        self._handle = 0

    def opened(self, connection: int, pid: int) -> list[ServiceEffect]:
        """Accept a new connection."""
        return []

    def closed(self, connection: int) -> list[ServiceEffect]:
        """Remove a connection with its iterations and subscriptions."""
        self._tracks = {h: t for h, t in self._tracks.items() if t.connection != connection}
        self._iterations = {h: i for h, i in self._iterations.items() if i[0] != connection}
        return []

    def request(self, connection: int, message: bytes) -> list[ServiceEffect]:
        """Handle a request of libcmap."""

        def done(id: int, error: int = CsError.OK, body: bytes = b"", size: int = 0) -> SendAnswer:
            return SendAnswer(connection, answer(id, error, body, size=size))

        match number(message, 0, "i"):
            case 0:
                error, effects = self._set(message)
                return [*effects, done(0, error)]
            case 1:
                key = read_key(message, 16)
                if key not in self.values or _is_read_only(key):
                    error = CsError.ACCESS if _is_read_only(key) else CsError.UNKNOWN
                    return [done(1, error)]
                return [*self._put(key, None), done(1)]
            case 2:
                return [SendAnswer(connection, self._get(message))]
            case 3:
                error, effects = self._add(message)
                return [*effects, done(3, error)]
            case 4:
                prefix = read_key(message, 16)
                keys = sorted((key for key in self.values if key.startswith(prefix)), reverse=True)
                self._handle += 1
                self._iterations[self._handle] = connection, keys
                return [done(4, body=struct.pack("<Q", self._handle))]
            case 5:
                return [SendAnswer(connection, self._next(number(message, 16, "Q")))]
            case 6:
                known = self._iterations.pop(number(message, 16, "Q"), None)
                return [done(6, CsError.OK if known else CsError.BAD_HANDLE)]
            case 7:
                kinds, mark = number(message, 280, "i"), number(message, 288, "Q")
                self._handle += 1
                key = read_key(message, 16)
                self._tracks[self._handle] = _Track(connection, kinds, key, mark)
                return [done(7, body=struct.pack("<Q", self._handle))]
            case 8:
                track = self._tracks.pop(number(message, 16, "Q"), None)
                if track is None:
                    return [done(8, CsError.BAD_HANDLE, size=32)]
                return [done(8, body=struct.pack("<Q", track.mark))]
            case 9:
                # The second map has statistics of Corosync's own parts.
                known_map = number(message, 16, "i") == 0
                return [done(10, CsError.OK if known_map else CsError.UNKNOWN)]
            case id:
                return [done(id, CsError.UNSUPPORTED)]

    def _set(self, message: bytes) -> tuple[int, list[ServiceEffect]]:
        key, length, kind = (
            read_key(message, 16),
            number(message, 280, "Q"),
            number(message, 288, "B"),
        )
        value = message[296 : 296 + length]
        if _is_read_only(key):
            return CsError.ACCESS, []
        sized = length == _SIZES[kind] if kind in _SIZES else kind in (STRING, 12)
        if len(key) < KEY_LEAST or not sized or len(value) != length or length > VALUE_MAX:
            return CsError.INVALID, []
        if key not in self.values and len(self.values) >= KEYS_MAX:
            return CsError.FAILED, []
        if kind == STRING and not value.endswith(b"\0"):
            value += b"\0"
        return CsError.OK, self._put(key, (kind, value))

    def _add(self, message: bytes) -> tuple[int, list[ServiceEffect]]:
        key, step = read_key(message, 16), number(message, 280, "i")
        if _is_read_only(key):
            return CsError.ACCESS, []
        if key not in self.values:
            return CsError.UNKNOWN, []
        kind, value = self.values[key]
        if kind not in _INTEGERS:
            return CsError.INVALID, []
        size = len(value)
        total = int.from_bytes(value, "little") + step & (1 << 8 * size) - 1
        return CsError.OK, self._put(key, (kind, total.to_bytes(size, "little")))

    def _get(self, message: bytes) -> bytes:
        room = number(message, 280, "Q")
        found = self.values.get(read_key(message, 16))
        if found is None:
            return answer(2, CsError.UNKNOWN, size=40)
        kind, value = found
        if room and room < len(value):
            return answer(2, CsError.INVALID, size=40)
        body = struct.pack("<QB7x", len(value), kind) + (value if room else b"")
        return answer(2, body=body, size=40 + min(room, VALUE_MAX))

    def _next(self, handle: int) -> bytes:
        found = self._iterations.get(handle)
        if found is None:
            return answer(5, CsError.BAD_HANDLE, size=304)
        keys = found[1]
        while keys:
            key = keys.pop()
            if key in self.values:
                kind, value = self.values[key]
                return answer(5, body=pack_key(key) + struct.pack("<QB7x", len(value), kind))
        return answer(5, CsError.NO_MORE, size=304)

    def _put(self, key: str, value: Value | None) -> list[ServiceEffect]:
        """Store or delete a value, and notify the programs that watch it."""
        old = self.values.pop(key, None)
        if value is not None:
            self.values[key] = value
        if old == value:
            return []
        kind = _DELETED if value is None else _ADDED if old is None else _MODIFIED
        new_kind, new = value or (0, b"")
        old_kind, former = old or (0, b"")
        head = struct.pack("<i4xB7xB7xQQ", kind, new_kind, old_kind, len(new), len(former))
        effects: list[ServiceEffect] = []
        for track in self._tracks.values():
            fits = key.startswith(track.key) if track.kinds & _PREFIX else key == track.key
            if fits and track.kinds & kind:
                body = struct.pack("<Q", track.mark) + pack_key(key) + head + new + former
                effects.append(SendEvent(track.connection, answer(9, body=body)))
        return effects

    # --- keys of the bridge -----------------------------------------------------------------------

    def changed(self, facts: ClusterFacts) -> list[ServiceEffect]:
        """Publish *facts* under Corosync's keys."""
        for id in set(facts.members) - set(self._facts.members):
            self._joined[id] = self._joined.get(id, 0) + 1
        self._facts = facts
        shown = _keys(facts, self._joined)
        effects: list[ServiceEffect] = []
        for key in sorted(self._ours - shown.keys()):
            effects += self._put(key, None)
        for key, value in sorted(shown.items()):
            effects += self._put(key, value)
        self._ours = frozenset(shown)
        return effects


def _is_read_only(key: str) -> bool:
    return key in _READ_ONLY_KEYS or key.startswith(_READ_ONLY)


def _text(text: str) -> Value:
    return STRING, text.encode() + b"\0"


def _u32(value: int) -> Value:
    return U32, struct.pack("<I", value)


def keys_as_text(facts: ClusterFacts) -> dict[str, str]:
    """Return each key with its type, and its value, as `corosync-cmapctl` prints them."""
    shown = {}
    for key, (kind, data) in _keys(facts, dict.fromkeys(facts.members, 1)).items():
        if kind == STRING:
            shown[f"{key} (str)"] = data[:-1].decode()
        else:
            shown[f"{key} (u{8 * len(data)})"] = str(int.from_bytes(data, "little"))
    return shown


def _keys(facts: ClusterFacts, joined: dict[int, int]) -> dict[str, Value]:
    if not facts.nodes:
        return {}
    shown = {
        "totem.cluster_name": _text(facts.cluster),
        "totem.transport": _text("knet"),
        "totem.version": _u32(2),
        "quorum.provider": _text("corosync_votequorum"),
        "runtime.votequorum.this_node_id": _u32(facts.me),
        "runtime.config.totem.token": _u32(facts.silence_ms),
    }
    if "two_node" in facts.flags and not facts.witness:
        shown["quorum.two_node"] = U8, b"\1"
        shown["quorum.wait_for_all"] = U8, bytes(["wait_for_all" in facts.flags])
    for place, node in enumerate(facts.nodes):
        prefix = f"nodelist.node.{place}."
        shown[f"{prefix}nodeid"] = _u32(node.id)
        shown[f"{prefix}name"] = _text(node.name)
        for link, address in enumerate(node.addresses):
            shown[f"{prefix}ring{link}_addr"] = _text(address)
        if node.id == facts.me:
            shown["nodelist.local_node_pos"] = _u32(place)
        if node.id in joined:
            prefix = f"runtime.members.{node.id}."
            places = "".join(f"r({link}) ip({at}) " for link, at in enumerate(node.addresses))
            shown[f"{prefix}ip"] = _text(places)
            shown[f"{prefix}status"] = _text("joined" if node.id in facts.members else "left")
            shown[f"{prefix}join_count"] = _u32(joined[node.id])
            shown[f"{prefix}config_version"] = U64, bytes(8)
    return shown
