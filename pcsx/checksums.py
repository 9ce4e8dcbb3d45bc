"""Checksums that name contents. No secret depends on them.

`hashlib` is imported late, because it loads OpenSSL, which slows each command. In FIPS mode it may
have no BLAKE2.
"""

from __future__ import annotations

from collections.abc import Iterable


def md5_of(data: bytes) -> str:
    """Return the MD5 of *data* in hex digits, as Pacemaker's digests need it."""
    from hashlib import md5

    return md5(data, usedforsecurity=False).hexdigest()


def checksum_of(pieces: Iterable[bytes]) -> str:
    """Return 32 hex digits for the bytes of *pieces*.

    All machines that can run the daemon give the same ones.
    """
    import hashlib

    try:
        state = hashlib.blake2s(digest_size=16, usedforsecurity=False)
    except (AttributeError, ValueError):
        return hashlib.sha256(b"".join(pieces)).hexdigest()[:32]
    for piece in pieces:
        state.update(piece)
    return state.hexdigest()
