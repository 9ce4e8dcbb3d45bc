"""`pcsx status`: resources, nodes and problems on one screen."""

import sys
import time
from collections.abc import Iterator
from importlib import import_module
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import NoCluster, PcsxError, did_you_mean
from pcsx.shell.base.called import is_called
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
from pcsx.shell.monitor.state import read_state
from pcsx.values import parse_duration_ms
lazy from pcsx.cib.edit import read
lazy from pcsx.cib.pacemaker.of_pacemaker import NO_STATUS, NO_STATUS_HINT
lazy from pcsx.common.status_model import Status, StatusNode
lazy from pcsx.pe.model import WorkingSet
lazy from pcsx.shell.agents.last_output import last_output_lines
lazy from pcsx.shell.commands.pcsd import status as of_daemons
lazy from pcsx.shell.commands.ring import status as of_ring
lazy from pcsx.shell.foreign.not_running import pacemaker_hint
lazy from pcsx.shell.nodes.quorate_wait import wait_until_quorate_and_idle
lazy from pcsx.shell.output.query import answer
lazy from pcsx.shell.output.resource_status import show_running
lazy from pcsx.shell.output.status import (
    failed_units,
    headline,
    is_brief,
    labelled_readiness,
    readiness_text,
    screen,
    signs,
    status_lines,
)
lazy from pcsx.status.build import running_lines
lazy from pcsx.status.expected_resources import severity_of, stopped_resources
lazy from pcsx.tools.call import xml_document
lazy from pcsx.tools.local.corosync_quorumtool import state_now
lazy from pcsx.tools.mon.view import MonitorView
lazy from pcsx.tools.mon.xml import status_xml

UNKNOWN: Final = 3
"""Exit status of --check if the state is unknown."""

command = CommandGroup(
    "status",
    """Show where resources are running, and any problems.

    \b
    Example: show the status
        pcsx status
    Example: for monitoring; the exit status is 0 (OK), 1 (warning), 2 (critical) or 3 (unknown)
        pcsx status --check
    """,
    default="cluster-wide",
    default_takes_words=True,
    intent=Intent.READS,
)

OPTIONS = {
    "full": "Show each resource with its agent and state.",
    "hide-inactive": "Hide resources that are not running.",
    "by-node": IGNORED,
    "check": "Exit with status 0 (OK), 1 (warning), 2 (critical) or 3 (unknown).",
    "quiet": "With --check, print nothing.",
    "watch": "Update the status whenever it changes.",
}
POLL_S: Final = 0.5
"""The interval in seconds at which --watch reads the state."""
PACEMAKER_POLL_S: Final = 5.0
"""The same for Pacemaker, whose forecast is computed each time."""


@command.verb("cluster-wide", "status", usage="[ID | NODE]", options=OPTIONS)
def status(run: Run, words: list[str]) -> None:
    """Show a summary, the nodes, the resources, and any problems with suggested next steps.

    If you specify a resource, only that resource is shown. If you specify a node, only the
    resources on that node are shown.

    \b
    Example:
        pcsx status --json
    """
    if words:
        _show_one(run, words[0])
        return
    try:
        value, work = read_state(run)
    except PcsxError as error:
        if run.flag("check") and (run.is_read_only or isinstance(error, NoCluster)):
            _report_unknown(run, str(error), pacemaker_hint() if run.is_live else "")
            return
        raise
    run.give(value)
    if run.flag("check"):
        _report_check(run, value)
    elif run.flag("watch") and not run.as_json:
        _watch(run)
    else:
        run.print(_render(run, value, work))
        _print_last_output(run, value, work)


def _print_last_output(run: Run, value: Status, work: WorkingSet) -> None:
    if not run.is_live or run.as_json:
        return

    ids = failed_units(value)
    if ids and (lines := last_output_lines(run, work, ids)):
        run.print("\n".join(["", *lines]))


def _show_one(run: Run, name: str) -> None:
    """Show the resource, tag or node *name*."""
    if run.flag("check") or run.flag("watch"):
        raise wrong_words(
            "--check and --watch apply to the whole cluster, so you cannot specify a resource or "
            "node"
        )
    ids = [*read.resource_ids(run.cib()), *read.tags(run.cib())]
    names = read.node_names(run.cib())
    if name not in (*ids, *names):
        commands = sorted(
            word for word, subcommand in command.commands.items() if not subcommand.hidden
        )
        hint = did_you_mean([name], [*ids, *names, *commands])
        text = f"'{name}' is not a resource, a node or a subcommand of 'pcsx status'"
        raise wrong_words(text, hint=hint or f"Available commands: {', '.join(commands)}.")
    resources(run, [name if name in ids else f"node={name}"])


