"""Name lookups with a deadline. `getaddrinfo` has no timeout, so it runs in a separate thread."""

import socket
import threading
import time
from typing import Any

type Address = tuple[int, tuple[Any, ...]]
"""An address family and a socket address."""


class Resolver:
    """Caches the addresses of *name*. At most one lookup is in progress."""

    def __init__(self, name: str, port: int) -> None:
        self._name = name
        self._port = port
        self._addresses: list[Address] = []
        self._error = ""
        self._lookup: threading.Thread | None = None

    def addresses(self, deadline: float) -> list[Address]:
        """Return the cached addresses, or wait for the first ones until the monotonic *deadline*.

        Raise `OSError` if there are none.
        """
        if not self._addresses:
            self.refresh().join(max(deadline - time.monotonic(), 0.001))
        if not (addresses := self._addresses):
            raise OSError(self._error or f"the lookup of {self._name} timed out")
        return addresses

    def refresh(self) -> threading.Thread:
        """Look the name up in the background. The known addresses are kept if that fails."""
        if self._lookup is None or not self._lookup.is_alive():
            self._error = ""
            self._lookup = threading.Thread(target=self._resolve, daemon=True)
            self._lookup.start()
        return self._lookup

    def _resolve(self) -> None:
        try:
            answers = socket.getaddrinfo(self._name, self._port, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            self._error = getattr(error, "strerror", None) or str(error)
            return
        addresses: list[Address] = [(family, address) for family, _, _, _, address in answers]
        if {*addresses} != {*self._addresses}:
            self._addresses = addresses
