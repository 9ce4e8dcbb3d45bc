"""`via=hetzner` needs the cluster's token, and addresses that can move apart."""

import pytest

from pcsx.errors import Refused
from tests.services.recipes.recipes_support import render

DEVICE = '<primitive id="hetzner" class="stonith" type="fence_pcsx_hetzner"/>'
ROUTE = (
    '<primitive id="shop-route" class="ocf" provider="pcsx" type="hetzner-ip">'
    '<instance_attributes><nvpair name="ip" value="2001:db8::1"/></instance_attributes></primitive>'
)


def test_only_a_cluster_with_the_device_can_use_it():
    assert "x-route ocf:pcsx:hetzner-ip" in render("virtual-ip ip=10.0.0.9", resources=DEVICE)
    assert "x-route" not in render("virtual-ip ip=10.0.0.9", resources="")
    with pytest.raises(Refused, match="no token"):
        render("virtual-ip ip=10.0.0.9 via=hetzner", resources="")


@pytest.mark.parametrize("words", ["id=shop ip=2001:db8::2", "id=db ip=2001:db8:1::2"])
def test_floating_ipv6_network_can_be_used_by_one_service(words: str):
    assert "hetzner-ip" in render(f"redis {words}", resources=DEVICE + ROUTE)


@pytest.mark.parametrize("words", ["ip=2001:db8::2", "ip=2001:db8:1::2 read_ip=2001:db8:1::3"])
def test_floating_ipv6_network_is_not_shared_by_addresses_that_move_apart(words: str):
    with pytest.raises(Refused, match="one floating IPv6 network"):
        render(f"redis id=db {words}", resources=DEVICE + ROUTE)
