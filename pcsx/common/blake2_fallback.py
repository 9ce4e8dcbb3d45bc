"""Unkeyed BLAKE2 (RFC 7693) in Python, for checksums on machines whose Python lacks it.

Stored state and messages between nodes have BLAKE2 checksums, which a node must still be able to
compute after FIPS mode was enabled. Nothing here protects a secret or authenticates a peer.
"""

import struct
from math import isqrt
from typing import Final, NamedTuple


class _Variant(NamedTuple):
    word_bits: int
    word_format: str
    rounds: int
    rotations: tuple[tuple[int, int], tuple[int, int]]


_VARIANTS: Final = {
    "blake2s": _Variant(32, "I", 10, ((16, 12), (8, 7))),
    "blake2b": _Variant(64, "Q", 12, ((32, 24), (16, 63))),
}
_SCHEDULE: Final = [
    [int(digit, 16) for digit in order]
    for order in (
        "0123456789abcdef",
        "ea489fd61c02b753",
        "b8c052fdae367194",
        "7931dcbe265a40f8",
        "905724afe1bc683d",
        "2c6a0b834d75fe19",
        "c51fed4a0763928b",
        "db7ec13950f4862a",
        "6fe9b308c2d714a5",
        "a2847615fb9e3cd0",
    )
]
"""The order in which each round takes the 16 words of a block."""
_LANES: Final = (
    (0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15),
    (0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14),
)  # fmt: skip
"""The words of the working state that are mixed together: four columns, then four diagonals."""


def compute_blake2(name: str, data: bytes, size: int) -> bytes:
    """Return the digest of *data* in *size* bytes by the variant *name*, `blake2s` or `blake2b`."""
    variant = _VARIANTS[name]
    bits = variant.word_bits
    block = struct.Struct(f"<16{variant.word_format}")
    # The fractional parts of the square roots of the first eight primes.
    initial = [isqrt(prime << 2 * bits) % (1 << bits) for prime in (2, 3, 5, 7, 11, 13, 17, 19)]
    state = [initial[0] ^ 0x01010000 ^ size, *initial[1:]]
    for start in range(0, len(data) or 1, block.size):
        end = min(start + block.size, len(data))
        work = state + initial
        work[12] ^= end % (1 << bits)
        work[13] ^= end >> bits
        if end == len(data):
            work[14] ^= (1 << bits) - 1
        _mix(variant, work, block.unpack(data[start:end].ljust(block.size, b"\0")))
        state = [word ^ work[at] ^ work[at + 8] for at, word in enumerate(state)]
    return struct.pack(f"<8{variant.word_format}", *state)[:size]


def _mix(variant: _Variant, work: list[int], words: tuple[int, ...]) -> None:
    """Run all rounds on the working state *work*, with the block *words*."""
    bits = variant.word_bits
    mask = (1 << variant.word_bits) - 1

    for number in range(variant.rounds):
        order = iter(_SCHEDULE[number % len(_SCHEDULE)])
        for i, j, k, m in _LANES:
            a = work[i]
            b = work[j]
            c = work[k]
            d = work[m]

            for d_rotation, b_rotation in variant.rotations:
                a = (a + b + words[next(order)]) & mask
                d ^= a
                d = (d >> d_rotation | d << bits - d_rotation) & mask
                c = (c + d) & mask
                b ^= c
                b = (b >> b_rotation | b << bits - b_rotation) & mask

            work[i] = a
            work[j] = b
            work[k] = c
            work[m] = d
