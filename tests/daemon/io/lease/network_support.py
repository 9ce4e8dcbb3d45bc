"""A node and an observer in network namespaces of their own, with a cable between them."""

import os
import socket
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Final, NamedTuple

from pcsx.system.interfaces import parse_ip

_THREAD_NETWORK: Final = "/proc/thread-self/ns/net"
_SO_TIMESTAMPNS: Final = 35
_SO_RCVBUFFORCE: Final = 33


class Family(NamedTuple):
    """The addresses of one IP version."""

    node: str
    observer: str
    vip: str
    prefix: int

    @property
    def socket_family(self) -> int:
        return socket.AF_INET6 if ":" in self.vip else socket.AF_INET


IPV4: Final = Family("192.0.2.1", "192.0.2.2", "192.0.2.9", 24)
IPV6: Final = Family("2001:db8::1", "2001:db8::2", "2001:db8::9", 64)


def sh(script: str) -> str:
    """Run *script* in the namespace of this thread."""
    return subprocess.check_output(["sh", "-ec", script], text=True)


@contextmanager
def entered(namespace: int) -> Iterator[None]:
    """Move this thread into *namespace*. Threads and programs that it starts are there too."""
    with open(_THREAD_NETWORK) as before:
        os.setns(namespace, os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)


def _create_namespace(stack: ExitStack) -> int:
    with open(_THREAD_NETWORK) as before:
        os.unshare(os.CLONE_NEWNET)
        namespace = os.open(_THREAD_NETWORK, os.O_RDONLY)
        stack.callback(os.close, namespace)
        try:
            sh("ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad")
        finally:
            os.setns(before, os.CLONE_NEWNET)
    return namespace


class Frame(NamedTuple):
    """What the observer has received, and when, on CLOCK_BOOTTIME."""

    at_ms: float
    data: bytes


class Observer:
    """The other machine. It records all that it receives."""

    def __init__(self, namespace: int, stack: ExitStack) -> None:
        self._namespace = namespace
        self._stack = stack

        self._capture = self.open_socket(
            socket.AF_PACKET, socket.SOCK_RAW, socket.htons(socket.ETH_P_ALL)
        )
        self._capture.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
        self._capture.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 32 << 20)
        self._capture.setblocking(False)

    def sh(self, script: str) -> str:
        with entered(self._namespace):
            return sh(script)

    def open_socket(self, family: int, type_: int, protocol: int = 0) -> socket.socket:
        with entered(self._namespace):
            opened = self._stack.enter_context(socket.socket(family, type_, protocol))
        opened.settimeout(30)
        return opened

    def plug_in(self, name: str) -> None:
        """Connect a new interface *name* of the node to one of the same name here."""
        namespace = f"/proc/{os.getpid()}/fd/{self._namespace}"
        sh(f"ip link add {name} type veth peer name {name} netns {namespace}")
        sh(f"ip link set {name} up")
        self.sh(f"ip link set {name} up")

    def take_frames_with(self, ip: str) -> list[Frame]:
        """Return the frames since the last call that contain *ip* anywhere."""
        boot_ns = time.time_ns() - time.clock_gettime_ns(time.CLOCK_BOOTTIME)
        frames = []
        with suppress(BlockingIOError):
            while True:
                data, ((_, _, stamp),), _, (_, _, direction, *_) = self._capture.recvmsg(256, 64)
                seconds, nanoseconds = struct.unpack("qq", stamp)
                if direction != socket.PACKET_OUTGOING and parse_ip(ip) in data:
                    frames.append(Frame((seconds * 10**9 + nanoseconds - boot_ns) / 1e6, data))
        return frames


@contextmanager
def node_with_observer() -> Iterator[Observer]:
    """Make this thread the node, whose interface eth0 leads to the observer."""
    with ExitStack() as stack:
        observer = Observer(_create_namespace(stack), stack)
        stack.enter_context(entered(_create_namespace(stack)))

        observer.plug_in("eth0")
        for family in (IPV4, IPV6):
            sh(f"ip address add {family.node}/{family.prefix} dev eth0")
            observer.sh(f"ip address add {family.observer}/{family.prefix} dev eth0")
        yield observer
