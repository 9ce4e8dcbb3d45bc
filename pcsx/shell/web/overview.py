"""Compute the *overview*: what the web UI shows for one moment.

It consists of a headline, the nodes, a row for each top-level resource, the problems, and failover
readiness (under its released name, `reserve`). The input is the status as JSON (`pcsx-status/1`),
and the browser only draws the result. All texts are plain text, without HTML.

Each node has a *phase*:

- `online`, `standby`, `maintenance`, `joining`, and `fencing` (it is being fenced);
- `silent`: still a member, but missing heartbeats;
- `heard`: healthy, while the members are agreeing on a new membership;
- `lost`: offline, and possibly still running services;
- `off`: known to be down.
"""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from pcsx.common.problems import Problem
from pcsx.common.status_model import (
    FencingSummary,
    ServiceDetails,
    Status,
    StatusCluster,
    StatusNode,
    StatusPrimitive,
    StatusResource,
    leaves,
)
from pcsx.shell.web.offers import list_node_actions, list_service_actions
from pcsx.shell.web.overview_model import (
    ClusterRow,
    NodeRow,
    Overview,
    OverviewDelta,
    PageHeadline,
    ResourceRow,
    RowLevel,
)
from pcsx.status.expected_resources import severity_of
from pcsx.status.fencing_status import awaits_lease

UP_PHASES: Final = ("online", "silent", "heard", "standby", "maintenance")
"""The phases in which a node's services are running, as far as this node knows."""
PHASE_SEVERITIES: Final[dict[str, RowLevel]] = {
    "online": "good",
    "heard": "good",
    "standby": "warning",
    "maintenance": "warning",
    "joining": "warning",
    "silent": "warning",
    "lost": "critical",
    "fencing": "critical",
    "off": "warning",
}
_LEVELS: Final[tuple[RowLevel, ...]] = ("good", "warning", "critical")
PHASE_LABELS: Final = {"heard": "online", "silent": "not responding", "fencing": "being fenced"}


class _ServiceFacts(NamedTuple):
    """What all rows need from the status."""

    up_nodes: set[str]
    details: dict[str, ServiceDetails]
    excused: set[str]
    """The primitives that are meant to be stopped, although they are not disabled themselves."""
    failed: set[str]
    """The primitives with a failure that has not been cleaned up."""
    copies: dict[str, list[str]]
    """The nodes with an up-to-date copy, by the top-level resource that replicates it."""


def overview_of(state: Status) -> Overview:
    """Return the overview for the status *state*."""
    nodes = [_node(node, state["cluster"]) for node in state["nodes"]]
    up_nodes = {node["name"] for node in nodes if node["phase"] in UP_PHASES}
    facts = _ServiceFacts(
        up_nodes,
        details={service["id"]: service for service in state.get("services", ())},
        excused=set(state["not_meant_to_run"]),
        failed={failure["resource"].partition(":")[0] for failure in state.get("failures", ())},
        copies={resource["id"]: _list_copies(resource) for resource in state["resources"]},
    )
    rows = {resource["id"]: _row(resource, facts, state) for resource in state["resources"]}

    return {
        "cluster": _cluster(state),
        "headline": _headline(state, nodes, list(rows.values())),
        "nodes": nodes,
        "order": sorted(rows, key=lambda id: _rank(rows[id])),
        "rows": rows,
        "problems": [] if _is_settling(nodes) else _problems(state),
        "reserve": state["reserve"] | {"problems": []},  # they are among the problems above
    }


def _rank(row: ResourceRow) -> tuple[int, bool]:
    """Return the sort key of a row: services that are down come first, unless they are moving."""
    rank = 2 if _is_moving(row) else {"critical": 0, "warning": 1}.get(row["level"], 2)
    return rank, row["power"]


def _problems(state: Status) -> list[Problem]:
    """Return the problems in their brief wording, with causes before their consequences."""
    return [entry | {"text": entry.get("brief", entry["text"])} for entry in state["problems"]]


def _cluster(state: Status) -> ClusterRow:
    cluster = state["cluster"]
    return {
        "name": cluster["name"],
        "me": cluster.get("me", ""),
        "quorate": cluster["quorate"],
        "maintenance": cluster["maintenance"],
        "version": cluster.get("version", ""),
    }


