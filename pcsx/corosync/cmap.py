"""The server side of Corosync's libcmap: a map of typed values, local to this node.

The bridge (the process that stands in for Corosync) publishes the keys that programs read. Programs
may add others, which exist until the bridge exits. Message ids and layouts are those of Corosync's
`ipc_cmap.h`.
"""

import struct
from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.corosync.facts import ClusterFacts
from pcsx.corosync.service import CorosyncService, SendEvent, SendResponse, ServiceEffect
from pcsx.corosync.wire import (
    REQUEST_HEADER_SIZE,
    CsError,
    pack_key,
    pack_response,
    read_key,
    read_number,
)

U8: Final = 2
U32: Final = 6
U64: Final = 8
STRING: Final = 11
BINARY: Final = 12
_VALUE_SIZES: Final = {1: 1, 2: 1, 3: 2, 4: 2, 5: 4, 6: 4, 7: 8, 8: 8, 9: 4, 10: 8}
"""The size in bytes of each numeric `cmap_value_types_t`; strings and binaries have any size."""
_INTEGER_FORMATS: Final = {1: "b", 2: "B", 3: "h", 4: "H", 5: "i", 6: "I", 7: "q", 8: "Q"}
VALUE_MAX: Final = 64 << 10
KEYS_MAX: Final = 10_000
"""The limit on keys that programs can add."""
KEY_LENGTH_MIN: Final = 3

_TRACK_DELETE: Final = 1
_TRACK_MODIFY: Final = 2
_TRACK_ADD: Final = 4
_TRACK_PREFIX: Final = 8
_AFTER_KEY: Final = 280
"""The offset of the fields that follow the key in a request; each is aligned to 8 bytes."""
_SET_VALUE_AT: Final = 296
_TRACK_RESPONSE_SIZE: Final = 32
_GET_RESPONSE_SIZE: Final = 40
_ITER_RESPONSE_SIZE: Final = 304

_READ_ONLY_PREFIXES: Final = (
    "nodelist.",
    "runtime.services.",
    "runtime.config.",
    "runtime.totem.",
    "runtime.members.",
    "internal_configuration.",
    "system.",
    "uidgid.config.",
)
_READ_ONLY_KEYS: Final = frozenset(
    ("totem.cluster_name", "totem.transport", "totem.version", "totem.rrp_mode")
)

type Value = tuple[int, bytes]
"""A type and the bytes of the value; a string ends with a NUL."""


class _Request(IntEnum):
    """Corosync's `req_cmap_types`."""

    SET = 0
    DELETE = 1
    GET = 2
    ADJUST_INT = 3
    ITER_INIT = 4
    ITER_NEXT = 5
    ITER_FINALIZE = 6
    TRACK_ADD = 7
    TRACK_DELETE = 8
    SET_CURRENT_MAP = 9


class _Response(IntEnum):
    """Corosync's `res_cmap_types`."""

    SET = 0
    DELETE = 1
    GET = 2
    ADJUST_INT = 3
    ITER_INIT = 4
    ITER_NEXT = 5
    ITER_FINALIZE = 6
    TRACK_ADD = 7
    TRACK_DELETE = 8
    NOTIFY_CALLBACK = 9
    SET_CURRENT_MAP = 10


@dataclass(frozen=True, slots=True)
class _Tracker:
    connection: int
    track_flags: int
    key: str
    user_data: int


