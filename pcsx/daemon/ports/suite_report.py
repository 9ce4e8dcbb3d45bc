"""What a node, a remote node or a witness tells the leader during a change of the cipher suite."""

from collections.abc import Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.cipher_suites import CipherSuite, CipherSuites
from pcsx.ring.config import RingConfig
from pcsx.ring.suite_change import stage_digest
from pcsx.ring.transport.curves import is_valid_key
from pcsx.ring.transport.first_trust import public_of
from pcsx.text.typed_json import decode

ASK_SUITE: Final = "cipher"
"""The name of the leader's request for a report."""


@dataclass(frozen=True, slots=True)
class SuiteReport:
    """A machine's public *keys* in the suites that it can use, and its progress in a change."""

    keys: Mapping[CipherSuite, bytes]
    stored_stage: str
    """The `stage_digest` of the configuration on its disk; empty if that is not certain."""
    has_old_sessions: bool
    """Whether it depends on a session or a connection in a suite that is not the active one."""

    @classmethod
    def from_json(cls, plain: Mapping[str, object]) -> SuiteReport:
        """Return the report that `encode_report` wrote; raise ValueError, KeyError or TypeError."""
        return cls(decode_keys(plain["keys"]), str(plain["stage"]), plain["old_sessions"] is True)


def encode_report(
    identity: bytes, usable: CipherSuites, stored: RingConfig | None, *, has_old_sessions: bool
) -> dict[str, object]:
    """Return the report of the machine with *identity*, which has *stored* on its disk."""
    return {
        "keys": encode_keys(identity, usable),
        "stage": stage_digest(stored) if stored is not None else "",
        "old_sessions": has_old_sessions,
    }


def encode_keys(identity: bytes, usable: CipherSuites) -> dict[str, str]:
    """Return the public keys of *identity* in the suites *usable*, as JSON."""
    return {suite.value: public_of(identity, suite).hex() for suite in usable}


def decode_keys(plain: object) -> dict[CipherSuite, bytes]:
    """Return the keys that `encode_keys` wrote; raise ValueError or TypeError for a bad one."""
    texts = decode(dict[str, str], plain)
    keys = {suite: bytes.fromhex(texts[suite]) for suite in CipherSuite if suite in texts}
    # An invalid key in the configuration would cut its machine off once the suite is active.
    if not all(is_valid_key(key, suite) for suite, key in keys.items()):
        raise ValueError("a public key is invalid")
    return keys
