"""When a node is reset by its watchdog, and when the others take over from it."""

from __future__ import annotations

import pytest

from pcsx.daemon.controller import fencing_cases
from pcsx.protocol import GetStatus, QuorumUpdate
from tests.sim.cluster import Cluster
from tests.sim.judge import Violation

SERVICE = '<primitive id="db" class="ocf" provider="pcsx" type="dummy"/>'
FENCED = (("stonith-watchdog-timeout", "-1"),)
UNFENCED = (("stonith-enabled", "false"),)
AUTOMATIC = (("watchdog_timeout", "auto"),)
WAIT_MS = 16_160
"""From the last contact: 6 s of quorum, twice the timeout of 5 s, and 1 %."""


def start(count: int = 3, *, properties=FENCED, options=AUTOMATIC, seed: int = 1) -> Cluster:
    """Return an idle cluster that runs `db`. Its nodes' own watchdog timeout is 10 s."""
    cluster = Cluster(
        seed, count, resources=SERVICE, properties=properties, options=options, watchdog_ms=10_000
    )
    cluster.judge.exclusive = {"db"}

    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    if count == 2:
        cluster.add_witness()
    cluster.run(2000)
    return cluster


def leader_of(cluster: Cluster) -> int:
    return cluster.members()[0].member.cluster_state.leader


def place_service(cluster: Cluster, *, on_leader: bool) -> int:
    """Move `db` to the leader or to a follower, and return that node."""
    leader = leader_of(cluster)
    id = leader if on_leader else max(cluster.machines.keys() - {leader})

    def prefer(tree) -> None:
        constraints = tree.find("configuration/constraints")
        attributes = {"id": "home", "rsc": "db", "node": f"n{id}", "score": "1000"}
        constraints.append(constraints.makeelement("rsc_location", attributes))

    cluster.commit(leader, prefer)
    cluster.run(2000)
    assert cluster.active("db") == [f"n{id}"]
    return id


def isolate(cluster: Cluster, id: int) -> None:
    cluster.partition((id,), tuple(cluster.machines.keys() - {id}))
    if cluster.witness is not None:
        cluster.witness.cut_off.add(id)


def await_takeover(cluster: Cluster, id: int) -> int:
    """Return how long it takes until `db` runs on another node than *id*."""
    return cluster.until(lambda: bool({*cluster.active("db")} - {f"n{id}"}), 120_000, 20)


def hang_brain_just_before_quorum_ends(cluster: Cluster, id: int) -> None:
    """Have *id* feed its watchdog for as long as possible after a partition.

    A heart that does not notice the partition leaves the view intact, so that quorum lasts for all
    of *keep*. A brain that hangs then is given another half of the timeout.
    """
    machine = cluster.machines[id]
    machine.heart.ring.detector.score = 7
    isolate(cluster, id)

    quorum_end_ms = machine.member.ring.confirmed_until_ms
    cluster.run(quorum_end_ms - machine.clock.now(cluster.now_ms).ms - 50)
    assert machine.member.cluster_state.quorum.quorate
    machine.hung_ms["node"] = cluster.now_ms + 600_000


def update(cluster: Cluster, **options: str):
    call = cluster.ask(leader_of(cluster), QuorumUpdate(tuple(options.items())))
    cluster.run(2000)
    return call


def announced_timeouts(cluster: Cluster) -> set[tuple[int, bool]]:
    call = cluster.ask(leader_of(cluster), GetStatus())
    cluster.until(lambda: call.ok is not None, 5000)
    return {(node["watchdog_ms"], node["watchdog_bites"]) for node in call.ok["nodes"]}


def powered_off(cluster: Cluster) -> list[int]:
    return [id for id, machine in cluster.machines.items() if not machine.powered]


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


def test_node_that_feeds_for_as_long_as_possible_is_reset_before_the_takeover():
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    hang_brain_just_before_quorum_ends(cluster, lost)
    await_takeover(cluster, lost)
    assert powered_off(cluster) == [lost]


@pytest.mark.parametrize("mistake", ["no-quorum-time", "no-factor-of-two"])
def test_judge_notices_a_wait_that_is_too_short(monkeypatch, mistake: str):
    wait_ms = {"no-quorum-time": 10_100, "no-factor-of-two": 11_110}[mistake]
    monkeypatch.setattr(
        fencing_cases, "watchdog_deadline_ms", lambda _, contact_ms, **__: contact_ms + wait_ms
    )
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    hang_brain_just_before_quorum_ends(cluster, lost)

    with pytest.raises(Violation, match=r"^S1 "):
        await_takeover(cluster, lost)


def test_new_leader_counts_from_the_last_contact_with_its_predecessor():
    """The new leader has not heard the node for a long time, but the former leader has."""
    cluster = start(5)
    former = leader_of(cluster)
    lost = place_service(cluster, on_leader=False)
    others = tuple(cluster.machines.keys() - {former, lost})

    cluster.partition((lost,), others)
    cluster.run(2500)
    cluster.partition((former, lost), others)

    assert await_takeover(cluster, lost) >= WAIT_MS - 450
    assert lost in powered_off(cluster)


@pytest.mark.parametrize("on_leader", [False, True])
@pytest.mark.parametrize("is_deaf", [False, True], ids=["mute", "deaf"])
def test_node_behind_a_one_way_link_is_reset_before_the_takeover(on_leader, is_deaf):
    cluster = start()
    lost = place_service(cluster, on_leader=on_leader)
    for other in cluster.machines.keys() - {lost}:
        cluster.network.deaf.add((other, lost) if is_deaf else (lost, other))

    await_takeover(cluster, lost)

    assert powered_off(cluster) == [lost]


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

    isolate(cluster, lost)
    assert await_takeover(cluster, lost) >= 40_000 + 2 * 22_000
    assert powered_off(cluster) == [lost]


@pytest.mark.parametrize(
    ("options", "limit_ms"),
    [
        (AUTOMATIC, 6000),
        ((("watchdog_timeout", "15s"),), 16_000),
        ((*AUTOMATIC, ("failure_timeout", "8s")), 16_000),
    ],
)
def test_network_outage_resets_nodes_only_beyond_the_documented_limit(options, limit_ms: int):
    cluster = start(options=options)
    for outage_ms, reset_nodes in ((limit_ms, []), (limit_ms + 2500, [1, 2, 3])):
        cluster.partition((1,), (2,), (3,))
        cluster.run(outage_ms)
        cluster.partition()
        cluster.run(10_000)
        assert powered_off(cluster) == reset_nodes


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
