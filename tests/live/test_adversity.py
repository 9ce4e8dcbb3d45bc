"""Much goes wrong at once, and again: what must never happen does not, and all of it heals.

Machines boot again after they were fenced, as real ones do.
"""

from __future__ import annotations

import random
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from tests.live.adversity_support import never_twice, strike_daemons
from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import Lab, Machine, until

pytestmark = pytest.mark.live

Figure = Callable[[str, str, float | str], None]


@pytest.fixture(scope="module")
def five() -> Iterator[Cluster]:
    with Lab(5) as lab:
        cluster = Cluster(lab)
        cluster.form("fast")
        cluster.fencing()
        cluster.web()
        lab.comes_back = True
        yield cluster


def whole(cluster: Cluster) -> None:
    """Wait until all are there again and the service runs, on one machine."""

    def is_whole() -> bool:
        having = [machine for machine in cluster.lab.machines if machine.holds(SERVICE)]
        return len(cluster.online()) == len(cluster.lab.machines) and len(having) == 1

    until(is_whole, 90, "all online, and the service on one machine")
    cluster.settle()


def test_a_minority_that_still_answers_the_outside_is_fenced_first(five: Cluster, figure: Figure):
    whole(five)
    victim = five.holder()
    other = next(each for each in five.lab.machines if each is not victim)
    majority = [each for each in five.lab.machines if each not in (victim, other)]
    five.lab.power_log.clear()
    probe = five.lab.probe(SERVICE)
    time.sleep(0.5)
    cut = five.lab.partition([victim, other], majority)
    until(lambda: any(each.holds(SERVICE) for each in majority), 60, "the takeover", 0.005)
    time.sleep(1)
    seen = probe.stop()
    five.lab.partition()
    never_twice(seen)
    fenced = {name for _, _, name in five.lab.power_log}
    assert victim.name in fenced and fenced <= {victim.name, other.name}
    figure("5 nodes, fast", "two cut off by a partition: address away", seen.outage_s(cut))
    whole(five)


def test_without_quorum_the_service_stops_and_nobody_is_fenced(five: Cluster):
    whole(five)
    survivor = five.holder()
    lost = [each for each in five.lab.machines if each is not survivor][:3]
    left = [each for each in five.lab.machines if each not in lost]
    five.lab.power_log.clear()
    for machine in lost:
        machine.power_off()
    until(lambda: not any(each.holds(SERVICE) for each in left), 60, "the service stops")
    time.sleep(2)
    assert not any(each.holds(SERVICE) for each in left)
    assert five.lab.power_log == [], "two of five fence nobody"
    for machine in lost:
        machine.power_on()
        five.start(machine)
    whole(five)


def test_a_lossy_network_costs_nobody_its_place(five: Cluster):
    whole(five)
    five.lab.power_log.clear()
    where = five.holder()
    five.lab.loss(15)
    time.sleep(10)
    five.lab.loss(0)
    assert five.lab.power_log == []
    whole(five)
    assert five.holder() is where


def test_blow_after_blow_never_makes_two_and_heals(five: Cluster, figure: Figure):
    chance = random.Random(7)
    blows: list[tuple[str, Callable[[Machine], object]]] = [
        ("power cut", Machine.power_off),
        ("cable cut", Machine.cut_link),
        ("daemons killed", lambda machine: strike_daemons(machine, signal.SIGKILL)),
        ("daemons stopped", lambda machine: strike_daemons(machine, signal.SIGSTOP)),
    ]
    whole(five)
    probe = five.lab.probe(SERVICE)
    struck = []
    here: set[str] = set()

    def are_four() -> bool:
        nonlocal here
        here = five.online()
        return len(here) >= 4

    for round_ in range(8):
        until(are_four, 60, "four online")
        # Who has been fenced and is not back yet is down for certain: were it struck now, nobody
        # would have a reason to switch it on again.
        on = [machine for machine in five.lab.machines if machine.is_on and machine.name in here]
        name, strike = blows[round_ % len(blows)]
        holders = [machine for machine in on if machine.holds(SERVICE)]
        victim = holders[0] if holders and chance.random() < 0.7 else chance.choice(on)
        struck.append(f"{name} of {victim.name}")
        strike(victim)
        time.sleep(0.5 + chance.random() * 3)
    whole(five)
    seen = probe.stop()
    assert seen.doubled == [] and seen.two_at_once() == [], struck
    figure("5 nodes, fast", "eight blows in a row: longest away", seen.outage_s(0))


# --- setting up -----------------------------------------------------------------------------------


@pytest.fixture
def waiting_nodes() -> Iterator[Cluster]:
    with Lab(3) as lab:
        cluster = Cluster(lab)
        lab.power_on()
        for machine in lab.machines:
            cluster.start(machine)
        for machine in lab.machines:
            listens = machine.path("/run/pcsx/pcsx.sock").exists
            until(listens, 30, f"{machine.name} is waiting to join a cluster")
        yield cluster


def founded(machine: Machine) -> bool:
    """Return whether a cluster is kept on the machine's disk."""
    state = machine.place / "root/var/lib/pcsx"
    return any(state.glob("*/member.json"))


@pytest.mark.parametrize("whose", ["n1", "n3"])
def test_a_daemon_killed_while_a_cluster_is_set_up_leaves_all_or_nothing(
    waiting_nodes: Cluster, whose: str
):
    chance = random.Random(whose)
    machines = waiting_nodes.lab.machines
    nodes = " ".join(f"{machine.name}={machine.address}" for machine in machines)
    machines[0].spawn(f"{PCSX} cluster setup lab {nodes}", "setup.log")
    time.sleep(0.3 + chance.random())
    strike_daemons(waiting_nodes.lab[whose], signal.SIGKILL)
    time.sleep(0.2)
    waiting_nodes.start(waiting_nodes.lab[whose])

    def is_settled() -> bool:
        return len({founded(machine) for machine in machines}) == 1

    until(lambda: "cluster setup" not in machines[0].run("ps axww").out, 90, "the command ends")
    until(is_settled, 90, "a cluster on all of them, or on none")
    if not founded(machines[0]):

        def is_set_up() -> bool:
            return (
                waiting_nodes.pcsx(f"cluster setup lab {nodes}", machines[0], check=False).status
                == 0
            )

        until(is_set_up, 60, "it is set up after all", 0.5)
    waiting_nodes.wait_online(3, 60)
