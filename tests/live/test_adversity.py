"""Repeated and overlapping faults never run a service twice, and the cluster recovers.

Fenced machines boot again, as real ones do.
"""

import random
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from tests.live.adversity_support import assert_single_holder, signal_daemons
from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import Lab, Machine, until

pytestmark = pytest.mark.live

type Figure = Callable[[str, str, float | str], None]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Five nodes with fencing and a web service behind the virtual IP `SERVICE`."""
    with Lab(5) as lab:
        cluster = Cluster(lab)
        cluster.form("fast")
        cluster.fencing()
        cluster.web()
        lab.comes_back = True
        yield cluster


def wait_until_healthy(cluster: Cluster) -> None:
    """Wait until all nodes are online and exactly one of them has the virtual IP."""

    def is_healthy() -> bool:
        holders = [machine for machine in cluster.lab.machines if machine.holds(SERVICE)]
        return len(cluster.online()) == len(cluster.lab.machines) and len(holders) == 1

    until(is_healthy, 90, "all online, and the service on one machine")
    cluster.settle()


def test_minority_that_still_serves_clients_is_fenced_before_the_failover(
    cluster: Cluster, figure: Figure
):
    wait_until_healthy(cluster)
    victim = cluster.holder()
    other = next(peer for peer in cluster.lab.machines if peer is not victim)
    majority = [peer for peer in cluster.lab.machines if peer not in (victim, other)]
    cluster.lab.power_log.clear()

    probe = cluster.lab.probe(SERVICE)
    time.sleep(0.5)
    cut_at = cluster.lab.partition([victim, other], majority)
    until(lambda: any(peer.holds(SERVICE) for peer in majority), 60, "the takeover", 0.005)
    time.sleep(1)
    seen = probe.stop()
    cluster.lab.partition()

    assert_single_holder(seen)
    fenced = {name for _, _, name in cluster.lab.power_log}
    assert victim.name in fenced and fenced <= {victim.name, other.name}
    figure("5 nodes, fast", "two nodes partitioned: downtime", seen.outage_s(cut_at))
    wait_until_healthy(cluster)


def test_without_quorum_the_service_stops_and_no_node_is_fenced(cluster: Cluster):
    wait_until_healthy(cluster)
    survivor = cluster.holder()
    lost = [peer for peer in cluster.lab.machines if peer is not survivor][:3]
    remaining = [peer for peer in cluster.lab.machines if peer not in lost]
    cluster.lab.power_log.clear()

    for machine in lost:
        machine.power_off()
    until(lambda: not any(peer.holds(SERVICE) for peer in remaining), 60, "the service stops")
    time.sleep(2)
    assert not any(peer.holds(SERVICE) for peer in remaining)
    assert cluster.lab.power_log == [], "a minority must not fence"

    for machine in lost:
        machine.power_on()
        cluster.start(machine)
    wait_until_healthy(cluster)


def test_packet_loss_causes_no_fencing_and_no_failover(cluster: Cluster):
    wait_until_healthy(cluster)
    cluster.lab.power_log.clear()
    holder = cluster.holder()
    cluster.lab.loss(15)
    time.sleep(10)
    cluster.lab.loss(0)
    assert cluster.lab.power_log == []
    wait_until_healthy(cluster)
    assert cluster.holder() is holder


def test_repeated_faults_never_run_the_service_twice_and_the_cluster_recovers(
    cluster: Cluster, figure: Figure
):
    rng = random.Random(7)
    faults: list[tuple[str, Callable[[Machine], object]]] = [
        ("power cut", Machine.power_off),
        ("cable cut", Machine.cut_link),
        ("daemons killed", lambda machine: signal_daemons(machine, signal.SIGKILL)),
        ("daemons stopped", lambda machine: signal_daemons(machine, signal.SIGSTOP)),
    ]
    wait_until_healthy(cluster)
    probe = cluster.lab.probe(SERVICE)
    injected = []
    online: set[str] = set()

    def has_four_online() -> bool:
        nonlocal online
        online = cluster.online()
        return len(online) >= 4

    for round_ in range(8):
        until(has_four_online, 60, "four online")
        # Skip fenced nodes that have not rejoined. The cluster knows that they are down, so it
        # would not fence them again, and nothing would power them back on.
        running = [
            machine for machine in cluster.lab.machines if machine.is_on and machine.name in online
        ]

        name, inject = faults[round_ % len(faults)]
        holders = [machine for machine in running if machine.holds(SERVICE)]
        victim = holders[0] if holders and rng.random() < 0.7 else rng.choice(running)
        injected.append(f"{name} of {victim.name}")
        inject(victim)
        time.sleep(0.5 + rng.random() * 3)

    wait_until_healthy(cluster)
    seen = probe.stop()
    assert seen.doubled == [] and seen.two_at_once() == [], injected
    figure("5 nodes, fast", "eight faults in a row: longest downtime", seen.outage_s(0))


# --- setup ----------------------------------------------------------------------------------------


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


def has_stored_cluster(machine: Machine) -> bool:
    """Return whether the machine's disk holds a cluster's state."""
    state = machine.place / "root/var/lib/pcsx"
    return any(state.glob("*/member.json"))


@pytest.mark.parametrize("victim", ["n1", "n3"])
def test_daemon_killed_during_setup_leaves_the_cluster_on_all_nodes_or_none(
    waiting_nodes: Cluster, victim: str
):
    rng = random.Random(victim)
    machines = waiting_nodes.lab.machines
    nodes = " ".join(f"{machine.name}={machine.address}" for machine in machines)

    machines[0].spawn(f"{PCSX} cluster setup lab {nodes}", "setup.log")
    time.sleep(0.3 + rng.random())
    signal_daemons(waiting_nodes.lab[victim], signal.SIGKILL)
    time.sleep(0.2)
    waiting_nodes.start(waiting_nodes.lab[victim])

    def is_settled() -> bool:
        return len({has_stored_cluster(machine) for machine in machines}) == 1

    until(lambda: "cluster setup" not in machines[0].run("ps axww").out, 90, "the command ends")
    until(is_settled, 90, "a cluster on all of them, or on none")
    if not has_stored_cluster(machines[0]):

        def is_set_up() -> bool:
            return (
                waiting_nodes.pcsx(f"cluster setup lab {nodes}", machines[0], check=False).status
                == 0
            )

        until(is_set_up, 60, "it is set up after all", 0.5)
    waiting_nodes.wait_online(3, 60)
