"""Ask the kernel what closed TCP connections have yet to deliver (sock_diag(7))."""

import socket
import struct
from collections.abc import Container
from typing import Final

from pcsx.system import netlink

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_INET_DIAG_CGROUP_ID: Final = 21
_CLOSING_STATES: Final = 1 << 4 | 1 << 9 | 1 << 11
"""FIN_WAIT1, LAST_ACK and CLOSING, in which the peer has not acknowledged the FIN."""

_REQUEST: Final = struct.Struct("=BBxxI48x")
"""`struct inet_diag_req_v2`: the family, the protocol and the states."""
_REPLY: Final = struct.Struct("=60xI8x")
"""`struct inet_diag_msg`, of which only the length of the send queue is read."""


def count_undelivered_bytes(cgroup_ids: Container[int]) -> int:
    """Return how much the closing sockets of these cgroups still have to send. A FIN counts as 1.

    The id of a cgroup is the inode number of its directory. Raise `OSError`.
    """
    total = 0
    for family in (socket.AF_INET, socket.AF_INET6):
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, _CLOSING_STATES)
        replies = netlink.request(
            _SOCK_DIAG_BY_FAMILY, request, netlink.NLM_F_DUMP, _NETLINK_SOCK_DIAG
        )

        for reply in replies:
            attributes = netlink.decode_attributes(reply[_REPLY.size :])
            cgroup_id = int.from_bytes(attributes.get(_INET_DIAG_CGROUP_ID, b""), "little")
            if cgroup_id in cgroup_ids:
                total += _REPLY.unpack_from(reply)[0]
    return total
