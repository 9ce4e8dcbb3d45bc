"""Which nodes watchdog fencing relies on, and which it resets."""

from collections.abc import Callable

import pytest

from tests.sim.cluster import Cluster
from tests.sim.fencing.watchdog_support import (
    UNFENCED,
    WATCHDOG_MS,
    cut_off,
    notes_of,
    place_of,
    watchdog_resets,
    watched,
)
lazy from pcsx.agents.types import Exit
lazy from pcsx.daemon import events


def test_cut_off_node_stops_its_services_before_they_start_elsewhere():
    cluster = watched(stonith_watchdog_timeout="-1")
    lost = place_of(cluster, "vip")
    assert notes_of(cluster, lost) == f"{WATCHDOG_MS}:quorum"

    cut_off(cluster, lost)
    cluster.until(lambda: not cluster.active("vip"), 6000, 10)
    cluster.until(lambda: bool(cluster.active("vip")), 6000, 10)

    assert place_of(cluster, "vip") != lost
    assert not watchdog_resets(cluster)
    dc = next(m for m in cluster.members() if m.member.cluster_state.leading)
    (case,) = dc.node.member.ledger.fencings.values()
    assert (case.verdict, case.device) == ("done", "watchdog")


def test_a_node_without_power_counts_as_ended_when_its_watchdog_had_its_time():
    cluster = watched(stonith_watchdog_timeout="20s")
    lost = place_of(cluster, "vip")
    cluster.power_off(lost)
    cluster.run(15_000)
    assert not cluster.active("vip")
    cluster.until(lambda: bool(cluster.active("vip")), 30_000, 10)


def test_a_daemon_that_comes_back_while_cut_off_does_not_keep_the_machine_alive():
    cluster = watched(stonith_watchdog_timeout="-1")
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.run(500)
    cluster.kill(lost)
    cluster.run(500)
    cluster.boot(lost)
    cluster.until(
        lambda: bool(cluster.active("vip")) and place_of(cluster, "vip") != lost, 60_000, 10
    )
    assert len(watchdog_resets(cluster)) == 1


def test_a_daemon_that_comes_back_in_its_cluster_keeps_its_machine():
    cluster = watched(stonith_watchdog_timeout="-1")
    cluster.kill(2)
    cluster.run(500)
    cluster.boot(2)
    cluster.until(cluster.at_rest, 40_000)
    cluster.run(3 * WATCHDOG_MS)
    assert not watchdog_resets(cluster)


@pytest.mark.parametrize(
    ("properties", "message"),
    [({}, f"{WATCHDOG_MS}"), ({"stonith_watchdog_timeout": "4s"}, f"{WATCHDOG_MS}")],
    ids=["not-asked-for", "shorter-than-the-watchdog"],
)
def test_watchdog_that_fencing_does_not_rely_on_resets_no_node_and_frees_nothing(
    properties: dict[str, str], message: str
):
    cluster = watched(**properties)
    lost = place_of(cluster, "vip")
    assert notes_of(cluster, lost) == message
    cut_off(cluster, lost)
    cluster.run(45_000)
    assert not watchdog_resets(cluster)
    assert not [where for where in cluster.active("vip") if where != f"n{lost}"]


def test_a_device_for_watchdogs_says_for_which_nodes_they_count():
    device = (
        '<primitive id="watchdog" class="stonith" type="fence_watchdog"><instance_attributes '
        'id="w-i"><nvpair id="w-l" name="pcmk_host_list" value="n1 n2"/></instance_attributes>'
        "</primitive>"
    )
    cluster = Cluster(
        1,
        3,
        resources=UNFENCED + device,
        watchdog_ms=WATCHDOG_MS,
        properties=(("stonith-watchdog-timeout", "-1"),),
    )
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.run(2000)
    assert [notes_of(cluster, id) for id in (1, 2, 3)] == ["5000:quorum", "5000:quorum", "5000"]
    dc = next(m for m in cluster.members() if m.node.member.cluster_state.in_charge)
    (history,) = [
        node_state.history
        for node_state in dc.node.member.cluster_state.node_table.nodes.values()
        if "watchdog" in node_state.history.active
    ]
    assert not history.has_failed("watchdog")


def test_neither_of_a_pair_ends_itself_with_the_link_between_them():
    cluster = watched(2, stonith_watchdog_timeout="-1")
    assert notes_of(cluster, 1) == f"{WATCHDOG_MS}"
    cut_off(cluster, 1)
    cluster.run(60_000)
    assert not watchdog_resets(cluster)


def test_an_orderly_leave_disarms_the_watchdog():
    cluster = watched(stonith_watchdog_timeout="-1")
    leaver = cluster.machines[3]
    cluster._step_node(leaver, events.Terminate())
    cluster.until(lambda: not leaver.is_up, 30_000)
    assert leaver.watchdog_fires_ms is None
    cluster.run(3 * WATCHDOG_MS)
    assert not watchdog_resets(cluster)


def _fails_to_stop(cluster: Cluster, id: int) -> None:
    machine = cluster.machines[id]
    does: Callable[..., object] = machine.run_agent

    def run_agent(invocation):
        if invocation.argv[-1] == "stop":
            return Exit(code=1, took_ms=5)
        return does(invocation)

    machine.run_agent = run_agent


def test_without_fencing_a_stop_that_fails_is_ended_by_the_watchdog():
    cluster = watched(stonith_enabled="false")
    lost = place_of(cluster, "vip")
    _fails_to_stop(cluster, lost)
    cut_off(cluster, lost)
    cluster.until(lambda: bool(watchdog_resets(cluster)), 40_000, 10)
    cluster.until(lambda: bool(cluster.active("vip")), 60_000, 10)
    assert place_of(cluster, "vip") != lost


def test_one_that_leaves_and_cannot_stop_says_no_farewell():
    cluster = watched(3, stonith_watchdog_timeout="-1")
    lost = place_of(cluster, "vip")
    _fails_to_stop(cluster, lost)
    cut_off(cluster, lost)
    cluster.run(200)
    cluster._step_node(cluster.machines[lost], events.Terminate())
    cluster.until(lambda: bool(watchdog_resets(cluster)), 40_000, 200)
    cluster.until(lambda: bool(cluster.active("vip")), 40_000, 200)
    assert place_of(cluster, "vip") != lost
    dc = next(m for m in cluster.members() if m.node.member.cluster_state.in_charge)
    assert [case.device for case in dc.node.member.ledger.fencings.values()] == ["watchdog"]
