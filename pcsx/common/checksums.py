"""Non-cryptographic content checksums, all of which work in FIPS mode.

`hashlib` is imported lazily, because it loads OpenSSL, which slows down every command.
"""

from collections.abc import Iterable
lazy from hashlib import blake2s, md5, sha256


def md5_of(data: bytes) -> str:
    """Return the MD5 of *data* in hex digits, as Pacemaker's digests need it."""
    return md5(data, usedforsecurity=False).hexdigest()


def checksum_of(pieces: Iterable[bytes]) -> str:
    """Return 32 hex digits for the bytes of *pieces*."""
    state = blake2s(digest_size=16, usedforsecurity=False)
    for piece in pieces:
        state.update(piece)
    return state.hexdigest()


def matches_checksum(pieces: Iterable[bytes], checksum: str) -> bool:
    """Return whether *checksum* is that of *pieces*.

    Releases up to 0.8 stored a shortened SHA-256 where Python had no BLAKE2, as on Red Hat.
    """
    data = b"".join(pieces)
    return checksum == sha256(data).hexdigest()[:32] or checksum == checksum_of([data])