def _render(run: Run, value: Status, work: WorkingSet) -> str:
    hides = run.flag("hide-inactive")
    full = run.flag("full")
    if is_brief() and not (hides or full or run.as_json):
        return "\n".join(screen(value, signs=signs()))
    running = running_lines(work, hide_inactive=hides)
    return "\n".join(status_lines(value, running, full=full, signs=signs()))


def _watch(run: Run) -> None:
    """Show the state now and whenever it has changed, until Ctrl-C."""
    shown = ""
    while True:
        try:
            text = _render(run, *read_state(run))
        except NoCluster as error:
            text = str(error)
        if text != shown:
            clear = "\033[H\033[2J" if sys.stdout.isatty() else ""
            print(f"{clear}{text}\n", flush=True)
            shown = text
        time.sleep(POLL_S if run.pacemaker is None else PACEMAKER_POLL_S)
        run.reread()


def _report_unknown(run: Run, reason: str, hint: str) -> None:
    run.set_exit_status(UNKNOWN)
    if not run.flag("quiet"):
        run.print(f"UNKNOWN: {reason}" + (f". {hint}" if hint else ""))


def _report_check(run: Run, value: Status) -> None:
    if run.pacemaker is not None and not value["observed"]:
        _report_unknown(run, NO_STATUS, NO_STATUS_HINT)
        return

    run.set_exit_status(severity_of(value))
    texts = [problem["text"] for problem in value["problems"]]
    # A resource that is waiting for its start is no problem yet, but clients are without it.
    if not run.exit_status and (names := stopped_resources(value)):
        texts = [f"Not running yet: {', '.join(names)}."]
        run.set_exit_status(1)
    if run.flag("quiet"):
        return

    level = ("OK", "WARNING", "CRITICAL")[run.exit_status]
    counts = value["counts"]
    nodes_online = f"{counts['nodes_online']} of {counts['nodes']} nodes online"
    readiness = readiness_text(value)
    if readiness and texts:
        texts.append(f"{labelled_readiness(value)}.")
    summary = " ".join(texts) or ", ".join(filter(None, (nodes_online, readiness)))
    if run.pacemaker is not None and not run.exit_status:
        summary += ". Fencing and the start of services were not tested."
    run.print(f"{level}: {'' if run.pacemaker is None else '[Pacemaker] '}{summary}")


@command.verb(
    "resources",
    usage="[ID] [node=NODE]",
    options={"hide-inactive": "Hide resources that are not running.", "full": IGNORED},
)
def resources(run: Run, words: list[str]) -> None:
    """Show where resources are running.

    \b
    Example:
        pcsx status resources web
    """
    show_running(run, words, stonith=False)


@command.verb("nodes", usage="[corosync | both | config]", options={"full": IGNORED})
def nodes(run: Run, words: list[str]) -> None:
    """Show the nodes and their states.

    \b
    Example:
        pcsx status nodes
    """
    value, _ = read_state(run)
    run.give(value["nodes"])

    if words in (["corosync"], ["both"]):
        _print_members(run, value)
    if words == ["config"]:
        run.print("Pacemaker Nodes:")
        run.print(f" {' '.join(node['name'] for node in value['nodes'])}".rstrip())
    if words and words != ["both"]:
        return

    if is_called("pcs"):
        run.print("\n".join(_pcs_node_lines(value["nodes"])))
        return

    groups: dict[str, list[str]] = {
        "Online": [],
        "Standby": [],
        "Maintenance": [],
        "Offline": [],
        "Unclean": [],
    }
    for node in value["nodes"]:
        if node["unclean"]:
            word = "Unclean"
        elif not node["online"]:
            word = "Offline"
        elif node["standby"]:
            word = "Standby"
        else:
            word = "Maintenance" if node["maintenance"] else "Online"
        groups[word].append(node["name"])

    run.print("Pacemaker Nodes:")
    for word, names in groups.items():
        run.print(f" {word}: {' '.join(names)}".rstrip())


def _pcs_node_lines(nodes: list[StatusNode]) -> Iterator[str]:
    """Return the lines of `pcs status nodes`, which scripts read."""
    for title, is_remote in (("Pacemaker Nodes:", False), ("Pacemaker Remote Nodes:", True)):
        groups: dict[str, list[str]] = {
            "Online": [],
            "Standby": [],
            "Standby with resource(s) running": [],
            "Maintenance": [],
            "Offline": [],
        }
        for node in nodes:
            if (node["type"] != "member") != is_remote:
                continue
            word = "Online" if node["online"] else "Offline"
            if node["online"] and node["standby"]:
                word = "Standby with resource(s) running" if node["running"] else "Standby"
            elif node["online"] and node["maintenance"]:
                word = "Maintenance"
            groups[word].append(node["name"])

        yield title
        yield from (f" {word}: {' '.join(names)}".rstrip() for word, names in groups.items())