def _is_settling(nodes: Iterable[NodeRow]) -> bool:
    """Return whether the members are agreeing on a new membership, which takes about 0.1 s."""
    return any(node["phase"] == "heard" for node in nodes)


# --- nodes


def _node(node: StatusNode, cluster: StatusCluster) -> NodeRow:
    phase = _phase(node, cluster["fencing"])
    text = PHASE_LABELS.get(phase, phase)
    if phase in ("lost", "off") and node.get("reach") == "up":
        text = "reachable, but not a member"
    elif phase in ("lost", "off") and not cluster["quorate"]:
        text = "unreachable"  # it may be healthy, in the partition that has quorum

    return {
        "name": node["name"],
        "phase": phase,
        "text": text,
        "level": PHASE_SEVERITIES[phase],
        "leads": node["dc"],
        "kind": node["type"],
        "running": node["running"] if phase in UP_PHASES else 0,
        "since_s": node.get("since_s", 0),
        "standby": node["standby"],
        "maintenance": node["maintenance"],
        "planned": node.get("why", "") == "left",
        "actions": list_node_actions(node, may_be_running=phase in ("lost", "fencing")),
    }


def _phase(node: StatusNode, fencing: FencingSummary) -> str:
    if node["online"]:
        if node.get("reach") == "suspect":
            return "silent"
        if node["standby"]:
            return "standby"
        return "maintenance" if node["maintenance"] else "online"

    if node.get("why") == "heard":
        return "heard"
    if awaits_lease(fencing, node["name"]):
        return "lost"
    if any(case["target"] == node["name"] for case in fencing.get("open", ())):
        return "fencing"
    if node["unclean"] or node["lost"]:
        return "lost"
    return "joining" if node["pending"] else "off"


# --- services


def _row(resource: StatusResource, facts: _ServiceFacts, state: Status) -> ResourceRow:
    """Return the row of a top-level resource."""
    up_nodes = facts.up_nodes
    primitives = list(leaves([resource]))
    states_by_node: dict[str, list[list[str]]] = {}
    for primitive in primitives:
        for node in primitive["nodes"]:
            states_by_node.setdefault(node, []).append(
                [primitive["name"], _state_on_node(primitive, node, up_nodes)]
            )

    active = [
        candidate
        for candidate in primitives
        if up_nodes.intersection(candidate["nodes"]) and candidate["pending"] != "start"
    ]
    running = [primitive for primitive in active if not primitive["failed"]]
    level, note = _row_severity(resource, primitives, running, facts.excused)

    names = [*dict.fromkeys(primitive["id"].partition(":")[0] for primitive in primitives)]
    if level == "critical" and not active and not state["cluster"]["quorate"]:
        note = "not running on any reachable node"
    elif level in ("good", "warning") and any(id in state["unpromoted"] for id in names):
        level = "critical"
        note = "no instance is promoted"

    health = [
        [primitive["name"], node, primitive["health"], primitive.get("health_severity", "")]
        for primitive in primitives
        for node in primitive["nodes"]
        if primitive.get("health")
    ]
    details = facts.details.get(resource["id"])
    jobs = details["jobs"] if details else []
    has_trouble = any(job["troubled_runs"] for job in jobs)
    if level == "good" and (has_trouble or any(severity for *_, severity in health)):
        level = "warning"

    has_failures = not facts.failed.isdisjoint(names)
    row: ResourceRow = {
        "id": resource["id"],
        "kind": resource["kind"],
        "power": any(map(_is_fence_device, primitives)),
        "parts": names,
        "on": states_by_node,
        "level": level,
        "note": note,
        "managed": resource["managed"],
        "disabled": resource["disabled"],
        "disabled_parts": _list_disabled(primitives),
        "actions": list_service_actions(resource, primitives, jobs, has_failures=has_failures),
    }
    if health:
        row["health"] = health
    if details:
        row["service"] = details
    if details and "volume" in details:
        row["copies"] = facts.copies.get(details["volume"], [])
    return row


def _list_copies(resource: StatusResource) -> list[str]:
    current = (item for item in leaves([resource]) if item.get("replica", {}).get("is_current"))
    return sorted(node for instance in current for node in instance["nodes"])


