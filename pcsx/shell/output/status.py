"""Render `pcsx status` from the cluster state (`common/status_model.py`), called *value* here.

`screen` is the short form for a terminal: the problems, each with a command to run next, then the
resources of each node. `status_lines` is the long form, for `--full`, `--json`, and calls as `pcs`
or `crm`. This module must not import the scheduler or other large modules, because
`monitor/status_fast.py` uses it.
"""

import os
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
lazy from typing import Final

from pcsx.shell.base.called import is_called
from pcsx.shell.output.readiness import hint_lines, table_lines
from pcsx.shell.output.service_details import service_lines
from pcsx.status.expected_resources import expected_to_run, is_running
from pcsx.text.listing import counted, listed
lazy from pcsx.catalog.tables import COMMAND_AGENTS
lazy from pcsx.common.problems import Problem
lazy from pcsx.common.status_model import (
    FencingSummary,
    Status,
    StatusNode,
    StatusPrimitive,
    StatusResource,
    StatusTicket,
)
lazy from pcsx.status.leases import explain_need_for_fencing

PROBLEMS_MAX: Final = 10
"""The maximum number of problems in the short form; `--full` shows all."""
HEALTH_MAX: Final = 6
"""The maximum number of lines of agents' health in the short form."""
SERVICES_MAX: Final = 6
"""The maximum number of services whose details are in the short form."""


def is_brief() -> bool:
    """Return whether to print the short form: on a terminal, and not if called as another tool.

    Scripts that read the text get the long form.
    """
    return sys.stdout.isatty() and not is_called("pcs", "crm", "crm_mon")


def screen(value: Status, *, signs: Mapping[str, str], width: int = 0) -> list[str]:
    """Return the short form. Only problems may be wider than *width*."""
    width = width or _terminal_width()
    lines = [summary_line(value), *(line[:width] for line in _drill_lines(value))]
    lines += [*_undo_lines(value), *_move_lines(value)]
    lines += [line[:width] for line in (*_readiness_hints(value), *_wait_lines(value))]
    if value["problems"]:
        lines += ["", *_problem_lines(value["problems"], signs, width)]

    rows = [*_placement(value)]
    size = max((len(name) for name, _ in rows), default=0)
    lines.append("")
    lines += [
        f"{name:<{size}}  {_join_to_width(items, width - size - 2)}".rstrip()
        for name, items in rows
    ]

    if services := value.get("services", []):
        lines += ["", *(line[:width] for line in service_lines(services[:SERVICES_MAX]))]
        if len(services) > SERVICES_MAX:
            lines.append(f"and {len(services) - SERVICES_MAX} more: pcsx status --full")

    if health := [*_health_lines(value)]:
        lines += ["", *(line[:width] for line in health[:HEALTH_MAX])]
        if len(health) > HEALTH_MAX:
            lines.append(f"and {len(health) - HEALTH_MAX} more: pcsx status --full")
    return lines


def failed_units(value: Status) -> list[str]:
    """Return the systemd units that are not running because they have failed."""
    failed = {failure["resource"] for failure in value["failures"]}
    if not failed:
        return []

    unit_agents = ("systemd:", "service:", *map(":".join, COMMAND_AGENTS))
    return [
        id
        for leaf in _leaves(value["resources"])
        if (id := leaf["id"].partition(":")[0]) in failed and not leaf["disabled"]
        if leaf["failed"] or not leaf["nodes"]
        if leaf["agent"].startswith(unit_agents)
    ]


def _health_lines(value: Status) -> Iterator[str]:
    """Yield what agents report about their resources, except problems, which are shown above."""
    healthy = (leaf for leaf in _leaves(value["resources"]) if "health_severity" not in leaf)
    reports = [
        (leaf["name"], leaf["nodes"][0], leaf["health"]) for leaf in healthy if leaf.get("health")
    ]
    return (f"{name} on {node}: {health}" for name, node, health in sorted(reports))


def _terminal_width() -> int:
    try:
        return min(os.get_terminal_size().columns, 160) or 100
    except OSError:  # not a terminal
        return 100


