"""The content of the page for one moment: a headline, the nodes, and a table of services by node.

It is computed from the state as JSON (`pcsx-status/1`), so that the page only draws it. All texts
are plain text, without HTML.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from pcsx.pe.state import leaves

Json = Mapping[str, Any]
Overview = dict[str, Any]

UP: Final = ("online", "silent", "heard", "standby", "maintenance")
"""Phases of a node whose services are running, as far as this node knows."""
LEVELS: Final = {
    "online": "good", "heard": "good", "standby": "warning", "maintenance": "warning",
    "joining": "warning", "silent": "warning", "lost": "critical", "fencing": "critical",
    "off": "warning",
}  # fmt: skip
PHASE_WORDS: Final = {"heard": "online", "lost": "lost", "fencing": "being fenced"}


def overview_of(state: Json) -> Overview:
    """Return the content of the page for *state*."""
    nodes = [_node(node, state["cluster"]["fencing"]) for node in state["nodes"]]
    up = {node["name"] for node in nodes if node["phase"] in UP}
    rows = {one["id"]: _row(one, up) for one in state["resources"]}
    return {
        "cluster": _cluster(state),
        "headline": _headline(state, nodes, list(rows.values())),
        "nodes": nodes,
        "order": sorted(rows, key=lambda id: rows[id]["power"]),
        "rows": rows,
        "problems": [] if _is_settling(nodes) else list(state["problems"]),
    }


def _cluster(state: Json) -> Json:
    cluster = state["cluster"]
    return {
        "name": cluster["name"],
        "me": cluster.get("me", ""),
        "quorate": cluster["quorate"],
        "version": cluster.get("version", ""),
    }


def _is_settling(nodes: Iterable[Json]) -> bool:
    """Return whether the members are agreeing on a new view, which takes about 0.1 s."""
    return any(node["phase"] == "heard" for node in nodes)


# --- nodes


def _node(node: Json, fencing: Json) -> Json:
    phase = _phase(node, fencing)
    return {
        "name": node["name"],
        "phase": phase,
        "text": PHASE_WORDS.get(phase, phase),
        "level": LEVELS[phase],
        "leads": node["dc"],
        "kind": node["type"],
        "running": node["running"] if phase in UP else 0,
        "since_s": node.get("since_s", 0),
        "planned": node.get("why", "") == "left",
    }


def _phase(node: Json, fencing: Json) -> str:
    if node["online"]:
        if node.get("reach") == "suspect":
            return "silent"
        return "standby" if node["standby"] else "maintenance" if node["maintenance"] else "online"
    if node.get("why") == "heard":
        return "heard"
    if any(case["target"] == node["name"] for case in fencing.get("open", ())):
        return "fencing"
    if node["unclean"] or node["lost"]:
        return "lost"
    return "joining" if node["pending"] else "off"


# --- services


def _row(resource: Json, up: set[str]) -> Json:
    """Return the row of a top-level resource."""
    parts = list(leaves([resource]))
    on: dict[str, list[list[str]]] = {}
    for part in parts:
        for node in part["nodes"]:
            on.setdefault(node, []).append([part["name"], _mark(part, node, up)])
    running = [p for p in parts if up.intersection(p["nodes"]) and p["pending"] != "start"]
    level, note = _level(resource, parts, running)
    return {
        "id": resource["id"],
        "kind": resource["kind"],
        "power": any(part["agent"].startswith("stonith:") for part in parts),
        "on": on,
        "level": level,
        "note": note,
        "managed": resource["managed"],
        "disabled": resource["disabled"],
    }


def _mark(part: Json, node: str, up: set[str]) -> str:
    """Return the state of *part* on *node*, as a word for which the page has a sign."""
    if node not in up:
        return "unknown"
    if part["blocked"]:
        return "blocked"
    if part["failed"]:
        return "failed"
    if part["pending"]:
        return "stopping" if part["pending"] in ("stop", "demote") else "starting"
    return "promoted" if part["role"] in ("Promoted", "Master") else "runs"


def _level(resource: Json, parts: Sequence[Json], running: Sequence[Json]) -> tuple[str, str]:
    """Return the severity of a row (`good` to `critical`, or `idle`), and a description."""
    if any(part["blocked"] for part in parts):
        return "critical", "blocked"
    if resource["disabled"]:
        return "idle", "stopped on purpose" if not running else "is being stopped"
    wanted = [part for part in parts if not part["disabled"]]
    is_copied = resource["kind"] in ("clone", "promotable")
    if wanted and any(part["pending"] == "start" for part in wanted) and not is_copied:
        return "critical", "is starting"
    if not running and wanted:
        why = next((part["why"] for part in wanted if part.get("why")), "")
        return "critical", f"does not run: {why}" if why else "does not run"
    if not is_copied and len(running) < len(wanted):
        missing = [part["name"] for part in wanted if part not in running]
        return "critical", f"{_list(missing)} {_verb(missing)} not run"
    if any(part["failed"] for part in parts):
        return "warning", "has failed"
    return "good", "" if resource["managed"] else "not managed"


# --- the headline


def _headline(state: Json, nodes: Sequence[Json], rows: Sequence[Json]) -> Json:
    level, text = _verdict(state, nodes, rows)
    return {"level": level, "text": text, "facts": [*_progress(nodes, rows), *_facts(state, nodes)]}


def _verdict(state: Json, nodes: Sequence[Json], rows: Sequence[Json]) -> tuple[str, str]:
    """Return the headline, which sums up the cluster's state, and its severity."""
    services = [row for row in rows if not row["power"]]
    down = [row["id"] for row in services if row["level"] == "critical"]
    away = [node["name"] for node in nodes if node["phase"] not in UP]
    if not state["cluster"]["quorate"]:
        return "critical", "No quorum"
    if down and all(_is_on_its_way(row) for row in services if row["id"] in down) and not away:
        return "warning", f"{_list(down)} {'is' if len(down) == 1 else 'are'} starting"
    if down:
        return "critical", f"{_list(down)} {'is' if len(down) == 1 else 'are'} down"
    if state["cluster"]["maintenance"]:
        return "warning", "In maintenance: resources are not monitored"
    if not services:
        return "good", "No services yet"
    if away:
        return "warning", f"All services run without {_list(away)}"
    is_calm = not state["problems"] or _is_settling(nodes)
    return "good" if is_calm else "warning", "All services run"


