"""Helpers for tests in which nodes return after an outage."""

from typing import Any

from pcsx.protocol import ClusterJoin, ClusterToken, GetState
from tests.sim.cluster import Cluster

UNFENCED = (("stonith-enabled", "false"),)


def started(count: int, **options: Any) -> Cluster:
    """Return a running cluster of *count* nodes, without fencing unless *options* say otherwise."""
    cluster = Cluster(1, count, **{"properties": UNFENCED} | options)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    return cluster


def restart_all(cluster: Cluster, *, boot: tuple[int, ...] = ()) -> None:
    """Cut the power everywhere, then start the machines *boot*, or all."""
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot(*boot)


def answer_to(cluster: Cluster, id: int, request: Any) -> dict[str, Any]:
    """Return the last reply of machine *id* to *request*."""
    call = cluster.ask(id, request)
    cluster.until(lambda: call.done, 60_000)
    return call.replies[-1]


def problems_on(cluster: Cluster, id: int, containing: str = "") -> list[dict[str, str]]:
    """Return the problems in the status of machine *id* whose text has *containing*."""
    # While the scheduler is running, the DC leaves it to the client to compute the status.
    cluster.until(lambda: not cluster.machines[id].node.member.controller.is_planning, 1000)
    problems = answer_to(cluster, id, GetState())["ok"]["state"]["problems"]
    return [problem for problem in problems if containing in problem["text"]]


def is_complete(cluster: Cluster) -> bool:
    """Return whether all machines are members of a cluster that has nothing left to do."""
    return len(cluster.members()) == len(cluster.machines) and cluster.at_rest()


def join_new_machine(cluster: Cluster, by: int) -> None:
    """Add a machine, and have it join with a token of machine *by*."""
    machine = cluster.add()
    cluster.boot(machine.id)
    token = answer_to(cluster, by, ClusterToken())["ok"]["token"]
    assert "ok" in answer_to(cluster, machine.id, ClusterJoin(token, (), 30_000))
    cluster.run(2000)
