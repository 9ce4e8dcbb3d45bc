"""One node of two survives a broken link, however slowly the fence devices cut the power."""

import pytest

from pcsx.protocol import Fence
from tests.sim.chaos import EXCLUSIVE, RESOURCES, Chaos
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.fence_races import with_foreign_agent
from tests.sim.swarm.generator import draw

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
HOSTS = "n1 n2"


def two_nodes(cut_ms: int = 10_000, **params: str) -> Cluster:
    """Return two nodes at rest, led by n1."""
    pairs = "".join(f'<nvpair id="p-{k}" name="{k}" value="{v}"/>' for k, v in params.items())
    device = f'{POWER[:-2]}><instance_attributes id="p">{pairs}</instance_attributes></primitive>'
    device = with_foreign_agent(device)
    faults = Faults(fence_late_ms=(cut_ms, cut_ms))
    cluster = Cluster(1, 2, faults=faults, resources=RESOURCES.replace(POWER, device))
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.judge.one_survives = True
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    assert leader_of(cluster) == 1
    return cluster


def leader_of(cluster: Cluster) -> int:
    return cluster.members()[0].node.member.cluster_state.leader


def victims(cluster: Cluster) -> list[str]:
    return [name for _, name, action in cluster.judge.fencings if action != "on"]


def runs_all(cluster: Cluster, node: str) -> bool:
    return all(cluster.active(resource) == [node] for resource in EXCLUSIVE)


def race(cluster: Cluster, survivor: str) -> None:
    """Cut the link until *survivor* runs all services, and until a late order would have acted."""
    before = len(victims(cluster))
    cluster.partition((1,), (2,))
    cluster.until(lambda: victims(cluster)[before:] and runs_all(cluster, survivor), 70_000)
    cluster.run((cluster.faults.fence_late_ms or cluster.faults.fence_unverified_ms)[1])
    assert victims(cluster)[before:] == ["n2" if survivor == "n1" else "n1"]


@pytest.mark.parametrize("returns_early", [False, True])
def test_leader_survives_with_a_device_that_needs_ten_seconds(returns_early: bool):
    cluster = two_nodes()
    if returns_early:
        cluster.faults = Faults(fence_unverified_ms=(10_000, 10_000))
    race(cluster, "n1")
    assert cluster.machines[2].powered


@pytest.mark.sample(4)
@pytest.mark.parametrize(
    ("params", "survivor"),
    [
        ({"pcmk_delay_base": "n1:0s;n2:2s"}, "n2"),
        ({"pcmk_delay_base": "8s"}, "n1"),
        ({"pcmk_delay_max": "30s"}, "n1"),
        ({"pcmk_reboot_timeout": "40s"}, "n1"),
    ],
)
def test_device_parameters_leave_one_survivor(params: dict[str, str], survivor: str):
    race(two_nodes(**params), survivor)


@pytest.mark.slow
def test_wait_grows_once_the_device_has_needed_longer():
    cluster = two_nodes(25_000)
    cluster.ask(1, Fence("n2", "reboot", 120_000))
    cluster.until(lambda: victims(cluster) == ["n2"], 30_000)
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 30_000)
    race(cluster, f"n{leader_of(cluster)}")


def test_partner_without_power_ends_the_wait_in_a_cluster_that_just_started():
    cluster = two_nodes(100, pcmk_delay_base="20s")
    cluster.power_off(1)
    cluster.until(lambda: runs_all(cluster, "n2"), 5000)


def test_partner_that_loses_power_during_the_wait_ends_it():
    cluster = two_nodes(100)
    cluster.pause(1, 60_000)
    cluster.run(6000)
    assert not victims(cluster)
    cluster.power_off(1)
    cluster.until(lambda: runs_all(cluster, "n2"), 3000)


@pytest.mark.sample(4)
@pytest.mark.parametrize("outage_ms", [10_000, 5000, 22_000, 34_000])
def test_retries_take_turns_when_the_devices_come_back(outage_ms: int):
    cluster = two_nodes()
    cluster.switch.dead = {1, 2}
    cluster.partition((1,), (2,))
    cluster.run(outage_ms)
    cluster.switch.dead.clear()
    cluster.until(lambda: runs_all(cluster, "n1") or runs_all(cluster, "n2"), 50_000)
    cluster.run(10_000)
    assert len(victims(cluster)) == 1


def reboot_switch(cluster: Cluster, outage_ms: int) -> None:
    """Cut the link, and keep all fence agents waiting for *outage_ms*."""
    cluster.switch.unreachable_until_ms = cluster.now_ms + outage_ms
    cluster.partition((1,), (2,))


