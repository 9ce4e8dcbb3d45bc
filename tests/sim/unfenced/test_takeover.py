"""Without fencing, the side that loses quorum stops in time, and the other side waits for that."""

import pytest
from lxml import etree

from pcsx.agents.types import Invocation
from pcsx.cib.nodes.members import members_of
from pcsx.daemon.state.messages import Orders
from pcsx.protocol import NodeRename
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import set_standby
from tests.sim.faults import Faults
from tests.sim.machine import Machine


def unfenced(count: int = 3, *, seed: int = 1, **properties: str) -> Cluster:
    words = {"stonith-enabled": "false"}
    words |= {name.replace("_", "-"): value for name, value in properties.items()}
    cluster = Cluster(seed, count, resources=RESOURCES, properties=tuple(words.items()))
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def place_of(cluster: Cluster, resource: str) -> int:
    (where,) = cluster.active(resource)
    return int(where[1:])


def cut_off(cluster: Cluster, *ids: int) -> None:
    cluster.partition(ids, tuple(id for id in cluster.machines if id not in ids))


def shown_by(cluster: Cluster, id: int) -> str:
    return next(line for line in cluster.trace if f"n{id} is considered down" in line)


def test_a_cut_off_node_stops_all_before_anything_starts_elsewhere():
    cluster = unfenced()
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.until(lambda: not cluster.machines[lost].services, 12_000, 10)
    stopped_ms = cluster.now_ms
    cluster.until(lambda: bool(cluster.active("vip")), 30_000, 10)
    assert cluster.now_ms > stopped_ms and place_of(cluster, "vip") != lost
    assert (
        "unfenced-takeover=likely; basis: three times the longest observed stop durations; "
        "the node has no watchdog"
    ) in shown_by(cluster, lost)


def test_a_cut_off_daemon_that_restarts_stops_what_its_crash_left_running():
    cluster = unfenced()
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.kill(lost)
    cluster.run(500)
    cluster.boot(lost)
    assert "vip" in cluster.machines[lost].services
    cluster.until(lambda: not cluster.machines[lost].services, 4000, 10)
    cluster.until(lambda: bool(cluster.active("vip")), 30_000, 10)
    cluster.partition()
    cluster.until(cluster.at_rest, 40_000)


def test_a_daemon_that_restarts_among_the_others_stops_nothing():
    cluster = unfenced()
    for lost in sorted(cluster.machines):
        before = set(cluster.machines[lost].services)
        cluster.kill(lost)
        cluster.run(500)
        cluster.boot(lost)
        cluster.until(cluster.at_rest, 40_000)
        assert before <= set(cluster.machines[lost].services)
    assert not any("quorum was not reached" in line for line in map(str, cluster.trace))


def test_the_wait_is_as_long_as_slow_stops_make_it():
    quick = unfenced()
    slow = unfenced()
    for cluster in (quick, slow):
        cluster.faults = Faults(agent_ms=(3000, 3000)) if cluster is slow else Faults()
        cluster.run(1)
    waits = []
    for cluster in (quick, slow):
        lost = place_of(cluster, "vip")
        for machine in cluster.members():
            machine.node.member.takeover.record_stop("web", 9000 if cluster is slow else 10)
        cut_off(cluster, lost)
        cluster.until(lambda cluster=cluster: bool(cluster.active("web")) is False, 20_000, 10)
        cluster.until(lambda cluster=cluster: bool(cluster.active("web")), 90_000, 50)
        waits.append(cluster.now_ms)
    assert waits[1] > waits[0] + 20_000


def test_proven_waits_for_the_longest_chain_of_timeouts():
    cluster = unfenced(unfenced_takeover="proven")
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.run(40_000)
    assert not cluster.active("vip"), "two stops of 20 s, one after the other, may still go on"
    cluster.until(lambda: bool(cluster.active("vip")), 40_000)
    assert "the longest chain of stop timeouts" in shown_by(cluster, lost)


def test_a_lost_node_that_gets_another_name_is_still_waited_for():
    cluster = unfenced(unfenced_takeover="never")
    lost = place_of(cluster, "vip")
    cluster.power_off(lost)
    cluster.run(3500)
    other = next(machine for machine in cluster.members() if machine.id != lost)
    cluster.ask(other.id, NodeRename(f"n{lost}", "new"))
    cluster_state = other.node.member.cluster_state
    cluster.until(lambda: cluster_state.config.named("new") is not None, 5000, 1)
    assert (str(lost), "new") in members_of(cluster_state.situation().configuration)
    cluster.run(5000)
    assert not cluster.active("vip")


def test_never_waits_for_a_person():
    cluster = unfenced(unfenced_takeover="never")
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.run(200_000)
    assert not cluster.active("vip")
    assert len(cluster.active("sentry")) == 2, "what does not run there goes on"


def test_one_that_flaps_is_waited_for_no_longer_than_five_seconds_more_each_time():
    cluster = unfenced(unfenced_takeover="never")
    lost = next(id for id in (3, 2) if f"n{id}" not in cluster.active("vip"))
    for number in range(7):
        cut_off(cluster, lost)
        cluster.run(5000)
        cluster.partition()
        took_ms = cluster.until(cluster.at_rest, 20_000)
        assert number < 3 or took_ms > 4000
    assert any(
        f"n{lost} is temporarily excluded after being lost 7 times" in line
        for line in cluster.trace
    )


