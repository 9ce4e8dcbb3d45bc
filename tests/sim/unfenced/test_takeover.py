"""Laws of clusters without fencing: the losing side stops in time, and the other waits for it."""

from __future__ import annotations

import pytest
from lxml import etree

from pcsx.agents.types import Invocation
from pcsx.cib.nodes.members import members_of
from pcsx.daemon.state.messages import Orders
from pcsx.protocol import NodeRename
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.machine import Machine
from tests.sim.trouble import set_standby


def unfenced(count: int = 3, *, seed: int = 1, **properties: str) -> Cluster:
    words = {"stonith-enabled": "false"}
    words |= {name.replace("_", "-"): value for name, value in properties.items()}
    made = Cluster(seed, count, resources=RESOURCES, properties=tuple(words.items()))
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 40_000)
    return made


def place_of(made: Cluster, resource: str) -> int:
    (where,) = made.active(resource)
    return int(where[1:])


def cut_off(made: Cluster, *ids: int) -> None:
    made.partition(ids, tuple(id for id in made.machines if id not in ids))


def shown_by(made: Cluster, id: int) -> str:
    return next(line for line in made.story if f"n{id} is considered down" in line)


def test_a_cut_off_node_stops_all_before_anything_starts_elsewhere():
    made = unfenced()
    lost = place_of(made, "vip")
    cut_off(made, lost)
    made.until(lambda: not made.machines[lost].services, 12_000, 10)
    stopped_ms = made.now_ms
    made.until(lambda: bool(made.active("vip")), 30_000, 10)
    assert made.now_ms > stopped_ms and place_of(made, "vip") != lost
    assert (
        "unfenced-takeover=likely; basis: three times the longest observed stop durations; "
        "the node has no watchdog"
    ) in shown_by(made, lost)


def test_a_cut_off_daemon_that_restarts_stops_what_its_crash_left_running():
    made = unfenced()
    lost = place_of(made, "vip")
    cut_off(made, lost)
    made.kill(lost)
    made.run(500)
    made.boot(lost)
    assert "vip" in made.machines[lost].services
    made.until(lambda: not made.machines[lost].services, 4000, 10)
    made.until(lambda: bool(made.active("vip")), 30_000, 10)
    made.partition()
    made.until(made.at_rest, 40_000)


def test_a_daemon_that_restarts_among_the_others_stops_nothing():
    made = unfenced()
    for lost in sorted(made.machines):
        before = set(made.machines[lost].services)
        made.kill(lost)
        made.run(500)
        made.boot(lost)
        made.until(made.at_rest, 40_000)
        assert before <= set(made.machines[lost].services)
    assert not any("quorum was not reached" in line for line in map(str, made.story))


def test_the_wait_is_as_long_as_slow_stops_make_it():
    quick = unfenced()
    slow = unfenced()
    for made in (quick, slow):
        made.faults = Faults(agent_ms=(3000, 3000)) if made is slow else Faults()
        made.run(1)
    waits = []
    for made in (quick, slow):
        lost = place_of(made, "vip")
        for machine in made.members():
            machine.node.member.takeover.record_stop("web", 9000 if made is slow else 10)
        cut_off(made, lost)
        made.until(lambda made=made: bool(made.active("web")) is False, 20_000, 10)
        made.until(lambda made=made: bool(made.active("web")), 90_000, 50)
        waits.append(made.now_ms)
    assert waits[1] > waits[0] + 20_000


def test_proven_waits_for_the_longest_chain_of_timeouts():
    made = unfenced(unfenced_takeover="proven")
    lost = place_of(made, "vip")
    cut_off(made, lost)
    made.run(40_000)
    assert not made.active("vip"), "two stops of 20 s, one after the other, may still go on"
    made.until(lambda: bool(made.active("vip")), 40_000)
    assert "the longest chain of stop timeouts" in shown_by(made, lost)


def test_a_lost_node_that_gets_another_name_is_still_waited_for():
    made = unfenced(unfenced_takeover="never")
    lost = place_of(made, "vip")
    made.power_off(lost)
    made.run(3500)
    other = next(machine for machine in made.members() if machine.id != lost)
    made.ask(other.id, NodeRename(f"n{lost}", "new"))
    cluster_state = other.node.member.cluster_state
    made.until(lambda: cluster_state.config.named("new") is not None, 5000, 1)
    assert (str(lost), "new") in members_of(cluster_state.situation().configuration)
    made.run(5000)
    assert not made.active("vip")


def test_never_waits_for_a_person():
    made = unfenced(unfenced_takeover="never")
    lost = place_of(made, "vip")
    cut_off(made, lost)
    made.run(200_000)
    assert not made.active("vip")
    assert len(made.active("sentry")) == 2, "what does not run there goes on"