def assert_one_takes_over(cluster: Cluster, within_ms: int) -> None:
    cluster.until(lambda: victims(cluster), within_ms)
    survivor = "n2" if victims(cluster) == ["n1"] else "n1"
    cluster.until(lambda: runs_all(cluster, survivor), 60_000)
    cluster.run(10_000)
    # After a killed agent, the node that its order switched off is fenced again for the proof.
    assert survivor not in victims(cluster)


@pytest.mark.sample(6)
@pytest.mark.parametrize("outage_ms", [20_000, 12_000, 30_000, 36_000, 50_000, 75_000])
def test_agents_that_wait_for_their_devices_leave_one_survivor(outage_ms: int):
    cluster = two_nodes(pcmk_host_list=HOSTS)
    reboot_switch(cluster, outage_ms)
    assert_one_takes_over(cluster, outage_ms + 60_000)


@pytest.mark.sample(3)
@pytest.mark.parametrize("link_ms", [4000, 24_000, 50_000])
def test_waiting_agent_is_dropped_when_the_partner_is_heard_again(link_ms: int):
    cluster = two_nodes(pcmk_host_list=HOSTS)
    reboot_switch(cluster, link_ms + 4000)
    cluster.run(link_ms)
    cluster.partition()
    cluster.run(20_000)
    assert cluster.at_rest() and not victims(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("login_ms", [6000, 20_000, 45_000])
def test_device_with_a_slow_login_fences_in_the_end(login_ms: int):
    cluster = two_nodes(3000, pcmk_host_list=HOSTS)
    cluster.switch.login_ms = login_ms
    cluster.partition((1,), (2,))
    assert_one_takes_over(cluster, 240_000)


@pytest.mark.slow
def test_fallback_device_with_a_long_delay_gets_a_turn():
    def device(id: str, **params: str) -> str:
        pairs = "".join(
            f'<nvpair id="{id}-{k}" name="{k}" value="{v}"/>' for k, v in params.items()
        )
        return (
            f'<primitive id="{id}" class="stonith" type="fence_bmc">'
            f'<instance_attributes id="{id}-p">{pairs}</instance_attributes></primitive>'
        )

    broken = device("bmc", pcmk_host_list=HOSTS, pcmk_off_action="monitor", pcmk_off_timeout="5s")
    fallback = device("pdu", pcmk_host_list=HOSTS, pcmk_delay_base="90s")
    cluster = Cluster(1, 2, resources=RESOURCES.replace(POWER, broken + fallback))
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    cluster.partition((1,), (2,))
    cluster.until(lambda: victims(cluster), 500_000, 1000)


@pytest.mark.slow
def test_agent_that_has_cut_the_power_may_outlast_its_turn():
    cluster = two_nodes(pcmk_host_list=HOSTS)
    cluster.faults = Faults(fence_lingers_ms=25_000)
    cluster.partition((1,), (2,))
    cluster.until(lambda: victims(cluster) and runs_all(cluster, "n1"), 35_000)
    assert not cluster.machines[1].node.member.fences.pair.solo.failed


@pytest.mark.sample(3)
@pytest.mark.parametrize("stall_ms", [12_000, 7000, 20_000])
def test_first_node_that_stalled_does_not_fence_late(stall_ms: int):
    cluster = two_nodes(pcmk_host_list=HOSTS)
    cluster.partition((1,), (2,))
    cluster.pause(1, stall_ms)
    assert_one_takes_over(cluster, 60_000)


def test_new_leader_waits_for_an_order_from_before_the_link_came_back():
    cluster = two_nodes()
    cluster.partition((1,), (2,))
    cluster.run(4000)
    cluster.partition()
    cluster.until(cluster.at_rest, 4000)
    for machine in cluster.members():
        machine.node.member.fences.pair.record_leader(2)
    race(cluster, "n1")


def test_leader_that_is_being_fenced_does_not_fence_back():
    cluster = two_nodes()
    cluster.ask(2, Fence("n1", "reboot", 60_000))
    cluster.run(500)
    race(cluster, "n2")


@pytest.mark.slow
def test_seeds_with_slow_devices_keep_one_node_alive():
    for seed in range(10):
        Chaos(draw(seed, ["fence-race"])).run()


def test_node_that_was_already_off_is_not_left_off_by_a_late_order():
    cluster = two_nodes()
    cluster.faults = Faults(fence_unverified_ms=(10_000, 10_000))
    cluster.switch.dead = {2}
    cluster.power_off(2)
    cluster.run(8000)
    cluster.switch.dead.clear()
    cluster.until(lambda: cluster.machines[2].powered, 90_000)
    cluster.run(11_000)
    assert cluster.machines[2].powered
