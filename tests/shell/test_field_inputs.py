"""Lines as guides and administrators write them, and what crmsh or pcs makes of each."""

import json
import re
from pathlib import Path

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

BEFORE = "primitive a ocf:test:Newer\nprimitive f stonith:fence_test ip=1\n"
CRM = """
fencing_topology pattern:n[0-9]+: f | fencing | target-pattern=n[0-9]+ index=1 devices=f
fencing_topology attr:rack=1: f | fencing | target-attribute=rack target-value=1
fencing_topology n1: f | fencing | target=n1 index=1
location l a rule role=Master 100: #uname eq n1 | l-rule | role=Master score=100
location l a rule $role="Master" $id=x -inf: #uname ne n1 | x | role=Master score=-INFINITY
location l a rule '#health-azure': defined '#uname' | l-rule | score-attribute=#health-azure
primitive b ocf:test:Newer op monitor interval=10s # the web | b-monitor-10s | interval=10s
"""
"""A line, the id of what it makes, and attributes of that."""

PCS = """
constraint order set a b set c d | order_set_aabbcc |
constraint colocation set a role=Master set b | colocation_set_aabb_set | role=Promoted
constraint ticket set a role=Slave setoptions ticket=T | ticket_set_aa_set | role=Unpromoted
resource create x ocf:test:Newer meta remote-node=g --force | x-meta_attributes-remote-node | value=g
"""  # noqa: E501


def _assert_made(shell: Shell, id: str, pairs: str) -> None:
    element = shell.at(id)
    for pair in pairs.split():
        name, _, value = pair.partition("=")
        assert element[name] == value, element


@pytest.mark.parametrize("row", CRM.strip().splitlines())
def test_a_line_of_crm_means_what_crmsh_makes_of_it(shell: Shell, tmp_path: Path, row: str):
    line, id, pairs = row.split(" | ")
    (tmp_path / "a.crm").write_text(f"{BEFORE}{line}\n")
    shell.must(f"configure load update {tmp_path / 'a.crm'}")
    _assert_made(shell, id, pairs)
    text = shell("configure show").out
    (tmp_path / "b.crm").write_text(text)
    shell.must(f"configure load replace {tmp_path / 'b.crm'}")
    assert shell("configure show").out == text


@pytest.mark.parametrize("row", PCS.strip().splitlines())
def test_a_command_of_pcs_writes_what_pcs_writes(shell: Shell, row: str):
    shell.must(*(f"resource create {id} ocf:test:Newer" for id in "abcd"))
    line, id, pairs = f"{row} ".split(" | ")
    shell.must(line)
    _assert_made(shell, id, pairs)


@pytest.mark.parametrize("words", ["resource defaults", "resource defaults set create"])
def test_default_values_stay_in_the_order_in_which_they_are_given(shell: Shell, words: str):
    create = " meta" if "create" in words else ""
    shell.must(f"{words}{create} resource-stickiness=100 migration-threshold=3")
    pairs = shell.cib.tree.iterfind("configuration/rsc_defaults/meta_attributes/nvpair")
    assert [each.get("name") for each in pairs] == ["resource-stickiness", "migration-threshold"]


def test_roles_are_shown_by_their_names_of_today(shell: Shell):
    shell.must(
        "resource create a ocf:test:Newer",
        "resource create b ocf:test:Newer",
        "constraint colocation add a with b INFINITY with-rsc-role=Master",
    )
    assert "(with-rsc-role:Promoted)" in shell("constraint config").out


@pytest.mark.parametrize(
    "line", ["resource meta a", "resource update a meta", "resource create x ocf:test:Newer meta"]
)
def test_a_guest_node_is_not_made_by_an_attribute(shell: Shell, line: str):
    shell.must("resource create a ocf:test:Newer")
    ran = shell(f"{line} remote-node=g")
    assert ran.status == 1 and "add-guest" in ran.err