def summary_line(value: Status) -> str:
    """Return the state in one line: nodes, resources, and failover readiness."""
    cluster = value["cluster"]
    counts = value["counts"]
    name = _title(value) if "manager" in value else cluster["name"] or "Cluster"
    words = [f"{counts['nodes_online']} of {counted(counts['nodes'], 'node')} online"]
    if value["source"] == "file":
        name = f"{name} (from a file)"
        if not value["observed"]:
            words = [counted(counts["nodes"], "node")]

    if text := _resource_summary(value):
        words.append(text)
    if value["observed"] and (disabled := _disabled(value["resources"])):
        words.append(f"{len(disabled)} disabled")

    if not cluster["quorate"] and value["observed"]:
        words.append("no quorum")
    elif text := readiness_text(value):
        words.append(text)
    return f"{name}: {', '.join(words)}"


def _resource_summary(value: Status) -> str:
    """Return how many resources are down, or else how many are running; "" if none should be."""
    if not value["observed"]:
        return counted(value["counts"]["instances"], "resource")

    resources = value["resources"]
    online = {node["name"] for node in value["nodes"] if node["online"]}
    running_flags = [
        is_running(resource, online) for resource in expected_to_run(resources, online)
    ]
    has_failed = False
    if "manager" in value:  # the cluster is Pacemaker's
        unmanaged = (leaf for leaf in _leaves(resources) if not leaf["managed"])
        running_flags += [True for leaf in unmanaged if is_running(leaf, online)]
        has_failed = any(leaf["failed"] for leaf in _leaves(resources))

    if down := running_flags.count(False):
        if any("unknown_on" in leaf for leaf in _leaves(resources)):
            return f"{counted(down, 'resource')} not known to be running"
        return f"{counted(down, 'resource')} {'is' if down == 1 else 'are'} down"

    running = len(running_flags)
    if not running:
        return ""
    if running == 1 or has_failed or _disabled(resources):
        return f"{counted(running, 'resource')} running"
    return f"all {running} resources running"


def readiness_text(value: Status) -> str:
    """Return failover readiness (`reserve` in JSON) in a few words, or "" if it is missing."""
    return value["reserve"]["text"]


def labelled_readiness(value: Status) -> str:
    """Return `readiness_text` after its label, without repeating the words of the label."""
    text = readiness_text(value)
    short_forms = {"failover readiness unknown": "unknown", "failover unverified": "unverified"}
    return f"Failover readiness: {short_forms.get(text, text)}"


def _readiness_hints(value: Status) -> Iterator[str]:
    return hint_lines(value["reserve"], has_problems=bool(value["problems"]))


def _drill_lines(value: Status) -> list[str]:
    if failed := value["failed_drill"]:
        return [f"Last drill: FAILED at {failed['at']} ({failed['reason'].removesuffix('.')})"]
    drill = value["last_drill"]
    return [f"Last drill: passed at {drill['at']} ({drill['scope']})"] if drill else []


def _undo_lines(value: Status) -> Iterator[str]:
    """Yield each change that was made with `--confirmed` and is not confirmed yet."""
    for pending in value["cluster"].get("unconfirmed", ()):
        change = pending["change"]
        until = time.localtime(pending["undo_at_s"])
        is_today = until[:3] == time.localtime()[:3]
        at = time.strftime("%H:%M:%S" if is_today else "%Y-%m-%d %H:%M", until)
        yield f"Change {change} will be undone at {at}. To keep it: pcsx config keep {change}"


def _move_lines(value: Status) -> list[str]:
    """Return a reminder of the constraints that moves and bans have left behind."""
    if not (ids := value.get("held_by_moves")):
        return []
    id = ids[0] if len(ids) == 1 else "ID"
    names = ", ".join(ids) if len(ids) <= 3 else f"{len(ids)} resources"
    return [f"A move or ban still constrains {names}. To remove it: pcsx resource clear {id}"]