def _is_on_its_way(row: Json) -> bool:
    """Return whether a service is being started or moved, and no part of it has failed."""
    marks = {mark for parts in row["on"].values() for _, mark in parts}
    return bool(marks & {"starting", "stopping"}) and not marks & {"failed", "blocked", "unknown"}


def _progress(nodes: Sequence[Json], rows: Sequence[Json]) -> list[str]:
    """Return what the cluster is doing about services that are down, if anything."""
    down = [row for row in rows if not row["power"] and row["level"] == "critical"]
    starting = sorted(
        node
        for row in down
        for node, parts in row["on"].items()
        if any(mark == "starting" for _, mark in parts)
    )
    if starting:
        return [f"starting on {_list(list(dict.fromkeys(starting)))}"]
    cut = [node["name"] for node in nodes if node["phase"] == "fencing"]
    return [f"waiting until {_list(cut)} is fenced"] if down and cut else []


def _facts(state: Json, nodes: Sequence[Json]) -> list[str]:
    """Return the short facts beside the headline."""
    here = sum(node["phase"] in UP for node in nodes)
    cluster = state["cluster"]
    facts = [f"{here} of {len(nodes)} nodes"]
    if cluster["quorate"] and len(nodes) > 1 and (reserve := state.get("reserve", {}).get("text")):
        facts.append(reserve)
    if not cluster["fencing"].get("required"):
        facts.append("fencing is off")
    elif not cluster["fencing"].get("devices") and not cluster["fencing"].get(
        "watchdog_timeout_ms"
    ):
        facts.append("no fence device")
    return facts


def _list(names: Sequence[str]) -> str:
    if len(names) > 2:
        return f"{len(names)} services" if len(names) > 3 else f"{names[0]}, {names[1]}, {names[2]}"
    return " and ".join(names)


def _verb(names: Sequence[str]) -> str:
    return "does" if len(names) == 1 else "do"


# --- differences


def difference(old: Overview | None, new: Overview) -> dict[str, Any]:
    """Return the parts of *new* that differ from *old*; rows are compared one by one.

    A row that no longer exists is None.
    """
    if old is None:
        return new
    delta: dict[str, Any] = {
        key: value for key, value in new.items() if key != "rows" and old[key] != value
    }
    before, after = old["rows"], new["rows"]
    rows = {id: row for id, row in after.items() if before.get(id) != row}
    rows |= dict.fromkeys(before.keys() - after.keys())
    return delta | ({"rows": rows} if rows else {})


def applied(old: Overview | None, delta: Mapping[str, Any]) -> Overview:
    """Return the overview after *delta*, which `difference` returned; *old* is not changed."""
    if old is None:
        return dict(delta)
    changed = delta.get("rows", {})
    rows = {id: row for id, row in (old["rows"] | changed).items() if row is not None}
    return {**old, **delta, "rows": rows}
