"""Transfers a large Raft snapshot over TCP, from the leader that offered it to a follower.

Both ends authenticate with their node keys, and the follower accepts only the leader's key. If the
transfer times out, the snapshot is sent in chunks over the regular UDP transport instead.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.ring.config import RingConfig
from pcsx.ring.port import FetchSnapshot, Snapshot
from pcsx.text.json_input import hex_bytes, json_object, natural
from pcsx.values import Now

FETCH_MS: Final = 20_000
"""Longest time for the transfer of one snapshot, in ms."""
_BINARY_MARK: Final = b"\x01"
"""First byte of an answer that is not JSON."""


@dataclass(frozen=True, slots=True)
class FetchResult:
    """The result of the request *order*: the snapshot, or the reason why it failed."""

    order: FetchSnapshot
    snapshot: Snapshot | None = None
    failure: str = ""


class SnapshotFetcher:
    """Fetches one snapshot at a time from the leader."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers
        self._order: FetchSnapshot | None = None
        self._dialogue: Dialogue | None = None
        self._timeout_at_ms = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when the transfer times out."""
        return self._timeout_at_ms if self._order is not None else None

    def begin(
        self, order: FetchSnapshot, config: RingConfig, now: Now
    ) -> list[Effect | FetchResult]:
        """Fetch the snapshot that the leader offers. This cancels any earlier transfer."""
        closing = self._close_dialogue()
        leader = next((node for node in config.nodes if node.id == order.node), None)
        if leader is None or not leader.addresses:
            return [*closing, FetchResult(order, failure="the leader has no address")]
        self._order = order
        self._timeout_at_ms = now.ms + FETCH_MS
        self._dialogue = Dialogue(
            self._stream_ids,
            leader.addresses[:1],
            self._credentials.by_node_key(config.cluster),
            accepts_key=leader.has_key,
            question={
                "ask": "snapshot",
                "index": order.index,
                "lineage": config.lineage,
                "raw": True,
            },
        )
        return [*closing, *self._dialogue.connect()]

    def poll(self, now: Now) -> list[Effect | FetchResult]:
        """Abort a transfer that has timed out."""
        if self._order is None or now.ms < self._timeout_at_ms:
            return []
        return self._end(failure="the transfer timed out")

    def step(self, event: StreamEvent) -> list[Effect | FetchResult]:
        """Handle an event of the stream."""
        if self._dialogue is None:
            return []
        result = self._dialogue.step(event)
        if result.end is not None:
            return [*result.effects, *self._end(failure=result.reason)]

        message = result.message
        payload = result.payload
        if message is None and payload is None:
            return list(result.effects)

        try:
            snapshot = (
                snapshot_from_json(message)
                if message is not None
                else decode_snapshot(payload or b"")
            )
        except ValueError, KeyError, TypeError:
            return self._end(
                failure=str((message or {}).get("error", "the snapshot cannot be decoded"))
            )
        return self._end(snapshot)

    def _end(
        self, snapshot: Snapshot | None = None, failure: str = ""
    ) -> list[Effect | FetchResult]:
        order = self._order
        self._order = None
        assert order is not None
        return [*self._close_dialogue(), FetchResult(order, snapshot, failure)]

    def _close_dialogue(self) -> list[Effect]:
        dialogue = self._dialogue
        self._dialogue = None
        return dialogue.close() if dialogue is not None else []


def snapshot_as_json(snapshot: Snapshot) -> dict[str, object]:
    """Return *snapshot* as plain JSON."""
    return {
        "config": snapshot.config.to_bytes().hex(),
        "index": snapshot.index,
        "term": snapshot.term,
        "state": snapshot.state.hex(),
    }


def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Return *snapshot* as bytes: a JSON header, then the raw state."""
    header = {"config": snapshot.config.to_bytes().hex(), "index": snapshot.index}
    encoded_header = json.dumps(header | {"term": snapshot.term}).encode()
    return b"".join(
        (_BINARY_MARK, len(encoded_header).to_bytes(4, "big"), encoded_header, snapshot.state)
    )


def decode_snapshot(payload: bytes) -> Snapshot:
    """Return the snapshot that `encode_snapshot` wrote.

    Raise ValueError, KeyError or TypeError if the payload is invalid.
    """
    start = len(_BINARY_MARK) + 4
    end = start + int.from_bytes(payload[len(_BINARY_MARK) : start], "big")
    if not payload.startswith(_BINARY_MARK) or end > len(payload):
        raise ValueError("no snapshot")
    header = json_object(payload[start:end])
    config = RingConfig.from_bytes(bytes.fromhex(header["config"]))
    return Snapshot(natural(header["index"]), natural(header["term"]), config, payload[end:])


def snapshot_from_json(plain: Mapping[str, object]) -> Snapshot:
    """Return the snapshot that `snapshot_as_json` wrote.

    Raise ValueError, KeyError or TypeError if the object is invalid.
    """
    config = RingConfig.from_bytes(hex_bytes(plain["config"]))
    index = natural(plain["index"])
    term = natural(plain["term"])
    return Snapshot(index, term, config, hex_bytes(plain["state"]))
