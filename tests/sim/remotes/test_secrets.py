"""Without ACLs too, a remote node gets only the secrets of resources that it can run."""

import pytest

from pcsx import protocol as ask
from pcsx.cib.document import Cib
from tests.daemon.requests.asking import asked, code_of
from tests.sim.cluster import set_property
from tests.sim.remotes.remotes_support import served
from tests.sim.remotes.world import append_to

VAULT = """<primitive id="vault" class="ocf" provider="pacemaker" type="Dummy"><instance_attributes
id="vault-i"><nvpair id="vault-p" name="{}" value="MARKER"/></instance_attributes></primitive>"""
BAN = """<rsc_location id="ban" rsc="vault"><rule id="ban-r" score="-INFINITY"><expression
id="ban-e" attribute="{}" operation="ne" value="cluster"/></rule></rsc_location>"""


def add_vault(cluster, parameter="password", attribute="#kind"):
    def change(tree):
        append_to(tree, "configuration/resources", VAULT.format(parameter))
        append_to(tree, "configuration/constraints", BAN.format(attribute))

    cluster.edit(change)
    cluster.until(cluster.at_rest, 20_000)


def find_remote(cluster):
    return next(m for m in cluster.machines.values() if m.name == cluster.active("db")[0])


def test_remote_node_reads_no_parameter_of_another_resource():
    cluster = served()
    remote = find_remote(cluster)
    add_vault(cluster)

    assert "MARKER" in str(asked(cluster, 1, ask.GetCib()))
    for request in (ask.GetCib(), ask.GetStatus(), ask.Tool("cibadmin", ("-Q",))):
        answer = str(asked(cluster, remote.id, request)["ok"])
        assert "vault" in answer and "MARKER" not in answer
    for request in (ask.Changes(), ask.Transitions()):
        assert code_of(asked(cluster, remote.id, request)) == "not-authorised"


@pytest.mark.parametrize(
    ("parameter", "attribute", "is_probed"),
    [("password", "#kind", False), ("state", "#kind", True), ("password", "site", True)],
)
def test_secret_is_not_sent_in_a_probe_to_a_banned_node(parameter, attribute, is_probed):
    cluster = served()
    remote = find_remote(cluster)

    add_vault(cluster, parameter, attribute)
    for mode in ("true", "false"):  # the end of a maintenance probes everything again
        cluster.edit(lambda tree, mode=mode: set_property(tree, "maintenance-mode", mode))
        cluster.until(cluster.at_rest, 20_000)

    cib = asked(cluster, 1, ask.GetCib())["ok"]["cib"]
    path = f"status/node_state[@uname='{remote.name}']//lrm_resource[@id='vault']"
    assert (Cib.from_bytes(cib.encode()).tree.find(path) is not None) == is_probed
    assert is_probed or cluster.active("vault")


def test_copy_that_the_cluster_started_is_found_despite_a_ban():
    cluster = served()
    remote = find_remote(cluster)
    cluster.edit(lambda tree: append_to(tree, "configuration/resources", VAULT.format("password")))
    cluster.prefer("vault", remote.name, "INFINITY")
    cluster.until(lambda: cluster.active("vault") == [remote.name] and cluster.at_rest(), 20_000)

    cluster.edit(lambda tree: set_property(tree, "maintenance-mode", "true"))
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", BAN.format("#kind")))
    assert code_of(asked(cluster, 1, ask.Cleanup("vault", refresh=True))) == 0
    cluster.until(cluster.at_rest, 20_000)
    cluster.edit(lambda tree: set_property(tree, "maintenance-mode", "false"))

    cluster.until(lambda: cluster.active("vault") != [remote.name], 20_000)
    cluster.until(cluster.at_rest, 20_000)
    assert len(cluster.active("vault")) == 1
    assert cluster.active("vault") != [remote.name]
