"""The one answer to "may a node fail?", for status, metrics, the page and commands.

It only joins facts that all nodes have alike (`daemon/member/reserve_facts.py`), so it is quick.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from pcsx.pe.reserve.readiness import FAULTS, Remark, remarks_of
from pcsx.pe.reserve.silent_faults import silent_problems
from pcsx.pe.reserve.wording import listed, warning

Json = Mapping[str, Any]


class Obstacle(NamedTuple):
    """The reason *why* services do not run again, and the command to run *next*.

    Without a command, another problem of the status has the cure.
    """

    why: str
    next: str = ""
    down: tuple[str, ...] = ()
    """The services that stay down; empty: all."""


def reserve_of(facts: Json | None) -> dict[str, Any]:
    """Return the reserve by the daemon's *facts*; None for a file, or a daemon of release 0.2.0.

    `state` is `whole`, `lost` or `unknown`, and `text` is that for a headline. `nodes` has each
    online machine: `name`, `survives` (whether every service runs again without it; None: unknown),
    `why` not, the services that stay `down`, and the `next` command. `unknown` has a sentence for
    all that could not be checked, and `problems` the warnings for the status.
    """
    if facts is None:
        unknown = ["only a running cluster of release 0.3.0 or later knows its reserve"]
        return {"state": "unknown", "text": "", "nodes": [], "unknown": unknown, "problems": []}
    remarks = remarks_of(facts["readiness"])
    obstacles = {node["name"]: _obstacles(node, facts, remarks) for node in facts["nodes"]}
    waits = [*_waits(facts)]
    nodes = [_node(name, found, is_known=not waits) for name, found in obstacles.items()]
    needed = [name for name, found in obstacles.items() if found]
    state = "lost" if needed else "unknown" if waits or not nodes else "whole"
    lost = "no redundancy left"
    if len(needed) < len(nodes):
        lost = f"{listed(needed)} must not fail"
    texts = {"whole": "tolerates 1 node failure", "unknown": "failover readiness unknown"}
    return {
        "state": state,
        "text": texts.get(state, lost),
        "nodes": nodes,
        "unknown": [*waits, *_unchecked(facts, remarks)],
        "problems": [
            *silent_problems(facts["faults"]),
            *_loss_problems(obstacles),
            *(warning(r.text, "pcsx cluster check") for r in remarks if r.is_problem),
        ],
    }


def _node(name: str, obstacles: Sequence[Obstacle], *, is_known: bool) -> dict[str, Any]:
    return {
        "name": name,
        "survives": False if obstacles else True if is_known else None,
        "why": "; ".join(obstacle.why for obstacle in obstacles),
        "down": [service for obstacle in obstacles for service in obstacle.down],
        "next": next((obstacle.next for obstacle in obstacles if obstacle.next), ""),
    }


def _waits(facts: Json) -> Iterator[str]:
    """Yield the missing facts without which no node is called dispensable."""
    if facts["forecast"] is None:
        yield "the loss of each node has not been planned yet"
    elif fault := facts["forecast"].get("fault"):
        yield f"the loss of each node cannot be planned: {fault}"
    members = [node["name"] for node in facts["nodes"] if not node["remote"]]
    if names := [name for name in members if name not in facts["checked"]]:
        yield f"the services have not been checked on {listed(names)} yet"


def _unchecked(facts: Json, remarks: Sequence[Remark]) -> Iterator[str]:
    yield from (remark.text for remark in remarks if not remark.is_problem)
    if names := [node["name"] for node in facts["nodes"] if node["remote"]]:
        yield f"services are not checked on remote nodes: {listed(names)}"


def _obstacles(node: Json, facts: Json, remarks: Sequence[Remark]) -> list[Obstacle]:
    """Return what keeps services down without *node*: quorum, else fencing, else placement."""
    if node["obstacle"] is not None:
        return [Obstacle(*node["obstacle"])]
    forecast = facts["forecast"] or {}
    failed = {*node["faulty_devices"], *forecast.get("failed_devices", ())}
    ways = node["fence_ways"]
    if ways and all(failed.intersection(way) for way in ways):
        device = min(failed.intersection(ways[0]))
        why = f"it cannot be fenced, because the fence device {device} does not work"
        return [Obstacle(why, f"pcsx stonith test {device}")]
    causes: dict[str, Obstacle] = {}
    for each in forecast.get("down", {}).get(node["name"], ()):
        why, command = each["why"], f"pcsx why {each['resource']}"
        if not why:
            why, command = _unfit(each["resource"], node["name"], remarks), "pcsx cluster check"
        known = causes.get(why, Obstacle(why, command))
        causes[why] = known._replace(down=(*known.down, each["service"]))
    return [
        cause._replace(why=f"{listed(down)} stay{'s' * (len(down) == 1)} down: {cause.why}")
        for cause in causes.values()
        for down in (cause.down,)
    ]


def _unfit(resource: str, lost: str, remarks: Sequence[Remark]) -> str:
    faults = (r for r in remarks if r.kind == FAULTS and r.resource == resource)
    nodes = sorted(node for remark in faults for node in remark.nodes if node != lost)
    return f"{resource} cannot start on {listed(nodes)}"


def _loss_problems(obstacles: Mapping[str, Sequence[Obstacle]]) -> Iterator[dict[str, str]]:
    """Report each obstacle once, with all nodes whose loss meets it."""
    nodes: dict[Obstacle, list[str]] = {}
    for name, found in obstacles.items():
        for obstacle in found:
            if obstacle.next:
                nodes.setdefault(obstacle, []).append(name)
    for obstacle, names in nodes.items():
        yield warning(f"If {listed(names, 'or')} fails, {obstacle.why}", obstacle.next)
