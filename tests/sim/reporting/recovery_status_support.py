"""Helpers that `test_recovery_status.py` shares with other tests."""

from typing import Any

from pcsx.daemon.status.answers import cluster_of, nodes_of
from pcsx.status.build import state_of
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


def state(made: Cluster, id: int) -> dict[str, Any]:
    """Return the state as node *id* tells it, with the lines of what runs where."""
    machine = made.machines[id]
    member = machine.node.member
    devices = member.fences.fencer.known.devices
    cluster = cluster_of(member.cluster_state, member.controller, devices=devices, version="x")
    live = {"cluster": cluster, "nodes": nodes_of(member.cluster_state)}
    shown = state_of(member.cluster_state.document(), live, machine.clock.now(made.now_ms).wall)
    return shown["state"] | {"lines": "\n".join(shown["resources"])}


def texts(shown: dict[str, Any]) -> str:
    return "\n".join(f"{problem['text']} [{problem['next']}]" for problem in shown["problems"])


def start_cluster(resources: str = RESOURCES, **properties: str) -> Cluster:
    words = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    cluster = Cluster(1, 3, resources=resources, properties=words)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster
