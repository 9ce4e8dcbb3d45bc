"""The on-disk format of the Raft log and hard state, and crash recovery.

Each write is a *batch* consisting of a header, records and a trailer. Batches are appended to
segments that were preallocated with zeros. A batch that was torn by a crash was never acknowledged,
so it is dropped. It can be recognised because it is the last one, and some of its sectors are still
zero. Any other damage means that acknowledged data is lost (`Damage.AMNESIAC`).

The hard state (term, vote and counters) is written to two alternating *slots*. Each batch records
the number of the newest slot, and each slot that of the newest batch, so that the loss of either is
detected.

The last committed entry is stored in two places: in a truncate record past the batch's last entry,
and after the slot's checksum. Older releases ignore both.
"""

import struct
from collections.abc import Iterable, Sequence
from typing import Final
from zlib import crc32

from pcsx.common.lean import dataclass
from pcsx.ring.port import Damage, EntryKind, HardState, LogEntry, SoloIntent

SEGMENT_BYTES: Final = 16 * 1024 * 1024
SLOT_BYTES: Final = 4096
SECTOR: Final = 512
BOOTS_AHEAD: Final = 1 << 16
"""Added to the boot counter of a node that has lost it, or whose peers have seen a higher one.

It is this large because the peers do not report how far the counter is behind.
"""

_MAGIC: Final = b"pcsW"
_TAIL: Final = b"\xa5\x5a\xc3\x3c"
_HEAD: Final = struct.Struct(">4sQQII")
"""Magic, batch number, number of the newest slot, length and checksum of the records."""
_CRC: Final = struct.Struct(">I")
_RECORD: Final = struct.Struct(">IIBQQ")
"""Length of the payload, checksum of everything after it, type, term, index."""
_SLOT: Final = struct.Struct(">4sQQQQQQ")
_SLOT_MAGIC: Final = b"pcsH"
HEAD_BYTES: Final = _HEAD.size + _CRC.size

_COMMIT_POINT: Final = struct.Struct(">QQ")
"""Index and term of an entry."""
_SLOT_END: Final = struct.Struct(">4sQQ")
_SLOT_END_MAGIC: Final = b"pcsD"

_TRUNCATE: Final = 9
_INTENT: Final = 8
_BOOT: Final = struct.Struct(">Q")
_KINDS: Final = {
    EntryKind.NOOP: 1,
    EntryKind.CONFIG: 2,
    EntryKind.JOINT: 3,
    EntryKind.APP: 4,
}
_KIND_OF: Final = {number: kind for kind, number in _KINDS.items()}


@dataclass(frozen=True, slots=True)
class Truncate:
    """Deletes the entries from *index* on; *decided* is the index and term of a committed entry."""

    index: int
    decided: tuple[int, int] = (0, 0)


Record = LogEntry | Truncate | SoloIntent


# --- the hard state -------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Slot:
    """The hard state with its sequence *number*, written after the batch numbered *batch*.

    *decided* is the index and term of a committed entry. The batch with that entry may have been
    lost.
    """

    number: int
    batch: int
    hard: HardState
    decided: tuple[int, int] = (0, 0)


def encode_slot(slot: Slot) -> bytes:
    """Return *slot* as one block, which belongs at `slot_offset`."""
    hard = slot.hard
    body = _SLOT.pack(
        _SLOT_MAGIC,
        slot.number,
        slot.batch,
        hard.term,
        hard.voted_for,
        hard.view_epoch,
        hard.boot_counter,
    )
    trailer = _SLOT_END.pack(_SLOT_END_MAGIC, *slot.decided)
    block = body + _CRC.pack(crc32(body)) + trailer + _CRC.pack(crc32(trailer))
    return block.ljust(SLOT_BYTES, b"\0")


def slot_offset(number: int) -> int:
    """Return the offset of the slot with this number. Writes alternate between the two blocks."""
    return number % 2 * SLOT_BYTES


def newest_slot(data: bytes) -> Slot | None:
    """Return the newer of the valid slots in *data*, or None."""
    slots = [_decode_slot(data, offset) for offset in (0, SLOT_BYTES)]
    return max((slot for slot in slots if slot), key=lambda slot: slot.number, default=None)


def _decode_slot(data: bytes, offset: int) -> Slot | None:
    end = offset + _SLOT.size
    if len(data) < end + _CRC.size:
        return None
    if crc32(data[offset:end]) != _CRC.unpack_from(data, end)[0]:
        return None
    magic, number, batch, *hard = _SLOT.unpack_from(data, offset)
    if magic != _SLOT_MAGIC or slot_offset(number) != offset:
        return None
    return Slot(number, batch, HardState(*hard), _decode_commit_point(data, end + _CRC.size))


