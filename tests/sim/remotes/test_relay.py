"""M6: a remote node that answers any member is not fenced, and a broken stream loses nothing."""

from __future__ import annotations

import pytest

from pcsx.daemon.remote.cluster_side import relay
from pcsx.protocol import Tool
from tests.sim.faults import Faults
from tests.sim.remotes.remotes_support import UNFENCED, calls_of, served
from tests.sim.remotes.world import RemoteCluster


def cut_from_host(made: RemoteCluster, name: str = "n4") -> int:
    host = made.host_of(name).id
    made.partition((host,), (int(name[1:]),))
    return host


def ways(made: RemoteCluster) -> list[str]:
    return [line.partition(" is reachable ")[2] for line in made.story if " is reachable " in line]


@pytest.mark.parametrize("properties", [(), UNFENCED])
@pytest.mark.parametrize("profile", ["fast", "standard"])
def test_one_cut_path_touches_no_service_and_is_used_again_once_mended(properties, profile):
    made = served(properties=properties, profile=profile)
    since = len(made.story)
    cut_from_host(made)
    made.run(25_000)
    assert made.online("n4") and ways(made)[-1].startswith("through n")
    made.partition()
    made.run(15_000)
    assert ways(made)[-1] == "directly again"
    assert calls_of(made, "n4", since) == [] and not made.judge.fencings
    for machine in made.members():
        relays = machine.node.member.remotes.relays
        assert not relays._own_streams and not relays._served_streams


def test_orders_and_attributes_that_were_sent_on_the_cut_path_are_not_lost(monkeypatch):
    monkeypatch.setattr(relay, "PIECE", 100)
    made = served()
    host = cut_from_host(made)
    made.ask(host, Tool("crm_attribute", ("-N", "n4", "-n", "site", "-v", "e", "-l", "reboot"), ()))
    made.prefer("vip", "n4", "1000")
    made.until(lambda: made.active("web") == ["n4"] and made.at_rest(), 8000)
    assert made.machines[4].node.local.attributes["site"] == "e"
    # The DC is at rest with the last result, which is then still on its way to the others.
    made.run(5 * made.faults.delay_ms[1])
    made.remote_judge.at_rest()


@pytest.mark.parametrize("agent_ms", [1000, 8000])
def test_an_operation_that_runs_while_the_path_is_cut_is_done_once(agent_ms: int):
    made = served()
    made.faults = Faults(agent_ms=(agent_ms, agent_ms))
    since = len(made.story)
    made.prefer("db", "n1", "1000")
    made.until(lambda: bool(made.machines[4].children), 2000, 5)
    made.faults = Faults()
    cut_from_host(made)
    made.until(lambda: made.active("db") == ["n1"], 9000)
    assert len([text for text in calls_of(made, "n4", since) if "db stop" in text]) == 1


def test_another_member_relays_when_the_relay_is_lost():
    made = served()
    cut_from_host(made)
    made.run(8000)
    lost = ways(made)[-1].removeprefix("through ")
    since = len(made.story)
    made.switch_off(made.machines[int(lost[1:])])
    made.run(20_000)
    assert made.online("n4") and {name for _, name, _ in made.judge.fencings} == {lost}
    assert not [text for text in calls_of(made, "n4", since) if text.startswith("db ")]


@pytest.mark.parametrize("reached_by", [1, 2, 3])
def test_a_lost_remote_node_comes_back_through_any_member(reached_by: int):
    made = served()
    made.switch_off(made.machines[4])
    made.until(lambda: bool(made.active("db")), 20_000)
    made.partition(tuple({1, 2, 3} - {reached_by}), (4,))
    made.switch_on(made.machines[4])
    made.until(lambda: made.active("db") == ["n4"], 20_000)
    assert len(made.judge.fencings) == 1
