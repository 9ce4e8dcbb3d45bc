"""A command that ends a maintenance names the nodes that cannot be probed."""

import pytest

from pcsx.protocol import GetStatus
from tests.change.support import TwoNodes, live

__all__ = ["live"]


@pytest.fixture
def n2_offline(monkeypatch):
    call = TwoNodes.call

    def without_n2(cluster, request, timeout_s=None):
        answer = call(cluster, request, timeout_s)
        if isinstance(request, GetStatus):
            answer["nodes"][1]["online"] = False
            answer["cluster"]["recovery"] = {"n2": {"left_running": ["db"]}}
        return answer

    monkeypatch.setattr(TwoNodes, "call", without_n2)


@pytest.mark.parametrize(
    ("begin", "end"),
    [
        ("maintenance on", "maintenance off"),
        ("maintenance on", "property set maintenance-mode=false"),
        ("node maintenance n1", "node unmaintenance n1"),
        ("resource unmanage app", "resource manage app"),
    ],
)
def test_end_of_maintenance_warns_of_an_offline_node(live, n2_offline, begin, end):
    assert live("resource create app ocf:heartbeat:IPaddr2 ip=198.51.100.7 --force").status == 0
    assert "cannot be probed" not in live(begin).err
    ran = live(end)
    assert ran.status == 0 and "Node n2 is offline and cannot be probed" in ran.err
    assert "It left db running, and will be fenced" in ran.err and "Node n1" not in ran.err
