"""Compresses large messages and log entries, so that each fits into one ring message.

XML shrinks to a tenth. Small data stays as it is, because compressing it costs more than it saves.
"""

import zlib
from typing import Final

from pcsx.ring.codec import Malformed

PACK_FROM: Final = 32 * 1024
FITS: Final = 900 * 1024
"""Data of up to this many bytes fits into one ring message."""
UNPACKED_MAX: Final = 64 << 20
_MARK: Final = b"\xff"
"""First byte of compressed data. Codec messages begin with their version instead."""


def packed(data: bytes) -> bytes:
    """Return *data*, compressed if it is large."""
    if len(data) < PACK_FROM:
        return data
    compressed = _MARK + zlib.compress(data, 1)
    if FITS < len(compressed) < FITS * 4 // 3:
        # Level 6 saves up to a quarter more, which may make it fit, but takes four times as long.
        compressed = _MARK + zlib.compress(data, 6)
    return compressed if len(compressed) < len(data) else data


def unpacked(data: bytes) -> bytes:
    """Return the original of the output of `packed`, or raise `Malformed`."""
    if not data.startswith(_MARK):
        return data
    decompressor = zlib.decompressobj()
    try:
        plain = decompressor.decompress(data[1:], UNPACKED_MAX)
    except zlib.error as error:
        raise Malformed(f"it cannot be decompressed: {error}") from None
    if not decompressor.eof or decompressor.unused_data:
        raise Malformed("the compressed data is truncated or has trailing bytes")
    return plain
