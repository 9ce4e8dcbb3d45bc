"""How agents see remote nodes, guest nodes and those inside containers."""

from pcsx.tools.local.files import facts_of
from tests.pe import small
from tests.tools.support import answer

CIB = small.cluster(
    """<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
<primitive id="vm" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="m">
<nvpair id="n" name="remote-node" value="guest"/></meta_attributes></primitive>
<bundle id="box"><podman image="i"/><network control-port="3121"/>
<primitive id="in" class="ocf" provider="pcsx" type="dummy"/></bundle>""",
    nodes="n1",
    histories={
        "n1": small.history("vm", small.operation("vm", "start", 1), agent="ocf pcsx dummy")
        + small.history("guest", small.operation("guest", "start", 2), agent="ocf pacemaker remote")
    },
)
GUEST = b'<node_state id="guest" uname="guest" remote_node="true" in_ccm="true"/></status>'
FACTS = facts_of(CIB.from_bytes(CIB.to_bytes().replace(b"</status>", GUEST)), small.NOON)


def test_crm_mon_names_each_kind_of_node():
    lines = answer("crm_mon", ("-1",), {}, FACTS).stdout.splitlines()
    assert "  * RemoteOFFLINE: [ far ]" in lines and "  * Online: [ n1 ]" in lines
    assert "  * GuestOnline: [ guest ]" in lines


def test_only_cluster_nodes_are_members():
    """Galera's agent counts them."""
    text = answer("crm_mon", ("-1", "-X"), {}, FACTS).stdout
    assert text.count('type="member"') == 1 and text.count('type="remote"') == 3
    assert answer("crm_node", ("-l",), {}, FACTS).stdout.split()[1:] == ["n1", "member"]