def _decode_commit_point(data: bytes, offset: int) -> tuple[int, int]:
    """Return the committed entry in a slot, or (0, 0) in a slot of the first release."""
    end = offset + _SLOT_END.size
    if len(data) < end + _CRC.size:
        return (0, 0)
    magic, index, term = _SLOT_END.unpack_from(data, offset)
    is_intact = crc32(data[offset:end]) == _CRC.unpack_from(data, end)[0]
    return (index, term) if is_intact and magic == _SLOT_END_MAGIC else (0, 0)


# --- batches --------------------------------------------------------------------------------------


def encode_record(record: Record) -> bytes:
    """Encode one record."""
    if isinstance(record, Truncate):
        payload = _COMMIT_POINT.pack(*record.decided) if record.decided[0] else b""
        body = struct.pack(">BQQ", _TRUNCATE, 0, record.index) + payload
        return struct.pack(">II", len(payload), crc32(body)) + body
    if isinstance(record, SoloIntent):
        by = _BOOT.pack(record.by)
        body = struct.pack(">BQQ", _INTENT, record.boot, record.target) + by
        return struct.pack(">II", len(by), crc32(body)) + body
    body = struct.pack(">BQQ", _KINDS[record.kind], record.term, record.index) + record.payload
    return struct.pack(">II", len(record.payload), crc32(body)) + body


def encode_batch(number: int, slot: int, records: Iterable[Record]) -> bytes:
    """Encode a batch of *records* that is written after the slot numbered *slot*."""
    body = b"".join(map(encode_record, records))
    head = _HEAD.pack(_MAGIC, number, slot, len(body), crc32(body))
    return head + _CRC.pack(crc32(head)) + body + _TAIL


def _decode_records(body: bytes) -> list[Record] | None:
    records: list[Record] = []
    offset = 0
    while offset < len(body):
        if offset + _RECORD.size > len(body):
            return None
        length, checksum, kind, term, index = _RECORD.unpack_from(body, offset)
        end = offset + _RECORD.size + length
        if end > len(body) or crc32(body[offset + 8 : end]) != checksum:
            return None

        if kind == _TRUNCATE:
            has_commit_point = length >= _COMMIT_POINT.size
            decided = (
                _COMMIT_POINT.unpack_from(body, offset + _RECORD.size)
                if has_commit_point
                else (0, 0)
            )
            records.append(Truncate(index, decided))
        elif kind == _INTENT:
            if length != _BOOT.size:
                return None
            (by,) = _BOOT.unpack_from(body, offset + _RECORD.size)
            records.append(SoloIntent(index, term, by))
        elif kind in _KIND_OF:
            payload = body[offset + _RECORD.size : end]
            records.append(LogEntry(index, term, _KIND_OF[kind], payload))
        else:
            return None
        offset = end
    return records


@dataclass(frozen=True, slots=True)
class Scan:
    """Contents of one segment."""

    batches: tuple[tuple[int, int, tuple[Record, ...]], ...]
    """Each complete batch, as (batch number, preceding slot number, records)."""
    end: int
    """Where the next batch may be written: after the last complete one."""
    damage: Damage


def scan(data: bytes) -> Scan:
    """Return the complete batches of a segment, and the damage after them."""
    batches: list[tuple[int, int, tuple[Record, ...]]] = []
    offset = 0
    while True:
        head = _decode_head(data, offset)
        if head is None:
            return Scan(
                tuple(batches),
                offset,
                _classify_bad_head(data, offset, _last_batch_number(batches)),
            )

        number, slot, length, checksum = head
        start = offset + HEAD_BYTES
        end = start + length
        body = data[start:end]
        records = _decode_records(body) if len(body) == length and crc32(body) == checksum else None
        if records is None:
            return Scan(tuple(batches), offset, _classify_bad_body(data, offset, end, number))

        tail = data[end : end + len(_TAIL)]
        # Each byte of the trailer must be right, or still zero after a torn write.
        if not all(byte in (0, expected) for byte, expected in zip(tail, _TAIL, strict=False)):
            return Scan(tuple(batches), offset, Damage.AMNESIAC)
        # A gap means that a batch in between was lost, and it may have been acknowledged.
        if batches and number != _last_batch_number(batches) + 1:
            return Scan(tuple(batches), offset, Damage.AMNESIAC)

        batches.append((number, slot, tuple(records)))
        offset = end + len(_TAIL)


def _last_batch_number(batches: Sequence[tuple[int, int, tuple[Record, ...]]]) -> int:
    if not batches:
        return 0
    number, _, _ = batches[-1]
    return number


def _decode_head(data: bytes, offset: int) -> tuple[int, int, int, int] | None:
    end = offset + _HEAD.size
    if end + _CRC.size > len(data):
        return None
    if crc32(data[offset:end]) != _CRC.unpack_from(data, end)[0]:
        return None
    magic, number, slot, length, checksum = _HEAD.unpack_from(data, offset)
    return (number, slot, length, checksum) if magic == _MAGIC else None


