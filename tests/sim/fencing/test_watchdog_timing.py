"""When a node is reset by its watchdog, and when the others take over from it."""

import pytest

from pcsx.daemon.controller import fencing_cases
from pcsx.daemon.fencing.watchdog_lease import WatchdogLease
from pcsx.protocol import GetStatus, QuorumUpdate
from tests.sim.cluster import Cluster
from tests.sim.fencing.lease_support import (
    AUTOMATIC,
    await_takeover,
    isolate,
    leader_of,
    place_service,
    powered_off,
    start,
)
from tests.sim.judge import Violation

UNFENCED = (("stonith-enabled", "false"),)
WAIT_MS = 9090
"""From the last contact: 2.5 s of feeding, the timeout of 5 s, 30 % of it, and 1 %."""


def cut_off_with_slowest_reset(cluster: Cluster, id: int) -> None:
    """Cut off *id*, whose service does not stop and whose watchdog fires as late as it may."""
    cluster.delays_ms[id, "db", "stop"] = 19_000
    cluster.watchdogs.devices[id].fires_after = 1.25
    isolate(cluster, id)


def update(cluster: Cluster, **options: str):
    call = cluster.ask(leader_of(cluster), QuorumUpdate(tuple(options.items())))
    cluster.run(2000)
    return call


def announced_timeouts(cluster: Cluster) -> set[tuple[int, bool]]:
    call = cluster.ask(leader_of(cluster), GetStatus())
    cluster.until(lambda: call.ok is not None, 5000)
    return {(node["watchdog_ms"], node["watchdog_bites"]) for node in call.ok["nodes"]}


# --- the wait -------------------------------------------------------------------------------------

LOSSES = pytest.mark.parametrize(
    ("count", "on_leader"),
    [(3, False), (3, True), (2, False), (2, True)],
    ids=["follower", "leader", "follower-with-witness", "leader-with-witness"],
)


@LOSSES
def test_takeover_counts_from_the_power_cut_and_not_from_its_detection(count, on_leader):
    cluster = start(count)
    lost = place_service(cluster, on_leader=on_leader)
    cluster.power_off(lost)
    # The last contact was up to one round before the power cut.
    assert WAIT_MS - 450 <= await_takeover(cluster, lost) <= WAIT_MS + 300


@LOSSES
@pytest.mark.parametrize("timeout", ["3s", "8s", "30s"])
def test_loss_of_one_node_does_not_cost_the_others_their_leases(count, on_leader, timeout):
    cluster = start(count, options=(*AUTOMATIC, ("failure_timeout", timeout)))
    holder = place_service(cluster, on_leader=not on_leader)
    cluster.power_off(leader_of(cluster) if on_leader else min(cluster.machines.keys() - {holder}))

    cluster.run(3000 * int(timeout.removesuffix("s")))

    assert not [line for line in cluster.trace if "lease has ended" in line]


@LOSSES
def test_node_with_the_slowest_reset_is_reset_before_the_takeover(count, on_leader):
    cluster = start(count)
    lost = place_service(cluster, on_leader=on_leader)
    cut_off_with_slowest_reset(cluster, lost)
    await_takeover(cluster, lost)
    assert powered_off(cluster) == [lost]


def test_judge_notices_a_wait_without_the_margin_for_a_late_watchdog(monkeypatch):
    monkeypatch.setattr(
        fencing_cases, "watchdog_deadline_ms", lambda _, contact_ms, **__: contact_ms + 7575
    )
    cluster = start()
    lost = place_service(cluster, on_leader=True)
    cut_off_with_slowest_reset(cluster, lost)

    with pytest.raises(Violation, match=r"^S1 "):
        await_takeover(cluster, lost)


def test_judge_notices_a_node_that_feeds_while_its_service_runs(monkeypatch):
    monkeypatch.setattr(WatchdogLease, "give_up", WatchdogLease.release)
    monkeypatch.setattr(WatchdogLease, "is_lost", False)
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    cut_off_with_slowest_reset(cluster, lost)

    with pytest.raises(Violation, match=r"^S1 "):
        await_takeover(cluster, lost)


def test_new_leader_counts_from_the_last_contact_with_its_predecessor():
    """The new leader has not heard the node for a long time, but the former leader has."""
    cluster = start(5)
    former = leader_of(cluster)
    lost = place_service(cluster, on_leader=False)
    others = tuple(cluster.machines.keys() - {former, lost})

    cluster.delays_ms[lost, "db", "stop"] = 19_000
    cluster.partition((lost,), others)
    cluster.run(2500)
    cluster.partition((former, lost), others)

    assert await_takeover(cluster, lost) >= WAIT_MS - 450
    assert lost in powered_off(cluster)


