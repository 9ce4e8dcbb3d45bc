"""Death notices: packets with which the supervisor reports that its daemon has crashed.

A notice lets the peers react without waiting for a heartbeat timeout. It identifies the *boot* (the
incarnation of the heart and brain processes) that has exited. For each session, the heart gives the
supervisor the peer's addresses and a single-use key. The notice only needs a MAC, so the supervisor
does not have to load a cipher library.

A second key, derived from the first, lets a crash kernel report a kernel panic. That key cannot be
used to forge a death notice.
"""

import hmac
import struct
from typing import Final

from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.codec import Codec
from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.heart_port import StoreDeathNotices
from pcsx.ring.transport.keyed_hashes import compute_mac
from pcsx.ring.transport.packets import DEATH_NOTICE, HEADER, HEADER_SIZE, MAGIC, PANIC, Dropped

DEATH_NOTICES: Final[Codec[StoreDeathNotices]] = Codec(1, {1: StoreDeathNotices})
"""Codec for the message in which the heart passes these keys to the supervisor."""

_DEATH_BODY: Final = struct.Struct(">QQi")
_PANIC_BODY: Final = struct.Struct(">QQ")
_TAG_SIZE: Final = 16


def seal_death_notice(
    *, key: bytes, session: int, boot: Boot, status: int, suite: CipherSuite = CipherSuite.DEFAULT
) -> bytes:
    """Return the packet that tells the peer of *session* that *boot* has exited with *status*.

    Only the supervisor sends it, and only when both heart and brain are known to have exited.
    """
    head = HEADER.pack(MAGIC, DEATH_NOTICE, 0, 0, session, 0)
    return _append_mac(head + _DEATH_BODY.pack(boot.counter, boot.nonce, status), key, suite)


def open_death_notice(
    data: bytes, key: bytes, suite: CipherSuite = CipherSuite.DEFAULT
) -> tuple[Boot, int]:
    """Verify a death notice with *key*, and return the boot that exited and its exit status."""
    counter, nonce, status = _verify_and_unpack(data, key, suite, _DEATH_BODY)
    return Boot(counter, nonce), status


def panic_key(notice_key: bytes, suite: CipherSuite = CipherSuite.DEFAULT) -> bytes:
    """Return the key for the panic notice of the session whose death notice has *notice_key*."""
    return compute_mac(suite, notice_key, b"pcsx panic")


def seal_panic_notice(
    *, key: bytes, session: int, boot: Boot, suite: CipherSuite = CipherSuite.DEFAULT
) -> bytes:
    """Return the packet that tells the peer of *session* that the kernel of *boot* has panicked.

    Only a crash kernel sends it, so no process of the old kernel can still be running.
    """
    head = HEADER.pack(MAGIC, PANIC, 0, 0, session, 0)
    return _append_mac(head + _PANIC_BODY.pack(boot.counter, boot.nonce), key, suite)


def open_panic_notice(data: bytes, key: bytes, suite: CipherSuite = CipherSuite.DEFAULT) -> Boot:
    """Verify a panic notice with *key*, and return the boot whose kernel panicked."""
    return Boot(*_verify_and_unpack(data, key, suite, _PANIC_BODY))


def _append_mac(body: bytes, key: bytes, suite: CipherSuite) -> bytes:
    return body + compute_mac(suite, key, body, _TAG_SIZE)


def _verify_and_unpack(
    data: bytes, key: bytes, suite: CipherSuite, layout: struct.Struct
) -> tuple[int, ...]:
    if len(data) != HEADER_SIZE + layout.size + _TAG_SIZE:
        raise Dropped("malformed")
    body = data[:-_TAG_SIZE]
    tag = data[-_TAG_SIZE:]
    if not hmac.compare_digest(compute_mac(suite, key, body, _TAG_SIZE), tag):
        raise Dropped("seal")
    return layout.unpack_from(body, HEADER_SIZE)
