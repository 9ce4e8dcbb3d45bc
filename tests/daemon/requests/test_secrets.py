"""The daemon gives a secret only to a user who may change it, in the present and in the past."""

from dataclasses import astuple

import pytest

from pcsx import protocol as ask
from pcsx.agents.metadata import parse_metadata
from pcsx.cib.changes.history import ChangeHistory
from pcsx.cib.changes.patch import diff
from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Cib, parse_element
from pcsx.cib.security.change_rights import require_places
from pcsx.cib.security.secrets import with_secrets
from pcsx.cib.security.subject import Subject
from pcsx.errors import NotAuthorised
from tests.daemon.requests.asking import ROOT, asked, code_of, user
from tests.daemon.requests.rights_everywhere_support import tool
from tests.sim.cluster import Cluster, set_property

RESOURCES = """<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<primitive id="db" class="ocf" provider="pacemaker" type="Dummy">
<instance_attributes id="db-params"><nvpair id="a" name="password" value="SECRET-first"/>
<nvpair id="b" name="pin" value="SECRET-private"/><nvpair id="c" name="host" value="db.example"/>
<nvpair id="d" name="command" value="zip -P SECRET-command"/></instance_attributes>
<meta_attributes id="db-meta"><nvpair id="e" name="pcsx-check-1" value="-- 7z -pSECRET-check"/>
</meta_attributes></primitive>"""
MORE = """<resources><primitive id="wiki" class="ocf" provider="pacemaker" type="Dummy">
<instance_attributes id="wiki-params"><nvpair id="f" name="token" value="OWN-token"/>
</instance_attributes></primitive><primitive id="old" class="ocf" provider="pacemaker" type="Dummy">
<instance_attributes id="old-params"><nvpair id="g" name="word" value="SECRET-deleted"/>
</instance_attributes></primitive></resources>"""
LISTS = """<acls><acl_role id="viewer"><acl_permission id="v" kind="read" xpath="/cib"/></acl_role>
<acl_role id="author"><acl_permission id="w" kind="write" reference="wiki"/></acl_role>
<acl_role id="admin"><acl_permission id="x" kind="write" xpath="/cib"/></acl_role>
<acl_target id="alice"><role id="viewer"/></acl_target>
<acl_target id="bob"><role id="viewer"/><role id="author"/></acl_target>
<acl_target id="carol"><role id="admin"/></acl_target></acls>"""
METADATA = b"""<resource-agent name="Db"><parameters><parameter name="pin" private="1"/>
</parameters><actions/></resource-agent>"""


def enable_lists(tree):
    tree.find("configuration").append(parse_element(LISTS.encode()))
    set_property(tree, "enable-acl", "true")


@pytest.fixture(scope="module")
def cluster():
    cluster = Cluster(1, 2, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)

    for change in (
        lambda tree: tree.find(".//resources").extend(parse_element(MORE.encode())),
        lambda tree: tree.find(".//nvpair[@id='a']").set("value", "SECRET-second"),
        lambda tree: tree.find(".//nvpair[@id='f']").set("value", "OWN-second"),
        lambda tree: tree.find(".//resources").remove(tree.find(".//primitive[@id='old']")),
        enable_lists,
    ):
        call = cluster.commit(1, change)
        cluster.until(lambda call=call: call.done and cluster.at_rest(), 20_000)
        assert call.ok

    # A command line may have a command, although it changes something else.
    base = cluster.machines[1].node.life_cycle.last_cib
    patch = diff(base, base.edited(lambda tree: set_property(tree, "site", "a"))).to_bytes()
    command = "pcsx recipe app db 'command=zip -P SECRET-typed' --update"
    commit = ask.Commit(astuple(base.version), base.digest, patch.decode(), command, "typed", 1)
    assert code_of(asked(cluster, 1, commit)) == 0
    cluster.until(cluster.at_rest, 20_000)

    for machine in cluster.machines.values():
        machine.node.life_cycle.metadata["ocf", "test", "Db"] = parse_metadata(METADATA)
    return cluster


def read_everything(cluster, at, caller):
    """Return each answer to *caller* that could have a secret, as text."""
    requests = (ask.GetCib(), ask.GetStatus(), ask.Changes())
    texts = [str(asked(cluster, at, request, caller)["ok"]) for request in requests]
    texts.append(tool(cluster, at, caller, "cibadmin -Q")["ok"]["stdout"])
    texts.append(tool(cluster, at, caller, "crm_resource -r db -g pin")["ok"]["stdout"])

    inputs = transitions = ""
    for row in asked(cluster, at, ask.Transitions(), caller)["ok"]["transitions"]:
        decision = asked(cluster, at, ask.Transitions(row["number"]), caller)["ok"]
        inputs += decision["cib"]
        transitions += decision["result"]
    return [*texts, inputs, transitions]


def read_cib(cluster, caller):
    return Cib.from_bytes(asked(cluster, 1, ask.GetCib(), caller)["ok"]["cib"].encode())


@pytest.mark.parametrize("at", [1, 2])
def test_only_a_user_who_may_change_a_secret_reads_it(cluster, at):
    for caller in (ROOT, user("carol")):
        assert all("SECRET" in text for text in read_everything(cluster, at, caller))

    for text in read_everything(cluster, at, user("alice")):
        assert "********" in text
        assert "SECRET" not in text and "OWN" not in text

    seen = "".join(read_everything(cluster, at, user("bob")))
    assert "OWN-token" in seen and "OWN-second" in seen and "db.example" in seen
    assert "SECRET" not in seen


@pytest.mark.parametrize("name", ["alice", "bob"])
def test_filtered_history_rewinds_the_filtered_configuration(cluster, name):
    texts = asked(cluster, 1, ask.Changes(), user(name))["ok"]["changes"]
    history = ChangeHistory(Change.from_bytes(text.encode()) for text in texts)

    first = history.at(read_cib(cluster, user(name)), history.newest()[-1].patch.base)

    assert first.tree.xpath("configuration//primitive/@id") == ["power", "db"]


def test_digests_are_hidden_only_for_resources_with_withheld_secrets(cluster):
    tree = read_cib(cluster, user("bob")).tree

    assert set(tree.xpath("//lrm_resource[@id='db']/*/@op-digest")) == {"hidden"}
    digests = tree.xpath("//lrm_resource[@id='wiki']/*/@op-digest")
    assert digests and "hidden" not in digests


def test_export_of_a_reader_loads_without_losing_secrets(cluster):
    whole = read_cib(cluster, ROOT)

    loaded = with_secrets(read_cib(cluster, user("alice")), whole, private=("pin",))

    path = "configuration//@value"
    assert loaded.tree.xpath(path) == whole.tree.xpath(path)


def test_right_guess_at_a_withheld_secret_is_answered_like_a_wrong_one(cluster):
    whole = read_cib(cluster, ROOT)
    without = whole.edited(
        lambda tree: (pair := tree.find(".//*[@id='a']")).getparent().remove(pair)
    )
    bob = Subject("bob")

    # Inserting what is already there would succeed as no change, and anything else would conflict.
    with pytest.raises(NotAuthorised):
        require_places(whole, diff(without, whole), bob)


def test_user_changes_their_own_secret_beside_withheld_ones(cluster):
    line = "crm_resource -r wiki -p token -v OWN-second-again"
    assert code_of(tool(cluster, 2, user("bob"), line)) == 0

    values = read_cib(cluster, ROOT).tree.xpath("configuration//@value")
    assert {"OWN-second-again", "SECRET-second"} <= set(values)
