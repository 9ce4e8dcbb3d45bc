"""Whether this machine has the cryptography of the handshakes. In FIPS mode it has not."""

from __future__ import annotations

import hashlib
from collections.abc import Callable

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from pcsx.errors import Failed


def require_primitives() -> None:
    """Raise `Failed` if an algorithm of the handshakes is refused here."""
    key = bytes(32)
    trials: dict[str, Callable[[], object]] = {
        "X25519": lambda: X25519PrivateKey.from_private_bytes(key),
        "ChaCha20-Poly1305": lambda: ChaCha20Poly1305(key),
        "BLAKE2s": lambda: hashlib.blake2s(key=key),
    }
    for name, trial in trials.items():
        try:
            trial()
        except (UnsupportedAlgorithm, AttributeError, TypeError, ValueError):
            raise Failed(
                f"this machine refuses {name}, as in FIPS mode, and pcsx needs it between nodes",
                "Turn FIPS mode off to run the daemon. Commands on files (-f) work in FIPS mode.",
            ) from None
