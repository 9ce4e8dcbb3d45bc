"""Formats the cluster status as `crm_mon`'s text output."""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from pcsx.cib.objects.status import HistoryOperation
from pcsx.cib.state.tickets import is_granted, is_standby
from pcsx.common.status_model import FencingCase
from pcsx.pe.model import FailedOperation, WorkingSet
from pcsx.pe.output.report import health_of, instance_counts, node_status
from pcsx.pe.output.status_details import RESULTS, STATES, shown_attributes
from pcsx.text.listing import counted
from pcsx.text.plain_text import one_line
from pcsx.text.redact import masked
from pcsx.tools.arguments import Arguments
from pcsx.tools.crm_ticket import State, granted_at
from pcsx.tools.fencings import event_status, event_text
from pcsx.tools.markup import time_text
from pcsx.tools.mon.connectivity import connectivity_remark, expected_scores
from pcsx.tools.mon.records import RecordedResource, task_of
from pcsx.tools.mon.resources import ResourceLines, node_line
from pcsx.tools.mon.selection import Ban, Selection, bans, chosen_records
from pcsx.tools.mon.view import MonitorView
from pcsx.tools.table import VERSION

_QUORUM_POLICIES: Final = {
    "stop": "Stop ALL resources",
    "freeze": "Freeze resources",
    "ignore": "Ignore",
    "demote": "Demote promotable resources and stop all other resources",
}


def status_text(view: MonitorView, options: Arguments, *, mask_secrets: bool) -> str:
    """Return the selected sections, optionally with secrets in the node attributes masked."""
    work = view.work
    chosen = view.chosen
    shown = view.chosen.sections
    sections = [_summary(view)]
    resources = ResourceLines(work, chosen, options)
    show_inactive = "inactive" in options
    by_node = "group-by-node" in options

    if "nodes" in shown:
        lines = [*(resources.by_node() if by_node else _nodes(view, "show-detail" in options))]
        sections.append(["Node List:", *lines] if lines else [])

    if "resources" in shown and by_node:
        stopped = [*resources.inactive()] if show_inactive else []
        sections.append(["Inactive Resources:", *stopped] if stopped else [])
    elif "resources" in shown:
        title = "Full List of Resources:" if show_inactive else "Active Resources:"
        placeholder = "  * No resources" if show_inactive else "  * No active resources"
        sections.append([title, *(list(resources.full_list()) or [placeholder])])

    if "attributes" in shown:
        sections.append(_attributes(work, chosen, mask_secrets=mask_secrets))
    if "operations" in shown:
        timed = "timing-details" in options
        sections.append(["Operations:", *_operations(work, chosen, timed=timed)])
    elif "failcounts" in shown:
        sections.append(["Migration Summary:", *_fail_counts(work, chosen)])
    if "failures" in shown and (failures := chosen.failures(work)):
        sections.append(["Failed Resource Actions:", *map(_failure, failures)])

    full_history = options.get("fence-history") == "3"
    sections += _fencings(chosen.fencings(view.fencings or ()), shown, whole=full_history)
    if "tickets" in shown and (tickets := view.tickets):
        sections.append(["Tickets:", *(_ticket(*item) for item in tickets.items())])
    if "bans" in shown and (lines := [_ban(item) for item in bans(work, chosen)]):
        sections.append(["Negative Location Constraints:", *lines])

    text = "\n\n".join("\n".join(lines) for lines in sections if lines)
    return f"{text}\n" if text else ""


def _fencings(
    fencings: Sequence[FencingCase], shown: Collection[str], *, whole: bool
) -> Iterator[list[str]]:
    """Yield the fencing sections: one combined history if successes are shown, or else two."""
    groups = {"Failed Fencing Actions:": "failed", "Pending Fencing Actions:": "pending"}
    for title, status in (
        {"Fencing History:": ""} if "fencing-succeeded" in shown else groups
    ).items():
        if cases := [case for case in fencings if status in ("", event_status(case))]:
            yield [title, *(f"  * {event_text(case, whole=whole)}" for case in cases)]


def _ban(ban: Ban) -> str:
    role = "in Promoted role " if ban.promoted_only else ""
    return f"  * {ban.id}\tprevents {ban.resource} from running {role}on {ban.node}"


