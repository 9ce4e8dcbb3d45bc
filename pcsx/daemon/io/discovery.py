"""Announces lobbies by mDNS and finds them. The addresses are hints and not trusted.

Only a node in the lobby sends mDNS. The library is loaded in a thread when first needed.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from typing import Any, Final

from pcsx.daemon.effects import Announce
from pcsx.daemon.events import LobbyFound

SERVICE: Final = "_pcsx-lobby._tcp.local."
MAX_FOUND: Final = 256


class LobbyDiscovery:
    """One announcement and one search at a time. Errors of mDNS are ignored."""

    def __init__(self, port: int, address: str, feed: Callable[[LobbyFound], None]) -> None:
        self._port, self._address, self._feed = port, address, feed
        self._zeroconf: Any = None
        self._lock = asyncio.Lock()

    async def announce(self, order: Announce) -> None:
        """Start or stop announcing this lobby."""
        async with self._lock:
            if not order.on:
                await self._close()
                return
            from zeroconf import ServiceInfo

            zeroconf = await self._open()
            if zeroconf is None:
                return
            await zeroconf.async_unregister_all_services()
            addresses = [self._address] if self._address else _own_addresses()
            info = ServiceInfo(
                SERVICE,
                f"{order.name}.{SERVICE}",
                port=self._port,
                properties={"fp": order.fingerprint, "v": "1"},
                parsed_addresses=addresses,
                server=f"{order.name}.local.",
            )
            try:
                await zeroconf.async_register_service(info, allow_name_change=True)
            except Exception as error:  # such as a network without multicast
                _ignored(error)

    async def discover(self, for_ms: int) -> None:
        """Search for lobbies for *for_ms*, and report each one once."""
        from zeroconf import ServiceStateChange
        from zeroconf.asyncio import AsyncServiceBrowser

        zeroconf = await self._open()
        if zeroconf is None:
            return
        names: dict[str, None] = {}

        def seen(**change: Any) -> None:
            if change["state_change"] is not ServiceStateChange.Removed and len(names) < MAX_FOUND:
                names.setdefault(change["name"])

        browser = AsyncServiceBrowser(zeroconf.zeroconf, SERVICE, handlers=[seen])
        reported: set[str] = set()
        loop = asyncio.get_running_loop()
        until = loop.time() + for_ms / 1000
        while loop.time() < until:
            await asyncio.sleep(0.1)
            # All at once, so that names without an answer delay no other. Anybody may announce
            # a name, and the library raises for some.
            new = [name for name in names if name not in reported]
            asked = (zeroconf.async_get_service_info(SERVICE, name, timeout=500) for name in new)
            infos = await asyncio.gather(*asked, return_exceptions=True)
            for name, info in zip(new, infos, strict=True):
                if info is None or isinstance(info, BaseException):
                    continue
                reported.add(name)
                fingerprint = (info.properties or {}).get(b"fp") or b""
                self._feed(
                    LobbyFound(
                        name.removesuffix(f".{SERVICE}"),
                        tuple(info.parsed_addresses()[:8]),
                        int(info.port or 0),
                        fingerprint.decode(errors="replace")[:64],
                    )
                )
        await browser.async_cancel()

    async def close(self) -> None:
        """Stop announcing."""
        async with self._lock:
            await self._close()

    async def _open(self) -> Any:
        if self._zeroconf is None:
            try:
                self._zeroconf = await self._begin()
            except Exception as error:  # such as a machine without a network
                _ignored(error)
                return None
        return self._zeroconf

    async def _begin(self) -> Any:
        """Use mDNS on the lobby's address, or else on all addresses, with IPv6 if available."""
        asynchronous, version = await asyncio.to_thread(_load)
        if self._address:
            return asynchronous(interfaces=[self._address])
        try:
            return asynchronous(ip_version=version.All)
        except OSError:
            return asynchronous(ip_version=version.V4Only)

    async def _close(self) -> None:
        if self._zeroconf is not None:
            zeroconf, self._zeroconf = self._zeroconf, None
            try:
                async with asyncio.timeout(2):
                    await zeroconf.async_close()
            except Exception as error:  # the announcement expires by itself
                _ignored(error)


def _load() -> tuple[Any, Any]:
    from zeroconf import IPVersion
    from zeroconf.asyncio import AsyncZeroconf

    return AsyncZeroconf, IPVersion


def _ignored(_error: Exception) -> None:
    """Ignore an error: discovery is optional, and `setup` reports a missing one."""


def _own_addresses() -> list[str]:
    found = []
    for family, target in ((socket.AF_INET, "192.0.2.1"), (socket.AF_INET6, "2001:db8::1")):
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            try:
                probe.connect((target, 9))  # sends nothing, but selects the own address
            except OSError:
                continue
            address = probe.getsockname()[0]
            # Without an address of that family the result is empty or link-local.
            if address not in ("0.0.0.0", "::") and not address.startswith("fe80:"):
                found.append(address)
    return found or ["127.0.0.1"]
