"""Fail a node and bring it back, asserting safety meanwhile. Used by tests and benchmarks."""

import time
from collections.abc import Callable
from dataclasses import dataclass

from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Machine, until


@dataclass(frozen=True, slots=True)
class Loss:
    """The timing of a failover, in seconds from the fault."""

    away_s: float
    """The downtime of the virtual IP."""
    asked_s: float
    """When fencing was requested."""


def lose(cluster: Cluster, strike: Callable[[Machine], float]) -> Loss:
    """Apply the fault *strike* to the node with the service, and wait for the failover.

    Asserts that the node is fenced first and only once, and that two nodes never answer at once.
    """
    victim = cluster.holder()
    probe = cluster.lab.probe(SERVICE)
    time.sleep(0.7)
    cluster.lab.power_log.clear()
    struck = strike(victim)
    others = [machine for machine in cluster.lab.machines if machine is not victim]
    until(lambda: any(machine.holds(SERVICE) for machine in others), 60, "the takeover", 0.005)
    until(lambda: cluster.online(others[0]), 20, "a status with quorum and a DC")
    time.sleep(1)
    seen = probe.stop()
    assert seen.doubled == [], "two machines had the address"
    assert seen.two_at_once() == [], "two machines answered for the address"
    asked = [(moment, name) for moment, action, name in cluster.lab.power_log if action != "on"]
    assert [name for _, name in asked] == [victim.name], "the lost node is fenced, once"
    assert not victim.is_on or cluster.lab.comes_back
    assert asked[0][0] < seen.back_at(struck), "it is fenced before the service is back"
    return Loss(seen.outage_s(struck), asked[0][0] - struck)


def come_back(cluster: Cluster, machine: Machine) -> float:
    """Switch *machine* on again; return how long it takes from its daemon's start to online."""
    machine.power_on()
    cluster.start(machine)
    began = time.time()
    cluster.wait_online(len(cluster.lab.machines))
    took_s = time.time() - began
    cluster.settle()
    return took_s
