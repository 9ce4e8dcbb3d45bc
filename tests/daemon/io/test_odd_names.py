"""Names that libraries reject, from a user or from the network, never crash the daemon."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

import zeroconf.asyncio
from zeroconf import ServiceInfo, ServiceStateChange

from pcsx.daemon.effects import Resolve
from pcsx.daemon.io.discovery import SERVICE, MdnsDiscovery
from pcsx.daemon.io.world import World


def test_a_name_that_dns_cannot_hold_has_no_address():
    names = ("a..b", "a" * 70)
    fed = []
    asyncio.run(World._resolve(SimpleNamespace(feed=fed.append), Resolve(2, names)))
    assert [event.answers for event in fed] == [tuple((name, ()) for name in names)]


def test_an_announcement_with_an_invalid_name_hides_no_other(monkeypatch):
    def browser(_zeroconf, _services, handlers, **_):
        for name in ("\x01", "n1"):
            handlers[0](
                state_change=ServiceStateChange.Added,
                name=f"{name}.{SERVICE}",
                service_type=SERVICE,
            )
        return SimpleNamespace(async_cancel=lambda: asyncio.sleep(0))

    async def info(service, name, _timeout, **_):
        return ServiceInfo(service, name, port=5450)

    monkeypatch.setattr(zeroconf.asyncio, "AsyncServiceBrowser", browser)
    found = []
    discovery = MdnsDiscovery(5450, "", found.append)
    library = SimpleNamespace(zeroconf=None, async_get_service_info=info)
    discovery._open_zeroconf = lambda _addresses: nullcontext(library)
    asyncio.run(discovery.discover(100))
    assert [each.name for each in found] == ["n1"]
