"""Whatever makes root run code or steers a failover needs more than a role for attributes."""

from pathlib import Path

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import with_attribute, with_property
from pcsx.cib.security import controls
from pcsx.cib.security.agent_rights import AgentRights
from pcsx.cib.security.change_rights import forbidden_places
from pcsx.cib.security.subject import AskingNode, Subject

CIB = Cib.from_bytes(b"""<cib epoch="1"><configuration><crm_config><cluster_property_set id="o">
<nvpair id="o-1" name="enable-acl" value="true"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="r5" uname="r5" type="remote"/></nodes><resources>
<primitive id="web" class="ocf" provider="heartbeat" type="nginx"><instance_attributes id="i">
<nvpair id="p" name="password" value="x"/></instance_attributes><meta_attributes id="m">
<nvpair id="c" name="pcsx-check-1" value="-- true"/><nvpair id="d" name="note" value="-- id"/>
</meta_attributes></primitive>
<clone id="db"><primitive id="db-server" class="ocf" provider="pcsx" type="postgresql"/></clone>
<clone id="cache"><primitive id="redis" class="ocf" provider="heartbeat" type="redis"/></clone>
</resources><constraints><rsc_location id="l" rsc="db"><rule id="r" score="-INFINITY">
<expression id="e" attribute="pingd" operation="lt" value="1"/></rule></rsc_location></constraints>
<acls><acl_role id="attributes"><acl_permission id="a1" kind="read" xpath="/cib"/>
<acl_permission id="a2" kind="write" xpath="//meta_attributes | //nodes | //crm_config"/></acl_role>
<acl_role id="all"><acl_permission id="b" kind="write" xpath="/cib"/></acl_role>
<acl_role id="discreet"><acl_permission id="c1" kind="deny" reference="p"/></acl_role>
<acl_target id="alice"><role id="attributes"/></acl_target>
<acl_target id="bob"><role id="all"/></acl_target>
<acl_target id="carol"><role id="all"/><role id="discreet"/></acl_target>
</acls></configuration><status/></cib>""")
REMOTE = AskingNode("r5", ("web",))


def meta(resource, name):
    return with_attribute(CIB, resource, name, "-- id", "meta_attributes", of="resource")


def node_attribute(node, name):
    return with_attribute(CIB, node, name, "yes", "instance_attributes", of="node")


def may(subject, changed):
    assert changed != CIB
    return not any(forbidden_places(CIB, changed, subject))


PROTECTED = {
    "new check": meta("web", "pcsx-check-2"),
    "changed check": meta("web", "pcsx-check-1"),
    "renamed to a check": CIB.edited(
        lambda tree: tree.find(".//*[@id='d']").set("name", "pcsx-check-2")
    ),
    "trace": meta("web", "pcsx-trace"),
    "default": with_property(CIB, "pcsx-trace", "all", "", "rsc_defaults"),
    "record": with_property(CIB, "db-server-record", "primary=n9", "pcsx-postgresql"),
    "force": node_attribute("n1", "db-server-force"),
}


@pytest.mark.parametrize("control", PROTECTED)
def test_control_needs_write_access_to_its_whole_resource(control):
    assert not may(Subject("alice"), PROTECTED[control])
    assert not may(Subject("root", node=REMOTE), PROTECTED[control])
    assert may(Subject("bob"), PROTECTED[control])


def test_denied_parameter_also_denies_the_health_checks_of_its_resource():
    assert not may(Subject("carol"), PROTECTED["new check"])
    assert may(Subject("carol"), PROTECTED["force"])


@pytest.mark.parametrize("resource", ["db", "db-server"])
def test_database_settings_need_write_access_to_the_whole_resource(resource):
    base = CIB.edited(
        lambda tree: tree.find(".//*[@id='a2']").set("xpath", "//instance_attributes")
    )
    for name, is_allowed in (("settings", False), ("hba", False), ("mode", True)):
        changed = with_attribute(base, resource, name, "x", "instance_attributes", of="resource")
        assert any(forbidden_places(base, changed, Subject("alice"))) != is_allowed
        assert not any(forbidden_places(base, changed, Subject("bob")))


@pytest.mark.parametrize("resource", ["db", "db-server"])
@pytest.mark.parametrize(
    ("agent", "name"),
    [
        ("app", "command"),
        ("app", "user"),
        ("app", "env_file"),
        ("job", "command"),
        ("deployment", "migrate_command"),
        ("move-address", "via"),
    ],
)
def test_application_parameters_need_write_access_to_the_whole_resource(resource, agent, name):
    def prepare(tree):
        tree.find(".//*[@id='a2']").set("xpath", "//instance_attributes")
        tree.find(".//*[@id='db-server']").set("type", agent)

    base = CIB.edited(prepare)
    changed = with_attribute(base, resource, name, "x", "instance_attributes", of="resource")
    for before, after in ((base, changed), (changed, base)):
        assert any(forbidden_places(before, after, Subject("alice")))
        assert not any(forbidden_places(before, after, Subject("bob")))


def test_role_for_attributes_still_changes_ordinary_ones():
    for changed in (
        meta("web", "resource-stickiness"),
        meta("web", "pcsx-reserve"),
        node_attribute("n1", "standby"),
        node_attribute("n1", "pcsx-rolling"),
    ):
        assert may(Subject("alice"), changed)


def test_container_cannot_add_a_health_check_to_its_own_resource():
    container = Subject("root", node=AskingNode("r5", ("web",), is_container=True))
    assert may(container, meta("web", "note-2"))
    assert not may(container, PROTECTED["new check"])


@pytest.mark.parametrize(
    ("name", "on_itself", "on_others"),
    [
        ("colour", True, True),
        ("web-state", True, True),
        ("pcsx-health-web", True, True),
        ("pcsx-health-db-server", True, False),
        ("pcsx-rolling", True, False),
        ("pcsx-drill-passed", False, False),
        ("db-server-force", False, False),
        ("redis-status", True, False),
        ("master-redis", True, False),
        ("pingd", True, False),
    ],
)
def test_remote_node_sets_no_attribute_that_steers_other_resources(name, on_itself, on_others):
    rights = AgentRights(CIB, REMOTE)
    assert (rights.may_set("r5", name), rights.may_set("n1", name)) == (on_itself, on_others)


def test_remote_node_writes_only_the_replication_state_of_its_own_resource():
    changed = with_property(CIB, "redis_REPL_INFO", "r5", "redis_replication")
    assert not may(Subject("root", node=REMOTE), changed)
    assert may(Subject("root", node=AskingNode("r5", ("redis",))), changed)


def test_security_page_lists_every_control():
    page = (Path(__file__).parents[3] / "docs/reference/security.md").read_text()
    names = (
        *controls.NODE_STATE_ATTRIBUTES,
        *controls.SELF_REPORTED_PREFIXES,
        *controls.HARMLESS_META,
    )
    assert [name for name in names if f"`{name}" not in page] == []