class CmapService(CorosyncService):
    """Handles the requests of libcmap's clients: reads, writes, iterators and change tracking."""

    def __init__(self, me: int) -> None:
        self.values: dict[str, Value] = {}
        self._facts = ClusterFacts(me)
        self._published_keys: frozenset[str] = frozenset()
        self._join_counts: dict[int, int] = {}
        """How often each node has joined since the bridge started."""
        self._trackers: dict[int, _Tracker] = {}
        self._iterations: dict[int, tuple[int, list[str]]] = {}
        self._last_handle = 0

    def closed(self, connection: int) -> list[ServiceEffect]:
        """Remove a connection with its iterations and subscriptions."""
        self._trackers = {
            handle: tracker
            for handle, tracker in self._trackers.items()
            if tracker.connection != connection
        }
        self._iterations = {
            handle: iteration
            for handle, iteration in self._iterations.items()
            if iteration[0] != connection
        }
        return []

    def request(self, connection: int, message: bytes) -> list[ServiceEffect]:
        """Handle a request of libcmap."""

        def reply(
            id: int, error: int = CsError.OK, body: bytes = b"", size: int = 0
        ) -> SendResponse:
            return SendResponse(connection, pack_response(id, error, body, size=size))

        match read_number(message, 0, "i"):
            case _Request.SET:
                error, effects = self._set(message)
                return [*effects, reply(_Response.SET, error)]
            case _Request.DELETE:
                key = read_key(message, REQUEST_HEADER_SIZE)
                if key not in self.values or _is_read_only(key):
                    error = CsError.ACCESS if _is_read_only(key) else CsError.UNKNOWN
                    return [reply(_Response.DELETE, error)]
                return [*self._put(key, None), reply(_Response.DELETE)]
            case _Request.GET:
                return [SendResponse(connection, self._get(message))]
            case _Request.ADJUST_INT:
                error, effects = self._increment(message)
                return [*effects, reply(_Response.ADJUST_INT, error)]
            case _Request.ITER_INIT:
                prefix = read_key(message, REQUEST_HEADER_SIZE)
                keys = sorted((key for key in self.values if key.startswith(prefix)), reverse=True)
                self._last_handle += 1
                self._iterations[self._last_handle] = connection, keys
                return [reply(_Response.ITER_INIT, body=struct.pack("<Q", self._last_handle))]
            case _Request.ITER_NEXT:
                return [
                    SendResponse(
                        connection, self._next_key(read_number(message, REQUEST_HEADER_SIZE, "Q"))
                    )
                ]
            case _Request.ITER_FINALIZE:
                iteration = self._iterations.pop(
                    read_number(message, REQUEST_HEADER_SIZE, "Q"), None
                )
                return [
                    reply(_Response.ITER_FINALIZE, CsError.OK if iteration else CsError.BAD_HANDLE)
                ]
            case _Request.TRACK_ADD:
                track_flags = read_number(message, _AFTER_KEY, "i")
                user_data = read_number(message, _AFTER_KEY + 8, "Q")
                self._last_handle += 1
                key = read_key(message, REQUEST_HEADER_SIZE)
                self._trackers[self._last_handle] = _Tracker(
                    connection, track_flags, key, user_data
                )
                return [reply(_Response.TRACK_ADD, body=struct.pack("<Q", self._last_handle))]
            case _Request.TRACK_DELETE:
                tracker = self._trackers.pop(read_number(message, REQUEST_HEADER_SIZE, "Q"), None)
                if tracker is None:
                    return [
                        reply(_Response.TRACK_DELETE, CsError.BAD_HANDLE, size=_TRACK_RESPONSE_SIZE)
                    ]
                return [reply(_Response.TRACK_DELETE, body=struct.pack("<Q", tracker.user_data))]
            case _Request.SET_CURRENT_MAP:
                # Corosync's other map holds its internal statistics, which pcsx does not have.
                is_default_map = read_number(message, REQUEST_HEADER_SIZE, "i") == 0
                return [
                    reply(
                        _Response.SET_CURRENT_MAP, CsError.OK if is_default_map else CsError.UNKNOWN
                    )
                ]
            case id:
                return [reply(id, CsError.UNSUPPORTED)]

    def _set(self, message: bytes) -> tuple[int, list[ServiceEffect]]:
        key = read_key(message, REQUEST_HEADER_SIZE)
        length = read_number(message, _AFTER_KEY, "Q")
        value_type = read_number(message, _AFTER_KEY + 8, "B")
        value = message[_SET_VALUE_AT : _SET_VALUE_AT + length]

        if _is_read_only(key):
            return CsError.ACCESS, []

        has_valid_size = (
            length == _VALUE_SIZES[value_type]
            if value_type in _VALUE_SIZES
            else value_type in (STRING, BINARY)
        )
        if (
            len(key) < KEY_LENGTH_MIN
            or not has_valid_size
            or len(value) != length
            or length > VALUE_MAX
        ):
            return CsError.INVALID, []
        if key not in self.values and len(self.values) >= KEYS_MAX:
            return CsError.FAILED, []

        if value_type == STRING and not value.endswith(b"\0"):
            value += b"\0"
        return CsError.OK, self._put(key, (value_type, value))

    def _increment(self, message: bytes) -> tuple[int, list[ServiceEffect]]:
        key = read_key(message, REQUEST_HEADER_SIZE)
        step = read_number(message, _AFTER_KEY, "i")
        if _is_read_only(key):
            return CsError.ACCESS, []
        if key not in self.values:
            return CsError.UNKNOWN, []
        value_type, value = self.values[key]
        if value_type not in _INTEGER_FORMATS:
            return CsError.INVALID, []
        size = len(value)
        total = int.from_bytes(value, "little") + step & (1 << 8 * size) - 1
        return CsError.OK, self._put(key, (value_type, total.to_bytes(size, "little")))

    def _get(self, message: bytes) -> bytes:
        buffer_size = read_number(message, _AFTER_KEY, "Q")
        entry = self.values.get(read_key(message, REQUEST_HEADER_SIZE))
        if entry is None:
            return pack_response(_Response.GET, CsError.UNKNOWN, size=_GET_RESPONSE_SIZE)
        value_type, value = entry
        if buffer_size and buffer_size < len(value):
            return pack_response(_Response.GET, CsError.INVALID, size=_GET_RESPONSE_SIZE)
        body = struct.pack("<QB7x", len(value), value_type) + (value if buffer_size else b"")
        return pack_response(
            _Response.GET, body=body, size=_GET_RESPONSE_SIZE + min(buffer_size, VALUE_MAX)
        )

    def _next_key(self, handle: int) -> bytes:
        iteration = self._iterations.get(handle)
        if iteration is None:
            return pack_response(_Response.ITER_NEXT, CsError.BAD_HANDLE, size=_ITER_RESPONSE_SIZE)
        keys = iteration[1]
        while keys:
            key = keys.pop()
            if key in self.values:
                value_type, value = self.values[key]
                return pack_response(
                    5, body=pack_key(key) + struct.pack("<QB7x", len(value), value_type)
                )
        return pack_response(_Response.ITER_NEXT, CsError.NO_MORE, size=_ITER_RESPONSE_SIZE)

    def _put(self, key: str, value: Value | None) -> list[ServiceEffect]:
        """Store or delete a value, and notify the programs that watch it."""
        old = self.values.pop(key, None)
        if value is not None:
            self.values[key] = value
        if old == value:
            return []

        if value is None:
            change = _TRACK_DELETE
        elif old is None:
            change = _TRACK_ADD
        else:
            change = _TRACK_MODIFY

        new_type, new_data = value or (0, b"")
        old_type, old_data = old or (0, b"")
        header = struct.pack(
            "<i4xB7xB7xQQ", change, new_type, old_type, len(new_data), len(old_data)
        )

        effects: list[ServiceEffect] = []
        for tracker in self._trackers.values():
            matches = (
                key.startswith(tracker.key)
                if tracker.track_flags & _TRACK_PREFIX
                else key == tracker.key
            )
            if matches and tracker.track_flags & change:
                body = (
                    struct.pack("<Q", tracker.user_data)
                    + pack_key(key)
                    + header
                    + new_data
                    + old_data
                )
                effects.append(
                    SendEvent(
                        tracker.connection, pack_response(_Response.NOTIFY_CALLBACK, body=body)
                    )
                )
        return effects

    # --- keys that the bridge publishes ---

    def changed(self, facts: ClusterFacts) -> list[ServiceEffect]:
        """Publish *facts* under Corosync's keys."""
        for id in set(facts.members) - set(self._facts.members):
            self._join_counts[id] = self._join_counts.get(id, 0) + 1
        self._facts = facts
        values = _build_keys(facts, self._join_counts)
        effects: list[ServiceEffect] = []
        for key in sorted(self._published_keys - values.keys()):
            effects += self._put(key, None)
        for key, value in sorted(values.items()):
            effects += self._put(key, value)
        self._published_keys = frozenset(values)
        return effects


