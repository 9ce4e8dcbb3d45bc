"""The BPF program that drops what a virtual IP sends once the lease has ended.

It finds the address that a packet speaks for: the source of an IP packet, the sender of an ARP
packet, or the target of a neighbour advertisement. If that is in the map of virtual IPs, the packet
passes only before the deadline, and only if the first word of the address's entry is zero. The
map's keys are IPv6 addresses, with IPv4 as ::ffff:a.b.c.d.

The kernel asks for a neighbour in the name of the last packet that waits for it. If all such
requests were dropped, a busy virtual IP would cut off the node's own address too. So they get
another sender instead.
"""

import socket
import struct
from typing import Final, NamedTuple

from pcsx.system import bpf
from pcsx.system.bpf import Opcode, encode_instruction

PROGRAM_NAME: Final = "pcsx_virtual_ip"

# The verdicts. With the first, the programs of others still see the packet.
_NEXT_PROGRAM: Final = -1
_DROP: Final = 2

# Helper functions
_MAP_LOOKUP_ELEM: Final = 1
_SKB_STORE_BYTES: Final = 9
_L4_CSUM_REPLACE: Final = 11
_CSUM_DIFF: Final = 28
_SKB_LOAD_BYTES_RELATIVE: Final = 68
_FROM_NETWORK_HEADER: Final = 1
_IN_PSEUDO_HEADER: Final = 1 << 4

# Registers. A call takes its arguments from 1 to 5, overwrites them, and returns its result in 0.
_RESULT: Final = 0
_PACKET: Final = 6
_VERSION: Final = 7
_DEADLINE: Final = 8
_STACK: Final = 10

# Variables on the stack
_KEY: Final = -16
_KEY_IPV4: Final = -4
_HEADER: Final = -24
"""The first 8 bytes of the network header."""
_SCRATCH: Final = -28
_OWN_IPV6: Final = -48

# Offsets in the network header
_IPV4_SOURCE: Final = 12
_IPV6_NEXT_HEADER: Final = 6
_IPV6_SOURCE: Final = 8
_ICMPV6_TYPE: Final = 40
_ICMPV6_CHECKSUM: Final = 42
_ADVERTISED_ADDRESS: Final = 48
_ARP_MAC_LENGTH: Final = 4
_ARP_SENDER_MAC: Final = 8
_ETHERNET_ARP_SENDER: Final = 14
_ETHERNET_ARP_TARGET: Final = 24

_ETHERNET_HEADER_BYTES: Final = 14
_ARP_VERSION: Final = 0
"""ARP begins with the hardware type, which has a zero where IP has its version."""
_ETHERNET_ARP_REQUEST: Final = int.from_bytes(b"\x06\x04\x00\x01", "little")
_IPV4_MAPPED: Final = int.from_bytes(b"\0\0\xff\xff", "little", signed=True)
_NEIGHBOUR_SOLICITATION: Final = 135
_NEIGHBOUR_ADVERTISEMENT: Final = 136


class _Label(NamedTuple):
    name: str


class _Jump(NamedTuple):
    label: str
    code: Opcode = Opcode.SKIP
    target: int = 0
    source: int = 0
    value: int = 0


type _Code = list[bytes | _Label | _Jump]


def load_address_program(*, addresses: int, deadline: int, own_ipv6: bytes) -> int:
    """Return the descriptor of a new program for the maps *addresses* and *deadline*.

    *own_ipv6* is an address of the interface that is not a virtual IP, or empty.
    """
    find_sender: _Code = [
        encode_instruction(Opcode.COPY, target=_PACKET, source=1),
        # Read later, it could be the deadline of a lease that began after the address's discard.
        bpf.encode_load_word(_DEADLINE, deadline),
        # The header itself tells the protocol, also behind stacked VLAN tags or from a raw socket.
        *_read_packet(_HEADER, offset=0, size=8),
        _load(Opcode.LOAD_8, _VERSION, _HEADER),
        encode_instruction(Opcode.SHIFT_RIGHT_BY_VALUE, target=_VERSION, value=4),
        _jump_if(_VERSION, 6, "ipv6"),
        *_find_ipv4_sender(addresses),
        _Label("ipv6"),
        *_find_ipv6_sender(addresses),
    ]

    judge_virtual_ip: _Code = [
        _Label("virtual ip"),
        *_check_lease(),
        _Label("silenced"),
        _jump_if(_VERSION, _ARP_VERSION, "silenced arp"),
        *_replace_sender_of_solicitation(own_ipv6),
        _Label("silenced arp"),
        *_hide_sender_of_arp_request(),
    ]

    verdicts: _Code = [
        _Label("drop"),
        *_exit(_DROP),
        _Label("pass"),
        *_exit(_NEXT_PROGRAM),
    ]

    instructions = _resolve_jumps([*find_sender, *judge_virtual_ip, *verdicts])
    return bpf.load_program(bpf.ProgramType.SCHED_CLS, PROGRAM_NAME, instructions)