def _wait_lines(value: Status) -> list[str]:
    """Return the operations that the cluster is waiting for, unless a problem already says so."""
    text = value["cluster"].get("waits_for")
    if not text or any(problem["code"] == "waiting" for problem in value["problems"]):
        return []
    return [f"{text[0].upper()}{text[1:]}."]


def _disabled(resources: Sequence[StatusResource]) -> set[str]:
    """Return the names of the disabled primitives, counting a clone's instances once."""
    return {leaf["name"] for leaf in _leaves(resources) if leaf["disabled"]}


def _stopped_members(leaves: Sequence[StatusPrimitive]) -> Iterator[str]:
    """Yield the members of a running group, cloned or not, that are not running anywhere."""
    running = {leaf["name"] for leaf in leaves if leaf["nodes"]}
    stopped = {leaf["name"]: leaf["disabled"] for leaf in leaves if leaf["name"] not in running}
    return (f"{name} (disabled)" if is_disabled else name for name, is_disabled in stopped.items())


def _problem_lines(
    problems: Sequence[Problem], signs: Mapping[str, str], width: int
) -> Iterator[str]:
    """Yield the problems, causes first, each with the first command that helps."""
    # Critical problems are the last to be omitted, but those shown keep their order.
    ordered = sorted(problems, key=lambda entry: entry["severity"] != "critical")
    worst = ordered[:PROBLEMS_MAX]
    for problem in (problem for problem in problems if problem in worst):
        text = problem["text"]
        commands = problem["next"].splitlines()
        command = commands[0] if commands else ""
        if "  " in command:  # alternatives, each with its explanation
            yield f"{signs[problem['severity']]} {text}"
            yield from (f"    {line}" for line in commands)
        elif len(text) + len(command) + 5 <= width:
            yield f"{signs[problem['severity']]} {text}   {command}".rstrip()
        else:
            yield f"{signs[problem['severity']]} {text}"
            yield f"    {command}"

    if (omitted := len(ordered) - PROBLEMS_MAX) > 0:
        yield f"  {omitted} more: pcsx status --full"


def _has_unknown_state(value: Status) -> bool:
    """Return whether *value* is from a Pacemaker configuration, whose resources may be running."""
    return "manager" in value and not value["observed"]


def _placement(value: Status) -> Iterator[tuple[str, list[str]]]:
    """Yield each node with its resources, then clones, fence devices, and stopped resources."""
    by_node: dict[str, list[str]] = {node["name"]: [] for node in value["nodes"]}
    online = [node["name"] for node in value["nodes"] if node["online"]]
    clones: list[str] = []
    devices: list[str] = []
    stopped: list[str] = []
    unknown: list[str] = []

    for top in value["resources"]:
        leaves = list(_leaves([top]))
        nodes = list(dict.fromkeys(node for leaf in leaves for node in leaf["nodes"]))
        name = top["id"]
        members = [*_stopped_members(leaves)] if nodes and top["kind"] != "bundle" else []
        is_unknown = _has_unknown_state(value) or any("unknown_on" in leaf for leaf in leaves)
        inactive = unknown if is_unknown else stopped
        inactive.extend(members)

        if any(leaf["agent"].startswith("stonith:") for leaf in leaves):
            is_stopped = not (nodes or top["disabled"] or _has_unknown_state(value))
            devices.append(f"{name} (stopped)" if is_stopped else name)
        elif not nodes:
            inactive.append(f"{name} (disabled)" if top["disabled"] else name)
        elif top["kind"] in ("clone", "promotable"):
            clones.append(_label_clone(name, leaves, nodes, online))
            for leaf in leaves:
                if leaf["role"] == "Promoted" and leaf["nodes"] and not leaf["failed"]:
                    by_node.setdefault(leaf["nodes"][0], []).append(f"{name} (promoted)")
        else:
            remark = _describe_condition(leaves, has_stopped_members=bool(members))
            for host in nodes:
                by_node.setdefault(host, []).append(name + remark)

    for node in value["nodes"]:
        idle = ["-"] if node["online"] else []
        yield _label_node(node, value), by_node[node["name"]] or idle

    tickets = [
        f"{ticket['id']} {'granted' if ticket['granted'] else 'not granted'}"
        for ticket in value["tickets"]
    ]
    other_rows = (
        ("clones", clones),
        ("fencing", devices),
        ("stopped", stopped),
        ("unknown", unknown),
        ("tickets", tickets),
    )
    yield from ((title, names) for title, names in other_rows if names)