def _list_disabled(primitives: Sequence[StatusPrimitive]) -> list[str]:
    return [*dict.fromkeys(primitive["name"] for primitive in primitives if primitive["disabled"])]


def _is_fence_device(primitive: StatusPrimitive) -> bool:
    return primitive["agent"].startswith("stonith:")


def _state_on_node(primitive: StatusPrimitive, node: str, up_nodes: set[str]) -> str:
    """Return the state of *primitive* on *node*, as a word for which the web UI has an icon."""
    if node not in up_nodes:
        return "unknown"
    if primitive["blocked"]:
        return "blocked"
    if primitive["failed"]:
        return "failed"
    if primitive["pending"]:
        return "stopping" if primitive["pending"] in ("stop", "demote") else "starting"
    return "promoted" if primitive["role"] in ("Promoted", "Master") else "runs"


def _row_severity(
    resource: StatusResource,
    primitives: Sequence[StatusPrimitive],
    running: Sequence[StatusPrimitive],
    excused: set[str],
) -> tuple[RowLevel, str]:
    """Return the severity of a row (`good` to `critical`, or `idle`), and a description."""
    if any(primitive["blocked"] for primitive in primitives):
        return "critical", "blocked"
    if resource["disabled"]:
        return "idle", "disabled" if not running else "is being stopped"

    is_clone = resource["kind"] in ("clone", "promotable")
    expected = [
        primitive
        for primitive in primitives
        if not primitive["disabled"] and (primitive["nodes"] or primitive["name"] not in excused)
    ]
    if outage := _describe_outage(expected, running, is_clone=is_clone):
        return "critical", outage

    if disabled := _list_disabled(primitives):
        return "idle", f"{format_names(disabled, 'resources')} {_verb(disabled)} disabled"
    if len(expected) < len(primitives) and not (is_clone and running):
        return "idle", "is not meant to run now"

    for primitive in running:
        if len(primitive["nodes"]) > 1 and not _is_fence_device(primitive):
            return "warning", f"is active on {format_names(primitive['nodes'], 'nodes')} at once"
    if any(primitive["failed"] for primitive in primitives):
        return "warning", "has failed"
    return "good", "" if resource["managed"] else "not managed"


def _describe_outage(
    enabled: Sequence[StatusPrimitive], running: Sequence[StatusPrimitive], *, is_clone: bool
) -> str | None:
    """Return why one of *enabled* is down, or None if none is. A clone needs only one instance."""
    if is_clone and running:
        return None
    if not is_clone and any(primitive["pending"] == "start" for primitive in enabled):
        return "is starting"

    failed = [
        *dict.fromkeys(
            primitive["name"] for primitive in enabled if primitive["failed"] and primitive["nodes"]
        )
    ]
    if failed:
        return f"{format_names(failed, 'resources')} failed"

    reasons = (primitive.get("why_brief") or primitive.get("why") for primitive in enabled)
    why = next((f": {reason}" for reason in reasons if reason), "")
    if not running and any("unknown_on" in primitive for primitive in enabled):
        return f"state unknown{why}"
    if not running and enabled:
        return f"not running{why}"
    if missing := [primitive["name"] for primitive in enabled if primitive not in running]:
        return f"{format_names(missing, 'resources')} {_verb(missing)} not running{why}"
    return None


# --- the headline


def _headline(state: Status, nodes: Sequence[NodeRow], rows: Sequence[ResourceRow]) -> PageHeadline:
    level, text = _verdict(state, nodes, rows)
    details = [*_progress(nodes, rows), *_headline_details(state, nodes)]
    if idle := [row["id"] for row in rows if row["level"] == "idle"]:
        details.append(f"{format_names(idle)} stopped on purpose")
    return {"level": level, "text": text, "facts": details}


