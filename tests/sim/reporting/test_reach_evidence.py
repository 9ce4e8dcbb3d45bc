"""The status, readiness, placement and drills share one verdict on each virtual IP."""

import pytest

from pcsx.common.history_model import EventTask
from pcsx.daemon.state.ledger import Ledger
from pcsx.shell.procedures import drill
from tests.sim.outages import restart_all
from tests.sim.reachability import GROUP, Network, site

slow = pytest.mark.slow


def problems(cluster: Network) -> list[str]:
    return [problem["kind"] for problem in cluster.reserve()["problems"]]


def visit(typed, cluster: Network, node: str, stay_ms: int = 10_000) -> None:
    """Run the service on *node* for a while, and then at its home again."""
    (home,) = cluster.active("vip")
    for target, duration_ms in ((node, stay_ms), (home, 3000)):
        assert not typed(cluster, 1, f"constraint location site prefers {target} --force").status
        cluster.until(lambda target=target: cluster.active("web") == [target], 20_000)
        cluster.run(duration_ms)
        assert not typed(cluster, 1, f"constraint delete location-site-{target}-INFINITY").status


def with_unrouted_standby(typed, nodes: int = 2) -> tuple[Network, str, str]:
    cluster = site(nodes=nodes)
    (home,) = cluster.active("vip")
    standby = min(cluster.standbys())
    cluster.unrouted = frozenset({standby})
    visit(typed, cluster, standby)
    return cluster, home, standby


@pytest.mark.parametrize("listeners", [Network.listeners, ()], ids=["port", "no port"])
def test_address_is_unverified_until_another_node_has_reached_it(monkeypatch, typed, listeners):
    monkeypatch.setattr(Network, "listeners", listeners)
    monkeypatch.setattr(Network, "unrouted", frozenset({"n1", "n2"}))
    cluster = site()
    assert cluster.ratings() == {"unverified"}

    cluster.run(60_000)
    assert problems(cluster) == ["never-reached"] and cluster.reserve()["state"] == "whole"
    assert typed(cluster, 1, "status --check").out.startswith("WARNING")

    cluster.unrouted = frozenset()
    cluster.run(10_000)
    assert cluster.ratings() == {"checked"} and not problems(cluster)


@pytest.mark.parametrize("ports", ["all", pytest.param("80,443", marks=slow)])
def test_ports_for_clients_only_can_be_declared(monkeypatch, typed, ports):
    monkeypatch.setattr(Network, "unrouted", frozenset({"n1", "n2"}))
    cluster = site()
    assert not typed(cluster, 1, f"resource meta site pcsx-clients-only={ports}").status
    cluster.run(40_000)
    assert cluster.ratings() == {"checked"} and not problems(cluster)


@slow
def test_declared_port_may_close_while_the_others_are_still_watched(typed):
    cluster = site()
    (home,) = cluster.active("vip")
    assert not typed(cluster, 1, "resource meta vip pcsx-clients-only=443").status
    for port, is_critical in ((443, False), (80, True)):
        cluster.blocked = frozenset({(home, port)})
        cluster.run(35_000)
        assert typed(cluster, 1, "status --check").out.startswith("CRITICAL") == is_critical


def test_standby_will_fail_until_the_address_answers_there(typed):
    cluster, _, standby = with_unrouted_standby(typed)
    assert cluster.standbys() == {standby: "will-fail"}
    assert cluster.reserve()["problems"][0]["next"] == "pcsx drill site"

    restart_all(cluster)
    cluster.run(20_000)
    (holder,) = cluster.active("vip")
    assert holder != standby and cluster.standbys() == {standby: "will-fail"}

    ledger = cluster.members()[0].node.member.cluster_state.ledger
    assert Ledger.restored(ledger.snapshot()).reach_records == ledger.reach_records != {}

    cluster.unrouted = frozenset()
    visit(typed, cluster, standby)
    assert cluster.standbys() == {standby: "tested"}


