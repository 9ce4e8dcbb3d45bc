"""Non-cryptographic content checksums, all of which work in FIPS mode.

`hashlib` is imported lazily, because it loads OpenSSL, which slows down every command.
"""

from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from typing import Any, Literal
lazy from hashlib import md5, sha256

lazy from pcsx.common.blake2_fallback import compute_blake2

type Blake2 = Literal["blake2s", "blake2b"]


def md5_of(data: bytes) -> str:
    """Return the MD5 of *data* in hex digits, as Pacemaker's digests need it."""
    return md5(data, usedforsecurity=False).hexdigest()


def blake2_of(variant: Blake2, pieces: Iterable[bytes], size: int) -> bytes:
    """Return the BLAKE2 digest of *pieces* in *size* bytes, the same on every machine.

    Where Python has no BLAKE2, as Red Hat's in FIPS mode, this takes 2 ms for each kB.
    """
    constructor = _find_native(variant)
    if constructor is None:
        return compute_blake2(variant, b"".join(pieces), size)
    state = constructor(digest_size=size, usedforsecurity=False)
    for piece in pieces:
        state.update(piece)
    return bytes(state.digest())


def checksum_of(pieces: Iterable[bytes]) -> str:
    """Return 32 hex digits for the bytes of *pieces*, the same on every machine."""
    return blake2_of("blake2s", pieces, 16).hex()


def fast_checksum_of(pieces: Iterable[bytes]) -> str:
    """Return 32 hex digits for large data: `checksum_of`, or SHA-256 where that would be slow.

    The result can differ between machines, so use `matches_checksum` to verify one from elsewhere.
    """
    return checksum_of(pieces) if _find_native("blake2s") else _sha256_of(pieces)


def matches_checksum(pieces: Iterable[bytes], checksum: str) -> bool:
    """Return whether *checksum* is the `fast_checksum_of` *pieces* on any machine."""
    data = [*pieces]
    return checksum == _sha256_of(data) or checksum == checksum_of(data)


def _sha256_of(pieces: Iterable[bytes]) -> str:
    state = sha256()
    for piece in pieces:
        state.update(piece)
    return state.hexdigest()[:32]


@cache
def _find_native(variant: Blake2) -> Any:
    """Return Python's constructor of *variant*, or None if it has none that works."""
    # Red Hat's hashlib has OpenSSL's BLAKE2 in FIPS mode, which takes no digest size (TypeError).
    for module in ("hashlib", "_blake2"):
        with suppress(ImportError, AttributeError, TypeError, ValueError):
            constructor = getattr(__import__(module), variant)
            constructor(digest_size=16, usedforsecurity=False).update(b"")
            return constructor
    return None
