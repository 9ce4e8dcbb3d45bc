"""After a power cut or a pulled cable, the node is fenced and its service fails over.

The address is asked every 10 ms from outside, by ICMP and by ARP, and looked for in every machine.
"""

import time
from collections.abc import Callable, Iterator

import pytest

from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.node_loss import come_back, lose

pytestmark = pytest.mark.live

type Figure = Callable[[str, str, float | str], None]
SETTINGS = [(3, "standard"), (5, "fast")]


@pytest.fixture(scope="module", params=SETTINGS, ids=lambda each: f"{each[0]}-{each[1]}")
def running(request: pytest.FixtureRequest) -> Iterator[tuple[Cluster, str, float]]:
    """Return a cluster that runs the group, what it is called, and how long it took to form."""
    count, profile = request.param
    with Lab(count) as lab:
        cluster = Cluster(lab)
        formed_s = cluster.form(profile)
        cluster.fencing()
        cluster.web()
        yield cluster, f"{count} nodes, {profile}", formed_s


def test_the_cluster_forms(running: tuple[Cluster, str, float], figure: Figure):
    cluster, setting, formed_s = running
    assert cluster.online() == {machine.name for machine in cluster.lab.machines}
    figure(setting, "formed, from the start of all daemons", formed_s)


def test_a_cluster_that_lost_all_power_forms_again(
    running: tuple[Cluster, str, float], figure: Figure
):
    cluster, setting, _ = running
    cluster.lab.power_log.clear()
    figure(setting, "formed again, from the start of all daemons", cluster.form_again())
    cluster.settle()
    assert cluster.where("vip") == [cluster.holder().name]
    assert cluster.lab.power_log == [], "a node that rejoins is not fenced"


def test_the_loss_of_the_active_node_is_recovered(
    running: tuple[Cluster, str, float], figure: Figure
):
    cluster, setting, _ = running
    if cluster.dc() is cluster.holder():
        cluster.pcsx(f"resource move web {cluster.lab.machines[-1].name} --wait=30")
    victim = cluster.holder()
    loss = lose(cluster, Machine.power_off)
    figure(setting, "power cut: fencing asked", loss.asked_s)
    figure(setting, "power cut: address away", loss.away_s)
    figure(setting, "rejoined, from the start of its daemon", come_back(cluster, victim))


def test_the_loss_of_the_dc_that_is_active_is_recovered(
    running: tuple[Cluster, str, float], figure: Figure
):
    cluster, setting, _ = running
    dc = cluster.dc()
    if dc is not cluster.holder():
        cluster.pcsx(f"resource move web {dc.name} --wait=30")
    loss = lose(cluster, Machine.power_off)
    figure(setting, "power cut of the DC: fencing asked", loss.asked_s)
    figure(setting, "power cut of the DC: address away", loss.away_s)
    come_back(cluster, dc)


def test_a_minority_whose_cable_is_cut_is_fenced_and_recovered(
    running: tuple[Cluster, str, float], figure: Figure
):
    cluster, setting, _ = running
    victim = cluster.holder()
    loss = lose(cluster, Machine.cut_link)
    figure(setting, "cable cut: fencing asked", loss.asked_s)
    figure(setting, "cable cut: address away", loss.away_s)
    come_back(cluster, victim)


def test_two_of_five_may_be_lost_at_once(running: tuple[Cluster, str, float], figure: Figure):
    cluster, setting, _ = running
    if len(cluster.lab.machines) < 5:
        pytest.skip("needs five nodes")
    victim = cluster.holder()
    other = next(each for each in cluster.lab.machines if each is not victim)
    probe = cluster.lab.probe(SERVICE)
    time.sleep(0.5)
    cluster.lab.power_log.clear()
    struck = victim.power_off()
    other.power_off()
    until(lambda: any(m.holds(SERVICE) for m in cluster.lab.machines), 60, "the takeover", 0.005)
    time.sleep(0.5)
    seen = probe.stop()
    assert seen.doubled == [] and seen.two_at_once() == []
    assert {name for _, _, name in cluster.lab.power_log} >= {victim.name}
    figure(setting, "two power cuts at once: address away", seen.outage_s(struck))
    until(lambda: len(cluster.online()) == 3, 30, "three left")
    for machine in (victim, other):
        machine.power_on()
        cluster.start(machine)
    cluster.wait_online(5)
