"""Message authentication codes and short digests in each cipher suite.

The default suite uses BLAKE2s. The FIPS suite uses HMAC-SHA256 and SHA-256, truncated. This module
does not load `cryptography`, because the supervisor imports it and must stay small.
"""

import hashlib
import hmac
from typing import Final

from pcsx.ring.cipher_suites import CipherSuite

HMAC_KEY_MIN: Final = 14
"""Shortest key in bytes that a FIPS provider accepts for an HMAC."""
_LABEL_BYTES: Final = 8


def compute_mac(
    suite: CipherSuite, key: bytes, data: bytes, size: int = 32, label: bytes = b""
) -> bytes:
    """Return a MAC of *data* in *size* bytes. The *label* separates the uses of one key."""
    if suite is CipherSuite.DEFAULT:
        return hashlib.blake2s(data, key=key, digest_size=size, person=label).digest()
    assert len(key) >= HMAC_KEY_MIN, "a FIPS provider would refuse this key"
    return hmac.digest(key, _pad_label(label) + data, "sha256")[:size]


def compute_digest(suite: CipherSuite, data: bytes, size: int, label: bytes) -> bytes:
    """Return a digest of *data* in *size* bytes. The *label* separates its uses."""
    if suite is CipherSuite.DEFAULT:
        return hashlib.blake2s(data, digest_size=size, person=label).digest()
    return hashlib.sha256(_pad_label(label) + data).digest()[:size]


def _pad_label(label: bytes) -> bytes:
    # Without a fixed width, the start of the data could be mistaken for the end of a longer label.
    assert len(label) <= _LABEL_BYTES
    return label.ljust(_LABEL_BYTES, b"\0")