def _is_read_only(key: str) -> bool:
    return key in _READ_ONLY_KEYS or key.startswith(_READ_ONLY_PREFIXES)


def _string(text: str) -> Value:
    return STRING, text.encode() + b"\0"


def _u32(value: int) -> Value:
    return U32, struct.pack("<I", value)


def keys_as_text(facts: ClusterFacts) -> dict[str, str]:
    """Return each key with its type, and its value, as `corosync-cmapctl` prints them."""
    lines = {}
    for key, (value_type, data) in _build_keys(facts, dict.fromkeys(facts.members, 1)).items():
        if value_type == STRING:
            lines[f"{key} (str)"] = data[:-1].decode()
        else:
            lines[f"{key} (u{8 * len(data)})"] = str(int.from_bytes(data, "little"))
    return lines


def _build_keys(facts: ClusterFacts, join_counts: dict[int, int]) -> dict[str, Value]:
    if not facts.nodes:
        return {}

    values = {
        "totem.cluster_name": _string(facts.cluster),
        "totem.transport": _string("knet"),
        "totem.version": _u32(2),
        "quorum.provider": _string("corosync_votequorum"),
        "runtime.votequorum.this_node_id": _u32(facts.me),
        "runtime.config.totem.token": _u32(facts.silence_ms),
    }
    if "two_node" in facts.flags and not facts.witness:
        values["quorum.two_node"] = U8, b"\1"
        values["quorum.wait_for_all"] = U8, bytes(["wait_for_all" in facts.flags])

    for position, node in enumerate(facts.nodes):
        prefix = f"nodelist.node.{position}."
        values[f"{prefix}nodeid"] = _u32(node.id)
        values[f"{prefix}name"] = _string(node.name)
        for link, address in enumerate(node.addresses):
            values[f"{prefix}ring{link}_addr"] = _string(address)
        if node.id == facts.me:
            values["nodelist.local_node_pos"] = _u32(position)

        if node.id in join_counts:
            prefix = f"runtime.members.{node.id}."
            links = "".join(
                f"r({link}) ip({address}) " for link, address in enumerate(node.addresses)
            )
            values[f"{prefix}ip"] = _string(links)
            values[f"{prefix}status"] = _string("joined" if node.id in facts.members else "left")
            values[f"{prefix}join_count"] = _u32(join_counts[node.id])
            values[f"{prefix}config_version"] = U64, bytes(8)
    return values
