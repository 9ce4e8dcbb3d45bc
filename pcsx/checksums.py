"""Checksums that name contents. No secret depends on them.

They come from Python's own modules, because `hashlib` also loads OpenSSL, which slows each command.
Red Hat builds Python without its own MD5, and has no BLAKE2 in FIPS mode.
"""

from __future__ import annotations

from collections.abc import Iterable

try:
    from _md5 import md5  # type: ignore[import-not-found]
except ImportError:
    from hashlib import md5


def md5_of(data: bytes) -> str:
    """Return the MD5 of *data* in hex digits, as Pacemaker's digests need it."""
    return str(md5(data, usedforsecurity=False).hexdigest())


def checksum_of(pieces: Iterable[bytes]) -> str:
    """Return 32 hex digits for the bytes of *pieces*.

    All machines that can run the daemon give the same ones.
    """
    try:
        from _blake2 import blake2s
    except ImportError:
        from hashlib import sha256

        return sha256(b"".join(pieces)).hexdigest()[:32]
    state = blake2s(digest_size=16)
    for piece in pieces:
        state.update(piece)
    return state.hexdigest()
