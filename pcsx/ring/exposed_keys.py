"""Track the cluster keys that a removed node may still know.

The log entry that removes a node records the digests of these keys in a ring option. Every later
leader can therefore tell whether the key still has to be rotated, and no node trusts an unknown
caller merely because it has such a key.
"""

from collections.abc import Iterable
from dataclasses import replace
from hashlib import sha256
from typing import Final

from pcsx.ring.config import RingConfig
from pcsx.ring.quorum import option

EXPOSED: Final = "exposed_keys"
"""Ring option that lists prefixes of the keys' SHA-256 digests, space-separated, newest last."""
_KEPT_MAX: Final = 16
"""Maximum number of keys in the option. Older keys were retired long ago."""
_DIGITS: Final = 16


def with_exposed(config: RingConfig, digests: Iterable[bytes]) -> RingConfig:
    """Return *config* with the keys whose SHA-256 is in *digests* marked as exposed."""
    new = sorted({digest.hex()[:_DIGITS] for digest in digests if digest})
    prefixes = [prefix for prefix in _exposed_prefixes(config) if prefix not in new] + new
    options = dict(config.options) | {EXPOSED: " ".join(prefixes[-_KEPT_MAX:])}
    return replace(config, options=tuple(sorted(options.items())))


def is_exposed(config: RingConfig, digest: bytes) -> bool:
    """Return whether a removed node may have the key with the SHA-256 *digest*."""
    return digest.hex()[:_DIGITS] in _exposed_prefixes(config)


def unexposed(config: RingConfig, keys: Iterable[bytes]) -> tuple[bytes, ...]:
    """Return the *keys* that no removed node knows."""
    return tuple(key for key in keys if not is_exposed(config, sha256(key).digest()))


def _exposed_prefixes(config: RingConfig) -> list[str]:
    return (option(config, EXPOSED) or "").split()