def _ticket(name: str, state: State) -> str:
    since = f' last-granted="{at}"' if (at := granted_at(state)) else ""
    word = "granted" if is_granted(state) else "revoked"
    return f"  * {name}: {word}{' [standby]' if is_standby(state) else ''}{since}"


def _summary(view: MonitorView) -> list[str]:
    work = view.work
    shown = view.chosen.sections
    change = view.last_change
    quorum = "with quorum" if work.quorate else "WITHOUT quorum"
    dc = f"{view.dc.name} (version {VERSION}) - partition {quorum}" if view.dc else "NONE"

    author_fields = zip(("by", "via", "on"), ("user", "client", "origin"), strict=True)
    author = " ".join(f"{word} {change[name]}" for word, name in author_fields if change[name])

    total, disabled, blocked = instance_counts(work)
    inactive_counts = []
    if disabled:
        inactive_counts.append(f"{disabled} DISABLED")
    if blocked:
        inactive_counts.append(f"{blocked} BLOCKED from further action due to failure")

    parts = (
        ("stack", "Stack: corosync"),
        ("dc", f"Current DC: {dc}"),
        *([("times", f"Last updated: {time_text(work.now_s)}")] if view.chosen.shows_clock else ()),
        ("times", f"Last change:  {change['time']} {author}".rstrip()),
        ("counts", f"{counted(len(work.nodes), 'node')} configured"),
        (
            "counts",
            f"{counted(total, 'resource instance')} configured"
            + (f" ({', '.join(inactive_counts)})" if inactive_counts else ""),
        ),
        *(("options", text) for text in _cluster_options(work)),
    )

    lines = [f"  * {text}" for section, text in parts if section in shown]
    lines = ["Cluster Summary:", *lines] if lines else []
    if work.options.maintenance_mode and "maint-mode" in shown:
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


def _nodes(view: MonitorView, detailed: bool) -> Iterator[str]:
    """Yield the nodes in a special state one by one, then the others together."""
    groups = dict.fromkeys(
        ("Online", "OFFLINE", "RemoteOnline", "RemoteOFFLINE", "GuestOnline"), ""
    )
    for node in view.work.nodes:
        if not view.chosen.has_node(node.name):
            continue
        state = node_status(node)
        health = health_of(view.work, node)
        if detailed or health or state not in ("online", "OFFLINE"):
            yield node_line(node, detailed=detailed) + (f" (health is {health})" if health else "")
        elif node.online or not node.is_guest:
            kind = "Guest" if node.is_guest else "Remote" if node.is_pcmk_remote else ""
            groups[kind + ("Online" if node.online else "OFFLINE")] += f" {node.name}"
    yield from (f"  * {kind}: [{names} ]" for kind, names in groups.items() if names)


def _attributes(work: WorkingSet, chosen: Selection, *, mask_secrets: bool) -> list[str]:
    lines = ["Node Attributes:"]
    for node in work.nodes:
        shown = shown_attributes(node)
        if mask_secrets:
            shown = {name: one_line(masked(name, value)) for name, value in shown.items()}
        expected = expected_scores(work, node)
        pairs = [
            f"    * {name:<32}\t: {value:<10}{connectivity_remark(value, expected.get(name))}"
            for name, value in shown.items()
        ]
        lines += [f"  * Node: {node.name}:", *pairs] if pairs and chosen.has_node(node.name) else []
    return lines if len(lines) > 1 else []


def _fail_counts(work: WorkingSet, chosen: Selection) -> Iterator[str]:
    for name, resources in chosen_records(work, chosen, with_operations=False):
        yield f"  * Node: {name}:"
        yield from (f"    * {_title(record)}" for record in resources)


def _operations(work: WorkingSet, chosen: Selection, *, timed: bool) -> Iterator[str]:
    for name, resources in chosen_records(work, chosen, with_operations=True):
        yield f"  * Node: {name}:"
        for record in resources:
            yield f"    * {_title(record)}:"
            yield from (f"      * {_operation(entry, timed=timed)}" for entry in record.operations)


def _title(record: RecordedResource) -> str:
    title = f"{record.id}: migration-threshold={record.threshold}"
    if record.fail_count:
        title += (
            f" fail-count={record.fail_count} last-failure='{time_text(record.last_failure_s)}'"
        )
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