def _find_ipv4_sender(addresses: int) -> _Code:
    return [
        _store(_KEY, 0),
        _store(_KEY + 4, 0),
        _store(_KEY + 8, _IPV4_MAPPED),
        _set(2, _IPV4_SOURCE),
        _jump_if(_VERSION, 4, "read sender"),
        _jump_unless(_VERSION, _ARP_VERSION, "pass"),
        # InfiniBand's hardware addresses are longer than Ethernet's.
        _load(Opcode.LOAD_8, 2, _HEADER + _ARP_MAC_LENGTH),
        encode_instruction(Opcode.ADD_VALUE, target=2, value=_ARP_SENDER_MAC),
        _Label("read sender"),
        *_read_packet(_KEY_IPV4, offset=None, size=4),
        *_look_up_key(addresses),
        _Jump("pass"),
    ]


def _find_ipv6_sender(addresses: int) -> _Code:
    return [
        *_read_packet(_KEY, offset=_IPV6_SOURCE, size=16),
        *_look_up_key(addresses),
        # A program can advertise the virtual IP from another address.
        *_require_icmpv6(_NEIGHBOUR_ADVERTISEMENT, otherwise="pass"),
        *_read_packet(_KEY, offset=_ADVERTISED_ADDRESS, size=16),
        *_look_up_key(addresses),
        _Jump("pass"),
    ]


def _check_lease() -> _Code:
    return [
        # A discarded address belongs to another node, whatever lease this one gets later.
        encode_instruction(Opcode.LOAD, target=1, source=_RESULT),
        _jump_unless(1, 0, "silenced"),
        encode_instruction(Opcode.CALL, value=bpf.KTIME_GET_BOOT_NS),
        _Jump("silenced", Opcode.SKIP_IF_NOT_BELOW, target=_RESULT, source=_DEADLINE),
        _Jump("pass"),
    ]


def _replace_sender_of_solicitation(own_ipv6: bytes) -> _Code:
    if not own_ipv6:
        return [_Jump("drop")]

    words = struct.unpack("<4i", own_ipv6)
    return [
        _jump_unless(_VERSION, 6, "drop"),
        *_require_icmpv6(_NEIGHBOUR_SOLICITATION, otherwise="drop"),
        *(_store(_OWN_IPV6 + 4 * position, word) for position, word in enumerate(words)),
        # The checksum includes the source.
        _point_at(1, _KEY),
        _set(2, 16),
        _point_at(3, _OWN_IPV6),
        _set(4, 16),
        _set(5, 0),
        encode_instruction(Opcode.CALL, value=_CSUM_DIFF),
        encode_instruction(Opcode.COPY, target=1, source=_PACKET),
        _set(2, _ETHERNET_HEADER_BYTES + _ICMPV6_CHECKSUM),
        _set(3, 0),
        encode_instruction(Opcode.COPY, target=4, source=_RESULT),
        _set(5, _IN_PSEUDO_HEADER),
        encode_instruction(Opcode.CALL, value=_L4_CSUM_REPLACE),
        *_replace_sender(_OWN_IPV6, offset=_IPV6_SOURCE, size=16),
    ]


def _hide_sender_of_arp_request() -> _Code:
    """Turn an ARP request into a probe from 0.0.0.0, which is answered but changes no cache."""
    return [
        _load(Opcode.LOAD_32, 1, _HEADER + _ARP_MAC_LENGTH),
        _jump_unless(1, _ETHERNET_ARP_REQUEST, "drop"),
        # A request for the address itself is an announcement.
        *_read_packet(_SCRATCH, offset=_ETHERNET_ARP_TARGET, size=4, otherwise="drop"),
        _load(Opcode.LOAD_32, 1, _SCRATCH),
        _load(Opcode.LOAD_32, 2, _KEY_IPV4),
        _Jump("drop", Opcode.SKIP_IF_EQUALS, target=1, source=2),
        _store(_SCRATCH, 0),
        *_replace_sender(_SCRATCH, offset=_ETHERNET_ARP_SENDER, size=4),
    ]


