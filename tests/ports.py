"""Ports for the servers that tests start on this machine's loopback addresses."""

import socket

_PORTS = range(20_000, 32_768)
"""Below the ports that the kernel gives to clients, which could take one before its server does."""
_CLAIMS_MAX = 32
"""A port is kept from other processes until this one has taken so many further ports."""
_claims: list[socket.socket] = []


def free_port() -> int:
    """Return a TCP port that is not in use, and that no other running test process is given."""
    if len(_claims) >= _CLAIMS_MAX:
        _claims.pop(0).close()
    for port in _PORTS:
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0pcsx-test-port-{port}")
            with socket.socket() as test:
                test.bind(("", port))
        except OSError:
            claim.close()
        else:
            _claims.append(claim)
            return port
    raise AssertionError("no port is free")
