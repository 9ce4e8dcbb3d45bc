"""The CIB's nodes follow the ring's membership, and keep their attributes."""

from pcsx.cib.document import Cib
from pcsx.cib.edit.nodes import attributes
from pcsx.cib.nodes.members import members_of
from pcsx.daemon.state.ring_nodes import with_ring_nodes

TEXT = b"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">
<configuration><crm_config/><nodes>
<node id="1" uname="n1"/>
<node id="2" uname="n2"><instance_attributes id="a"><nvpair id="a-r" name="rack" value="7"/>
</instance_attributes></node></nodes><resources/><constraints/></configuration></cib>"""


def test_a_member_that_joined_again_has_the_rings_id_and_keeps_its_attributes():
    cib = with_ring_nodes(Cib.from_bytes(TEXT), {"n1": "1", "n2": "5"})
    assert members_of(cib) == [("1", "n1"), ("5", "n2")]
    assert attributes(cib)["n2"] == {"rack": "7"}


def test_a_renamed_member_keeps_its_attributes():
    cib = with_ring_nodes(Cib.from_bytes(TEXT), {"n1": "1", "new": "2"})
    assert members_of(cib) == [("1", "n1"), ("2", "new")]
    assert attributes(cib)["new"] == {"rack": "7"}


def test_a_node_that_left_goes_and_a_new_one_is_added():
    cib = with_ring_nodes(Cib.from_bytes(TEXT), {"n2": "2", "n3": "3"}, former={"1"})
    assert members_of(cib) == [("2", "n2"), ("3", "n3")]


def test_a_node_that_never_joined_stays():
    cib = with_ring_nodes(Cib.from_bytes(TEXT), {"n2": "2"})
    assert members_of(cib) == [("1", "n1"), ("2", "n2")]


def test_two_names_are_exchanged():
    cib = with_ring_nodes(Cib.from_bytes(TEXT), {"n1": "2", "n2": "1"})
    assert members_of(cib) == [("1", "n2"), ("2", "n1")]
    assert attributes(cib)["n2"] == {"rack": "7"}
