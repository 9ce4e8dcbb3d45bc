"""Helpers that `test_cipher_suites.py` shares with other tests."""

from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.suite_change import advance_change, begin_change
from pcsx.ring.transport.first_trust import (
    public_of,
)
from tests.ring.network import ring_of, secret_of

DEFAULT, FIPS = CipherSuite
BEFORE = ring_of(2)
PREPARE = begin_change(BEFORE, {id: public_of(secret_of(id), FIPS) for id in (1, 2)})
OVERLAP = advance_change(PREPARE)
AFTER = advance_change(OVERLAP)
