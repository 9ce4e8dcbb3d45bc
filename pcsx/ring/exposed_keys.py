"""The cluster's keys that a removed node may have.

The entry that removes a node lists their digests in an option. So each later leader knows whether
the key has still to be changed, and no node believes an unknown caller for such a key.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from hashlib import sha256
from typing import Final

from pcsx.ring.config import RingConfig
from pcsx.ring.quorum import option

EXPOSED: Final = "exposed_keys"
"""Option with the beginnings of the keys' SHA-256 as words, the newest last."""
_KEPT_MAX: Final = 16
"""Most keys in the option. Older ones were retired long ago."""
_DIGITS: Final = 16


def with_exposed(config: RingConfig, digests: Iterable[bytes]) -> RingConfig:
    """Return *config*, in which the keys with the SHA-256 *digests* are exposed too."""
    new = sorted({digest.hex()[:_DIGITS] for digest in digests if digest})
    words = [word for word in _words(config) if word not in new] + new
    options = dict(config.options) | {EXPOSED: " ".join(words[-_KEPT_MAX:])}
    return replace(config, options=tuple(sorted(options.items())))


def is_exposed(config: RingConfig, digest: bytes) -> bool:
    """Return whether a removed node may have the key with the SHA-256 *digest*."""
    return digest.hex()[:_DIGITS] in _words(config)


def unexposed(config: RingConfig, keys: Iterable[bytes]) -> tuple[bytes, ...]:
    """Return those of *keys* that no removed node has."""
    return tuple(key for key in keys if not is_exposed(config, sha256(key).digest()))


def _words(config: RingConfig) -> list[str]:
    return (option(config, EXPOSED) or "").split()