@pytest.mark.parametrize("on_leader", [False, True])
@pytest.mark.parametrize("is_deaf", [False, True], ids=["mute", "deaf"])
def test_node_behind_a_one_way_link_stops_before_the_takeover(on_leader, is_deaf):
    cluster = start()
    lost = place_service(cluster, on_leader=on_leader)
    for other in cluster.machines.keys() - {lost}:
        cluster.network.deaf.add((other, lost) if is_deaf else (lost, other))

    await_takeover(cluster, lost)

    assert powered_off(cluster) == []


# --- the timeout ----------------------------------------------------------------------------------


def test_existing_cluster_keeps_its_timeout_until_it_chooses_another():
    cluster = start(options=())
    update(cluster, failure_timeout="4s")
    assert announced_timeouts(cluster) == {(10_000, True)}

    update(cluster, watchdog_timeout="auto")
    assert announced_timeouts(cluster) == {(6000, True)}


def test_timeout_that_is_invalid_or_out_of_range_is_refused():
    cluster = start()
    for value in ("soon", "0", "1999ms", "601s", "-5s", "Auto"):
        assert update(cluster, watchdog_timeout=value).ok is None
    assert announced_timeouts(cluster) == {(5000, True)}

    update(cluster, watchdog_timeout="")
    assert announced_timeouts(cluster) == {(10_000, True)}


def test_timeout_and_wait_follow_a_longer_failure_timeout():
    cluster = start()
    assert announced_timeouts(cluster) == {(5000, True)}
    lost = place_service(cluster, on_leader=False)

    update(cluster, failure_timeout="20s")
    assert announced_timeouts(cluster) == {(22_000, True)}

    cluster.power_off(lost)
    assert await_takeover(cluster, lost) >= 40_000 + 0.25 * 22_000


@pytest.mark.parametrize(
    ("options", "limit_ms"), [(AUTOMATIC, 2500), ((*AUTOMATIC, ("failure_timeout", "8s")), 7000)]
)
def test_network_outage_stops_nothing_up_to_the_documented_limit(options, limit_ms: int):
    cluster = start(options=options)

    cluster.partition((1,), (2,), (3,))
    cluster.run(limit_ms)
    cluster.partition()
    cluster.run(10_000)

    assert not [line for line in cluster.trace if "db stop" in line]


# --- without fencing ------------------------------------------------------------------------------


@pytest.mark.parametrize("on_leader", [False, True])
@pytest.mark.parametrize("stop_ms", [2000, 7000])
def test_slow_stop_resets_no_node_if_it_ends_before_the_watchdog_fires(on_leader, stop_ms):
    cluster = start(properties=UNFENCED)
    lost = place_service(cluster, on_leader=on_leader)
    cluster.delays_ms[lost, "db", "stop"] = stop_ms

    isolate(cluster, lost)
    await_takeover(cluster, lost)
    cluster.run(20_000)

    assert powered_off(cluster) == []


@pytest.mark.parametrize("on_leader", [False, True])
def test_stop_that_hangs_resets_its_node_before_the_takeover(on_leader):
    cluster = start(properties=UNFENCED)
    lost = place_service(cluster, on_leader=on_leader)
    cluster.delays_ms[lost, "db", "stop"] = 19_000

    isolate(cluster, lost)
    await_takeover(cluster, lost)

    assert powered_off(cluster) == [lost]


def test_failed_stop_resets_its_node_only_if_it_stays_cut_off():
    cluster = start(properties=UNFENCED)
    lost = place_service(cluster, on_leader=False)
    cluster.scripted_agents.failing.add((lost, "db", "stop"))

    isolate(cluster, lost)
    cluster.run(8000)
    cluster.partition()
    cluster.run(30_000)
    assert powered_off(cluster) == [] and cluster.active("db") == [f"n{lost}"]

    isolate(cluster, lost)
    cluster.run(20_000)
    assert powered_off(cluster) == [lost]


def test_failed_stop_resets_no_node_if_the_others_never_take_over():
    cluster = start(properties=(*UNFENCED, ("unfenced-takeover", "never")))
    lost = place_service(cluster, on_leader=False)
    cluster.scripted_agents.failing.add((lost, "db", "stop"))

    isolate(cluster, lost)
    cluster.run(60_000)

    assert powered_off(cluster) == [] and cluster.active("db") == [f"n{lost}"]
