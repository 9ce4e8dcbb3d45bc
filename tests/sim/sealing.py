"""A cheap stand-in for encryption, which still rejects a changed byte or a wrong key."""

import hashlib
from zlib import crc32

from cryptography.exceptions import InvalidTag

from pcsx.ring.transport.seal import PACKET_CIPHERS


class Cheap:
    """A cipher that appends the key's own twelve bytes and a checksum of all that was sealed."""

    def __init__(self, key: bytes) -> None:
        self._tag = hashlib.blake2s(key, digest_size=12).digest()

    def encrypt(self, nonce: bytes, data: bytes, associated_data: bytes | None, /) -> bytes:
        return data + self._tag + self._sum(nonce, data, associated_data)

    def decrypt(self, nonce: bytes, data: bytes, associated_data: bytes | None, /) -> bytes:
        plain = data[:-16]
        if data[-16:] != self._tag + self._sum(nonce, plain, associated_data):
            raise InvalidTag
        return plain

    def _sum(self, nonce: bytes, data: bytes, associated: bytes | None) -> bytes:
        # What is associated holds the nonce, where there is any.
        return crc32(data, crc32(associated or nonce)).to_bytes(4, "big")


CHEAP = dict.fromkeys(PACKET_CIPHERS, Cheap)
