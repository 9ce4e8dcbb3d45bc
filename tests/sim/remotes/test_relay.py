"""M6: a remote node that answers any member is not fenced, and a broken stream loses nothing."""

import pytest

from pcsx.daemon.remote.cluster_side import relay
from pcsx.protocol import Tool
from tests.sim.faults import Faults
from tests.sim.remotes.remotes_support import UNFENCED, calls_of, served
from tests.sim.remotes.world import RemoteCluster


def cut_from_host(cluster: RemoteCluster, name: str = "n4") -> int:
    host = cluster.host_of(name).id
    cluster.partition((host,), (int(name[1:]),))
    return host


def ways(cluster: RemoteCluster) -> list[str]:
    return [
        line.partition(" is reachable ")[2] for line in cluster.trace if " is reachable " in line
    ]


@pytest.mark.parametrize("properties", [(), UNFENCED])
@pytest.mark.parametrize("profile", ["fast", "standard"])
def test_one_cut_path_touches_no_service_and_is_used_again_once_restored(properties, profile):
    cluster = served(properties=properties, profile=profile)
    since = len(cluster.trace)
    cut_from_host(cluster)
    cluster.run(25_000)
    assert cluster.online("n4") and ways(cluster)[-1].startswith("through n")
    cluster.partition()
    cluster.run(15_000)
    assert ways(cluster)[-1] == "directly again"
    assert calls_of(cluster, "n4", since) == [] and not cluster.judge.fencings
    for machine in cluster.members():
        relays = machine.node.member.remotes.relays
        assert not relays._own_streams and not relays._served_streams


def test_orders_and_attributes_that_were_sent_on_the_cut_path_are_not_lost(monkeypatch):
    monkeypatch.setattr(relay, "PIECE", 100)
    cluster = served()
    host = cut_from_host(cluster)
    cluster.ask(
        host, Tool("crm_attribute", ("-N", "n4", "-n", "site", "-v", "e", "-l", "reboot"), ())
    )
    cluster.prefer("vip", "n4", "1000")
    cluster.until(lambda: cluster.active("web") == ["n4"] and cluster.at_rest(), 8000)
    assert cluster.machines[4].node.local.attributes["site"] == "e"
    # The DC is at rest with the last result, which is then still on its way to the others.
    cluster.run(5 * cluster.faults.delay_ms[1])
    cluster.remote_judge.at_rest()


@pytest.mark.parametrize("agent_ms", [1000, 8000])
def test_an_operation_that_runs_while_the_path_is_cut_is_done_once(agent_ms: int):
    cluster = served()
    cluster.faults = Faults(agent_ms=(agent_ms, agent_ms))
    since = len(cluster.trace)
    cluster.prefer("db", "n1", "1000")
    cluster.until(lambda: bool(cluster.machines[4].children), 2000, 5)
    cluster.faults = Faults()
    cut_from_host(cluster)
    cluster.until(lambda: cluster.active("db") == ["n1"], 9000)
    assert len([text for text in calls_of(cluster, "n4", since) if "db stop" in text]) == 1


def test_another_member_relays_when_the_relay_is_lost():
    cluster = served()
    cut_from_host(cluster)
    cluster.run(8000)
    lost = ways(cluster)[-1].removeprefix("through ")
    since = len(cluster.trace)
    cluster.switch_off(cluster.machines[int(lost[1:])])
    cluster.run(20_000)
    assert cluster.online("n4") and {name for _, name, _ in cluster.judge.fencings} == {lost}
    assert not [text for text in calls_of(cluster, "n4", since) if text.startswith("db ")]


@pytest.mark.parametrize("reached_by", [1, 2, 3])
def test_a_lost_remote_node_comes_back_through_any_member(reached_by: int):
    cluster = served()
    cluster.switch_off(cluster.machines[4])
    cluster.until(lambda: bool(cluster.active("db")), 20_000)
    cluster.partition(tuple({1, 2, 3} - {reached_by}), (4,))
    cluster.switch_on(cluster.machines[4])
    cluster.until(lambda: cluster.active("db") == ["n4"], 20_000)
    assert len(cluster.judge.fencings) == 1