@pytest.mark.parametrize("policy", ["freeze", "ignore", "demote"])
def test_nothing_is_taken_over_from_one_that_may_go_on_without_quorum(policy: str):
    cluster = unfenced(no_quorum_policy=policy)
    lost = place_of(cluster, "vip")
    cluster.judge.exclusive = set()
    cut_off(cluster, lost)
    cluster.run(60_000)
    if policy != "demote":  # which stops what cannot be demoted
        assert f"n{lost}" in cluster.active("vip")
    assert not any("is considered down" in line for line in cluster.trace)


def test_one_whose_wait_is_over_comes_back_in_a_new_life():
    cluster = unfenced()
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.until(lambda: bool(cluster.active("vip")) and place_of(cluster, "vip") != lost, 30_000)
    cluster.partition()
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 40_000)
    assert cluster.machines[lost].disk.hard.boot_counter == 2
    assert len(cluster.active("sentry")) == 3


@pytest.mark.parametrize("reaction", ["stop", "panic"])
def test_who_learns_that_its_life_is_over_stops_or_resets_its_machine(reaction: str):
    cluster = unfenced(fence_reaction=reaction)
    lost = place_of(cluster, "vip")
    cut_off(cluster, lost)
    cluster.until(lambda: bool(cluster.active("vip")) and place_of(cluster, "vip") != lost, 40_000)
    cluster.partition()
    cluster.run(5000)
    assert any(
        "reset: this node was fenced but is still running" in line for line in cluster.trace
    ) is (reaction == "panic")
    if reaction == "stop":
        cluster.until(cluster.at_rest, 60_000)
    assert cluster.machines[lost].powered is (reaction == "stop")


def lose_at(cluster: Cluster, moment: str) -> None:
    """Let the node that is told to start `db` be heard no more from *moment* on."""
    honest = cluster.judge.spawned

    def mute(id: int) -> None:
        cluster.network.deaf = cluster.network.deaf or {
            (id, other) for other in cluster.machines if other != id
        }

    def spawned(machine: Machine, invocation: Invocation) -> None:
        honest(machine, invocation)
        what = (invocation.argv[-1], dict(invocation.env).get("OCF_RESOURCE_INSTANCE"))
        if moment == "start" and what == ("start", "db"):
            mute(machine.id)

    cluster.judge.spawned = spawned  # type: ignore[method-assign]
    if moment != "order":
        return

    for machine in cluster.machines.values():
        member = machine.node.member
        multicast = member.multicast

        def tell(message, now, *, multicast=multicast, id=machine.id, **how):
            if isinstance(message, Orders) and any(
                (each.resource, each.task) == ("db", "start") for each in message.orders
            ):
                mute(id)
            return multicast(message, now, **how)

        member.multicast = tell


@pytest.mark.parametrize("moment", ["order", "start"])
@pytest.mark.parametrize("seed", [1, 2])
def test_a_start_of_which_nothing_was_heard_is_waited_for_too(moment: str, seed: int):
    cluster = unfenced(seed=seed)
    where = place_of(cluster, "db")
    lose_at(cluster, moment)
    cluster.commit(where, lambda tree: set_standby(tree, f"n{where}", "on"))
    cluster.until(lambda: bool(cluster.network.deaf), 10_000, 1)
    cluster.until(lambda: len(cluster.active("db")) == 1 and cluster.now_ms > 40_000, 60_000)


def lose_before_its_probes(cluster: Cluster, lost: int) -> None:
    """Restart all daemons, so that none remembers what *lost* runs, and cut it off as it joins."""
    others = [id for id in cluster.machines if id != lost]
    for id in cluster.machines:
        cluster.kill(id)
    cluster.boot(*others)
    cluster.run(2000)
    cluster.boot(lost)

    def is_known() -> bool:
        members = [cluster.machines[id].node.member for id in others]
        return any(lost in member.cluster_state.node_table.nodes for member in members)

    cluster.until(is_known, 10_000, 1)
    cut_off(cluster, lost)


def test_node_that_is_lost_before_its_probes_is_waited_for():
    cluster = unfenced()
    lost = place_of(cluster, "vip")
    lose_before_its_probes(cluster, lost)
    cluster.until(lambda: cluster.active("vip") not in ([], [f"n{lost}"]), 15_000, 10)
    assert shown_by(cluster, lost) and not cluster.machines[lost].services


def test_unprobed_node_that_keeps_its_services_is_waited_for_until_it_returns():
    cluster = unfenced(no_quorum_policy="freeze")
    lost = place_of(cluster, "vip")
    lose_before_its_probes(cluster, lost)
    cluster.run(200_000)
    cluster.partition()
    cluster.until(cluster.at_rest, 60_000)
    assert cluster.active("vip") == [f"n{lost}"]


@pytest.mark.parametrize("takeover", ["proven", "never"])
def test_unprobed_resource_waits_for_a_probed_node_unless_that_is_forever(takeover: str):
    cluster = unfenced(unfenced_takeover=takeover)
    cut_off(cluster, 3)
    cluster.run(10_000)
    new = etree.fromstring('<primitive id="new" class="ocf" provider="pcsx" type="dummy"/>')
    cluster.commit(1, lambda tree: tree.find("configuration/resources").append(new))
    cluster.until(lambda: bool(cluster.active("new")), 120_000)
    assert any("n3 is considered down" in line for line in cluster.trace) == (takeover == "proven")
