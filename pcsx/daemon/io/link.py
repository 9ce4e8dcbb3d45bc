"""The UDP sockets of one cluster link, and the BPF filters that steer packets to them.

A link has three sockets on the same port. *Quiet* heartbeats, which report no change, go to the
second, which does not wake the heartbeat process. Process group messages on the *direct* path go to
the third, which the daemon's main process (*brain*) reads. All others go to the first. The filter
reads unencrypted bytes, but it decides only which process verifies a packet and how soon, so
forging them gains nothing.
"""

import contextlib
import ctypes
import errno
import socket
import struct
import time
from collections.abc import Sequence
from typing import Final

from pcsx.ring.config import Address
from pcsx.ring.transport.packets import BEAT, DIRECT, FLAGS_AT, MAGIC, QUIET, TYPE_AT

DATAGRAM_MAX: Final = 9216
_BUFFER: Final = 4 << 20
_UDP_HEADER: Final = 8
# Constants of Linux that the socket module does not name.
_SO_ATTACH_FILTER: Final = 26
_SO_SNDBUFFORCE: Final = 32
_SO_RCVBUFFORCE: Final = 33
_SO_TIMESTAMPNS: Final = 35
_SO_ATTACH_REUSEPORT_CBPF: Final = 51
_IP_MTU_DISCOVER: Final = 10
_IP_MTU: Final = 14
_IP_FREEBIND: Final = 15
_IPV6_MTU_DISCOVER: Final = 23
_IPV6_MTU: Final = 24
_IPV6_FREEBIND: Final = 78
_PMTUDISC_PROBE: Final = 3
_UDP_SEGMENT: Final = 103
_SEGMENT_SIZE: Final = struct.Struct("@H")
_TIMESPEC: Final = struct.Struct("@ll")
_STEERING_UNSUPPORTED: Final = (errno.ENOPROTOOPT, errno.EINVAL, errno.EPERM, errno.EOPNOTSUPP)
_ANCILLARY: Final = socket.CMSG_SPACE(_TIMESPEC.size)

type Instruction = tuple[int, int, int, int]
"""An instruction of the kernel's packet filter: code, jump if true, jump if false, constant."""

_MAGIC_FILTER: Final[Sequence[Instruction]] = (
    (0x30, 0, 0, _UDP_HEADER),  # load the first byte after the header
    (0x15, 0, 1, MAGIC),  # is it ours?
    (0x06, 0, 0, 0xFFFFFFFF),  # accept the whole packet
    (0x06, 0, 0, 0),  # drop
)
_STEERING_FILTER: Final[Sequence[Instruction]] = (
    (0x30, 0, 0, TYPE_AT),  # load the type
    (0x15, 0, 1, DIRECT),  # is it for the brain?
    (0x06, 0, 0, 2),  # the third socket
    (0x15, 0, 3, BEAT),  # is it a heartbeat?
    (0x30, 0, 0, FLAGS_AT),  # load the flags
    (0x45, 0, 1, QUIET),  # is it quiet?
    (0x06, 0, 0, 1),  # the second socket
    (0x06, 0, 0, 0),  # the first
)


