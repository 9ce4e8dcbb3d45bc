"""Roles mean what they mean in Pacemaker, and a refused change shows nothing."""

from dataclasses import replace

import pytest
from lxml import etree

from pcsx.cib.changes.replica import Replica
from pcsx.cib.document import Cib
from pcsx.cib.edit import acls, moves
from pcsx.cib.properties.attributes import with_attribute, with_property, with_remote_node
from pcsx.cib.security.access import Mode, can
from pcsx.cib.security.change_rights import forbidden_places
from pcsx.cib.security.subject import Subject
from pcsx.cib.validation.change_check import check_change
from pcsx.errors import Conflict, NotAuthorised
from tests.cib.changes.replica_support import proposal_for

ROLES = """
<acl_role id="look"><acl_permission id="l" kind="read" xpath="/"/></acl_role>
<acl_role id="admin"><acl_permission id="a" kind="write" xpath="/cib"/></acl_role>
<acl_role id="discreet">
  <acl_permission id="d" kind="deny" xpath="//nvpair[@name='password']"/></acl_role>
<acl_role id="operator">
  <acl_permission id="o1" kind="write" xpath="//crm_config//nvpair[@name='maintenance-mode']"/>
  <acl_permission id="o2" kind="write" xpath="//nodes//nvpair[@name='standby']"/>
  <acl_permission id="o3" kind="write" xpath="//meta_attributes/nvpair[@name='target-role']"/>
  <acl_permission id="o4" kind="write" object-type="rsc_location"/>
  <acl_permission id="o5" kind="write" object-type="role"/>
</acl_role>
<acl_target id="carol"><role id="look"/><role id="operator"/></acl_target>
<acl_target id="dave"><role id="admin"/><role id="discreet"/></acl_target>
<acl_target id="bob" name="frank"><role id="admin"/></acl_target>
<acl_target id="pcsx"><role id="look"/></acl_target>
<acl_group id="g" name="interns"><role id="discreet"/></acl_group>"""
TEXT = f"""<cib epoch="1"><configuration><crm_config><cluster_property_set id="o">
<nvpair id="o-1" name="enable-acl" value="true"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes><resources><primitive id="db" type="d">
<instance_attributes id="i"><nvpair id="p" name="password" value="MARKER"/></instance_attributes>
</primitive></resources><constraints/><acls>{ROLES}</acls></configuration></cib>"""
CIB = Cib.from_bytes(TEXT.encode())
CAROL = Subject("carol")


def meta(cib, name, value):
    return with_attribute(cib, "db", name, value, "meta_attributes", of="resource")


def password(value):
    return with_attribute(CIB, "db", "password", value, "instance_attributes", of="resource")


def appended(path, text):
    return CIB.edited(lambda tree: tree.find(path).append(etree.fromstring(text)))


@pytest.mark.parametrize(
    "new",
    [
        meta(CIB, "target-role", "Stopped"),
        with_attribute(CIB, "n1", "standby", "on", "instance_attributes"),
        with_attribute(with_remote_node(CIB, "r5"), "r5", "standby", "on", "instance_attributes"),
        with_property(CIB, "maintenance-mode", "true", "new-set"),
        moves.ban(CIB, "db", "n1", role="Started", until=""),
    ],
)
def test_an_operator_creates_and_removes_the_set_around_a_value(new):
    assert not any(forbidden_places(CIB, new, CAROL))
    assert not any(forbidden_places(new, CIB, CAROL))


@pytest.mark.parametrize(
    "new",
    [
        meta(meta(CIB, "target-role", "Stopped"), "is-managed", "false"),
        appended(".//primitive", '<meta_attributes id="m"/>'),
        appended(
            ".//primitive",
            '<meta_attributes id="m" score="1"><nvpair name="target-role"/></meta_attributes>',
        ),
        appended(
            ".//nodes",
            """<node id="n1" uname="n1" type="remote"><instance_attributes id="s">
            <nvpair id="t" name="standby"/></instance_attributes></node>""",
        ),
        appended(".//acls", '<acl_group id="new"><role id="admin"/></acl_group>'),
        CIB.edited(lambda tree: tree.set("admin_epoch", "9")),
        CIB.edited(lambda tree: tree.set("update-user", "root")),
    ],
)
def test_an_operator_gets_nothing_else_with_it(new):
    assert any(forbidden_places(CIB, new, CAROL))


def test_the_name_of_a_target_counts_instead_of_its_id():
    assert can(CIB, Subject("frank"), "//nvpair", Mode.WRITE)
    assert not can(CIB, Subject("bob"), "/cib", Mode.READ)
    assert not can(CIB, Subject("frank", ("interns",)), "//nvpair[@id='p']", Mode.READ)
    assert can(CIB, Subject("frank", ("g",)), "//nvpair[@id='p']", Mode.READ)


@pytest.mark.parametrize("xpath", ["//nvpair[@name='x'", "//nvpair/@name='x'", "a) | (b", "x:y"])
def test_a_deny_with_an_invalid_xpath_is_reported_and_denies_everything(xpath):
    new = acls.add_permissions(CIB, "look", [acls.Permission("deny", "xpath", xpath)])
    assert [each.code for each in check_change(CIB, new)] == ["acl-xpath"]
    assert can(CIB, CAROL, "//nodes", Mode.READ) and not can(new, CAROL, "//nodes", Mode.READ)


def test_a_remote_node_gets_roles_under_the_name_that_its_connection_has_too():
    cib = appended(
        ".//resources", '<primitive id="r5" class="ocf" provider="pacemaker" type="remote"/>'
    )
    new = acls.assign(acls.create_target(cib, "user", "r5", ["look"]), "admin", "", "r5")
    assert check_change(cib, new) == [] and can(new, Subject("r5"), "//nodes", Mode.WRITE)
    assert acls.delete_target(new, "user", "r5") == cib


def test_an_account_with_the_name_of_the_daemon_has_only_its_roles():
    assert can(CIB, Subject.of_account("pcsx"), "/cib", Mode.READ)
    assert not can(CIB, Subject.of_account("pcsx"), "/cib", Mode.WRITE)


def answer_to(user, old, new):
    with pytest.raises((NotAuthorised, Conflict)) as raised:
        Replica(CIB).judge(replace(proposal_for(old, new), user=user))
    return raised.value.to_json()


@pytest.mark.parametrize("user", ["nobody", "dave"])
@pytest.mark.parametrize(
    "probe",
    [
        lambda guess: (password(guess), password("new")),
        lambda guess: (password("old"), password(guess)),
        lambda guess: (password(guess), password(None)),
        lambda guess: (password(None), password(guess)),
    ],
    ids=["change", "repeat", "delete", "create"],
)
def test_a_right_guess_at_a_hidden_value_is_answered_like_a_wrong_one(user, probe):
    def pair(guess):  # with the id of the real one
        texts = (each.to_bytes().replace(b'"i-password"', b'"p"') for each in probe(guess))
        return map(Cib.from_bytes, texts)

    right = answer_to(user, *pair("MARKER"))
    wrong = answer_to(user, *pair("other"))
    assert right == wrong and right["code"] == "not-authorised"


def test_a_conflict_shows_no_value_even_to_root():
    refusal = answer_to("root", password("old"), password("new"))
    assert refusal["code"] == "conflict" and "MARKER" not in str(refusal)
