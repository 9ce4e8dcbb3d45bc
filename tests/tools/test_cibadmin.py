"""cibadmin edits as Pacemaker's does: the same result and exit status."""

import pytest
lazy from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.pacemaker_diff import difference
from pcsx.tools.port import ToolFacts
from tests.tools.support import answer

DOCUMENT = Cib.from_bytes(
    b"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="5" num_updates="0"
 admin_epoch="0"><configuration><crm_config/><nodes><node id="1" uname="n1"/></nodes><resources>
 <primitive id="a" class="ocf" provider="heartbeat" type="Dummy"/>
 <primitive id="b" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints>
 <rsc_location id="l" rsc="a" node="n1" score="100"/></constraints></configuration></cib>"""
)
FACTS = ToolFacts("n1", (), True, DOCUMENT, lambda: DOCUMENT, tuple)
NEW = '<rsc_location id="new" rsc="a" node="n1" score="5"/>'


def call(*words: str) -> tuple[int, list[str]]:
    """Return the status, and `id=score` of each location as it is then."""
    result = answer("cibadmin", words, {}, FACTS)
    assert (result.status == 0) or (result.stderr and result.cib is None)
    tree = (result.cib or DOCUMENT).tree
    return result.status, [f"{e.get('id')}={e.get('score')}" for e in tree.iter("rsc_location")]


@pytest.mark.parametrize(
    ("words", "status", "locations"),
    [
        (("-C", "-o", "constraints", "-X", NEW), 0, ["l=100", "new=5"]),
        (("-C", "-o", "constraints", "-X", NEW.replace("new", "l")), 108, ["l=100"]),
        (("-C", "-X", NEW), 105, ["l=100"]),
        (("-C", "-o", "constraints", "-X", '<rsc_location id="x"/>'), 78, ["l=100"]),
        (("-C", "-o", "constraints", "-X", "<rsc_loc"), 78, ["l=100"]),
        (("-M", "-X", '<rsc_location id="l" score="7"/>'), 0, ["l=7"]),
        (("-M", "-X", '<rsc_location id="l" score="score++"/>'), 0, ["l=101"]),
        (("-M", "-X", '<rsc_location id="l" score="score+=20"/>'), 0, ["l=120"]),
        (("-M", "-o", "constraints", "-X", NEW), 105, ["l=100"]),
        (("-M", "-c", "-o", "constraints", "-X", NEW), 0, ["l=100", "new=5"]),
        (("-D", "-X", '<rsc_location id="l"/>'), 0, []),
        (("-D", "-X", '<rsc_location id="nosuch"/>'), 0, ["l=100"]),
        (("-D", "-A", "//rsc_location[@score='100']"), 0, []),
        (("-d", "-A", "//rsc_location"), 107, ["l=100"]),
        (("-d", "--force", "-A", "//rsc_location"), 0, []),
        (("-R", "-o", "constraints", "-X", f"<constraints>{NEW}</constraints>"), 0, ["new=5"]),
        (("-R", "-X", "<cib/>"), 103, ["l=100"]),
        (("-E",), 107, ["l=100"]),
        (("-E", "-f"), 0, []),
    ],
)
def test_edits(words: tuple[str, ...], status: int, locations: list[str]):
    assert call(*words) == (status, locations)


def test_a_difference_is_applied_to_the_version_that_it_was_made_from():
    new = DOCUMENT.edited(lambda root: next(root.iter("rsc_location")).set("score", "9"))
    diff = difference(DOCUMENT.tree, new.tree)
    assert diff is not None

    text = etree.tostring(diff, encoding="unicode")
    assert call("--patch", "-X", text) == (0, ["l=9"])
    assert call("--patch", "-X", text.replace('epoch="5"', 'epoch="4"')) == (103, ["l=100"])


@pytest.mark.parametrize(
    ("xml", "plain", "versioned"),
    [
        (
            '<a c="1" b="2"/>',
            "e452ec99d7344d4b7908cfb6782c1d85",
            "e452ec99d7344d4b7908cfb6782c1d85",
        ),
        ("<a>\n <b/></a>", "10ef483059e04670f54c3cf811408522", "10ef483059e04670f54c3cf811408522"),
        (
            '<cib crm_feature_set="3.16.1"  update-origin="x"/>',
            "3871c062dd6262c4047b95daa37b0f12",
            "0f9e3323ad90174f6195ff44c1c06c83",
        ),
        (
            "<a><!-- c --><b/> text </a>",
            "c25b545734a70282a406c5ff201765b7",
            "c25b545734a70282a406c5ff201765b7",
        ),
        (
            """<a b="&lt;&gt;&amp;&quot;&apos;&#10;&#9;\u00e9"/>""",
            "d1e9482ed1f8918b7f23e2b7df0e988d",
            "d1e9482ed1f8918b7f23e2b7df0e988d",
        ),
    ],
)
def test_digests_are_those_of_pacemaker(xml: str, plain: str, versioned: str):
    assert answer("cibadmin", ("--md5-sum", "-X", xml), {}, FACTS).stdout == f"{plain}\n"
    assert answer("cibadmin", ("-6", "-X", xml), {}, FACTS).stdout == f"{versioned}\n"
    assert answer("cibadmin", ("-5", "-X", xml[:-1]), {}, FACTS).status == 78


LISTS = Cib.from_bytes(
    b"""<cib><configuration><crm_config><cluster_property_set id="o"><nvpair id="e"
 name="enable-acl" value="true"/></cluster_property_set></crm_config><nodes/><resources>
 <primitive id="a" class="ocf" provider="heartbeat" type="Dummy"><instance_attributes id="i">
 <nvpair id="p" name="password" value="hunter2"/></instance_attributes></primitive></resources>
 <constraints/><acls><acl_role id="r"><acl_permission id="x" kind="read" xpath="/cib"/>
 <acl_permission id="y" kind="deny" xpath="//instance_attributes"/></acl_role>
 <acl_target id="tony"><role id="r"/></acl_target></acls></configuration></cib>"""
)


def test_another_user_sees_and_changes_what_the_access_lists_allow():
    facts = ToolFacts("n1", (), True, LISTS, lambda: LISTS, tuple)
    assert "hunter2" in answer("cibadmin", ("-Q",), {}, facts).stdout
    shown = answer("cibadmin", ("-Q", "-U", "tony"), {}, facts).stdout
    assert 'id="a"' in shown and "hunter2" not in shown
    assert answer("cibadmin", ("-Q", "-o", "resources", "-U", "nobody"), {}, facts).status == 4
    edit = ("-M", "-X", '<primitive id="a" description="x"/>')
    assert answer("cibadmin", edit, {}, facts).cib is not None
    refused = answer("cibadmin", (*edit, "--user=tony"), {}, facts)
    assert (refused.status, refused.cib) == (4, None)
    assert answer("cibadmin", ("-S", "-Q", "-U", "tony"), {}, facts).status == 3