class BoundLink:
    """The sockets on *address*, which the interface may not have yet. Raises `OSError`.

    *quiet* and *direct* are None if the kernel cannot steer packets. Then all arrive at *socket*.
    """

    def __init__(self, address: Address) -> None:
        self.address = address
        # Binding with SO_REUSEPORT would succeed even if another daemon had the address, so test it
        # with an exclusive socket first.
        _bind_socket(address).close()
        self.socket = _bind_socket(address, shared=True)
        self.quiet: socket.socket | None = None
        self.direct: socket.socket | None = None
        try:
            # The filter is active before the second socket exists, so no packet is ever in the
            # wrong one.
            _attach_filter(self.socket, _SO_ATTACH_REUSEPORT_CBPF, _STEERING_FILTER)
            self.quiet = _bind_socket(address, shared=True)
            self.quiet.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
            self.direct = _bind_socket(address, shared=True)
        except OSError as error:
            if self.quiet is not None or error.errno not in _STEERING_UNSUPPORTED:
                self.close()
                raise

    def receive_quiet(self) -> tuple[bytes, tuple[str, int], int]:
        """Return the next quiet heartbeat, its source, and its arrival (CLOCK_BOOTTIME, ms)."""
        assert self.quiet is not None
        data, ancillary, _, source = self.quiet.recvmsg(DATAGRAM_MAX, _ANCILLARY)
        age_ns = 0
        for level, kind, value in ancillary:
            if level == socket.SOL_SOCKET and kind == _SO_TIMESTAMPNS:
                seconds, rest_ns = _TIMESPEC.unpack(value)
                age_ns = time.time_ns() - (seconds * 1_000_000_000 + rest_ns)
        # This clock is read last. If the process is held up between the two, the heartbeat seems
        # newer than it is, and its sender never seems silent for longer than it was.
        return data, source, (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - age_ns) // 1_000_000

    def send(self, data: bytes, to: Address) -> None:
        """Send one datagram; raise `OSError` if that fails."""
        send_all(self.socket, (data,), to)

    def route_size(self, host: str) -> int | None:
        """Return the largest datagram that the kernel's route to *host* carries; None if unknown.

        This is the MTU of the interface, or a smaller one that a router has reported, less the
        IP and UDP headers. No packet is sent.
        """
        is_ipv6 = self.socket.family == socket.AF_INET6
        try:
            with socket.socket(self.socket.family, socket.SOCK_DGRAM) as route:
                route.bind(_socket_address(Address(self.address.host, 0)))
                route.connect((host.partition("%")[0], self.address.port))
                if is_ipv6:
                    return route.getsockopt(socket.IPPROTO_IPV6, _IPV6_MTU) - 40 - _UDP_HEADER
                return route.getsockopt(socket.IPPROTO_IP, _IP_MTU) - 20 - _UDP_HEADER
        except OSError:
            return None

    def close(self) -> None:
        """Close the sockets."""
        for bound in (self.socket, self.quiet, self.direct):
            if bound is not None:
                bound.close()


def send_all(bound: socket.socket, packets: Sequence[bytes], to: Address) -> None:
    """Send *packets* from *bound*, in one call with UDP segmentation if possible.

    All but the last have the same size, and on the wire they are ordinary datagrams. The zone of a
    link-local address is an interface of the other node, so it is removed. Raise `OSError` on
    failure.
    """
    destination = (to.host.partition("%")[0], to.port)
    if len(packets) > 1:
        size = [(socket.IPPROTO_UDP, _UDP_SEGMENT, _SEGMENT_SIZE.pack(len(packets[0])))]
        try:
            bound.sendmsg(packets, size, 0, destination)
        except OSError:
            pass
        else:
            return
    for packet in packets:
        bound.sendto(packet, destination)


def _bind_socket(address: Address, *, shared: bool = False) -> socket.socket:
    """Return a socket on *address*, exclusive or *shared* with others of this process."""
    is_ipv6 = ":" in address.host
    bound = socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        bound.setblocking(False)
        for option, force in (
            (socket.SO_SNDBUF, _SO_SNDBUFFORCE),
            (socket.SO_RCVBUF, _SO_RCVBUFFORCE),
        ):
            try:
                bound.setsockopt(socket.SOL_SOCKET, force, _BUFFER)
            except OSError:
                bound.setsockopt(socket.SOL_SOCKET, option, _BUFFER)

        if is_ipv6:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            bound.setsockopt(socket.IPPROTO_IPV6, _IPV6_FREEBIND, 1)
            bound.setsockopt(socket.IPPROTO_IPV6, _IPV6_MTU_DISCOVER, _PMTUDISC_PROBE)
        else:
            bound.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
            bound.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _PMTUDISC_PROBE)

        if shared:
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        with contextlib.suppress(OSError):  # without the filter, foreign packets are dropped later
            _attach_filter(bound, _SO_ATTACH_FILTER, _MAGIC_FILTER)
        bound.bind(_socket_address(address))
    except OSError:
        bound.close()
        raise
    return bound


def _socket_address(address: Address) -> tuple[str, int] | tuple[str, int, int, int]:
    """Return the address for `bind`. A link-local IPv6 address has its interface: `fe80::1%eth0`.

    A socket on such an address sends only through that interface.
    """
    host, _, interface = address.host.partition("%")
    if not interface:
        return host, address.port
    number = int(interface) if interface.isdigit() else socket.if_nametoindex(interface)
    return host, address.port, 0, number


def _attach_filter(bound: socket.socket, option: int, program: Sequence[Instruction]) -> None:
    """Attach a packet filter to *bound*."""
    code = b"".join(struct.pack("HBBI", *instruction) for instruction in program)
    buffer = ctypes.create_string_buffer(code)
    pointer = struct.pack("HP", len(program), ctypes.addressof(buffer))
    bound.setsockopt(socket.SOL_SOCKET, option, pointer)