@slow
def test_last_node_takes_over_and_is_cleared_by_the_node_that_returns(typed):
    cluster, home, standby = with_unrouted_standby(typed)
    cluster.unrouted = frozenset()
    cluster.power_off(int(home[1]))
    cluster.until(lambda: cluster.active("web") == [standby], 90_000)
    cluster.run(30_000)
    reach = cluster.facts(int(standby[1]))["reachability"]["vip"]
    assert (reach["state"], reach["failed_on"]) == ("reached", [])


def test_standby_that_will_fail_is_tried_last_but_not_left_out(typed):
    cluster, home, standby = with_unrouted_standby(typed, nodes=3)
    (third,) = {"n1", "n2", "n3"} - {home, standby}
    for leaving, successor in ((home, third), (third, standby)):
        assert not typed(cluster, 1, f"node standby {leaving} --force --wait=30").status
        assert cluster.active("web") == [successor]


@slow
@pytest.mark.parametrize("line", ["resource move site {standby}", "node drain {home}"])
def test_move_retests_a_standby_that_will_fail(typed, line):
    cluster, home, standby = with_unrouted_standby(typed)
    cluster.unrouted = frozenset()
    ran = typed(cluster, 1, line.format(home=home, standby=standby))
    assert ran.status == 0 and cluster.active("web") == [standby], ran.err
    assert cluster.facts(1)["reachability"]["vip"]["failed_on"] == []


@slow
def test_changed_address_starts_without_evidence(typed):
    cluster, home, standby = with_unrouted_standby(typed)
    cluster.unrouted = frozenset({home, standby})
    assert not typed(cluster, 1, "resource update vip ip=192.0.2.10 --force --wait=30").status
    cluster.run(40_000)
    assert cluster.standbys() == {standby: "unverified"}
    assert typed(cluster, 1, "status --check").out.startswith("WARNING")


def test_server_that_has_stopped_listening_is_not_held_against_its_node(typed):
    cluster = site()
    (home,) = cluster.active("vip")
    cluster.run(3000)
    cluster.is_listening = False
    cluster.run(40_000)
    assert typed(cluster, 1, "status --check").out.startswith("CRITICAL")
    assert cluster.facts(1)["reachability"]["vip"]["failed_on"] == []

    cluster.is_listening = True
    cluster.unrouted = frozenset({home})
    cluster.run(30_000)
    assert cluster.facts(1)["reachability"]["vip"]["failed_on"] == [home]


@slow
@pytest.mark.parametrize(("stay_ms", "rating"), [(100_000, "checked"), (130_000, "will-fail")])
def test_routed_address_may_take_two_minutes_to_arrive(typed, stay_ms, rating):
    nic = '<nvpair id="nic" name="nic" value="lo"/></instance_attributes>'
    cluster = site(GROUP.replace("</instance_attributes>", nic))
    (standby,) = cluster.standbys()
    cluster.unrouted = frozenset({standby})
    visit(typed, cluster, standby, stay_ms)
    assert cluster.standbys() == {standby: rating}


def test_node_that_may_not_run_the_service_probes_it_too(typed):
    ban = '<rsc_location id="l" rsc="site" node="n2" score="-INFINITY"/>'
    cluster = site(constraints=ban)
    cluster.run(3000)
    assert cluster.facts(1)["reachability"]["vip"]["state"] == "reached"


def test_node_that_only_votes_may_be_unable_to_connect(monkeypatch, typed):
    monkeypatch.setattr(Network, "locked_out", "n3")
    ban = '<rsc_location id="l" rsc="site" node="n3" score="-INFINITY"/>'
    cluster = site(constraints=ban, nodes=3)
    (home,) = cluster.active("vip")
    (standby,) = cluster.standbys()
    assert not typed(cluster, int(standby[1]), "cluster stop --force").status
    cluster.run(45_000)
    reach = cluster.facts(int(home[1]))["reachability"]["vip"]
    assert (reach["state"], reach["was_reached"], reach["failed_on"]) == ("unprobed", True, [])


