"""The permissions that ACLs require for each kind of request."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit.references import drop
from pcsx.cib.security.subject import AskingNode, Subject
from pcsx.daemon.requests.table import TABLE
from pcsx.daemon.rights import OPEN, require_right
from pcsx.errors import NotAuthorised
from pcsx.protocol import (
    REQUESTS,
    Changes,
    Cleanup,
    Commit,
    Confirm,
    Diary,
    Fence,
    GetCib,
    GetEvents,
    GroupSend,
    MoveDeadline,
    RenewLease,
    Request,
    StoreGet,
    StoreWatch,
    Tool,
    Transitions,
    WaitIdle,
)

LISTS = """<cib><configuration><crm_config><cluster_property_set id="o">
<nvpair id="e" name="enable-acl" value="{on}"/></cluster_property_set></crm_config><acls>
<acl_role id="see"><acl_permission id="p1" kind="read" xpath="/cib"/></acl_role>
<acl_role id="clean"><acl_permission id="p2" kind="write" xpath="/cib/status"/></acl_role>
<acl_role id="all"><acl_permission id="p3" kind="write" xpath="/cib"/></acl_role>
<acl_target id="reader"><role id="see"/></acl_target>
<acl_target id="cleaner"><role id="clean"/></acl_target>
<acl_group id="admins"><role id="all"/></acl_group>
</acls></configuration><status/></cib>"""

FENCE = Fence("n1")


def may(user: str, request: Request, *groups: str, on: str = "true") -> bool:
    cib = Cib.from_bytes(LISTS.format(on=on).encode())
    try:
        require_right(cib, None, TABLE[type(request)][1], request.do, Subject(user, groups))
    except NotAuthorised:
        return False
    return True


def test_without_access_control_all_may_all() -> None:
    assert may("nobody", FENCE, on="false")


@pytest.mark.parametrize("user", ["root", "hacluster", "pcsx"])
def test_the_privileged_may_all(user: str) -> None:
    assert may(user, FENCE)


def test_each_may_what_the_roles_say() -> None:
    assert (may("reader", Changes()), may("reader", Cleanup()), may("reader", FENCE)) == (
        True,
        False,
        False,
    )
    assert (may("cleaner", Changes()), may("cleaner", Cleanup()), may("cleaner", FENCE)) == (
        False,
        True,
        False,
    )


@pytest.mark.parametrize("kind", [Changes, Diary, GetEvents, Transitions])
@pytest.mark.parametrize("subject", [Subject("reader"), Subject("root", (), AskingNode("reader"))])
@pytest.mark.parametrize("denied", ['xpath="//primitive"', 'object-type="op"', 'reference="db"'])
def test_denial_of_something_deleted_still_hides_the_past(kind, subject, denied) -> None:
    text = LISTS.format(on="true")
    role = '<acl_role id="see">'
    require_right(Cib.from_bytes(text.encode()), None, TABLE[kind][1], kind.do, subject)
    text = text.replace(role, f'{role}<acl_permission id="d" kind="deny" {denied}/>')
    cib = Cib.from_bytes(text.encode()).edited(lambda tree: drop(tree[0], "db"))
    with pytest.raises(NotAuthorised):
        require_right(cib, None, TABLE[kind][1], kind.do, subject)


def test_a_group_s_role_counts() -> None:
    assert not may("ann", FENCE)
    assert may("ann", FENCE, "users", "admins")


def test_a_user_without_a_role_may_use_only_open_requests() -> None:
    assert may("stranger", GetCib()) and not may("stranger", Changes())


def test_each_request_has_a_row_in_the_table() -> None:
    assert set(TABLE) == {*REQUESTS.values(), GroupSend}


def test_an_open_request_changes_nothing_or_is_checked_place_by_place() -> None:
    changing = {kind for kind, (_, right) in TABLE.items() if right is OPEN and not kind.only_reads}
    assert changing == {Commit, Confirm, MoveDeadline, RenewLease, Tool}


def test_a_user_and_their_groups_travel_as_one_word() -> None:
    for groups in ((), ("users", "admins")):
        for node in (None, AskingNode("r5", ("a", "b")), AskingNode("db-0", is_container=True)):
            subject = Subject("ann", groups, node)
            assert Subject.from_text(subject.to_text()) == subject
    assert Subject("ann", ("users", "admins")).to_text() == "ann:users,admins"


def test_a_remote_node_cannot_hide_behind_the_names_that_it_reports() -> None:
    node = AskingNode("r5")
    for user, group in (("root:", ""), ('root:,:["n1", [], false]', ",:"), ("", ',:["x",[],0]')):
        assert Subject.from_text(Subject(user, (group,), node).to_text()).node == node


@pytest.mark.parametrize("request_", [StoreGet(), StoreWatch(), WaitIdle()])
def test_the_store_and_the_progress_of_actions_need_a_role(request_: Request) -> None:
    assert may("cleaner", request_) and not may("stranger", request_)


def test_without_a_known_configuration_only_root_has_rights() -> None:
    require_right(None, None, TABLE[Fence][1], FENCE.do, Subject("root"))
    with pytest.raises(NotAuthorised):
        require_right(None, None, TABLE[Fence][1], FENCE.do, Subject("ann"))