def _verdict(
    state: Status, nodes: Sequence[NodeRow], rows: Sequence[ResourceRow]
) -> tuple[RowLevel, str]:
    """Return the headline, which sums up the cluster's state, and its severity."""
    services = [row for row in rows if not row["power"]]
    down = [row["id"] for row in services if row["level"] == "critical"]
    offline = [node["name"] for node in nodes if node["phase"] not in UP_PHASES]

    if not state["cluster"]["quorate"]:
        return "critical", "No quorum"
    if down and all(_is_moving(row) for row in services if row["id"] in down) and not offline:
        return "warning", f"{format_names(down)} {_verb(down)} starting"
    if down:
        return "critical", f"{format_names(down)} {_verb(down)} down"

    if state["cluster"]["maintenance"]:
        return "warning", "Maintenance mode is on, so resources are not monitored"
    if not services:
        return "good", "No services yet"

    # The colour is at least that of `pcsx status --check`.
    level = _LEVELS[0 if _is_settling(nodes) else severity_of(state)]
    is_idle = [row["level"] == "idle" for row in services]
    if all(is_idle):
        return "critical" if level == "critical" else "warning", "All services are stopped"
    if level == "critical":
        return level, "Services are running, but there is a critical problem"

    text = "All enabled services running" if any(is_idle) else "All services running"
    if offline:
        return "warning", f"{text} (unavailable: {format_names(offline, 'nodes')})"
    return level, text if level == "good" else f"{text}, with warnings"


def _is_moving(row: ResourceRow) -> bool:
    """Return whether a service is being started or moved, and none of it has failed."""
    states = {state for primitives in row["on"].values() for _, state in primitives}
    return bool(states & {"starting", "stopping"}) and not states & {"failed", "blocked", "unknown"}


def _progress(nodes: Sequence[NodeRow], rows: Sequence[ResourceRow]) -> list[str]:
    """Return what the cluster is doing about services that are down, if anything."""
    down = [row for row in rows if not row["power"] and row["level"] == "critical"]
    starting = sorted(
        node
        for row in down
        for node, primitives in row["on"].items()
        if any(state == "starting" for _, state in primitives)
    )
    if starting:
        return [f"starting on {format_names([*dict.fromkeys(starting)], 'nodes')}"]

    being_fenced = [node["name"] for node in nodes if node["phase"] == "fencing"]
    if down and being_fenced:
        return [f"waiting until {format_names(being_fenced, 'nodes')} is fenced"]
    return []


def _headline_details(state: Status, nodes: Sequence[NodeRow]) -> list[str]:
    """Return the short details that are shown beside the headline."""
    up_count = sum(node["phase"] in UP_PHASES for node in nodes)
    cluster = state["cluster"]
    details = [f"{up_count} of {len(nodes)} nodes"]
    if cluster["quorate"] and len(nodes) > 1 and (readiness := state["reserve"]["text"]):
        details.append(readiness)
    if not cluster["fencing"]["required"]:
        details.append("fencing is off")
    elif not cluster["fencing"]["devices"] and not cluster["fencing"].get("watchdog_timeout_ms"):
        has_leases = cluster["fencing"].get("has_leases")
        details.append("fencing by leases" if has_leases else "no fence device")
    return details


def format_names(names: Sequence[str], noun: str = "services") -> str:
    """Format up to three *names*, or else their number with *noun*."""
    if len(names) > 3:
        return f"{len(names)} {noun}"
    return ", ".join(names) if len(names) == 3 else " and ".join(names)


def _verb(names: Sequence[str]) -> str:
    return "is" if len(names) == 1 else "are"


# --- differences


def difference(old: Overview | None, new: Overview) -> OverviewDelta:
    """Return the parts of *new* that differ from *old*; rows are compared one by one."""
    if old is None:
        return {**new, "rows": {**new["rows"]}}
    before = old["rows"]
    after = new["rows"]
    rows = {id: after.get(id) for id in after | before if before.get(id) != after.get(id)}

    delta: OverviewDelta = {"rows": rows} if rows else {}
    if old["cluster"] != new["cluster"]:
        delta["cluster"] = new["cluster"]
    if old["headline"] != new["headline"]:
        delta["headline"] = new["headline"]
    if old["nodes"] != new["nodes"]:
        delta["nodes"] = new["nodes"]
    if old["order"] != new["order"]:
        delta["order"] = new["order"]
    if old["problems"] != new["problems"]:
        delta["problems"] = new["problems"]
    if old["reserve"] != new["reserve"]:
        delta["reserve"] = new["reserve"]
    return delta


def apply_delta(old: Overview, delta: OverviewDelta) -> Overview:
    """Return the overview after *delta*, which `difference` returned; *old* is not changed."""
    rows = {id: row for id, row in (old["rows"] | delta.get("rows", {})).items() if row is not None}
    return {**old, **delta, "rows": rows}