def _classify_bad_head(data: bytes, offset: int, last_batch: int) -> Damage:
    """Classify an offset without a valid header: the end of the log, a torn write, or data loss."""
    if _is_zero(data[offset:]):
        return Damage.CLEAN
    if _has_batch_after(data, offset + 1, last_batch):
        return Damage.AMNESIAC
    end = offset + HEAD_BYTES
    if _is_zero(data[end:]) or _has_zero_sector(data, offset, min(end, len(data))):
        return Damage.TORN
    return Damage.AMNESIAC


def _classify_bad_body(data: bytes, offset: int, end: int, number: int) -> Damage:
    """Classify a batch whose header is valid but whose records are not."""
    # A later batch proves that this one was complete and acknowledged. Dropping it as a torn write
    # would silently lose committed entries.
    if _has_batch_after(data, offset + 1, number):
        return Damage.AMNESIAC
    tail = data[end : end + len(_TAIL)]
    if end > len(data) or _is_zero(tail) or _has_zero_sector(data, offset, end):
        return Damage.TORN
    return Damage.AMNESIAC


def _has_batch_after(data: bytes, offset: int, number: int) -> bool:
    """Return whether a later batch was started. If so, everything before it was acknowledged."""
    while (offset := data.find(_MAGIC, offset)) >= 0:
        head = _decode_head(data, offset)
        if head is not None and head[0] > number:
            return True
        offset += 1
    return False


def _is_zero(data: bytes) -> bool:
    return data == bytes(len(data))


def _has_zero_sector(data: bytes, start: int, end: int) -> bool:
    """Return whether any sector's share of the range from *start* to *end* is all zeros."""
    offset = start
    while offset < end:
        stop = min(end, offset - offset % SECTOR + SECTOR)
        if _is_zero(data[offset:stop]):
            return True
        offset = stop
    return False


# --- the whole log --------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Replay:
    """The log after a snapshot, as read from segments."""

    entries: tuple[LogEntry, ...]
    damage: Damage
    batch: int
    """Number of the last batch."""
    end: int
    """Where the next batch goes in the last segment."""
    intents: tuple[SoloIntent, ...] = ()
    decided: tuple[int, int] = (0, 0)
    """Index and term of the last entry that the batches record as committed."""


def replay(segments: Sequence[bytes], *, slot: Slot | None, snapshot: tuple[int, int]) -> Replay:
    """Replay *segments* in order, and return the entries after *snapshot* (index, term)."""
    damage = Damage.CLEAN
    batch = 0
    end = 0
    newest_slot_number = 0
    records: list[Record] = []

    for position, data in enumerate(segments):
        segment = scan(data)
        end = segment.end
        is_last = position == len(segments) - 1
        if segment.damage is not Damage.CLEAN:
            # Only the last segment can end in an interrupted write.
            damage = segment.damage if is_last else Damage.AMNESIAC

        # The batch numbers must continue from one segment to the next.
        if segment.batches and batch:
            first_number, _, _ = segment.batches[0]
            if first_number != batch + 1:
                damage = Damage.AMNESIAC

        for number, after_slot, batch_records in segment.batches:
            batch = number
            newest_slot_number = max(newest_slot_number, after_slot)
            records += batch_records
        if damage is Damage.AMNESIAC:
            break

    # Each slot and batch names the newest of the other kind, which must still exist. An outdated
    # hard state could repeat a vote, and a shortened log could lack commits.
    if slot is None or slot.number < newest_slot_number or batch < slot.batch:
        damage = Damage.AMNESIAC

    intents = tuple(record for record in records if isinstance(record, SoloIntent))
    entries = _rebuild_entries(records, *snapshot)
    if damage is Damage.AMNESIAC or entries is None:
        return Replay((), Damage.AMNESIAC, batch, end, intents)
    commit_points = (record.decided for record in records if isinstance(record, Truncate))
    return Replay(
        entries=tuple(entries),
        damage=damage,
        batch=batch,
        end=end,
        intents=intents,
        decided=max(commit_points, default=(0, 0)),
    )


def _rebuild_entries(records: Iterable[Record], index: int, term: int) -> list[LogEntry] | None:
    """Return the entries after (*index*, *term*), or None if some are missing."""
    entries: list[LogEntry] = []
    for record in records:
        if isinstance(record, SoloIntent):
            continue
        if isinstance(record, Truncate):
            while entries and entries[-1].index >= record.index:
                entries.pop()
            continue

        last = entries[-1].index if entries else None
        if last is not None and record.index != last + 1:
            # Only a forward gap that the snapshot covers is allowed.
            if record.index <= last or record.index > index + 1:
                return None
            entries.clear()  # a snapshot was installed in between
        entries.append(record)

    entries = [entry for entry in entries if entry.index > index]
    if entries and entries[0].index != index + 1:
        return None
    if entries and entries[0].term < term:
        return []  # from before the snapshot that replaced them
    return entries