def test_parameters_behind_colons_are_not_part_of_an_agent(shell: Shell):
    ran = shell("configure primitive a ocf:test:Newer::10.0.0.1")
    assert ran.status == 1 and "not a valid agent name" in ran.err


PRIMITIVE = 'primitive f stonith:fence_test params ip={} password="{}"\n'


def test_text_copied_from_a_screen_keeps_the_secrets(shell: Shell, tmp_path: Path):
    file = tmp_path / "a.crm"
    file.write_text(PRIMITIVE.format(1, "******"))
    ran = shell(f"configure load update {file}")
    assert ran.status == 1 and "the value of password is masked" in ran.err
    file.write_text(PRIMITIVE.format(1, "s3cret"))
    shell.must(f"configure load update {file}")
    file.write_text(PRIMITIVE.format(2, "********"))
    shell.must(f"configure load update {file}")
    assert shell.at("f-instance_attributes-ip")["value"] == "2"
    assert shell.at("f-instance_attributes-password")["value"] == "s3cret"
    assert shell("stonith update f password=******").status == 0
    assert shell.at("f-instance_attributes-password")["value"] == "s3cret"


AS_CRM = """
resource start a | a-meta_attributes-target-role | value=Started
resource stop a | a-meta_attributes-target-role | value=Stopped
resource unmanage g | g-meta_attributes-is-managed | value=false
resource manage a | a-meta_attributes-is-managed | value=true
node maintenance n1 | nodes-1-maintenance | value=true
node ready n1 | nodes-1-maintenance | value=off
"""


