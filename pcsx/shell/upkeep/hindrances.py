"""Reads from the status whether a cluster can spare a node or a move now."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from pcsx.pe.reserve.turns import turn_problems

Status = Mapping[str, Any]
"""The value of `pe.state.status_object`."""


class Hindrance(NamedTuple):
    """The reason *why* work cannot go on, and the command to run *next*."""

    why: str
    next: str = "pcsx status"


def _of_problem(problem: Mapping[str, str]) -> Hindrance:
    return Hindrance(problem["text"].removesuffix("."), problem["next"])


def of_services(status: Status) -> Hindrance | None:
    """Return the first critical problem, such as no quorum or a service that is down."""
    critical = (each for each in status["problems"] if each["severity"] == "critical")
    return next(map(_of_problem, critical), None)


def of_reserve(status: Status) -> Hindrance | None:
    """Return a critical problem, or why the reserve is not whole."""
    reserve = status["reserve"]
    if (found := of_services(status)) or reserve["state"] == "whole":
        return found
    for node in reserve["nodes"]:
        if node["survives"] is False:
            why = f"the reserve is not whole: if {node['name']} fails, {node['why']}"
            return Hindrance(why, node["next"] or "pcsx status")
    return Hindrance(f"the reserve is not known: {'; '.join(reserve['unknown'])}")


def of_turns(status: Status, but: str = "") -> Hindrance | None:
    """Return the turn of a rolling update that a node other than *but* has."""
    others = [turn for turn in status["rolling"] if turn["node"] != but]
    return next(map(_of_problem, turn_problems({**status, "rolling": others})), None)


def of_failures(before: Status, status: Status) -> Hindrance | None:
    """Return the first operation that has failed since *before*."""
    for each in status["failures"]:
        if each not in before["failures"]:
            id, reason = each["resource"], f" ({each['reason']})" if each["reason"] else ""
            return Hindrance(
                f"the {each['task']} of {id} failed on {each['node']}{reason}",
                f"pcsx why --failed {id}\npcsx resource cleanup {id}",
            )
    return None


def node_of(status: Status, name: str) -> Mapping[str, Any]:
    """Return the status of the node *name*; empty if it does not exist."""
    return next((node for node in status["nodes"] if node["name"] == name), {})
