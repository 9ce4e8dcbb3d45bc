"""crm_mon's sections, selections and counts are those of Pacemaker 2.1.5 for the same CIB."""

from dataclasses import replace

import pytest
from lxml import etree

from pcsx.tools.local.files import facts_of
from tests.pe import small
from tests.tools.support import answer
from tests.tools.tools_support import fencing

TAGS = (
    '<tags><tag id="some"><obj_ref id="p1"/><obj_ref id="g1"/></tag>'
    '<tag id="left"><obj_ref id="a"/><obj_ref id="x"/></tag></tags>'
)
BANS = (
    '<rsc_location id="ban-p1" rsc="p1" node="b" score="-INFINITY"/>'
    '<rsc_location id="like" rsc="p1" node="a" score="5"/>'
    '<rsc_location id="no-c" rsc="c" node="x" score="-7" role="Promoted"/>'
)
CIB = small.cluster(
    small.primitive("p1")
    + small.primitive("p2")
    + small.primitive("off", meta="target-role=Stopped")
    + small.group("g", small.primitive("g1"), small.primitive("g2"))
    + small.clone("c", small.primitive("d")),
    nodes="a b x",
    constraints=BANS,
    histories={
        "a": "".join(map(small.started, ("p1", "g1", "d"))),
        "b": small.started("p2") + small.started("d"),
    },
)
CIB = CIB.edited(lambda root: root[0].append(etree.fromstring(TAGS)))
EVENTS = (fencing("a", "failed", 0, action="reboot"), fencing("b", "done", 0, action="reboot"))
FAILED = "reboot of a failed: client=root, origin=n1, last-failed='1970-01-01 00:00:00Z'"
DONE = (
    "reboot of b successful: delegate=n1, client=root, origin=n1, "
    "last-successful='1970-01-01 00:00:00Z'"
)

TEXTS = {
    "brief": """Active Resources:
  * 1	(ocf:pacemaker:Dummy):	Active a
  * 1	(ocf:pacemaker:Dummy):	Active b
  * Resource Group: g (1 member inactive):
    * 1/2	(ocf:pacemaker:Dummy):	Active a
  * Clone Set: c [d]:
    * Started: [ a b ]
""",
    "brief inactive": """Full List of Resources:
  * 1/3	(ocf:pacemaker:Dummy):	Active a
  * 1/3	(ocf:pacemaker:Dummy):	Active b
  * Resource Group: g:
    * 1/2	(ocf:pacemaker:Dummy):	Active a
  * Clone Set: c [d]:
    * Started: [ a b ]
    * Stopped: [ x ]
""",
    "brief group-by-node": """Node List:
  * Node a: online:
    * Resources:
      * 3	(ocf:pacemaker:Dummy):	Active \

  * Node b: online:
    * Resources:
      * 2	(ocf:pacemaker:Dummy):	Active \

""",
    "resource=some": """Active Resources:
  * p1	(ocf:pacemaker:Dummy):	 Started a
  * Resource Group: g (1 member inactive):
    * g1	(ocf:pacemaker:Dummy):	 Started a
""",
    "node=left inactive": """Full List of Resources:
  * p1	(ocf:pacemaker:Dummy):	 Started a
  * off	(ocf:pacemaker:Dummy):	 Stopped (disabled)
  * Resource Group: g:
    * g1	(ocf:pacemaker:Dummy):	 Started a
    * g2	(ocf:pacemaker:Dummy):	 Stopped
  * Clone Set: c [d]:
    * Started: [ a ]
    * Stopped: [ x ]
""",
    "resource=c show-detail": """Active Resources:
  * Clone Set: c [d]:
    * d	(ocf:pacemaker:Dummy):	 Started a
    * d	(ocf:pacemaker:Dummy):	 Started b
    * d	(ocf:pacemaker:Dummy):	 Stopped
""",
    "include=none,bans": """Negative Location Constraints:
  * no-c	prevents c from running in Promoted role on x
  * ban-p1	prevents p1 from running on b
""",
    "include=none,bans:ban": """Negative Location Constraints:
  * ban-p1	prevents p1 from running on b
""",
    "include=none,options": """Cluster Summary:
  * STONITH of failed nodes disabled
  * Cluster is symmetric
  * No quorum policy: Stop ALL resources
""",
    "include=none fence-history=1": f"Failed Fencing Actions:\n  * {FAILED}\n",
    "include=none,fencing": f"Fencing History:\n  * {DONE}\n  * {FAILED}\n",
    "exclude=all include=nodes": "Node List:\n  * Online: [ a b x ]\n",
    "include=nodes exclude=all": "",
    "include=none include=bans:ban include=nodes exclude=nodes": """Negative Location Constraints:
  * ban-p1	prevents p1 from running on b
""",
}


