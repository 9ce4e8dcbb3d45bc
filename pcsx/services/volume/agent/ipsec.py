"""The kernel's IPsec policies and security associations (SAs) of one volume.

They are ESP in transport mode with AES-256-GCM, inside of UDP. All of them carry the volume's
`reqid`, and nothing with another one is changed. Keys go to the kernel over netlink, so they are
never on a command line. The structures are those of linux/xfrm.h.
"""

import contextlib
import socket
import struct
from typing import Final, NamedTuple

from pcsx.system.netlink import (
    NLM_F_ACK,
    NLM_F_DUMP,
    decode_attributes,
    encode_attribute,
    request,
)

KEY_BYTES: Final = 36
"""AES-256's key, and the salt of the nonces (RFC 4106)."""
UDP_ENCAP_ESPINUDP: Final = 2

_NETLINK_XFRM: Final = 6
_XFRM_MSG_NEWSA: Final = 0x10
_XFRM_MSG_DELSA: Final = 0x11
_XFRM_MSG_GETSA: Final = 0x12
_XFRM_MSG_NEWPOLICY: Final = 0x13
_XFRM_MSG_DELPOLICY: Final = 0x14
_XFRM_MSG_GETPOLICY: Final = 0x15
_XFRMA_ENCAP: Final = 4
_XFRMA_TMPL: Final = 5
_XFRMA_ALG_AEAD: Final = 18
_XFRMA_REPLAY_ESN_VAL: Final = 23
_XFRM_STATE_ESN: Final = 128
_XFRM_POLICY_IN: Final = 0
_XFRM_POLICY_OUT: Final = 1

_CIPHER: Final = b"rfc4106(gcm(aes))"
_TAG_BITS: Final = 128
_REPLAY_WINDOW: Final = 4096
_ANY_ALGORITHM: Final = (0xFFFFFFFF,) * 3
_NO_EXPIRY: Final = struct.pack("8Q", *[(1 << 64) - 1] * 4, *[0] * 4)

# These have the machine's own alignment, as in C. Bytes stand for numbers in network order.
_SELECTOR: Final = struct.Struct("16s16s2s2s2s2sHBBBiI")
_SA_INFO: Final = struct.Struct("56s16s4sB3x16s64s4Q12xIIHBBB0Q")
_SA_ID: Final = struct.Struct("16s4sHB0I")
_POLICY_INFO: Final = struct.Struct("56s64s32xIIB3x0Q")
_POLICY_ID: Final = struct.Struct("56sIB0I")
_TEMPLATE: Final = struct.Struct("20xB3xH2x16xI4xIII")
_AEAD: Final = struct.Struct("64sII")
_ENCAPSULATION: Final = struct.Struct("H2s2s18x")
_REPLAY_STATE: Final = struct.Struct("I16xI")


class IpsecPolicy(NamedTuple):
    """Requires ESP for some TCP packets. An empty address and port 0 match any."""

    is_inbound: bool
    source: bytes = b""
    source_port: int = 0
    destination: bytes = b""
    destination_port: int = 0


class SecurityAssociation(NamedTuple):
    """One direction of a link."""

    source: bytes
    destination: bytes
    spi: int


