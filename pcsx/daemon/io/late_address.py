"""Waits for the configured `address`, which the machine may get only after the daemon starts."""

import asyncio
from collections.abc import Callable
from typing import Final

from pcsx.daemon.io.streams import Streams
from pcsx.ring.port import Priority
from pcsx.system.own_address import own_address

RETRY_S: Final = 1.0


def has_address(host: str) -> bool:
    """Return whether this machine can listen at *host* now. Empty means all addresses."""
    return not host or bool(own_address(host))


async def listen_later(
    streams: Streams, host: str, port: int, log: Callable[[str, str, Priority], None]
) -> None:
    """Make *streams* listen as soon as the machine has the address *host*."""
    reported = ""
    while True:
        try:
            if await asyncio.to_thread(has_address, host):
                await streams.listen(host, port)
                log("world", f"the address {host} is now available", Priority.NOTICE)
                return
            fault = (
                f"waiting for the address {host}, which is not assigned to any local interface. "
                "Bring it up, or correct `address` in pcsx.toml and restart pcsx"
            )
        except OSError as error:
            fault = f"cannot listen on {host} port {port}: {error}; retrying"
        if fault != reported:
            log("world", fault, Priority.WARNING)
        reported = fault
        await asyncio.sleep(RETRY_S)
