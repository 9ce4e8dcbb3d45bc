"""The test for a name or an address of this machine."""

from __future__ import annotations

import socket


def own_address(host: str) -> str:
    """Return the numeric address of *host* if this machine has it now, else the empty text."""
    try:
        family, kind, _, _, place = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)[0]
        with socket.socket(family, kind) as trial:
            trial.bind(place)
    except (OSError, UnicodeError):
        return ""
    return str(place[0])
