"""`via=hetzner` needs the cluster's token, and addresses that can move apart."""

import pytest

from pcsx.catalog.hetzner import ADDRESS_AGENT
from pcsx.cib.edit import resources
from pcsx.errors import Refused
from pcsx.services.hetzner.config import FENCE_AGENT
from pcsx.shell.services.hetzner.via import VIA
from tests.services.hetzner.cloud_support import EMPTY_CIB

DEVICE = resources.PrimitiveDraft("hetzner", ("stonith", "", FENCE_AGENT))
ROUTE = resources.PrimitiveDraft("shop-route", ADDRESS_AGENT.key, {"ip": "2001:db8::1"})
CIB = resources.create(resources.create(EMPTY_CIB, DEVICE), ROUTE)


def test_only_a_cluster_with_the_device_can_use_it():
    assert VIA.is_default(CIB) and not VIA.is_default(EMPTY_CIB)
    with pytest.raises(Refused, match="no token"):
        VIA.parameters("10.0.0.9", {"id": "shop"}, EMPTY_CIB)


def test_floating_ipv6_network_belongs_to_one_service():
    assert VIA.parameters("2001:db8::2", {"id": "shop"}, CIB) == {"ip": "2001:db8::2"}
    assert VIA.parameters("2001:db8:1::2", {"id": "db"}, CIB)

    with pytest.raises(Refused, match="one floating IPv6 network"):
        VIA.parameters("2001:db8::2", {"id": "db"}, CIB)
    with pytest.raises(Refused, match="one floating IPv6 network"):
        values = {"id": "db", "ip": "2001:db8:1::2", "read_ip": "2001:db8:1::3"}
        VIA.parameters(values["read_ip"], values, CIB)