@pytest.fixture
def crm(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> Shell:
    """Return a program that is called `crm`."""
    monkeypatch.setattr("sys.argv", ["/usr/local/sbin/crm"])
    return shell


@pytest.mark.parametrize("row", AS_CRM.strip().splitlines())
def test_under_its_name_states_are_written_as_crm_does(crm: Shell, row: str):
    crm.must("configure primitive a ocf:test:Newer", "configure primitive b ocf:test:Newer")
    crm.must("configure group g b")
    line, id, pairs = row.split(" | ")
    crm.must(line)
    _assert_made(crm, id, pairs)


def test_crm_takes_a_type_for_the_agent_of_heartbeat(crm: Shell, tmp_path: Path):
    agents = {name: {"parameters": []} for name in ("ocf:heartbeat:Two", "ocf:test:Two")}
    (tmp_path / "agents.json").write_text(json.dumps(agents))
    with pytest.MonkeyPatch.context() as env:
        env.setenv("PCSX_AGENT_METADATA", str(tmp_path / "agents.json"))
        assert "ocf:heartbeat:Two" in crm("ra info Two").out


def test_pcs_shows_only_actions_that_are_set(shell: Shell, monkeypatch: pytest.MonkeyPatch):
    shell.must("configure primitive a ocf:test:Newer", "configure primitive b ocf:test:Newer")
    shell.must("configure order o Mandatory: a b")
    assert "start a then start b" in shell("constraint order config").out
    monkeypatch.setattr("sys.argv", ["/usr/sbin/pcs"])
    assert "  a then b (kind:Mandatory)" in shell("constraint order config").out


def test_pcs_lists_nodes_as_scripts_read_them(shell: Shell, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("sys.argv", ["/usr/sbin/pcs"])
    lines = shell("status nodes").out.splitlines()
    assert lines[0] == "Pacemaker Nodes:" and " Offline: n1 n2" in lines
    assert lines.count(" Standby with resource(s) running:") == 2


def test_crm_shows_no_password_and_the_schema(crm: Shell):
    crm.must("configure primitive f stonith:fence_test ip=1 password=s3cret")
    assert "s3cret" not in crm("configure show").out
    assert crm("configure schema").out.strip() == "pacemaker-3.9"


def test_other_words_of_crm_are_answered(shell: Shell):
    assert "virtual-ip" in shell("template list").out
    assert "pcsx recipe list" in shell("configure template").err
    for line in ("options show", "template new x", "template apply x"):
        ran = shell(line)
        assert ran.status == 1 and re.search("pcsx uses (recipes|command-line options)", ran.err), (
            ran.err
        )


CONFS = {
    "names": ("nodelist { node {\nname: n1\nring0_addr: 10.0.0.1\nnodeid: 7\n}\n}", "n1=10.0.0.1"),
    "ids alone": (
        "nodelist {\nnode {\nring0_addr: 10.0.0.2\nring1_addr: 10.1.0.2\nnodeid: 2\n}\n}",
        "n2=10.0.0.2,10.1.0.2",
    ),
    "ids of addresses": (
        "nodelist {\nnode {\nring0_addr: 192.168.1.1\n}\n}",
        "old=192.168.1.1",
    ),
    "host names": ("nodelist {\nnode {\nring0_addr: n1\n}\n}", "n1=n1"),
    "Corosync 1": (
        "totem {\ninterface {\nmember {\nmemberaddr: 192.168.1.1\n}\nmember {\n"
        "memberaddr: 10.0.0.9\n}\n}\n}",
        "old=192.168.1.1 10.0.0.9=10.0.0.9",
    ),
    "multicast": ("totem {\ninterface {\nmcastaddr: 239.1.1.1\n}\n}", "NODE=ADDRESS..."),
}


@pytest.mark.parametrize("name", CONFS)
def test_nodes_of_a_corosync_conf_have_their_names_in_pacemaker(
    shell: Shell, tmp_path: Path, name: str
):
    text, nodes = CONFS[name]
    (tmp_path / "c.conf").write_text(text.replace("{ node", "{\nnode"))
    old = '<node id="1084752129" uname="old"/></nodes>'  # 192.168.1.1 without its highest bit
    (tmp_path / "old.xml").write_text(shell.path.read_text().replace("</nodes>", old))
    ran = shell(f"cluster import --corosync_conf {tmp_path / 'c.conf'} {tmp_path / 'old.xml'}")
    assert ran.out.rstrip().endswith(f"pcsx cluster setup cluster {nodes}"), ran.out + ran.err


def test_an_empty_value_of_a_constraint_is_refused(shell: Shell):
    shell.must("resource create a ocf:test:Newer", "resource create b ocf:test:Newer")
    for line in ("colocation add a with b score=", "order a then b kind=", "location a prefers ="):
        before = shell.path.read_bytes()
        ran = shell(f"constraint {line}")
        assert ran.status == 1 and shell.path.read_bytes() == before, line


@pytest.mark.parametrize(
    "line",
    [
        "node standby",
        "node maintenance",
        "resource disable",
        "resource cleanup",
        "undo",
        "resource delete",
        "tag create t",
        "constraint delete",
        "cluster stop",
        "stonith fence",
        "stonith confirm",
    ],
)
def test_an_empty_argument_is_refused(shell: Shell, line: str):
    """As when a script's variable is not set: an empty name must not stand for all, or for here."""
    shell.must("resource create a ocf:test:Newer")
    before = shell.path.read_bytes()
    ran = shell(line, "")
    assert ran.status == 1 and shell.path.read_bytes() == before


def test_other_arguments_that_are_not_what_they_seem(shell: Shell):
    shell.must("resource create a ocf:test:Newer op monitor interval=10s")
    for line, message in [
        ("resource update a op monitor interval=", "'' is not a valid interval value"),
        ("property set stonith-enabled = false", "missing value of 'stonith-enabled' option"),
        ("resource create b ocf:test:Never", "Did you mean: ocf:test:Newer?"),
    ]:
        ran = shell(line)
        assert ran.status == 1 and message in ran.err, line
    assert "Did you mean" not in shell("resource create b ocf:test:Zzzz").err
    assert shell("resource description a", "").status == 0
