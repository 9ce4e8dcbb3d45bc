"""The blocks that DRBD has marked are found in its metadata."""

import struct

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent.blocks import BLOCK_BYTES, find_marked_blocks, read_blocks

BLOCK_COUNT = 9_000_003
MARKED = [0, 7, 8, 4097, 8_388_607, 8_388_608, BLOCK_COUNT - 1]


def superblock(bitmap_sector: int, magic_number: int = 0x8374026C) -> bytes:
    fields = struct.pack(">Q48xII12xi", 8 * BLOCK_COUNT, 0, magic_number, bitmap_sector)
    return fields.ljust(BLOCK_BYTES, b"\0")


def bitmap() -> bytes:
    # DRBD leaves bits set beyond the end of the data.
    bits = sum(1 << number for number in (*MARKED, BLOCK_COUNT + 1))
    return bits.to_bytes(275 * BLOCK_BYTES, "little")


def test_marks_in_a_separate_file(tmp_path):
    (tmp_path / "meta").write_bytes(superblock(72) + b"\xff" * 8 * BLOCK_BYTES + bitmap())

    assert list(find_marked_blocks("unused", str(tmp_path / "meta"))) == MARKED


def test_marks_at_the_end_of_a_device(tmp_path):
    metadata = bitmap() + b"\xff" * 8 * BLOCK_BYTES + superblock(-8 * 283)
    (tmp_path / "device").write_bytes(b"\xff" * BLOCK_BYTES + metadata + bytes(512))

    assert list(find_marked_blocks(str(tmp_path / "device"), "internal")) == MARKED


def test_unknown_metadata_is_an_error(tmp_path):
    (tmp_path / "meta").write_bytes(superblock(72, magic_number=0x8374026D) + bitmap())

    with pytest.raises(ActionFailed, match="unknown format"):
        list(find_marked_blocks("unused", str(tmp_path / "meta")))


def test_blocks_are_read_by_number(tmp_path):
    (tmp_path / "data").write_bytes(b"".join(bytes([n]) * BLOCK_BYTES for n in range(3)))

    assert read_blocks(str(tmp_path / "data"), [2]) == {2: b"\2" * BLOCK_BYTES}