def test_one_that_flaps_is_waited_for_no_longer_than_five_seconds_more_each_time():
    made = unfenced(unfenced_takeover="never")
    lost = next(id for id in (3, 2) if f"n{id}" not in made.active("vip"))
    for number in range(7):
        cut_off(made, lost)
        made.run(5000)
        made.partition()
        took_ms = made.until(made.at_rest, 20_000)
        assert number < 3 or took_ms > 4000
    assert any(
        f"n{lost} is temporarily excluded after being lost 7 times" in line for line in made.story
    )


@pytest.mark.parametrize("policy", ["freeze", "ignore", "demote"])
def test_nothing_is_taken_over_from_one_that_may_go_on_without_quorum(policy: str):
    made = unfenced(no_quorum_policy=policy)
    lost = place_of(made, "vip")
    made.judge.exclusive = set()
    cut_off(made, lost)
    made.run(60_000)
    if policy != "demote":  # which stops what cannot be demoted
        assert f"n{lost}" in made.active("vip")
    assert not any("is considered down" in line for line in made.story)


def test_one_whose_wait_is_over_comes_back_in_a_new_life():
    made = unfenced()
    lost = place_of(made, "vip")
    cut_off(made, lost)
    made.until(lambda: bool(made.active("vip")) and place_of(made, "vip") != lost, 30_000)
    made.partition()
    made.until(lambda: len(made.members()) == 3 and made.at_rest(), 40_000)
    assert made.machines[lost].disk.hard.boot_counter == 2
    assert len(made.active("sentry")) == 3


@pytest.mark.parametrize("reaction", ["stop", "panic"])
def test_who_learns_that_its_life_is_over_stops_or_resets_its_machine(reaction: str):
    made = unfenced(fence_reaction=reaction)
    lost = place_of(made, "vip")
    cut_off(made, lost)
    made.until(lambda: bool(made.active("vip")) and place_of(made, "vip") != lost, 40_000)
    made.partition()
    made.run(5000)
    assert any(
        "reset: this node was fenced but is still running" in line for line in made.story
    ) is (reaction == "panic")
    if reaction == "stop":
        made.until(made.at_rest, 60_000)
    assert made.machines[lost].powered is (reaction == "stop")


def lose_at(made: Cluster, moment: str) -> None:
    """Let the node that is told to start `db` be heard no more from *moment* on."""
    honest = made.judge.spawned

    def mute(id: int) -> None:
        made.network.deaf = made.network.deaf or {
            (id, other) for other in made.machines if other != id
        }

    def spawned(machine: Machine, invocation: Invocation) -> None:
        honest(machine, invocation)
        what = (invocation.argv[-1], dict(invocation.env).get("OCF_RESOURCE_INSTANCE"))
        if moment == "start" and what == ("start", "db"):
            mute(machine.id)

    made.judge.spawned = spawned  # type: ignore[method-assign]
    if moment != "order":
        return

    for machine in made.machines.values():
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
    made = unfenced(seed=seed)
    where = place_of(made, "db")
    lose_at(made, moment)
    made.commit(where, lambda tree: set_standby(tree, f"n{where}", "on"))
    made.until(lambda: bool(made.network.deaf), 10_000, 1)
    made.until(lambda: len(made.active("db")) == 1 and made.now_ms > 40_000, 60_000)


def lose_before_its_probes(made: Cluster, lost: int) -> None:
    """Restart all daemons, so that none remembers what *lost* runs, and cut it off as it joins."""
    others = [id for id in made.machines if id != lost]
    for id in made.machines:
        made.kill(id)
    made.boot(*others)
    made.run(2000)
    made.boot(lost)

    def is_known() -> bool:
        members = [made.machines[id].node.member for id in others]
        return any(lost in member.cluster_state.node_table.nodes for member in members)

    made.until(is_known, 10_000, 1)
    cut_off(made, lost)


def test_node_that_is_lost_before_its_probes_is_waited_for():
    made = unfenced()
    lost = place_of(made, "vip")
    lose_before_its_probes(made, lost)
    made.until(lambda: made.active("vip") not in ([], [f"n{lost}"]), 15_000, 10)
    assert shown_by(made, lost) and not made.machines[lost].services


def test_unprobed_node_that_keeps_its_services_is_waited_for_until_it_returns():
    made = unfenced(no_quorum_policy="freeze")
    lost = place_of(made, "vip")
    lose_before_its_probes(made, lost)
    made.run(200_000)
    made.partition()
    made.until(made.at_rest, 60_000)
    assert made.active("vip") == [f"n{lost}"]


@pytest.mark.parametrize("takeover", ["proven", "never"])
def test_unprobed_resource_waits_for_a_probed_node_unless_that_is_forever(takeover: str):
    made = unfenced(unfenced_takeover=takeover)
    cut_off(made, 3)
    made.run(10_000)
    new = etree.fromstring('<primitive id="new" class="ocf" provider="pcsx" type="dummy"/>')
    made.commit(1, lambda tree: tree.find("configuration/resources").append(new))
    made.until(lambda: bool(made.active("new")), 120_000)
    assert any("n3 is considered down" in line for line in made.story) == (takeover == "proven")