# --- steps ---


def _replace_sender(variable: int, *, offset: int, size: int) -> _Code:
    """Write *variable* into the packet, and pass it only if that has replaced the sender."""
    code: _Code = [
        _set(2, _ETHERNET_HEADER_BYTES + offset),
        *_call_with_packet(_SKB_STORE_BYTES, variable, size, flags=0),
        # Behind a link header of another length, the bytes have gone to the wrong place.
        *_read_packet(_KEY, offset=offset, size=size, otherwise="drop"),
    ]
    for position in range(0, size, 4):
        code += [
            _load(Opcode.LOAD_32, 1, _KEY + position),
            _load(Opcode.LOAD_32, 2, variable + position),
            _Jump("drop", Opcode.SKIP_IF_DIFFERS, target=1, source=2),
        ]
    return [*code, _Jump("pass")]


def _require_icmpv6(type_: int, *, otherwise: str) -> _Code:
    return [
        _load(Opcode.LOAD_8, 1, _HEADER + _IPV6_NEXT_HEADER),
        _jump_unless(1, socket.IPPROTO_ICMPV6, otherwise),
        *_read_packet(_SCRATCH, offset=_ICMPV6_TYPE, size=1, otherwise=otherwise),
        _load(Opcode.LOAD_8, 1, _SCRATCH),
        _jump_unless(1, type_, otherwise),
    ]


def _read_packet(variable: int, *, offset: int | None, size: int, otherwise: str = "pass") -> _Code:
    """Copy bytes into *variable*. Without *offset*, register 2 has it. The packet may be short."""
    code: _Code = [] if offset is None else [_set(2, offset)]
    code += _call_with_packet(_SKB_LOAD_BYTES_RELATIVE, variable, size, _FROM_NETWORK_HEADER)
    return [*code, _jump_unless(_RESULT, 0, otherwise)]


def _call_with_packet(helper: int, variable: int, size: int, flags: int) -> _Code:
    return [
        encode_instruction(Opcode.COPY, target=1, source=_PACKET),
        _point_at(3, variable),
        _set(4, size),
        _set(5, flags),
        encode_instruction(Opcode.CALL, value=helper),
    ]


def _look_up_key(addresses: int) -> _Code:
    return [
        bpf.encode_load_map(1, addresses),
        _point_at(2, _KEY),
        encode_instruction(Opcode.CALL, value=_MAP_LOOKUP_ELEM),
        _jump_unless(_RESULT, 0, "virtual ip"),
    ]


def _exit(verdict: int) -> _Code:
    return [_set(_RESULT, verdict), encode_instruction(Opcode.EXIT)]


def _set(register: int, value: int) -> bytes:
    return encode_instruction(Opcode.SET, target=register, value=value)


def _load(code: Opcode, register: int, variable: int) -> bytes:
    return encode_instruction(code, target=register, source=_STACK, offset=variable)


def _store(variable: int, value: int) -> bytes:
    return encode_instruction(Opcode.STORE_VALUE_32, target=_STACK, offset=variable, value=value)


def _point_at(register: int, variable: int) -> bytes:
    copy = encode_instruction(Opcode.COPY, target=register, source=_STACK)
    return copy + encode_instruction(Opcode.ADD_VALUE, target=register, value=variable)


def _jump_if(register: int, value: int, label: str) -> _Jump:
    return _Jump(label, Opcode.SKIP_IF_EQUALS_VALUE, target=register, value=value)


def _jump_unless(register: int, value: int, label: str) -> _Jump:
    return _Jump(label, Opcode.SKIP_IF_DIFFERS_FROM_VALUE, target=register, value=value)


def _resolve_jumps(code: _Code) -> list[bytes]:
    """Return the instructions, with the distance to its label in each jump."""
    positions = {}
    position = 0
    steps: list[tuple[bytes | _Jump, int]] = []
    for step in code:
        if isinstance(step, _Label):
            positions[step.name] = position
        else:
            position += 1 if isinstance(step, _Jump) else len(step) // 8
            steps.append((step, position))

    instructions = []
    for step, following in steps:
        if isinstance(step, _Jump):
            step = encode_instruction(
                step.code,
                target=step.target,
                source=step.source,
                offset=positions[step.label] - following,
                value=step.value,
            )
        instructions.append(step)
    return instructions
