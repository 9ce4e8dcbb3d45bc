"""The node attribute that the reader's address follows. This node is 1, and its peer is 2."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
from lxml import etree

from pcsx.cib.state.transient import PRIVATE
from pcsx.daemon.ports.part import CibApplied
from pcsx.daemon.readiness import readable_replicas
from pcsx.daemon.state.node_states import PENDING

RESOURCES = """<resources><clone><primitive id="server"><meta_attributes>
<nvpair name="pcsx-reads" value="db"/></meta_attributes></primitive></clone></resources>"""


class Rig:
    def __init__(self):
        self.state = MagicMock(me=1)
        self.state.node_table.nodes = {}
        self.attributes = {}
        report = SimpleNamespace(send=lambda values, _now: self.attributes.update(values))
        local = SimpleNamespace(attributes=self.attributes)
        self.part = readable_replicas.ReadableReplicas(self.state, local, report)
        self.configure(RESOURCES)

    def configure(self, resources):
        self.state.ledger.replica.cib.section.return_value = etree.fromstring(resources)
        self.part.news_handlers()[CibApplied](None, MagicMock(ms=0))

    def set(self, node, role, offset="", status=0, task="promote"):
        slots = {"server_last_0": SimpleNamespace(status=status, task=task)}
        self.state.node_table.nodes[node] = SimpleNamespace(
            present=True,
            history=SimpleNamespace(role=role, slots=lambda _: slots),
            attributes={f"{PRIVATE}pcsx-offset-server": offset},
        )

    def verdict(self):
        self.part.tick(MagicMock(ms=1000))
        return self.attributes["pcsx-reads-db"]


@pytest.fixture
def rig(monkeypatch):
    monkeypatch.setattr(readable_replicas, "steady_role", lambda history, _: history.role)
    rig = Rig()
    rig.set(2, "Promoted", "written 50")
    return rig


@pytest.mark.parametrize(
    ("offset", "verdict"), [("applied 50", "replica"), ("applied 49", ""), ("written 50", "")]
)
def test_replica_needs_an_offset_of_its_present_role(rig, offset, verdict):
    rig.set(1, "Unpromoted", offset)
    assert rig.verdict() == verdict


def test_verdict_stays_until_the_promotion_is_over(rig):
    rig.set(1, "Unpromoted", "applied 50")
    assert rig.verdict() == "replica"
    del rig.state.node_table.nodes[2]
    for role, status in (("Unpromoted", 0), (None, PENDING), ("Promoted", 0)):
        rig.set(1, role, status=status)
        assert rig.verdict() == "replica"
    rig.set(1, "Promoted", "written 50")
    assert rig.verdict() == "primary"


@pytest.mark.parametrize("is_configured", [True, False])
def test_attribute_goes_with_the_instance_or_the_setting(rig, is_configured):
    rig.set(1, "Unpromoted", "applied 50")
    assert rig.verdict() == "replica"
    if is_configured:
        rig.set(1, None, status=PENDING, task="stop")
    else:
        rig.configure("<resources/>")
    assert rig.verdict() == ""