def crm_mon(words: str, events=EVENTS):
    """Return the result for options without their dashes; *events* None stands for a file."""
    facts = replace(facts_of(CIB, small.NOON), fencings=lambda: events, file="" if events else "f")
    return answer("crm_mon", [f"--{word}" for word in words.split()], {}, facts)


@pytest.mark.parametrize("words", TEXTS)
def test_text(words: str):
    others = "summary,fencing" if "group-by-node" in words else "summary,nodes,fencing"
    assert (
        crm_mon(words if "include" in words else f"exclude={others} {words}").stdout == TEXTS[words]
    )


def test_fencings_by_level():
    for level, titles in [("0", []), ("1", ["Failed"]), ("2", ["Fencing"]), ("3", ["Fencing"])]:
        shown = crm_mon(f"fence-history={level} exclude=summary,nodes,resources").stdout
        assert [line.split()[0] for line in shown.splitlines() if line[:1].strip()] == titles
    assert crm_mon("fence-history=4").status == 64


def test_xml_has_all_fencings_and_text_the_newest_of_each_kind():
    events = (*EVENTS, fencing("b", "done", 60, action="reboot"))
    assert len(xml("", events).find("fence_history")) == 3
    assert crm_mon("include=none,fencing", events).stdout.count(" of b ") == 1


def xml(words: str, events=EVENTS) -> etree._Element:
    return etree.fromstring(crm_mon(f"output-as=xml {words}", events).stdout.encode())


def test_xml_has_the_same_sections():
    whole = xml("")
    assert [each.tag for each in whole] == [
        "summary",
        "nodes",
        "resources",
        "node_history",
        "fence_history",
        "bans",
        "status",
    ]
    assert [each.get("status") for each in whole.find("fence_history")] == ["success", "failed"]
    assert whole.find("bans")[0].attrib == {
        "id": "no-c",
        "resource": "c",
        "node": "x",
        "weight": "-7",
        "promoted-only": "true",
        "master_only": "true",
    }
    assert [each.tag for each in xml("include=none,nodes")] == ["nodes", "status"]
    assert xml("fence-history=1").find("fence_history")[0].get("status") == "failed"
    assert xml("fence-history=0").find("fence_history") is None
    assert xml("", None).find("fence_history") is None
    assert xml("brief").find("resources") is not None


def test_xml_of_chosen_nodes_and_resources():
    assert [e.get("id") for e in xml("resource=g1").find("resources").iter("resource")] == ["g1"]
    on_b = xml("node=b")
    assert [e.get("name") for e in on_b.find("nodes")] == ["b"]
    assert [e.get("id") for e in on_b.find("resources")] == ["p2", "off", "c"]
    grouped = xml("group-by-node")
    assert [e.get("id") for e in grouped.find("nodes")[1]] == ["p2", "d"]
    assert [e.get("id") for e in grouped.find("resources")] == ["off", "g", "c"]


def test_fail_count_without_an_operation_is_shown_unless_operations_are():
    cib = small.cluster(
        small.primitive("p1"),
        histories={"a": small.stopped("p1")},
        attributes={"a": "fail-count-p1#monitor_10000=2"},
    )

    def shown(*words: str) -> str:
        return answer("crm_mon", words, {}, facts_of(cib, small.NOON)).stdout

    assert "p1: migration-threshold=1000000 fail-count=2" in shown("--failcounts")
    assert "fail-count" not in shown("--failcounts", "--operations")
    assert 'fail-count="2"' in shown("--output-as=xml", "--exclude=operations")
