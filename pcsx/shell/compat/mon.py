"""The output of `crm_mon`, for people, Ansible roles and monitoring that call it by that name."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime
from html import escape
from typing import Any, Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.objects import HistoryOperation
from pcsx.pe.digests import escaped
from pcsx.pe.model import FailedOperation, WorkingSet
from pcsx.pe.status_details import RESULTS, STATES, shown_attributes
from pcsx.plain_text import one_line
from pcsx.redact import masked
from pcsx.shell.compat.mon_resources import ResourceLines
from pcsx.shell.compat.mon_selection import Ban, Selection, bans, chosen_records, selection
from pcsx.shell.output.operation_records import TIME, RecordedResource, task_of, time_text
from pcsx.shell.output.status_xml import status_xml

Json = Mapping[str, Any]
Options = Mapping[str, str]
_CHANGED: Final = ("user", "client", "origin")
_QUORUM_POLICIES: Final = {
    "stop": "Stop ALL resources", "freeze": "Freeze resources", "ignore": "Ignore",
    "demote": "Demote promotable resources and stop all other resources",
}  # fmt: skip


class FencingEvent(NamedTuple):
    """A fencing: `success`, `failed` or `pending`, and its lines in both formats."""

    status: str
    text: str
    xml: str


def as_xml(
    value: Json,
    work: WorkingSet,
    cib: Cib,
    options: Options,
    version: str,
    fencings: Sequence[FencingEvent] | None = None,
) -> str:
    """Return the state as XML; `--as-xml` has the older outermost element.

    *fencings* is None for a file, which has no history of them.
    """
    update = '<last_update time="{}"/>'
    changed = {"time": _time(str(cib.tree.get("cib-last-written") or ""))}
    changed |= {name: str(cib.tree.get(f"update-{name}") or "") for name in _CHANGED}
    pairs = " ".join(f'{name}="{escaped(text)}"' for name, text in changed.items())
    times = f"{update.format(_time(value['at']))}\n    <last_change {pairs}/>"
    chosen = selection(cib, options, xml=True)
    shown = None if fencings is None else [each.xml for each in _fenced(fencings, chosen)]
    by_node = "group-by-node" in options
    text = status_xml(
        value, work, version=version, chosen=chosen, by_node=by_node, fencings=shown
    ).replace(update.format(value["at"]), times, 1)
    if "output-as" in options:
        return text
    lines = [line for line in text.splitlines() if not line.startswith("  <status ")]
    lines[1], lines[-1] = f'<crm_mon version="{version}">', "</crm_mon>"
    return "\n".join(lines) + "\n"


def as_text(
    value: Json,
    work: WorkingSet,
    cib: Cib,
    options: Options,
    version: str,
    fencings: Sequence[FencingEvent] | None = None,
) -> str:
    """Return the state of *cib* as text, with the sections that *options* ask for."""
    chosen = selection(cib, options, xml=False)
    shown = chosen.sections
    sections = [_summary(value, work, cib, version, shown)]
    resources = ResourceLines(work, chosen, options)
    everything = "inactive" in options
    by_node = "group-by-node" in options
    if "nodes" in shown:
        lines = _nodes(value, chosen, alone="show-detail" in options)
        sections.append(["Node List:", *resources.by_node()] if by_node else lines)
    if "resources" in shown and by_node:
        stopped = [*resources.not_everywhere()] if everything else []
        sections.append(["Inactive Resources:", *stopped] if stopped else [])
    elif "resources" in shown:
        lines = [*resources.whole()] or [f"  * No {'' if everything else 'active '}resources"]
        title = "Full List of Resources:" if everything else "Active Resources:"
        sections.append([title, *lines])
    if "attributes" in shown:
        is_page = options.get("output-as") == "html" or "as-html" in options
        sections.append(_attributes(work, chosen, hides=is_page or sys.stdout.isatty()))
    if "operations" in shown:
        timed = "timing-details" in options
        sections.append(["Operations:", *_operations(work, chosen, timed=timed)])
    elif "failcounts" in shown:
        sections.append(["Migration Summary:", *_fail_counts(work, chosen)])
    if "failures" in shown and (failures := chosen.failures(work)):
        sections.append(["Failed Resource Actions:", *map(_failure, failures)])
    sections += _fencings(_fenced(fencings or (), chosen), shown)
    if value["tickets"] and "tickets" in shown:
        sections.append(["Tickets:", *map(_ticket, value["tickets"])])
    if "bans" in shown and (lines := [_ban(each) for each in bans(work, chosen)]):
        sections.append(["Negative Location Constraints:", *lines])
    return "\n\n".join("\n".join(lines) for lines in sections if lines) + "\n"


def _fenced(fencings: Sequence[FencingEvent], chosen: Selection) -> list[FencingEvent]:
    names = {"failed": "fencing-failed", "pending": "fencing-pending"}
    return [
        each for each in fencings if names.get(each.status, "fencing-succeeded") in chosen.sections
    ]


def _fencings(found: Sequence[FencingEvent], shown: Collection[str]) -> Iterator[list[str]]:
    """Yield the sections of fencings: one if successful ones are shown, or else two."""
    groups: list[tuple[str, tuple[str, ...]]]
    groups = [("Fencing History:", ("success", "failed", "pending"))]
    if "fencing-succeeded" not in shown:
        groups = [
            ("Failed Fencing Actions:", ("failed",)),
            ("Pending Fencing Actions:", ("pending",)),
        ]
    for title, statuses in groups:
        if lines := [f"  * {each.text}" for each in found if each.status in statuses]:
            yield [title, *lines]


def _ban(ban: Ban) -> str:
    role = "in Promoted role " if ban.promoted_only else ""
    return f"  * {ban.id}\tprevents {ban.resource} from running {role}on {ban.node}"


def _ticket(one: Json) -> str:
    since = f' last-granted="{_time(one["last_granted"])}"' if one["last_granted"] else ""
    state = "granted" if one["granted"] else "revoked"
    return f"  * {one['id']}: {state}{' [standby]' if one['standby'] else ''}{since}"


def as_html(text: str) -> str:
    """Return *text* as an HTML page that reloads itself every 5 s."""
    return (
        '<!DOCTYPE html>\n<html><head><meta charset="utf-8"><meta http-equiv="refresh" '
        f'content="5"><title>Cluster Status</title></head>\n<body><pre>{escape(text)}</pre>'
        "</body></html>\n"
    )


def as_line(value: Json) -> tuple[int, str]:
    """Return the exit status for Nagios (0: all nodes are online, 1: warning) and its line."""
    away = [f"offline node: {node['name']}" for node in value["nodes"] if not node["online"]]
    away += [f"standby node: {node['name']}" for node in value["nodes"] if node["standby"]]
    parts = [*([] if value["cluster"]["dc"] else ["No DC"]), *([" ".join(away)] if away else [])]
    if parts:
        return 1, f"CLUSTER WARN: {', '.join(parts)}\n"
    counts = value["counts"]
    number = f"{counts['nodes_online']} nodes online, {counts['instances']} resource instances"
    return 0, f"CLUSTER OK: {number} configured\n"


def _summary(
    value: Json, work: WorkingSet, cib: Cib, version: str, shown: Collection[str]
) -> list[str]:
    cluster, counts, root = value["cluster"], value["counts"], cib.tree
    quorum = "with quorum" if cluster["quorate"] else "WITHOUT quorum"
    dc = f"{cluster['dc']} (version {version}) - partition {quorum}" if cluster["dc"] else "NONE"
    ways = zip(("by", "via", "on"), (f"update-{name}" for name in _CHANGED), strict=True)
    changed = " ".join(f"{word} {root.get(name)}" for word, name in ways if root.get(name))
    written = _time(str(root.get("cib-last-written") or ""))
    parts = (
        ("stack", "Stack: corosync"),
        ("dc", f"Current DC: {dc}"),
        ("times", f"Last updated: {_time(value['at'])}"),
        ("times", f"Last change:  {written} {changed}".rstrip()),
        ("counts", f"{_count(counts['nodes'], 'node')} configured"),
        ("counts", f"{_count(counts['instances'], 'resource instance')} configured"
         f"{_out_of_work(counts)}"),
        *(("options", text) for text in _cluster_options(work)),
    )  # fmt: skip
    lines = [f"  * {text}" for section, text in parts if section in shown]
    lines = ["Cluster Summary:", *lines] if lines else []
    if cluster["maintenance"] and "maint-mode" in shown:
        lines += [
            "",
            "              *** Resource management is DISABLED ***",
            "  The cluster will not attempt to start, stop or recover services",
        ]
    return lines


def _cluster_options(work: WorkingSet) -> Iterator[str]:
    options = work.options
    yield f"STONITH of failed nodes {'enabled' if options.fencing_enabled else 'disabled'}"
    yield f"Cluster is {'symmetric' if options.symmetric else 'asymmetric'}"
    policy = options.no_quorum_policy.value
    yield f"No quorum policy: {_QUORUM_POLICIES.get(policy, policy.capitalize())}"


def _out_of_work(counts: Json) -> str:
    """Return how many instances are disabled or blocked, in brackets."""
    disabled, blocked = counts["instances_disabled"], counts["instances_blocked"]
    words = [f"{disabled} DISABLED"] if disabled else []
    words += [f"{blocked} BLOCKED from further action due to failure"] if blocked else []
    return f" ({', '.join(words)})" if words else ""


def _nodes(value: Json, chosen: Selection, *, alone: bool) -> list[str]:
    lines, groups = [], {"Online": "", "OFFLINE": "", "RemoteOnline": "", "GuestOnline": ""}
    for node in value["nodes"]:
        state, name = str(node["state"]), node["name"]
        if not chosen.has_node(name):
            continue
        if alone:
            lines.append(f"  * Node {name}: {state}")
        elif node["online"] and not (node["standby"] or node["maintenance"] or node["pending"]):
            kind = {"remote": "RemoteOnline", "guest": "GuestOnline"}.get(node["type"], "Online")
            groups[kind] += f" {name}"
        elif state == "OFFLINE" and not node["unclean"]:
            groups["OFFLINE"] += f" {name}"
        else:
            lines.append(f"  * Node {name}: {state}")
    lines += [f"  * {kind}: [{names} ]" for kind, names in groups.items() if names]
    return ["Node List:", *lines] if lines else []


def _attributes(work: WorkingSet, chosen: Selection, *, hides: bool) -> list[str]:
    lines = ["Node Attributes:"]
    for node in work.nodes:
        shown = shown_attributes(node)
        if hides:
            shown = {name: one_line(masked(name, value)) for name, value in shown.items()}
        told = [f"    * {name:<32}\t: {value:<10}" for name, value in shown.items()]
        lines += [f"  * Node: {node.name}:", *told] if told and chosen.has_node(node.name) else []
    return lines if len(lines) > 1 else []


def _fail_counts(work: WorkingSet, chosen: Selection) -> Iterator[str]:
    for name, resources in chosen_records(work, chosen):
        if failed := [one for one in resources if one.fail_count]:
            yield f"  * Node: {name}:"
            yield from (f"    * {_title(one)}" for one in failed)


def _operations(work: WorkingSet, chosen: Selection, *, timed: bool) -> Iterator[str]:
    for name, resources in chosen_records(work, chosen):
        yield f"  * Node: {name}:"
        for one in resources:
            yield f"    * {_title(one)}:"
            yield from (f"      * {_operation(each, timed=timed)}" for each in one.operations)


def _title(one: RecordedResource) -> str:
    title = f"{one.id}: migration-threshold={one.threshold}"
    if one.fail_count:
        title += f" fail-count={one.fail_count} last-failure='{time_text(one.last_failure_s)}'"
    return title


def _operation(entry: HistoryOperation, *, timed: bool) -> str:
    details = [f'interval="{entry.interval_ms}ms"'] if entry.interval_ms else []
    if timed:
        details += [f'last-rc-change="{time_text(entry.changed_s)}"'] if entry.changed_s > 0 else []
        times = ("exec-time", "queue-time")
        details += [f'{name}="{entry.get(name)}ms"' for name in times if entry.get(name)]
        details.append(f"rc={entry.exit_code} ({RESULTS.get(entry.exit_code, 'unknown')})")
    return f"({entry.call_id}) {task_of(entry)}{': ' if details else ''}{' '.join(details)}"


def _failure(failure: FailedOperation) -> str:
    entry = failure.operation
    every = f"{_duration(entry.interval_ms)}-interval " if entry.interval_ms else ""
    reason = entry.get("exit-reason")
    text = f"  * {failure.rsc.base_id} {every}{task_of(entry)} on {failure.node.name} "
    if failure.status == 0:
        text += f"returned '{RESULTS.get(failure.exit_code, 'unknown')}'"
        text += f" ({reason})" if reason else ""
    else:
        state = STATES.get(failure.status, "unknown")
        text += f"could not be executed ({state}{f': {reason}' if reason else ''})"
    if entry.changed_s > 0:
        text += f" at {time_text(entry.changed_s)}"
    taken_ms = int(entry.get("exec-time") or 0)
    return f"{text} after {_duration(taken_ms)}" if taken_ms > 0 else text


def _duration(ms: int) -> str:
    """Return a duration as Pacemaker prints it: 1m30s, 250ms."""
    units = (("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1))
    text = ""
    for unit, size in units:
        count, ms = divmod(ms, size)
        text += f"{count}{unit}" if count else ""
    return text or "0s"


def _time(text: str) -> str:
    try:
        return f"{datetime.fromisoformat(text).astimezone():{TIME}}"
    except ValueError:
        return text


def _count(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"


def show(cib: Cib, value: Json, only: str = "") -> Iterator[str]:
    """Yield each node, or the node *only*, with its attributes, as crmsh lists them."""
    away = {node["name"] for node in value["nodes"] if not node["online"] and value["observed"]}
    nodes = cib.tree.iterfind("configuration/nodes/node")
    for node in sorted(nodes, key=lambda node: node.get("uname") or ""):
        name, id = node.get("uname"), node.get("id")
        if only in ("", name):
            state = "(offline)" if name in away else ""
            title = f"{name}" if id == name else f"{name}({id})"
            yield f"{title}: {node.get('type') or 'member'}{state}"
            pairs = [*node.iterfind("instance_attributes/nvpair")]
            if pairs:
                yield "\t" + " ".join(f"{e.get('name')}={e.get('value')}" for e in pairs)