def _print_members(run: Run, value: Status) -> None:
    """Print which cluster members are online, in the format of `pcs status nodes corosync`."""
    members = [node for node in value["nodes"] if node["type"] == "member"]
    run.print("Corosync Nodes:")
    for word, online in (("Online", True), ("Offline", False)):
        names = [node["name"] for node in members if node["online"] is online]
        run.print(f" {word}: {' '.join(names)}".rstrip())


@command.verb("cluster", usage="", options={"full": IGNORED})
def cluster(run: Run, words: list[str]) -> None:
    """Show a cluster summary and the state of each node.

    \b
    Example:
        pcsx status cluster
    """
    value, _ = read_state(run)
    run.give({"cluster": value["cluster"], "nodes": value["nodes"]})
    run.print("Cluster Status:")
    run.print(f" {headline(value)}")
    if value["cluster"]["maintenance"]:  # Ansible roles search for this text of pcs
        run.print(" *** Resource management is DISABLED ***")


@command.verb("xml", usage="")
def as_xml(run: Run, words: list[str]) -> None:
    """Show the status in crm_mon's XML format.

    \b
    Example:
        pcsx status xml
    """
    value, work = read_state(run)
    run.give(value)
    lines = xml_document("crm_mon -r -1 -X", status_xml(MonitorView(run.cib(), work)))
    run.print("\n".join(('<?xml version="1.0"?>', *lines)))


def _add_alias(name: str, text: str, path: str, verb: str) -> None:
    """Add the subcommand *name* as an alias for *verb* of the top-level command *path*."""

    def body(run: Run, words: list[str]) -> None:
        level = import_module(f"pcsx.shell.commands.{path}").command
        for part in verb.split():
            level = level.commands[part]
        level.body(run, [])

    body.__doc__ = f"{text}\n\n\b\nExample:\n    pcsx status {name}"
    command.verb(name, usage="", options={"full": IGNORED})(body)


@command.verb("corosync", usage="", options={"full": IGNORED})
def corosync(run: Run, words: list[str]) -> None:
    """Show the members and links, like pcsx ring status.

    \b
    Example:
        pcsx status corosync
    """
    if not is_called("pcs"):
        return of_ring(run, words)

    run.live_only("it queries the cluster")
    return run.print(state_now("list"))


_add_alias("quorum", "Show the quorum status, like pcsx quorum status.", "quorum", "status")
_add_alias(
    "qdevice",
    "Show the witness status, like pcsx quorum witness status.",
    "quorum",
    "witness status",
)
_add_alias("booth", "Explain how to check booth's status.", "booth", "status")
_add_alias("tickets", "Show this site's tickets.", "ticket", "show")


@command.verb("pcsd", usage="[NODE]...")
def pcsd(run: Run, words: list[str]) -> None:
    """Show which nodes are online. The exit status is 2 if any node is not online.

    \b
    Example:
        pcsx status pcsd
    """
    of_daemons(run, words)


@command.verb("wait", usage="[TIME]")
def wait(run: Run, words: list[str]) -> None:
    """Wait until the cluster has no pending actions.

    If this node does not have quorum, the command first waits for quorum. If there is still no
    quorum after TIME, the exit status is 7.

    \b
    Example:
        pcsx status wait 60
    """
    limit_ms = parse_duration_ms(words[0]) if words else 0
    if limit_ms is None:
        raise args.misused(run.usage)
    run.live_only("it waits for the cluster")
    wait_until_quorate_and_idle(run, limit_ms / 1000)


@command.verb(
    "query",
    usage="resource ID (exists | is-type TYPE | is-state STATE | get-nodes | ...) [WORD]...",
    options={"quiet": "Print nothing, and report the result in the exit status."},
)
def query(run: Run, words: list[str]) -> None:
    """Query a resource. The exit status is 0 for true, 2 for false, or 1 for an error.

    Queries: exists; is-stonith; is-type TYPE [unique] [promotable]; get-type; is-state STATE
    [on-node NODE] [members all|any|none] [instances all|any|none]; is-in-group, is-in-clone and
    is-in-bundle [ID]; get-nodes; get-members; get-index-in-group.

    \b
    Example:
        pcsx status query resource web is-state started
    """
    if len(words) < 3 or words[0] != "resource":
        raise wrong_words(
            "missing arguments: the resource and the query", hint=f"Usage: {run.usage}"
        )
    result = answer(run.cib(), words[1], words[2], words[3:])
    run.give(result.value)
    if not run.flag("quiet"):
        run.print(result.text)
    run.set_exit_status(result.exit_status)
