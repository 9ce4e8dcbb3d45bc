"""Watches for interfaces that lose or regain their carrier. The kernel reports each change."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from pcsx.daemon.events import CarrierChanged
from pcsx.daemon.io.own_addresses import disconnected_interfaces, own_addresses
from pcsx.daemon.io.threads import in_a_thread

SETTLE_S: Final = 1.0
"""A shorter change is ignored, such as that of an interface that is being set up."""
_RTMGRP_LINK: Final = 1


async def watch_carriers(feed: Callable[[CarrierChanged], None]) -> None:
    """Pass an event to *feed* after each change, until the task is cancelled."""
    # Without netlink, the periodic readiness checks still find a lost carrier.
    with suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as kernel:
        kernel.bind((0, _RTMGRP_LINK))
        kernel.setblocking(False)
        known = await _read_state()
        while True:
            with suppress(OSError):  # an overflow of the socket is a change too
                await asyncio.get_running_loop().sock_recv(kernel, 1)
            await asyncio.sleep(SETTLE_S)
            with suppress(OSError):
                while kernel.recv(1):
                    pass
            before = known
            known = await _read_state()
            if known is None or known != before:
                feed(CarrierChanged(await _read_addresses()))


async def _read_state() -> frozenset[str] | None:
    try:
        return await in_a_thread(disconnected_interfaces)
    except (OSError, RuntimeError):  # an interface was removed just now, or no thread is left
        return None


async def _read_addresses() -> tuple[str, ...]:
    try:
        return await in_a_thread(own_addresses)
    except RuntimeError:  # no thread is left
        return ()
