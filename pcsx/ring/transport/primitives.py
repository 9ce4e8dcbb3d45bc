"""Detects which cipher suites this machine's cryptographic libraries support."""

from cryptography.exceptions import InternalError, UnsupportedAlgorithm

from pcsx.errors import Failed
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite, CipherSuites
from pcsx.ring.config import RingConfig
from pcsx.ring.transport.curves import CURVES, KEY_BYTES
from pcsx.ring.transport.keyed_hashes import compute_mac
from pcsx.ring.transport.noise import Handshake, protocol_name

_UNSUPPORTED_ERRORS = (UnsupportedAlgorithm, InternalError, AttributeError, TypeError, ValueError)
"""The exceptions with which `cryptography` and `hashlib` reject an algorithm, by version."""


def find_usable_suites(*, prefers_fips: bool) -> CipherSuites:
    """Return the suites that work here, the preferred one first; raise `Failed` if none does."""
    suites = tuple(filter(_is_usable, ALL_SUITES[::-1] if prefers_fips else ALL_SUITES))
    if not suites:
        raise Failed(
            "OpenSSL on this machine provides neither X25519 nor P-256 with AES-GCM",
            "Check its configuration: openssl list -providers",
        )
    return suites


def require_suite(config: RingConfig, usable: CipherSuites) -> None:
    """Raise `Failed` if a machine with the suites *usable* cannot talk to the cluster *config*."""
    if not any(suite in usable for suite in config.suites):
        raise Failed(
            f"the cluster {config.name} uses the cipher suite {config.suite}, which this machine "
            f"does not allow{' in FIPS mode' if CipherSuite.FIPS in usable else ''}",
            "Restore this node's previous OpenSSL configuration, start pcsx, and change the "
            f"cluster's cipher suite first: pcsx cluster cipher set {config.suite.other}",
        )


def _is_usable(suite: CipherSuite) -> bool:
    """Return whether a handshake and a MAC in *suite* succeed."""
    secret = bytes(range(KEY_BYTES))
    try:
        static = CURVES[suite].derive_static(secret)
        Handshake(
            protocol_name("KK", suite),
            initiator=True,
            prologue=b"",
            entropy=lambda _: secret,
            static=static,
            peer_key=static.expand(static.key),
        ).write()
        compute_mac(suite, secret, b"", size=16)
    except _UNSUPPORTED_ERRORS:
        return False
    return True
