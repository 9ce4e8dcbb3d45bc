"""Uses mDNS to announce and discover nodes that are waiting to join a cluster.

The discovered addresses are only hints and are not trusted. The `zeroconf` library is imported in a
thread when it is first needed.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from ipaddress import ip_address
from types import ModuleType
from typing import Any, Final

from pcsx.daemon.effects import Announce
from pcsx.daemon.events import NodeDiscovered
from pcsx.daemon.io.own_addresses import own_addresses
from pcsx.daemon.settings import ALL_ADDRESSES
from pcsx.system.own_address import own_address

SERVICE: Final = "_pcsx-node._tcp.local."
"""The mDNS service type. Instance names are random, to tell apart nodes with the same name."""
MAX_FOUND: Final = 256
MAX_ADDRESSES: Final = 32
WATCH_S: Final = 1.0
"""Interval in seconds between checks for changes of this machine's addresses."""


class MdnsDiscovery:
    """The announcement of this node, and searches for others.

    Errors of mDNS are ignored: discovery is optional, and `setup` reports a node that it misses.
    """

    def __init__(self, port: int, address: str, feed: Callable[[NodeDiscovered], None]) -> None:
        self._port = port
        self._address = address
        self._feed = feed
        self._label = f"pcsx-{os.urandom(6).hex()}"
        self._announcing = asyncio.Lock()
        self._ended = asyncio.Event()
        """Set to end the current announcement."""

    async def announce(self, order: Announce) -> None:
        """End the current announcement, and start a new one if *order* is on."""
        self._ended.set()
        ended = self._ended = asyncio.Event()
        async with self._announcing:
            while order.on and not ended.is_set():
                addresses = await asyncio.to_thread(self._addresses)
                async with self._open_zeroconf(addresses) as zeroconf:
                    if zeroconf is not None:
                        await self._register(zeroconf, order, addresses)
                    while not await _is_set_within(ended, WATCH_S):
                        if await asyncio.to_thread(self._addresses) != addresses:
                            break

    async def close(self) -> None:
        """Stop announcing."""
        await self.announce(Announce(False))

    async def _register(self, zeroconf: Any, order: Announce, addresses: list[str]) -> None:
        # Discovery is optional, so no error of the library may stop the daemon.
        with suppress(Exception):
            info = _import_zeroconf().ServiceInfo(
                SERVICE,
                f"{self._label}.{SERVICE}",
                port=self._port,
                properties={"fp": order.fingerprint, "v": "1", "name": order.name},
                parsed_addresses=addresses,
                server=f"{self._label}.local.",
            )
            await zeroconf.async_register_service(info, allow_name_change=True)

    async def discover(self, for_ms: int) -> None:
        """Search for waiting nodes for *for_ms*, and report each one once.

        Each search begins with an empty cache, so a machine that was switched off is not found.
        """
        until = asyncio.get_running_loop().time() + for_ms / 1000
        async with self._open_zeroconf(await asyncio.to_thread(self._addresses)) as zeroconf:
            if zeroconf is not None:
                await self._search(zeroconf, until)

    async def _search(self, zeroconf: Any, until: float) -> None:
        library = _import_zeroconf()
        names: dict[str, str] = {}

        def on_change(**change: Any) -> None:
            is_removed = change["state_change"] is library.ServiceStateChange.Removed
            if not is_removed and len(names) < MAX_FOUND:
                names.setdefault(change["name"], change["service_type"])

        # A unicast answer would reach only one of the sockets that share the port of mDNS.
        options = {"question_type": library.DNSQuestionType.QM}
        browser = library.asyncio.AsyncServiceBrowser(
            zeroconf.zeroconf,
            [SERVICE],
            handlers=[on_change],
            question_type=library.DNSQuestionType.QM,
        )
        reported: set[str] = set()
        while asyncio.get_running_loop().time() < until:
            await asyncio.sleep(0.1)
            # Query all in parallel, so that a name without a reply delays no other. Anybody can
            # announce a name, and the library raises an exception for some.
            new = [name for name in names if name not in reported]
            queries = (
                zeroconf.async_get_service_info(names[name], name, 500, **options) for name in new
            )
            infos = await asyncio.gather(*queries, return_exceptions=True)
            for name, info in zip(new, infos, strict=True):
                if info is not None and not isinstance(info, BaseException):
                    reported.add(name)
                    self._report(info)
        await browser.async_cancel()

    def _report(self, info: Any) -> None:
        properties = {
            key: (value or b"").decode(errors="replace")[:64]
            for key, value in (info.properties or {}).items()
        }
        name = properties.get(b"name") or info.name.removesuffix(f".{info.type}")
        hosts = sorted(map(ip_address, info.parsed_addresses()), key=lambda ip: (ip.version, ip))
        addresses = tuple(map(str, hosts[:MAX_ADDRESSES]))
        self._feed(NodeDiscovered(name, addresses, int(info.port or 0), properties.get(b"fp", "")))

    def _addresses(self) -> list[str]:
        """Return the addresses at which this node listens now."""
        if self._address not in ALL_ADDRESSES:
            return [host] if (host := own_address(self._address)) else []
        return [cidr.partition("/")[0] for cidr in own_addresses()[:MAX_ADDRESSES]]

    @contextlib.asynccontextmanager
    async def _open_zeroconf(self, addresses: list[str]) -> AsyncIterator[Any]:
        """Use mDNS on the interfaces that have *addresses*; yield None if that is impossible."""
        zeroconf = None
        if addresses:
            library = await asyncio.to_thread(_import_zeroconf)
            with contextlib.suppress(Exception):  # such as a network without multicast
                zeroconf = library.asyncio.AsyncZeroconf(interfaces=addresses)
        try:
            yield zeroconf
        finally:
            if zeroconf is not None:
                with contextlib.suppress(Exception):  # the announcement will expire anyway
                    async with asyncio.timeout(2):
                        await zeroconf.async_close()


def _import_zeroconf() -> ModuleType:
    """Return the library. The first call reads the disk, so it must run in a thread."""
    import zeroconf.asyncio  # at the top, every member would load it

    return zeroconf


async def _is_set_within(event: asyncio.Event, seconds: float) -> bool:
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(event.wait(), seconds)
    return event.is_set()
