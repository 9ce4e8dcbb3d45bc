"""The cluster's cipher suites, and the stages of a change from one to the other.

The suite is part of the committed configuration and is never negotiated: a machine accepts only the
suites in its configuration. The steps of a change are in `suite_change.py`.
"""

from enum import StrEnum
from typing import Final


class CipherSuite(StrEnum):
    """The algorithms of handshakes, packets and message authentication codes."""

    DEFAULT = "default"
    FIPS = "fips"

    @property
    def other(self) -> CipherSuite:
        """The other of the two suites."""
        return CipherSuite.FIPS if self is CipherSuite.DEFAULT else CipherSuite.DEFAULT

    @property
    def algorithms(self) -> str:
        """The suite's algorithms, for users."""
        return _ALGORITHMS[self]


class SuiteStage(StrEnum):
    """The progress of a change of cipher suite."""

    SETTLED = "settled"
    """No change is in progress. Only the active suite is accepted."""
    PREPARE = "prepare"
    """The old suite is active, and the new one is accepted too."""
    OVERLAP = "overlap"
    """The new suite is active, and the old one is still accepted."""


CipherSuites = tuple[CipherSuite, ...]
"""Cipher suites, the preferred one first."""

ALL_SUITES: Final[CipherSuites] = (CipherSuite.DEFAULT, CipherSuite.FIPS)
"""The suites of a machine that is not in FIPS mode."""

_ALGORITHMS: Final = {
    CipherSuite.DEFAULT: "X25519, ChaCha20-Poly1305, AES-256-GCM, SHA-256, BLAKE2s",
    CipherSuite.FIPS: "P-256, AES-256-GCM, SHA-256",
}
