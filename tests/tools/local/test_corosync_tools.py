"""The texts of Corosync's tools, as the real ones print them."""

from pcsx.corosync.facts import ClusterFacts, NodeFact
from pcsx.tools.local.corosync_cfgtool import links_text, peers_text
from pcsx.tools.local.corosync_quorumtool import members_text, quorum_text

NODES = tuple(NodeFact(id, f"n{id}", 1, (f"10.77.0.{id}",)) for id in (1, 2, 3))
THREE = ClusterFacts(
    1,
    "web",
    NODES,
    members=(1, 2),
    epoch=26,
    coordinator=1,
    quorate=True,
    votes=2,
    expected=3,
    needed=2,
    flags=frozenset({"wait_for_all"}),
)
UP = {"reaches": True, "silent_ms": 5, "size": 1446}
DOWN = {"reaches": False, "silent_ms": None, "size": 0}
LINKS = {"2": [UP], "3": [DOWN]}


def test_quorum_is_reported_as_by_corosync():
    text = quorum_text(THREE, "Thu Dec 24 03:45:15 2026")
    assert text.splitlines()[2:8] == [
        "Date:             Thu Dec 24 03:45:15 2026",
        "Quorum provider:  corosync_votequorum",
        "Nodes:            2",
        "Node ID:          1",
        "Ring ID:          1.1a",
        "Quorate:          Yes",
    ]
    assert text.splitlines()[-2:] == [
        "Quorum:           2  ",
        "Flags:            Quorate WaitForAll ",
    ]
    assert members_text(THREE, ()).splitlines()[-3:] == [
        "    Nodeid      Votes Name",
        "         1          1 n1 (local)",
        "         2          1 n2",
    ]
    assert members_text(THREE, ("parsable",)).splitlines()[-3:] == [
        "    Nodeid      Votes    Qdevice Name",
        "         1          1         NR n1 (local)",
        "         2          1         NR n2",
    ]
    assert members_text(THREE, ("address",)).splitlines()[-1] == "         2          1 10.77.0.2"


def test_links_are_reported_as_by_corosync():
    head = "LINK ID 0 udp\n\taddr\t= 10.77.0.1\n\tstatus"
    assert links_text(THREE, LINKS) == (
        f"{head}:\n\t\tnodeid:          1:\tlocalhost\n"
        "\t\tnodeid:          2:\tconnected\n\t\tnodeid:          3:\tdisconnected"
    )
    assert links_text(THREE, LINKS, is_brief=True) == f"{head}\t= n31"
    assert peers_text(THREE, LINKS) == (
        "nodeid: 2 reachable\n   LINK: 0 udp (10.77.0.1->10.77.0.2) enabled connected mtu: 1446\n\n"
    )