def test_drill_refuses_a_service_that_was_never_reached(monkeypatch, typed):
    monkeypatch.setattr(Network, "unrouted", frozenset({"n1", "n2"}))
    cluster = site()
    cluster.run(10_000)
    home = cluster.active("web")
    ran = typed(cluster, 1, "drill --yes")
    assert ran.status == 1 and "would prove nothing" in ran.err and "via=none" in ran.err
    assert cluster.active("web") == home


@slow
def test_drill_disproves_that_a_standby_will_fail(monkeypatch, typed):
    monkeypatch.setattr(drill, "find_downtime_check", lambda *_: None)
    cluster, _, standby = with_unrouted_standby(typed)
    cluster.unrouted = frozenset()
    ran = typed(cluster, 1, "drill site --yes")
    assert ran.status == 0, ran.err
    assert cluster.standbys() == {standby: "tested"}


def fail_over_to_unrouted(typed, unrouted: int) -> tuple[Network, list[str]]:
    """Drain the active node of four, and return the standbys. The first *unrouted* are cut off."""
    cluster = site(nodes=4)
    cluster.run(3000)
    (home,) = cluster.active("vip")
    standbys = sorted(cluster.standbys())
    cluster.unrouted = frozenset(standbys[:unrouted])
    for node, score in zip(standbys, (90, 60, 30), strict=True):
        assert not typed(cluster, 1, f"constraint location site prefers {node}={score}").status

    assert not typed(cluster, 1, f"node standby {home} --force").status
    cluster.until(lambda: cluster.active("web") == standbys[:1], 20_000)
    return cluster, standbys


@pytest.mark.parametrize("unrouted", [1, pytest.param(3, marks=slow)])
def test_service_moves_on_until_it_is_reached_or_no_node_is_left(typed, unrouted):
    cluster, standbys = fail_over_to_unrouted(typed, unrouted)
    last = standbys[min(unrouted, 2)]
    cluster.until(lambda: cluster.active("web") == [last], 18_000 * min(unrouted, 2))

    for _ in range(12):
        cluster.run(5000)
        assert cluster.active("web") == [last]


def test_slow_server_is_not_moved_on(typed):
    cluster, standbys = fail_over_to_unrouted(typed, 0)
    cluster.is_listening = False
    for seconds in range(0, 60, 5):
        cluster.is_listening = seconds > 40
        cluster.run(5000)
        assert cluster.active("web") == standbys[:1]


def test_service_stays_where_it_has_been_reached_before_a_restart(typed):
    cluster = site()
    cluster.run(3000)
    (home,) = cluster.active("vip")
    cluster.unrouted = frozenset({home})
    assert "is unreachable" in typed(cluster, 1, "resource restart site").err
    cluster.run(40_000)
    assert cluster.active("web") == [home]


def test_further_fault_is_recorded_while_readiness_is_lost(typed):
    def count_losses() -> int:
        cluster.run(20_000)
        history = cluster.members()[0].node.member.cluster_state.ledger.event_history
        return sum(event.task == EventTask.READINESS_LOST for event in history.about(""))

    cluster = site(nodes=3)
    (home,) = cluster.active("vip")
    standby, spare = sorted(cluster.standbys())
    assert count_losses() == 0

    assert not typed(cluster, int(spare[1]), "cluster stop --force").status
    assert [count_losses(), count_losses()] == [1, 1]

    cluster.unrouted = frozenset({standby})
    line = f"constraint location site prefers {standby} --force"
    assert not typed(cluster, int(home[1]), line).status
    cluster.run(10_000)
    line = f"constraint delete location-site-{standby}-INFINITY"
    assert not typed(cluster, int(home[1]), line).status
    assert 1 < count_losses() == count_losses()
