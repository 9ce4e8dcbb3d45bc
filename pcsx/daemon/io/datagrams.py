"""Sends single UDP datagrams, for the notices that tell peers that this daemon has died."""

import contextlib
import socket


class Sender(contextlib.ExitStack):
    """Sends datagrams from any port, and ignores network errors."""

    def __init__(self) -> None:
        super().__init__()
        self._sockets: dict[int, socket.socket] = {}

    def send(self, packet: bytes, host: str, port: int) -> bool:
        """Send *packet*; return whether the kernel accepted it."""
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            if family not in self._sockets:
                udp_socket = self.enter_context(socket.socket(family, socket.SOCK_DGRAM))
                udp_socket.setblocking(False)
                self._sockets[family] = udp_socket
            self._sockets[family].sendto(packet, (host, port))
        except OSError:
            return False
        return True
