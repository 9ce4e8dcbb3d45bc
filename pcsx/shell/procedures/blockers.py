"""Find the reasons, in the cluster status, why a drill or rolling update must not proceed.

Each `find_` function returns the first such reason as a `Blocker`, or None. In the status,
`reserve` is failover readiness, and `rolling` lists the *turns*: the nodes that a rolling update is
currently working on.
"""

from typing import NamedTuple

from pcsx.agents.types import OperationStatus
from pcsx.common.problems import Problem
from pcsx.common.status_model import Status, StatusFailure, StatusNode, node_named
from pcsx.errors import Failed, unknown
from pcsx.pe.model import WorkingSet
from pcsx.pe.transition import MOVES, REPORTED
from pcsx.readiness.parts import requires_failover
from pcsx.status.problems import problems
from pcsx.status.rolling_updates import turn_problems


class ProcedureStatus(Status):
    """The status, plus the result of `expendable_resources`."""

    expendable: list[str]


class Blocker(NamedTuple):
    """The reason *why* the work cannot proceed, and the command that the user should run *next*."""

    why: str
    next: str = "pcsx status"


def _blocker_from_problem(problem: Problem) -> Blocker:
    return Blocker(problem["text"].removesuffix("."), problem["next"])


def find_critical_problem(status: ProcedureStatus) -> Blocker | None:
    """Return the first critical problem, such as no quorum or a service that is down.

    While a node is offline or in standby, services with `pcsx-reserve=false` are expected to be
    down.
    """
    current_problems = status["problems"]
    is_node_away = any(node["standby"] or not node["online"] for node in status["nodes"])
    if is_node_away and status["expendable"]:
        excused = [*status["not_meant_to_run"], *status["expendable"]]
        current_problems = list(problems(status | {"not_meant_to_run": excused}))
    critical = (problem for problem in current_problems if problem["severity"] == "critical")
    return next(map(_blocker_from_problem, critical), None)


def expendable_resources(work: WorkingSet) -> list[str]:
    """Return the primitives with `pcsx-reserve=false`, which may be down while their node is."""
    return [
        rsc.base_id
        for top in work.resources
        for rsc in top.primitives()
        if not (requires_failover(top) and requires_failover(rsc))
    ]


def find_readiness_problem(status: ProcedureStatus) -> Blocker | None:
    """Return a critical problem, or why the cluster is not ready for every single node failure."""
    readiness = status["reserve"]
    # The state "whole" means that every service would fail over; "lost" means that some might not.
    if (blocker := find_critical_problem(status)) or readiness["state"] == "whole":
        return blocker

    for node in readiness["nodes"]:
        if node["survives"] is False:
            why = f"the cluster is not ready for a failover. If {node['name']} fails, {node['why']}"
            commands = [node["next"] or "pcsx status"]
            if node["down"]:
                id = node["down"][0]
                commands.append(
                    f"If {id} is meant to run only on that node, run: pcsx resource meta {id} "
                    "pcsx-reserve=false"
                )
            return Blocker(why, "\n".join(commands))

    if readiness["state"] == "lost":
        for node in readiness["nodes"]:
            if node["why"]:
                why = f"failover from {node['name']} might not work, because {node['why']}"
                return Blocker(why, node["next"] or "pcsx status")
    return Blocker(f"failover readiness is unknown: {'; '.join(readiness['unknown'])}")


def find_active_update(status: Status, but: str = "") -> Blocker | None:
    """Return a blocker if a rolling update is working on any node other than *but*."""
    others = [turn for turn in status["rolling"] if turn["node"] != but]
    return next(map(_blocker_from_problem, turn_problems(status | {"rolling": others})), None)


def describe_failure(failure: StatusFailure) -> Blocker:
    """Return the failed operation *failure* as a blocker."""
    id = failure["resource"]
    reason = f" ({failure['reason']})" if failure["reason"] else ""
    task = "health check" if failure["task"] == REPORTED else failure["task"]
    if task in MOVES:
        has_timed_out = failure["op_status"] == OperationStatus.TIMEOUT
        task = "live migration"
        reason = " (it timed out)" if has_timed_out else reason
    return Blocker(
        f"the {task} of {id} failed on {failure['node']}{reason}",
        f"pcsx resource cleanup {id}\npcsx why --failed {id}",
    )


def node_of(status: Status, name: str) -> StatusNode:
    """Return the status of the node *name*; raise `Failed` if it does not exist."""
    if (node := node_named(status, name)) is None:
        raise Failed(*unknown("node", name))
    return node


def is_online(status: Status, name: str) -> bool:
    """Return whether the node *name* exists and is online."""
    return any(node["name"] == name and node["online"] for node in status["nodes"])
