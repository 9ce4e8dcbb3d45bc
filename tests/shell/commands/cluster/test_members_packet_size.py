"""`cluster check` warns about small packets, unless the route explains them."""

from types import SimpleNamespace

import pytest

from pcsx.shell.commands.cluster.members import _check_ring


@pytest.mark.parametrize(
    ("link", "is_reported"),
    [
        ({"size": 1200, "route_size": 1392}, False),
        ({"size": 1200, "route_size": 1472}, True),
        ({"size": 1200}, True),
        ({"size": 1432, "route_size": 8972}, False),
    ],
    ids=["tunnel", "black hole", "unknown route", "ethernet"],
)
def test_small_packets_are_reported_if_the_route_allows_larger_ones(link, is_reported):
    peers = {"2": {"links": [{"silent_ms": 10, "reaches": True, **link}]}}
    client = SimpleNamespace(call=lambda _: {"stats": {"rt": True, "peers": peers}})
    assert [finding.code for finding in _check_ring(client, [])] == ["mtu"] * is_reported
