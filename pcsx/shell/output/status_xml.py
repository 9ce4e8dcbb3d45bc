"""The state as the XML of `crm_mon`, for programs that read it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.cib.tickets import LAST_GRANTED
from pcsx.pe.digests import escaped
from pcsx.pe.model import FailedOperation, Node, WorkingSet
from pcsx.pe.report import PENDING, is_active
from pcsx.pe.state import resource_object
from pcsx.pe.status_details import RESULTS, STATES, shown_attributes
from pcsx.shell.compat.mon_selection import ALL, Ban, Selection, bans, chosen_records, parts
from pcsx.shell.output.operation_records import RecordedResource, task_of, time_text

API: Final = "2.38"
Json = Mapping[str, Any]


def status_xml(
    value: Json,
    work: WorkingSet,
    *,
    version: str = "",
    chosen: Selection = ALL,
    by_node: bool = False,
    fencings: Sequence[str] | None = None,
) -> str:
    """Return the *chosen* part of the state *value* (`pcsx-status/1`); *work* is its working set.

    With *by_node*, running resources are inside of their nodes. *fencings* are elements.
    """
    shown = chosen.sections
    lines = ['<?xml version="1.0"?>']
    lines.append(_open("pacemaker-result", {"api-version": API, "request": "crm_mon -r -1 -X"}))
    lines += _section("summary", _summary(value, work, version, shown))
    if "nodes" in shown:
        lines += _section("nodes", _nodes(value, work, chosen, by_node=by_node))
    if "resources" in shown:
        partly = {one.id for one in work.resources if by_node and is_active(one, partly=False)}
        found = [parts(one, chosen) for one in value["resources"] if one["id"] not in partly]
        lines += _section("resources", (line for one in found if one for line in _of(one, work)))
    if "attributes" in shown:
        lines += _section("node_attributes", _attributes(work, chosen))
    if shown & {"operations", "failcounts"}:
        lines += _section("node_history", _history(work, chosen, whole="operations" in shown))
    if "failures" in shown:
        lines += _section("failures", map(_failure, chosen.failures(work)))
    if fencings is not None and any(name.startswith("fencing") for name in shown):
        lines += ['  <fence_history status="0">', *(f"    {each}" for each in fencings)]
        lines.append("  </fence_history>")
    if "tickets" in shown:
        lines += _section("tickets", map(_ticket, value["tickets"]))
    if "bans" in shown:
        lines += _section("bans", map(_ban, bans(work, chosen)))
    lines += ['  <status code="0" message="OK"/>', "</pacemaker-result>"]
    return "\n".join(lines) + "\n"


def _tag(name: str, pairs: Mapping[str, object]) -> str:
    written = "".join(f' {key}="{escaped(_word(value))}"' for key, value in pairs.items())
    return f"{name}{written}"


def _word(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _open(name: str, pairs: Mapping[str, object]) -> str:
    return f"<{_tag(name, pairs)}>"


def _leaf(name: str, pairs: Mapping[str, object]) -> str:
    return f"<{_tag(name, pairs)}/>"


def _section(name: str, lines: Iterable[str]) -> list[str]:
    inner = [f"    {line}" for line in lines]
    return [f"  <{name}>", *inner, f"  </{name}>"] if inner else []


def _summary(value: Json, work: WorkingSet, version: str, shown: Collection[str]) -> Iterator[str]:
    cluster, counts = value["cluster"], value["counts"]
    if "stack" in shown:
        yield _leaf("stack", {"type": "corosync"})
    if "dc" in shown:
        dc: dict[str, object] = {"present": bool(cluster["dc"])}
        if cluster["dc"]:
            id = next((n["id"] for n in value["nodes"] if n["name"] == cluster["dc"]), "")
            dc |= {"version": version, "name": cluster["dc"], "id": id}
            dc |= {"with_quorum": cluster["quorate"], "mixed_version": False}
        yield _leaf("current_dc", dc)
    if "times" in shown:
        yield _leaf("last_update", {"time": value["at"]})
    if "counts" in shown:
        yield _leaf("nodes_configured", {"number": counts["nodes"]})
        resources = {
            "number": counts["instances"],
            "disabled": counts["instances_disabled"],
            "blocked": counts["instances_blocked"],
        }
        yield _leaf("resources_configured", resources)
    if "options" in shown:
        yield _leaf("cluster_options", _cluster_options(value, work))


def _cluster_options(value: Json, work: WorkingSet) -> dict[str, object]:
    options = work.options
    return {
        "stonith-enabled": bool(value["cluster"]["fencing"].get("required")),
        "symmetric-cluster": options.symmetric,
        "no-quorum-policy": options.no_quorum_policy.value,
        "maintenance-mode": value["cluster"]["maintenance"],
        "stop-all-resources": options.stop_all,
        "stonith-timeout-ms": options.fencing_timeout_ms,
        "priority-fencing-delay-ms": options.priority_fencing_delay_ms,
    }


def _nodes(value: Json, work: WorkingSet, chosen: Selection, *, by_node: bool) -> Iterator[str]:
    read = {node.name: node for node in work.nodes}
    for node_value in value["nodes"]:
        if not chosen.has_node(node_value["name"]):
            continue
        node = read.get(node_value["name"])
        line = _node(node_value, node)
        running = [one for one in node.running if chosen.has(one)] if by_node and node else []
        if running:
            yield f"{line.removesuffix('/>')}>"
            for one in running:
                yield from (f"  {each}" for each in _primitive(resource_object(one), work))
            yield "</node>"
        else:
            yield line


def _node(node: Json, read: Node | None) -> str:
    return _leaf(
        "node",
        {
            "name": node["name"], "id": node["id"], "online": node["online"],
            "standby": node["standby"],
            "standby_onfail": read is not None and read.standby_by_failure,
            "maintenance": node["maintenance"], "pending": node["pending"],
            "unclean": node["unclean"], "health": node["health"] or "green",
            "shutdown": read is not None and read.shutting_down,
            "expected_up": read is not None and read.expected_up, "is_dc": node["dc"],
            "resources_running": node["running"], "type": node["type"],
        },
    )  # fmt: skip


def _of(one: Json, work: WorkingSet) -> Iterator[str]:
    """Yield the lines of one resource and everything inside it."""
    if "children" not in one:
        yield from _primitive(one, work)
        return
    name = "clone" if one["kind"] == "promotable" else str(one["kind"])
    pairs: dict[str, object] = {"id": one["id"]}
    if name == "clone":
        clone = work.by_id.get(one["id"])
        pairs["multi_state"] = one["kind"] == "promotable"
        pairs["unique"] = clone is not None and clone.globally_unique
    elif name == "group":
        pairs["number_resources"] = len(one["children"])
    pairs |= {"managed": one["managed"], "disabled": one["disabled"]}
    if name == "clone":
        pairs |= {"failed": clone is not None and clone.failed, "failure_ignored": False}
    yield _open(name, pairs)
    for child in one["children"]:
        yield from (f"  {line}" for line in _of(child, work))
    yield f"</{name}>"


def _primitive(one: Json, work: WorkingSet) -> Iterator[str]:
    known = work.by_id.get(one["id"])
    wanted = known.meta.get("target-role") if known is not None else None
    pairs = {
        "id": one["name"], "resource_agent": one["agent"], "role": one["role"],
        **({"target_role": wanted} if wanted else {}),
        "active": one["active"], "orphaned": one["orphan"], "blocked": one["blocked"],
        "managed": one["managed"], "failed": one["failed"],
        "failure_ignored": False, "nodes_running_on": len(one["nodes"]),
    }  # fmt: skip
    if one["pending"]:
        pairs["pending"] = PENDING.get(one["pending"], one["pending"])
    if not one["nodes"]:
        yield _leaf("resource", pairs)
        return
    yield _open("resource", pairs)
    ids = {node.name: node.id for node in work.nodes}
    for name in one["nodes"]:
        yield f"  {_leaf('node', {'name': name, 'id': ids.get(name, ''), 'cached': True})}"
    yield "</resource>"


def _attributes(work: WorkingSet, chosen: Selection) -> Iterator[str]:
    for node in work.nodes:
        if chosen.has_node(node.name) and (shown := shown_attributes(node)):
            yield _open("node", {"name": node.name})
            for name, text in shown.items():
                yield f"  {_leaf('attribute', {'name': name, 'value': text})}"
            yield "</node>"


def _history(work: WorkingSet, chosen: Selection, *, whole: bool) -> Iterator[str]:
    for name, resources in chosen_records(work, chosen):
        yield _open("node", {"name": name})
        for one in resources:
            yield from (f"  {line}" for line in _recorded(one, whole=whole))
        yield "</node>"


def _recorded(one: RecordedResource, *, whole: bool) -> Iterator[str]:
    pairs: dict[str, object] = {
        "id": one.id, "orphan": one.orphan, "migration-threshold": one.threshold,
    }  # fmt: skip
    if one.fail_count:
        pairs |= {"fail-count": one.fail_count, "last-failure": time_text(one.last_failure_s)}
    yield _open("resource_history", pairs)
    for entry in one.operations if whole else ():
        attributes: dict[str, object] = {
            "call": entry.call_id, "task": task_of(entry), "rc": entry.exit_code,
            "rc_text": RESULTS.get(entry.exit_code, "unknown"),
        }  # fmt: skip
        if entry.interval_ms:
            attributes["interval"] = f"{entry.interval_ms}ms"
        if entry.changed_s > 0:
            attributes["last-rc-change"] = time_text(entry.changed_s)
        attributes |= {
            name: f"{ms}ms" for name in ("exec-time", "queue-time") if (ms := entry.get(name))
        }
        yield f"  {_leaf('operation_history', attributes)}"
    yield "</resource_history>"


def _failure(failure: FailedOperation) -> str:
    entry = failure.operation
    changed_s = entry.changed_s
    return _leaf(
        "failure",
        {
            "op_key": f"{failure.rsc.base_id}_{entry.task}_{entry.interval_ms}",
            "node": failure.node.name, "exitstatus": RESULTS.get(failure.exit_code, "unknown"),
            "exitreason": entry.get("exit-reason"), "exitcode": failure.exit_code,
            "call": entry.call_id, "status": STATES.get(failure.status, "unknown"),
            "last-rc-change": f"{datetime.fromtimestamp(changed_s, UTC):%Y-%m-%d %H:%M:%SZ}"
            if changed_s > 0 else "",
            "queued": entry.get("queue-time", "0"), "exec": entry.get("exec-time", "0"),
            "interval": entry.interval_ms, "task": entry.task,
        },
    )  # fmt: skip


def _ticket(one: Json) -> str:
    state = one["attributes"]
    pairs: dict[str, object] = {
        "id": one["id"],
        "status": "granted" if one["granted"] else "revoked",
        "standby": one["standby"],
    }
    return _leaf("ticket", pairs | {k: v for k, v in state.items() if k == LAST_GRANTED})


def _ban(ban: Ban) -> str:
    only = dict.fromkeys(("promoted-only", "master_only"), ban.promoted_only)
    pairs = {"id": ban.id, "resource": ban.resource, "node": ban.node, "weight": ban.score}
    return _leaf("ban", pairs | only)