class Ipsec:
    """What the kernel has for *reqid*. All methods raise `OSError`."""

    def __init__(self, reqid: int) -> None:
        self._reqid = reqid

    def list_policies(self) -> set[IpsecPolicy]:
        policies = set()
        for message in _send(_XFRM_MSG_GETPOLICY, b"", NLM_F_DUMP):
            template = decode_attributes(message[_POLICY_INFO.size :]).get(_XFRMA_TMPL, b"")
            if len(template) == _TEMPLATE.size and _TEMPLATE.unpack(template)[2] == self._reqid:
                selector, *_, direction = _POLICY_INFO.unpack_from(message)
                policies.add(_decode_policy(selector, direction))
        return policies

    def add_policy(self, policy: IpsecPolicy) -> None:
        """Add *policy*. Until there is an SA for a packet that it matches, that is dropped."""
        family = family_of(policy.source or policy.destination)
        template = _TEMPLATE.pack(socket.IPPROTO_ESP, family, self._reqid, *_ANY_ALGORITHM)

        # Priority 0 is the highest, so a wider policy that allows clear text does not win.
        info = _POLICY_INFO.pack(_encode_selector(policy), _NO_EXPIRY, 0, 0, _direction(policy))
        _send(_XFRM_MSG_NEWPOLICY, info + encode_attribute(_XFRMA_TMPL, template))

    def delete_policy(self, policy: IpsecPolicy) -> None:
        identity = _POLICY_ID.pack(_encode_selector(policy), 0, _direction(policy))
        with contextlib.suppress(FileNotFoundError):
            _send(_XFRM_MSG_DELPOLICY, identity)

    def list_associations(self) -> dict[SecurityAssociation, int]:
        """Return the SAs, each with the number of packets that it has encrypted or accepted."""
        associations = {}
        for message in _send(_XFRM_MSG_GETSA, b"", NLM_F_DUMP):
            fields = _SA_INFO.unpack_from(message)
            _, destination, spi, _, source, _, _, packets, _, _, _, reqid, family, *_ = fields

            # An entry without an SPI only notes that a packet has found no SA.
            if reqid == self._reqid and any(spi):
                size = 4 if family == socket.AF_INET else 16
                association = SecurityAssociation(
                    source[:size], destination[:size], int.from_bytes(spi)
                )
                associations[association] = packets
        return associations

    def add_association(self, association: SecurityAssociation, key: bytes, port: int) -> None:
        """Add an SA between the UDP *port* of both nodes. Its sequence numbers begin at 1."""
        info = _SA_INFO.pack(
            b"",  # any packet that a policy with this reqid matches
            association.destination,
            association.spi.to_bytes(4),
            socket.IPPROTO_ESP,
            association.source,
            _NO_EXPIRY,
            *(0, 0, 0, 0, 0),  # counters
            self._reqid,
            family_of(association.source),
            0,  # transport mode
            0,  # the replay window is in an attribute
            _XFRM_STATE_ESN,  # sequence numbers of 32 bits would run out after a few terabytes
        )

        cipher = _AEAD.pack(_CIPHER, 8 * len(key), _TAG_BITS) + key
        encapsulation = _ENCAPSULATION.pack(UDP_ENCAP_ESPINUDP, port.to_bytes(2), port.to_bytes(2))
        replay = _REPLAY_STATE.pack(_REPLAY_WINDOW // 32, _REPLAY_WINDOW)
        attributes = (
            encode_attribute(_XFRMA_ALG_AEAD, cipher),
            encode_attribute(_XFRMA_ENCAP, encapsulation),
            encode_attribute(_XFRMA_REPLAY_ESN_VAL, replay + bytes(_REPLAY_WINDOW // 8)),
        )
        _send(_XFRM_MSG_NEWSA, info + b"".join(attributes))

    def delete_association(self, association: SecurityAssociation) -> None:
        destination = association.destination
        spi = association.spi.to_bytes(4)
        identity = _SA_ID.pack(destination, spi, family_of(destination), socket.IPPROTO_ESP)
        with contextlib.suppress(ProcessLookupError):  # the kernel's answer if it is already gone
            _send(_XFRM_MSG_DELSA, identity)


def family_of(address: bytes) -> int:
    """Return the family of an *address* of 4 or 16 bytes."""
    return socket.AF_INET if len(address) == 4 else socket.AF_INET6


def _send(kind: int, body: bytes, flags: int = NLM_F_ACK) -> list[bytes]:
    return request(kind, body, flags, _NETLINK_XFRM)


def _direction(policy: IpsecPolicy) -> int:
    return _XFRM_POLICY_IN if policy.is_inbound else _XFRM_POLICY_OUT


def _encode_selector(policy: IpsecPolicy) -> bytes:
    def port_and_mask(port: int) -> tuple[bytes, bytes]:
        return port.to_bytes(2), b"\xff\xff" if port else b""

    return _SELECTOR.pack(
        policy.destination,
        policy.source,
        *port_and_mask(policy.destination_port),
        *port_and_mask(policy.source_port),
        family_of(policy.source or policy.destination),
        8 * len(policy.destination),
        8 * len(policy.source),
        socket.IPPROTO_TCP,
        0,  # on any interface
        0,  # for any user
    )


def _decode_policy(selector: bytes, direction: int) -> IpsecPolicy:
    fields = _SELECTOR.unpack(selector)
    destination, source, destination_port, _, source_port, *_ = fields
    destination_bits, source_bits = fields[7:9]
    return IpsecPolicy(
        is_inbound=direction == _XFRM_POLICY_IN,
        source=source[: source_bits // 8],
        source_port=int.from_bytes(source_port),
        destination=destination[: destination_bits // 8],
        destination_port=int.from_bytes(destination_port),
    )
