"""Read a copy's blocks and DRBD's metadata from the devices below DRBD.

DRBD has no command that lists the marked blocks of an attached disk. The layout is that of
`struct meta_data_on_disk` in the driver's drbd_main.c.
"""

import contextlib
import os
import re
import struct
from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.services.ocf.call import ActionFailed

BLOCK_BYTES: Final = 4096
"""What one bit of DRBD's bitmap covers. It is also the block size of the file system."""

_SECTOR: Final = 512
_CHUNK_BYTES: Final = 1 << 20
_SUPERBLOCK: Final = struct.Struct(">Q52xI12xi")
"""The size of the data in sectors, the magic number, and the bitmap's offset in sectors."""
_MAGIC_NUMBERS: Final = (0x8374026B, 0x8374026C)
"""Those of metadata that is detached and attached."""


@contextlib.contextmanager
def _open_uncached(device: str) -> Iterator[int]:
    descriptor = os.open(device, os.O_RDONLY)
    try:
        # DRBD writes below the page cache, which may still have what an earlier call has read.
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        yield descriptor
    finally:
        os.close(descriptor)


def read_blocks(device: str, numbers: Iterable[int]) -> dict[int, bytes]:
    """Return the content of each block, by its number."""
    with _open_uncached(device) as descriptor:
        return {
            number: os.pread(descriptor, BLOCK_BYTES, number * BLOCK_BYTES) for number in numbers
        }


@contextlib.contextmanager
def _open_metadata(data: str, metadata: str) -> Iterator[tuple[int, int]]:
    """Yield the open device that has the metadata, and the offset of the superblock."""
    is_internal = metadata == "internal"
    with _open_uncached(data if is_internal else metadata) as descriptor:
        last_block = os.lseek(descriptor, 0, os.SEEK_END) // BLOCK_BYTES - 1
        yield descriptor, last_block * BLOCK_BYTES if is_internal else 0


def read_superblock(data: str, metadata: str) -> bytes:
    """Return DRBD's superblock. The arguments are the two disks of DRBD's configuration."""
    with _open_metadata(data, metadata) as (descriptor, offset):
        return os.pread(descriptor, BLOCK_BYTES, offset)


def find_marked_blocks(data: str, metadata: str) -> Iterator[int]:
    """Yield the blocks that the bitmap marks. DRBD writes it out when it disconnects."""
    with _open_metadata(data, metadata) as (descriptor, offset):
        superblock = os.pread(descriptor, BLOCK_BYTES, offset)
        data_sectors, magic_number, bitmap_sector = _SUPERBLOCK.unpack_from(superblock)
        if magic_number not in _MAGIC_NUMBERS:
            raise ActionFailed("DRBD's metadata has an unknown format")

        block_count = data_sectors * _SECTOR // BLOCK_BYTES
        bitmap_offset = offset + bitmap_sector * _SECTOR
        for first_block in range(0, block_count, 8 * _CHUNK_BYTES):
            chunk = os.pread(descriptor, _CHUNK_BYTES, bitmap_offset + first_block // 8)
            numbers = (first_block + bit for bit in _find_set_bits(chunk))
            yield from (number for number in numbers if number < block_count)


def _find_set_bits(chunk: bytes) -> Iterator[int]:
    # Nearly all of a bitmap is zero, and a loop over its bytes would take seconds.
    for match in re.finditer(rb"[^\0]", chunk):
        byte = match[0][0]
        yield from (8 * match.start() + bit for bit in range(8) if byte >> bit & 1)
