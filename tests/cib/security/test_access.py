"""Access: the nearest permission decides, deny first, and nobody widens their own rights."""

from dataclasses import replace

import pytest
from lxml import etree

from pcsx.cib.changes.replica import Change, Replica
from pcsx.cib.document import Cib
from pcsx.cib.security.access import Mode, can, readable
from pcsx.cib.security.change_rights import forbidden_places
from pcsx.cib.security.subject import Subject
from pcsx.errors import NotAuthorised
from tests.cib.changes.replica_support import proposal_for

LISTS = """
<acls>
  <acl_target id="ann"><role id="operator"/></acl_target>
  <acl_target id="bob"><role id="reader"/></acl_target>
  <acl_group id="staff"><role id="reader"/></acl_group>
  <acl_user id="old"><role_ref id="reader"/><deny id="x" tag="nodes"/></acl_user>
  <acl_role id="operator">
    <acl_permission id="o1" kind="read" xpath="/cib"/>
    <acl_permission id="o2" kind="write" xpath="//resources"/>
    <acl_permission id="o3" kind="deny" reference="secret"/>
    <acl_permission id="o4" kind="write" object-type="node" attribute="uname"/>
    <acl_permission id="o5" kind="write" xpath="//["/>
  </acl_role>
  <acl_role id="reader"><acl_permission id="r1" kind="read" xpath="//resources"/></acl_role>
</acls>"""


def document(enabled: str = "true", resources: str = '<primitive id="a"/>') -> Cib:
    return Cib.from_bytes(
        f"""<cib epoch="1"><configuration><crm_config><cluster_property_set id="o">
        <nvpair id="o-1" name="enable-acl" value="{enabled}"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="n"/></nodes>
        <resources>{resources}<primitive id="secret" type="s"/></resources>{LISTS}
        </configuration></cib>""".encode()
    )


def changed(cib: Cib, xpath: str, name: str = "type", value: str = "x") -> Cib:
    def change(tree: etree._Element) -> None:
        found = tree.find(xpath)
        assert found is not None
        found.set(name, value)

    return cib.edited(change)


def places(old: Cib, new: Cib, user: str, *groups: str) -> list[str]:
    return list(forbidden_places(old, new, Subject(user, groups)))


@pytest.mark.parametrize("user", ("root", "hacluster"))
def test_the_privileged_may_everything(user: str) -> None:
    assert can(document(), Subject(user), "//primitive", Mode.WRITE)


def test_without_enable_acl_everyone_may_everything() -> None:
    assert can(document("false"), Subject("nobody"), "//primitive", Mode.WRITE)


def test_access_without_a_matching_permission_is_denied() -> None:
    assert not can(document(), Subject("nobody"), "//primitive", Mode.READ)
    with pytest.raises(NotAuthorised):
        readable(document(), Subject("nobody"))


def test_deny_beats_what_its_parent_allows() -> None:
    assert can(document(), Subject("ann"), "//primitive[@id='a']", Mode.WRITE)
    assert not can(document(), Subject("ann"), "//primitive[@id='secret']", Mode.READ)


def test_roles_come_by_user_group_and_the_old_form() -> None:
    for user, groups in (("bob", ()), ("x", ("staff",)), ("old", ())):
        assert can(document(), Subject(user, groups), "//primitive[@id='a']", Mode.READ)
        assert not can(document(), Subject(user, groups), "//primitive[@id='a']", Mode.WRITE)


def test_an_attribute_selects_elements_that_have_it() -> None:
    assert can(document(), Subject("ann"), "//node", Mode.WRITE)


def test_reading_gives_what_may_be_read_and_the_way_to_it() -> None:
    seen = readable(document(), Subject("bob"))
    assert [e.get("id") for e in seen.tree.iter("primitive")] == ["a", "secret"]
    assert seen.tree.find(".//node") is None
    assert readable(document(), Subject("root")) == document()


def test_changes_are_allowed_or_named_by_place() -> None:
    old = document()
    assert places(old, changed(old, ".//primitive"), "ann") == []
    assert places(old, changed(old, ".//primitive"), "bob") == [
        "/cib/configuration/resources/primitive[@id='a']"
    ]
    assert places(old, changed(old, ".//primitive[@id='secret']"), "ann") != []
    assert places(old, changed(old, ".//nvpair", "value", "false"), "ann") != []


def test_adding_and_removing_need_the_right_to_write() -> None:
    old = document()
    more = document(resources='<primitive id="a"/><primitive id="b"/>')
    assert places(old, more, "ann") == []
    assert places(more, old, "ann") == []
    assert places(old, more, "bob") == ["/cib/configuration/resources/primitive[@id='b']"]
    assert places(more, old, "bob") == ["/cib/configuration/resources/primitive[@id='b']"]


def test_a_denied_element_is_not_removed_with_its_parent() -> None:
    old = document(resources='<group id="g"><primitive id="secret"/></group>')
    assert places(old, document(resources=""), "ann") != []


def test_nobody_gives_themselves_rights_by_the_change_at_hand() -> None:
    old = document()
    new = changed(changed(old, ".//acl_permission[@id='r1']", "kind", "write"), ".//primitive")
    assert len(places(old, new, "bob")) == 2


def test_as_a_check_of_the_replica_it_raises() -> None:
    old = document()
    proposal = replace(proposal_for(old, changed(old, ".//primitive")), user="bob")
    with pytest.raises(NotAuthorised):
        Replica(old).judge(proposal)
    assert isinstance(Replica(old).judge(replace(proposal, user="root")), Change)
