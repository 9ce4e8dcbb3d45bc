"""Containers and remote nodes get what their agents need, and nothing that reaches further."""

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit import moves
from pcsx.cib.edit.tree import by_id
from pcsx.cib.properties.attributes import with_attribute, with_property, with_remote_node
from pcsx.cib.security.access import readable
from pcsx.cib.security.agent_rights import AgentRights
from pcsx.cib.security.change_rights import forbidden_places
from pcsx.cib.security.subject import AskingNode, Subject
from pcsx.cib.validation.change_check import check_change


def primitive(id, kind="ocf"):
    return f"""<primitive id="{id}" class="{kind}" type="t"><instance_attributes id="{id}-i">
    <nvpair id="{id}-p" name="password" value="secret-{id}"/></instance_attributes></primitive>"""


def document(enabled="true", lists=""):
    return Cib.from_bytes(
        f"""<cib epoch="1"><configuration><crm_config><cluster_property_set id="o">
        <nvpair id="o-1" name="enable-acl" value="{enabled}"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="n1"/></nodes>
        <resources>{primitive("power", "stonith")}{primitive("web")}<bundle id="db">
        <podman image="i" options="-e secret-engine"/>{primitive("sql")}</bundle></resources>
        <constraints><rsc_location id="home" rsc="db" node="n1" score="1"/></constraints>
        <alerts><alert id="a" path="p"><recipient id="r" value="secret-url"/></alert></alerts>
        <acls>{lists}</acls></configuration><status/></cib>""".encode()
    )


CONTAINER = Subject("root", node=AskingNode("db-0", ("sql",), is_container=True))
REMOTE = Subject("root", node=AskingNode("r5", ("web", "power")))


def value(owner, name, kind="instance_attributes"):
    of = "node" if owner == "n1" else "resource"
    return lambda cib: with_attribute(cib, owner, name, "x", kind, of=of)


def edit(path, change):
    return lambda cib: cib.edited(lambda tree: change(tree.find(path)))


def append(path, text):
    return edit(path, lambda parent: parent.append(etree.fromstring(text)))


def may(subject, change, cib):
    assert change(cib) != cib
    return not any(forbidden_places(cib, change(cib), subject))


NEEDED = {
    "attribute of the host": value("n1", "pgsql-data-status"),
    "score on the host": value("n1", "master-sql"),
    "property": lambda cib: with_property(cib, "sql_REPL_INFO", "n1", "redis_replication"),
    "own parameter": value("sql", "password"),
    "own role": value("sql", "target-role", "meta_attributes"),
    "own ban": lambda cib: moves.ban(cib, "db", "n1", role="Started", until=""),
    "own node": append(".//nodes", '<node id="db-0" uname="db-0" type="remote"/>'),
}
TOO_MUCH = {
    "option": lambda cib: with_property(cib, "stonith-enabled", "false"),
    "alias of an option": lambda cib: with_property(cib, "fencing-enabled", "false", "own-set"),
    "default": lambda cib: with_property(cib, "is-managed", "false", "", "rsc_defaults"),
    "standby of the host": value("n1", "standby"),
    "fencing of the host": value("n1", "terminate"),
    "health of the host": value("n1", "#health-x"),
    "capacity of the host": value("n1", "cpu", "utilization"),
    "score of another": value("n1", "master-web"),
    "parameter of another": value("web", "state"),
    "file of the host": value("sql", "../../../etc/shadow"),
    "guest": value("sql", "remote-node", "meta_attributes"),
    "engine": edit(".//podman", lambda engine: engine.set("options", "--privileged")),
    "agent": edit(".//bundle/primitive", lambda own: own.set("type", "other")),
    "borrowed value": append(".//*[@id='sql-i']", '<nvpair id-ref="power-p" name="x"/>'),
    "borrowed set": append(".//bundle/primitive", '<instance_attributes id-ref="power-i"/>'),
    "ban of another": lambda cib: moves.ban(cib, "web", "n1", role="Started", until=""),
    "constraint of a user": edit(".//rsc_location", lambda home: home.set("score", "9")),
    "member": append(".//nodes", '<node id="db-0" uname="db-0"/>'),
}


@pytest.mark.parametrize("enabled", ["true", "false"])
def test_a_container_changes_only_what_its_agent_needs(enabled):
    changes = NEEDED | TOO_MUCH
    allowed = [name for name in changes if may(CONTAINER, changes[name], document(enabled))]
    assert allowed == list(NEEDED)


