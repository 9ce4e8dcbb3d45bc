"""Keep this node's users and containers away from a mirror's TCP port, with an nftables table.

IPsec proves which node a packet comes from, but not which program: it would encrypt anyone's
connection to the peer, and it does not apply on loopback. The rules only drop packets, so they open
nothing in another firewall. They go to the kernel over netlink, which needs no `nft` command. The
structures are those of linux/netfilter/nf_tables.h.
"""

from __future__ import annotations

import contextlib
import hashlib
import socket
import struct
from typing import Final, NamedTuple

from pcsx.system.netlink import (
    NLM_F_ACK,
    NLM_F_CREATE,
    NLM_F_DUMP,
    NetlinkMessage,
    encode_attribute,
    request,
    request_batch,
)

from .key_exchange import LinkEnds

_NETLINK_NETFILTER: Final = 12
_NFNL_SUBSYS_NFTABLES: Final = 10
_NFNL_MSG_BATCH_BEGIN: Final = 16
_NFNL_MSG_BATCH_END: Final = 17
_NFT_MSG_NEWTABLE: Final = 0
_NFT_MSG_DELTABLE: Final = 2
_NFT_MSG_NEWCHAIN: Final = 3
_NFT_MSG_NEWRULE: Final = 6
_NFT_MSG_GETRULE: Final = 7
_NLA_F_NESTED: Final = 0x8000

_NF_INET_FORWARD: Final = 2
_NF_INET_LOCAL_OUT: Final = 3
_NF_DROP: Final = 0
_NFT_REG_VERDICT: Final = 0
_NFT_REG_1: Final = 1
_NFT_CMP_EQ: Final = 0
_NFT_CMP_NEQ: Final = 1
_NFT_META_SKUID: Final = 10
_NFT_META_L4PROTO: Final = 16
_NFT_PAYLOAD_NETWORK_HEADER: Final = 1
_NFT_PAYLOAD_TRANSPORT_HEADER: Final = 2


class _IpVersion(NamedTuple):
    """Netfilter's number for a version of IP, and where its header has the two addresses."""

    family: int
    source_offset: int
    destination_offset: int


_VERSIONS: Final = {4: _IpVersion(2, 12, 16), 16: _IpVersion(10, 8, 24)}
"""By the size of an address."""


def close_port(ends: LinkEnds) -> None:
    """Have the kernel drop what others than root send on the link's port. Raise `OSError`."""
    family = _VERSIONS[len(ends.local)].family
    table = _table_name(ends.volume)

    # The chain is named after its rules, so one query shows that they are there and up to date.
    output = "output-" + hashlib.sha256(repr(ends).encode()).hexdigest()[:8]
    if _has_rules(family, table, output):
        return

    # Kernel threads, such as DRBD's, have no user, so this does not match their packets.
    not_root = _load_meta(_NFT_META_SKUID) + _compare(_NFT_CMP_NEQ, bytes(4))
    changes = [
        *_delete_table(family, table),
        _change(_NFT_MSG_NEWTABLE, family, table),
        _add_chain(family, table, output, _NF_INET_LOCAL_OUT),
        _add_rule(family, table, output, not_root + _match(ends.local, ends.port)),
        _add_rule(family, table, output, not_root + _match(ends.local, ends.port, is_source=True)),
    ]

    if ends.peer:
        # A container's connection would leave with this node's address, and so be encrypted.
        to_peer = _match(ends.peer, ends.port)
        changes += [
            _add_rule(family, table, output, not_root + to_peer),
            _add_chain(family, table, "forward", _NF_INET_FORWARD),
            _add_rule(family, table, "forward", to_peer),
        ]
    _commit(changes)


def check_filter(address_bytes: int) -> None:
    """Raise `OSError` unless the kernel can filter packets with such addresses. Nothing remains."""
    family = _VERSIONS[address_bytes].family
    table = _text("pcsx-trial")
    _commit(
        [
            _change(_NFT_MSG_NEWTABLE, family, table),
            _add_chain(family, table, "output", _NF_INET_LOCAL_OUT),
            _change(_NFT_MSG_DELTABLE, family, table),
        ]
    )


def open_port(volume: str) -> None:
    """Undo `close_port`, as far as the kernel allows."""
    for version in _VERSIONS.values():
        with contextlib.suppress(OSError):
            _commit([_change(_NFT_MSG_DELTABLE, version.family, _table_name(volume))])


