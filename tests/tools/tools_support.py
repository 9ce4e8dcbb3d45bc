"""Helpers that `test_tools.py` shares with other tests."""

from copy import deepcopy
from typing import Any

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.state.status import SET
from pcsx.cib.state.transient import PRIVATE
from pcsx.tools.port import NodeFacts, Running, ToolFacts
from tests.pe import small

CIB = Cib.from_bytes(
    b"""<cib><configuration>
    <crm_config><cluster_property_set id="cib-bootstrap-options">
      <nvpair id="p1" name="no-quorum-policy" value="freeze"/></cluster_property_set></crm_config>
    <nodes>
      <node id="1" uname="n1"><instance_attributes id="nodes-1">
        <nvpair id="nodes-1-rack" name="rack" value="r1"/></instance_attributes></node>
      <node id="2" uname="n2"/></nodes>
    <resources>
      <clone id="c"><meta_attributes id="cm">
        <nvpair id="cm1" name="promotable" value="true"/></meta_attributes>
        <primitive id="db" class="ocf" provider="heartbeat" type="pgsql">
          <operations><op id="o" name="monitor" interval="10s"/></operations></primitive></clone>
      <clone id="u"><meta_attributes id="um">
        <nvpair id="um1" name="globally-unique" value="true"/></meta_attributes>
        <primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"/></clone>
      <primitive id="vm" class="ocf" provider="heartbeat" type="VirtualDomain">
        <utilization id="vm-u"><nvpair id="vm-u-cpu" name="cpu" value="2"/></utilization>
      </primitive>
    </resources></configuration></cib>"""
)
RUNNING = (Running("db", "n1", promoted=True), Running("db", "n2"))
HISTORIES = {
    "n1": small.operation("db", "promote", 3, **{"exec-time": "12"})
    + small.operation("db", "monitor", 4, rc=8, expected=8, interval=10_000, **{"exec-time": "12"}),
    "n2": small.operation("db", "start", -1, rc=193).replace('op-status="0"', 'op-status="-1"'),
    "n3": small.operation("db", "start", 1),
}


def with_status(cib: Cib) -> Cib:
    """Return *cib* with a status in which n3 is lost."""
    histories = {
        n: small.history("db", h, agent="ocf heartbeat pgsql") for n, h in HISTORIES.items()
    }
    status = small.cluster("", nodes="n1 n2 n3", histories=histories, lost="n3").tree.find("status")

    def change(root):
        root.attrib.update({"have-quorum": "1", "dc-uuid": "1"})
        etree.SubElement(root.find("configuration/nodes"), "node", id="3", uname="n3")
        root.append(deepcopy(status))
        for state in root.iter("node_state"):
            state.set("id", state.get("uname")[1])

    return cib.edited(change)


DOCUMENT = with_status(CIB)


def fencing(target: str, verdict: str, ended_s: int, **other: Any) -> dict[str, Any]:
    usual = {"action": "off", "origin": "root", "delegate": "n1", "reason": "", "device": "ipmi"}
    return {"target": target, "verdict": verdict, "ended_s": ended_s} | usual | other


FENCINGS = (
    fencing("n2", "done", 60),
    fencing("n2", "done", 120),
    fencing("n3", "failed", 180, action="reboot"),
    fencing("n3", "pending", 0, delegate=""),
)
FACTS = ToolFacts(
    me="n1",
    nodes=(
        NodeFacts(
            1,
            "n1",
            True,
            {"ping": "100", "master-db": "5", "lsn": "1", "load": "7"},
            {"lsn": PRIVATE + "lsn", "load": f"{SET}mine:load"},
            dc=True,
        ),
        NodeFacts(2, "n2", True, {"ping": "0"}),
        NodeFacts(3, "n3", False, {}),
    ),
    quorate=True,
    cib=CIB,
    document=lambda: DOCUMENT,
    running=lambda: RUNNING,
    fencings=lambda: FENCINGS,
    devices=lambda target: () if target == "n3" else ("ipmi",),
    wall=small.NOON,
)