def test_a_value_that_another_resource_shares_is_not_a_container_s_own():
    cib = append(".//primitive[@id='web']", '<instance_attributes id-ref="sql-i"/>')(document())
    assert not may(CONTAINER, NEEDED["own parameter"], cib)


def secrets(cib, subject):
    text = readable(cib, subject).to_bytes().decode()
    return [each for each in ("power", "web", "sql", "engine", "url") if f"secret-{each}" in text]


def test_agents_read_only_the_parameters_of_their_own_resources():
    assert secrets(document("false"), CONTAINER) == secrets(document(), CONTAINER) == ["sql"]
    assert secrets(document("false"), REMOTE) == secrets(document(), REMOTE) == ["web"]


def test_a_remote_node_does_not_change_what_other_nodes_would_run():
    assert may(REMOTE, value("web", "cpu", "utilization"), document())
    assert not may(REMOTE, value("web", "password"), document())
    assert not may(REMOTE, value("web", "password"), document("false"))


def test_a_remote_node_neither_reads_nor_changes_a_secret_of_the_cluster():
    cib = with_property(document("false"), "api_key", "secret-url")
    cib = with_attribute(
        cib, "n1", "bmc_password", "secret-power", "instance_attributes", of="node"
    )

    assert secrets(cib, REMOTE) == ["web"]
    assert not may(REMOTE, value("n1", "bmc_password"), cib)


@pytest.mark.parametrize(("resource", "is_allowed"), [("web", True), ("db", False)])
def test_drbd_on_a_remote_node_fences_only_its_own_resource(resource, is_allowed):
    fence = f'<rsc_location id="drbd-fence-by-handler-r0" rsc="{resource}" node="n1" score="-1"/>'
    assert may(REMOTE, append(".//constraints", fence), document("false")) == is_allowed


def role(kind, holder):
    return f"""<acl_role id="{kind}"><acl_permission id="{kind}-p" kind="{kind}"
    xpath="//resources"/></acl_role>
    <acl_target id="{kind}-t" name="{holder}"><role id="{kind}"/></acl_target>"""


def test_the_roles_of_a_node_s_name_widen_and_narrow_its_rights():
    assert may(REMOTE, value("web", "password"), document(lists=role("write", "r5")))
    assert len(secrets(document(lists=role("write", "r5")), REMOTE)) == 4
    assert secrets(document(lists=role("read", "r5")), REMOTE) == ["web", "engine"]
    assert secrets(document(lists=role("deny", "r5")), REMOTE) == []


def test_a_user_on_a_remote_node_needs_the_rights_of_both():
    ann = Subject("ann", node=REMOTE.node)
    change = value("web", "password")
    assert not may(ann, change, document(lists=role("write", "ann")))
    assert not may(ann, change, document(lists=role("write", "r5")))


def test_a_node_named_root_is_not_root():
    assert secrets(document(), Subject("root", node=AskingNode("root"))) == []


def test_the_entry_of_a_remote_node_does_not_hide_its_connection():
    connection = '<primitive id="r5" class="ocf" provider="pacemaker" type="remote"/>'
    cib = moves.ban(
        append(".//resources", connection)(document()), "r5", "n1", role="Started", until=""
    )
    new = with_remote_node(cib, "r5")
    assert check_change(cib, new) == []
    assert by_id(new.tree, "r5").tag == "primitive"


def with_agent(cib, id, standard, provider, type_):
    agent = {"class": standard, "type": type_} | ({"provider": provider} if provider else {})
    return edit(f".//primitive[@id='{id}']", lambda resource: resource.attrib.update(agent))(cib)


@pytest.mark.parametrize(("enabled", "is_allowed"), [("false", True), ("true", False)])
def test_bundled_agents_on_a_remote_node_get_what_they_describe(enabled, is_allowed):
    guest = with_agent(document(enabled), "web", "ocf", "pcsx", "vm")
    assert may(REMOTE, value("web", "definition"), guest) == is_allowed
    assert not may(REMOTE, value("web", "password"), guest)

    cloud = with_agent(document(enabled), "power", "stonith", "", "fence_pcsx_hetzner")
    assert "power" not in secrets(cloud, REMOTE)
    address = with_agent(cloud, "web", "ocf", "pcsx", "hetzner-ip")
    assert ("power" in secrets(address, REMOTE)) == is_allowed


@pytest.mark.parametrize("name", ["copy-web", "offset-web", "memory", "hold-checks-web"])
def test_bundled_agents_report_only_about_their_own_node(name):
    rights = AgentRights(document("false"), REMOTE.node)

    assert rights.may_set("r5", f"pcsx-{name}")
    assert not rights.may_set("n1", f"pcsx-{name}")
