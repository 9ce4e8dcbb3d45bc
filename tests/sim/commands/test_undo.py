"""`undo` takes back what a person did, and never what an agent wrote."""

import pytest

from pcsx.protocol import Tool
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster

STATUS = "crm_attribute -N n2 -l forever -n data-status -v LATEST"


@pytest.fixture
def cluster() -> Cluster:
    cluster = Cluster(3, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def call_tool(cluster: Cluster, line: str, **env: str) -> None:
    tool, *words = line.split()
    call = cluster.ask(2, Tool(tool, tuple(words), tuple(env.items())))
    cluster.until(lambda: call.done, 10_000)
    assert call.ok["status"] == 0


def values(cluster: Cluster) -> dict[str, str]:
    tree = cluster.machines[1].node.member.ledger.replica.cib.tree
    return {pair.get("name"): pair.get("value") for pair in tree.iter("nvpair")}


def test_simultaneous_writes_to_a_new_attribute_set_all_succeed(cluster, monkeypatch):
    monkeypatch.setattr("pcsx.daemon.requests.tools._MAX_RERUNS", 1)
    calls = [
        cluster.ask(node, Tool("crm_attribute", ("-N", "n2", "-n", f"from{node}", "-v", "1"), ()))
        for node in (1, 2, 3)
    ]
    cluster.until(lambda: all(call.done for call in calls), 10_000)
    assert [call.ok["status"] for call in calls] == [0, 0, 0]
    cluster.run(200)
    assert {"from1", "from2", "from3"} <= values(cluster).keys()


def test_undo_and_redo_skip_what_an_agent_wrote_into_the_same_set(cluster, typed):
    assert typed(cluster, 1, "node standby n2").status == 0
    call_tool(cluster, STATUS, OCF_RESOURCE_INSTANCE="db")
    ran = typed(cluster, 1, "undo")
    assert ran.status == 0 and "node standby" in ran.err, ran.err
    assert "standby" not in values(cluster) and values(cluster)["data-status"] == "LATEST"
    assert "nothing to undo" in typed(cluster, 1, "undo").err
    call_tool(cluster, STATUS.replace("LATEST", "STREAMING"), OCF_RESOURCE_INSTANCE="db")
    ran = typed(cluster, 1, "redo")
    assert ran.status == 0, ran.err
    assert (values(cluster)["standby"], values(cluster)["data-status"]) == ("on", "STREAMING")


def test_a_resource_is_undone_with_what_its_agent_wrote_into_it(cluster, typed):
    assert typed(cluster, 1, "resource create vm ocf:pcsx:dummy --force").status == 0
    cluster.run(200)
    call_tool(cluster, "crm_resource -r vm -z -p cpu -v 2", OCF_RESOURCE_INSTANCE="vm")
    assert typed(cluster, 1, "undo last").status == 0
    assert "vm" not in typed(cluster, 1, "cluster cib --config").out


def test_an_agents_write_is_undone_only_by_name_and_with_force(cluster, typed, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("OCF_RESOURCE_INSTANCE", "db")
        assert typed(cluster, 2, "node attribute n2 data-status=LATEST").status == 0
    name = typed(cluster, 1, "history --changes").out.split()[0]
    assert "made by an agent" in typed(cluster, 1, f"undo {name}").err
    assert typed(cluster, 1, f"undo {name} --force").status == 0
    assert "data-status" not in values(cluster)


def test_a_persons_call_of_a_tool_is_undone(cluster, typed):
    call_tool(cluster, STATUS)
    assert typed(cluster, 1, "undo").status == 0
    assert "data-status" not in values(cluster)


def test_a_tool_records_no_password_and_stars_do_not_replace_one(cluster, typed):
    call_tool(cluster, "crm_resource -r db -v hunter2 -p password")
    call_tool(cluster, "crm_resource -r db -p password -v ********")
    cluster.run(200)
    assert values(cluster)["password"] == "hunter2"
    assert "hunter2" not in typed(cluster, 1, "history --changes").out + "".join(cluster.trace)
