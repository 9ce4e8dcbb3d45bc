"""Watches for interfaces that lose or regain their carrier, or that lose an address."""

import asyncio
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from pcsx.daemon.events import AddressRemoved, CarrierChanged
from pcsx.daemon.io.own_addresses import disconnected_interfaces, own_addresses
from pcsx.daemon.io.threads import in_a_thread
from pcsx.system import netlink

SETTLE_S: Final = 1.0
"""A shorter change is ignored, such as that of an interface that is being set up."""
ADDRESS_SETTLE_S: Final = 0.3
_RTMGRP_LINK: Final = 1
_RTMGRP_ADDRESSES: Final = 0x10 | 0x100
_RTM_DELADDR: Final = 21


async def watch_carriers(feed: Callable[[CarrierChanged], None]) -> None:
    """Pass an event to *feed* after each change, until the task is cancelled."""
    # Without netlink, the periodic readiness checks still find a lost carrier.
    with suppress(OSError), netlink.subscription(_RTMGRP_LINK) as kernel:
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


async def watch_addresses(feed: Callable[[AddressRemoved], None]) -> None:
    """Pass an event to *feed* after addresses were removed, until the task is cancelled."""
    # Without netlink, the next monitor still finds a missing virtual IP.
    with suppress(OSError), netlink.subscription(_RTMGRP_ADDRESSES) as kernel:
        while True:
            with suppress(OSError):  # an overflow of the socket may hide a removal
                header = await asyncio.get_running_loop().sock_recv(kernel, 6)
                if int.from_bytes(header[4:], sys.byteorder) != _RTM_DELADDR:
                    continue

            await asyncio.sleep(ADDRESS_SETTLE_S)
            with suppress(OSError):
                while kernel.recv(1):
                    pass
            feed(AddressRemoved())


async def _read_state() -> frozenset[str] | None:
    try:
        return await in_a_thread(disconnected_interfaces)
    except OSError, RuntimeError:  # an interface was removed just now, or no thread is left
        return None


async def _read_addresses() -> tuple[str, ...]:
    try:
        return await in_a_thread(own_addresses)
    except RuntimeError:  # no thread is left
        return ()