def _label_clone(
    name: str, leaves: list[StatusPrimitive], nodes: list[str], online: list[str]
) -> str:
    """Return a clone's name, with its nodes unless it is healthy on all that are online."""
    failed = {node for leaf in leaves if leaf["failed"] for node in leaf["nodes"]}
    places = " ".join(f"{node}:failed" if node in failed else node for node in nodes)
    healthy = {*nodes} - failed
    return name if healthy.issuperset(online) else f"{name} ({places})"


def _describe_condition(leaves: list[StatusPrimitive], *, has_stopped_members: bool) -> str:
    if any(leaf["failed"] for leaf in leaves):
        return " (failed)"
    return " (partly stopped)" if has_stopped_members else ""


def _label_node(node: StatusNode, value: Status) -> str:
    state = node["state"].partition(" (")[0].lower() if value["observed"] else "never seen"
    notes = ["DC"] if node["dc"] else []
    if state != "online":
        notes.append(state)
    return f"{node['name']} ({', '.join(notes)})" if notes else node["name"]


def _leaves(resources: Sequence[StatusResource]) -> Iterator[StatusPrimitive]:
    """Like `status.model.leaves`, whose module is too slow to import here."""
    for resource in resources:
        yield from _leaves(resource["children"]) if "children" in resource else (resource,)


def _join_to_width(items: Sequence[str], width: int) -> str:
    """Join *items* into at most *width* characters, ending with "and N more" if necessary."""
    text = ", ".join(items)
    kept = list(items)
    while len(text) > width and len(kept) > 1:
        kept.pop()
        text = f"{', '.join(kept)} and {len(items) - len(kept)} more"
    return text


def status_lines(
    value: Status, running: Sequence[str], *, full: bool, signs: Mapping[str, str]
) -> list[str]:
    """Return the long form: headline, problems, nodes, and resources (*running*)."""
    lines = [headline(value)]
    if readiness_text(value):
        lines.append(labelled_readiness(value))
        readiness = value["reserve"]
        if full and not readiness["services"]:
            lines += [f"  unknown: {sentence}" for sentence in readiness["unknown"]]
        if full:
            lines += table_lines(readiness)
        lines += _readiness_hints(value)
    lines += [*_drill_lines(value), *_undo_lines(value), *_move_lines(value), *_wait_lines(value)]

    problems = value["problems"]
    if problems:
        lines.append("")
        for problem in problems:
            lines.append(f"{signs[problem['severity']]} {problem['text']}")
            lines += [f"    {line}" for line in problem["next"].splitlines()]

    lines += ["", "Nodes:", *_node_lines(value, full=full)]
    if _has_unknown_state(value):
        running = [f"  {resource['id']}: unknown" for resource in value["resources"]]
    lines += ["", "Resources:", *(running or ["  none"])]
    if services := service_lines(value.get("services", [])):
        lines += ["", "Services:", *(f"  {line}" for line in services)]
    if health := [*_health_lines(value)]:
        lines += ["", "Health:", *(f"  {line}" for line in health)]
    if value["tickets"]:
        lines += ["", "Tickets:", *(f"  {ticket_line(ticket)}" for ticket in value["tickets"])]
    return lines


def ticket_line(ticket: StatusTicket) -> str:
    """Return the line for one ticket."""
    words = [f"{ticket['id']}: {'granted' if ticket['granted'] else 'not granted'}"]
    if ticket["standby"]:
        words.append("standby")
    if ticket["last_granted"]:
        words.append(f"last granted {ticket['last_granted']}")
    built_in = ("granted", "standby", "last-granted")
    words += [
        f"{name}={value}"
        for name, value in sorted(ticket["attributes"].items())
        if name not in built_in
    ]
    if ticket["constraints"]:
        words.append(f"needed by {', '.join(ticket['constraints'])}")
    return ", ".join(words)