def _table_name(volume: str) -> bytes:
    return _text(f"pcsx-mirror-{volume}")


def _has_rules(family: int, table: bytes, chain: str) -> bool:
    query = _change(_NFT_MSG_GETRULE, family, table, encode_attribute(2, _text(chain)))
    return bool(request(query.kind, query.body, NLM_F_DUMP, _NETLINK_NETFILTER))


def _commit(changes: list[NetlinkMessage]) -> None:
    """Apply all *changes* or none."""
    header = struct.pack("!BBH", socket.AF_UNSPEC, 0, _NFNL_SUBSYS_NFTABLES)
    begin = NetlinkMessage(_NFNL_MSG_BATCH_BEGIN, header)
    end = NetlinkMessage(_NFNL_MSG_BATCH_END, header)
    request_batch([begin, *changes, end], _NETLINK_NETFILTER)


# Messages. The attributes are numbered from 1, in the order of the kernel's header file.


def _change(kind: int, family: int, table: bytes, attributes: bytes = b"") -> NetlinkMessage:
    body = struct.pack("!BBH", family, 0, 0) + encode_attribute(1, table) + attributes

    # In a deletion, this bit has another meaning.
    flags = NLM_F_ACK if kind == _NFT_MSG_DELTABLE else NLM_F_ACK | NLM_F_CREATE
    return NetlinkMessage(_NFNL_SUBSYS_NFTABLES << 8 | kind, body, flags)


def _delete_table(family: int, table: bytes) -> list[NetlinkMessage]:
    """Return the changes that delete a table, whether or not it exists."""
    return [_change(_NFT_MSG_NEWTABLE, family, table), _change(_NFT_MSG_DELTABLE, family, table)]


def _add_chain(family: int, table: bytes, chain: str, hook: int) -> NetlinkMessage:
    name = encode_attribute(3, _text(chain))
    hook_and_priority = _nest(4, _numbers(hook, 0))
    chain_type = encode_attribute(7, _text("filter"))
    return _change(_NFT_MSG_NEWCHAIN, family, table, name + hook_and_priority + chain_type)


def _add_rule(family: int, table: bytes, chain: str, conditions: bytes) -> NetlinkMessage:
    """Return the change that drops the packets which meet all *conditions*."""
    verdict = _nest(2, _nest(2, _numbers(_NF_DROP)))
    drop = _expression("immediate", _numbers(_NFT_REG_VERDICT) + verdict)
    attributes = encode_attribute(2, _text(chain)) + _nest(4, conditions + drop)
    return _change(_NFT_MSG_NEWRULE, family, table, attributes)


# Expressions


def _match(address: bytes, port: int, *, is_source: bool = False) -> bytes:
    """Return the conditions for TCP packets to, or from, the *port* of *address*."""
    version = _VERSIONS[len(address)]
    address_offset = version.source_offset if is_source else version.destination_offset
    port_offset = 0 if is_source else 2

    return (
        _load_meta(_NFT_META_L4PROTO)
        + _compare(_NFT_CMP_EQ, bytes([socket.IPPROTO_TCP]))
        + _match_payload(_NFT_PAYLOAD_TRANSPORT_HEADER, port_offset, port.to_bytes(2))
        + _match_payload(_NFT_PAYLOAD_NETWORK_HEADER, address_offset, address)
    )


def _match_payload(header: int, offset: int, value: bytes) -> bytes:
    load = _expression("payload", _numbers(_NFT_REG_1, header, offset, len(value)))
    return load + _compare(_NFT_CMP_EQ, value)


def _load_meta(key: int) -> bytes:
    return _expression("meta", _numbers(_NFT_REG_1, key))


def _compare(operator: int, value: bytes) -> bytes:
    data = _nest(3, encode_attribute(1, value))
    return _expression("cmp", _numbers(_NFT_REG_1, operator) + data)


def _expression(name: str, attributes: bytes) -> bytes:
    return _nest(1, encode_attribute(1, _text(name)) + _nest(2, attributes))


def _numbers(*numbers: int) -> bytes:
    """Return the attributes 1, 2 and so on, with these values."""
    return b"".join(
        encode_attribute(kind, number.to_bytes(4)) for kind, number in enumerate(numbers, start=1)
    )


def _nest(kind: int, attributes: bytes) -> bytes:
    return encode_attribute(_NLA_F_NESTED | kind, attributes)


def _text(text: str) -> bytes:
    return text.encode() + b"\0"
