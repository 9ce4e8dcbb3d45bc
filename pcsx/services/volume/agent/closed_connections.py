"""TCP connections that DRBD has closed, but whose data the kernel is still trying to deliver.

Once their IPsec policy is gone, that data would be sent in clear text. See sock_diag(7).
"""

import contextlib
import socket
import struct
from typing import Final

from pcsx.system.netlink import NLM_F_DUMP, request

from .ipsec import IpsecPolicy, family_of

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_SOCK_DESTROY: Final = 21
_CLOSED_STATES: Final = sum(1 << state for state in (4, 9, 11))
"""FIN_WAIT1, LAST_ACK and CLOSING."""
_REQUEST: Final = struct.Struct("=BBxxI48s")
_REPLY: Final = struct.Struct("=2xBx48s8xI")
_SOCKET_ID: Final = struct.Struct("!HH16s16s")


def discard_unsent_data(policy: IpsecPolicy) -> None:
    """Reset the closed connections that the outbound *policy* matches. Raise `OSError`."""
    query = (family_of(policy.source), socket.IPPROTO_TCP, _CLOSED_STATES)
    listing = _REQUEST.pack(*query, b"")
    for message in request(_SOCK_DIAG_BY_FAMILY, listing, NLM_F_DUMP, _NETLINK_SOCK_DIAG):
        timer, socket_id, unsent_bytes = _REPLY.unpack_from(message)

        # Some kernels stop the timers of DRBD's closed sockets, which then linger but never send.
        will_send = timer != 0 and unsent_bytes > 1  # the FIN counts as one byte
        if will_send and _matches(policy, socket_id):
            with contextlib.suppress(FileNotFoundError):  # it has ended in the meantime
                body = _REQUEST.pack(*query, socket_id)
                request(_SOCK_DESTROY, body, protocol=_NETLINK_SOCK_DIAG)


def _matches(policy: IpsecPolicy, socket_id: bytes) -> bool:
    source_port, destination_port, source, destination = _SOCKET_ID.unpack_from(socket_id)
    return (
        policy.source_port in (0, source_port)
        and policy.destination_port in (0, destination_port)
        and source.startswith(policy.source)
        and destination.startswith(policy.destination)
    )