def signs() -> dict[str, str]:
    """Return the symbols for warnings and critical problems that this terminal can show."""
    encoding = (sys.stdout.encoding or "").lower().replace("-", "")
    is_rich = os.environ.get("TERM") != "dumb"
    cross = "✗" if encoding == "utf8" and is_rich else "x"
    if is_rich and sys.stdout.isatty() and "NO_COLOR" not in os.environ:
        return {"critical": f"\033[31m{cross}\033[0m", "warning": "\033[33m!\033[0m"}
    return {"critical": cross, "warning": "!"}


def _title(value: Status) -> str:
    kind = "Pacemaker cluster" if "manager" in value else "Cluster"
    return f"{kind} {value['cluster']['name']}".rstrip()


def headline(value: Status) -> str:
    """Return the line that summarises the cluster's state."""
    cluster = value["cluster"]
    counts = value["counts"]
    name = _title(value)
    if value["source"] == "file":
        name = f"{name} (from a file)"

    words = [f"{counts['nodes_online']} of {counts['nodes']} nodes online"]
    words.append("quorate" if cluster["quorate"] else "no quorum")
    words.append(f"DC {cluster['dc']}" if cluster["dc"] else "no DC")
    if "manager" in value and not value["observed"]:
        words = [counted(counts["nodes"], "node"), "no status"]
    uses_watchdogs = any(node["online"] and node.get("watchdog_bites") for node in value["nodes"])
    words.append(_fencing_text(cluster["fencing"], uses_watchdogs=uses_watchdogs))
    return f"{name}: {', '.join(words)}"


def _fencing_text(fencing: FencingSummary, *, uses_watchdogs: bool) -> str:
    if "doubt" in fencing:
        return "fencing unknown"
    if not fencing["required"]:
        return "fencing off"

    devices = fencing["devices"]
    text = f"{devices} fence device{'' if devices == 1 else 's'}"
    if fencing.get("watchdog_timeout_ms") and not uses_watchdogs:
        text = text if devices else "watchdog fencing not active"
    elif fencing.get("watchdog_timeout_ms"):
        text = f"{text} and watchdogs" if devices else "watchdog fencing"

    if fencing.get("has_leases"):
        has_hardware = devices or fencing.get("watchdog_timeout_ms")
        text = f"{text}, leases" if has_hardware else "fencing by leases"

    last = fencing.get("last_done_s")
    if last:
        text += time.strftime(", last fencing %Y-%m-%d %H:%M", time.localtime(last))
    return text


def _node_lines(value: Status, *, full: bool) -> list[str]:
    nodes = value["nodes"]
    width = max((len(node["name"]) for node in nodes), default=0)
    lines = []

    for node in nodes:
        notes = []
        if node["dc"]:
            notes.append("DC")
        if node["type"] != "member":
            notes.append(node["type"])
        if full:
            notes.append(f"id {node['id']}")
        if full and node.get("watchdog_ms"):
            reset_note = ", used for fencing" if node["watchdog_bites"] else ""
            notes.append(f"watchdog {node['watchdog_ms'] / 1000:g} s{reset_note}")

        if node.get("lease_gaps"):
            notes.append(f"needs fencing for {listed([*node['lease_gaps']])}")
        elif full and node.get("lease"):
            notes.append(f"lease {node['lease']}")

        tail = f" ({', '.join(notes)})" if notes else ""
        count = node["running"]
        load = f", {counted(count, 'resource')}" if node["online"] else ""
        state = node["state"] if value["observed"] else "never seen"
        lines.append(f"  {node['name']:<{width}}  {state}{load}{tail}")
        if full and node.get("lease_gaps"):
            lines.append(f"    {explain_need_for_fencing(node)}")
    return lines or ["  none"]
