"""The ports at which other nodes probe a virtual IP."""

import pytest

from pcsx.readiness.endpoints import find_endpoints
from pcsx.readiness.start_checks import StartCheck

VIP = StartCheck("vip", ("ocf", "pcsx", "virtual-ip"), (("ip", "192.0.2.9"),))


@pytest.mark.parametrize("ports", [(), (8080,)])
def test_replication_port_of_a_volume_is_not_probed(ports):
    server = StartCheck(
        "server", ("ocf", "pcsx", "app"), probable_ports=ports, virtual_ips=("vip",)
    )
    volume = StartCheck(
        "volume", ("ocf", "pcsx", "volume"), probable_ports=(7800,), virtual_ips=("vip",)
    )

    endpoints = find_endpoints([VIP, server, volume], {"server": [], "volume": []})
    assert endpoints["vip"].ports == ports
