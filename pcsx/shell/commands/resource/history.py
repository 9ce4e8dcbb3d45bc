"""`resource failcount` and `timing`: failures and durations of operations."""

from collections.abc import Iterator
from operator import itemgetter

lazy from tabulate import tabulate

from pcsx.change.intent import Intent
from pcsx.cib.edit import read
from pcsx.common.history_model import DiaryReply
from pcsx.errors import Failed, NoCluster, PcsxError
from pcsx.shell.commands.resource.state import clean_up, interval_ms_of, parse_filters
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.output.fail_counts import failures
from pcsx.values import add_scores, parse_score, score_text
lazy from pcsx.protocol import Cleanup, Diary, GetStatus
lazy from pcsx.shell.nodes.transient import set_transient

FAILCOUNT = "[ID] [node=NODE] [operation=OPERATION [interval=INTERVAL]]"


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    register_failcount(level)
    level.verb("timing", usage="[ID] [node=NODE]", intent=Intent.READS)(timing)


def register_failcount(level: CommandGroup) -> None:
    """Add the command `failcount` to *level*."""
    count = CommandGroup(
        "failcount", "Show and clear the fail counts of resources.", default="show"
    )
    count.verb(
        "show",
        usage=FAILCOUNT,
        intent=Intent.READS,
        options={"full": "Show each failed operation."},
    )(show)
    count.verb("reset", usage=FAILCOUNT)(reset)
    count.verb("set", usage="ID NODE COUNT [OPERATION [INTERVAL]]")(set_count)
    level.add_command(count)


def show(run: Run, words: list[str]) -> None:
    """Show the fail counts of resources on each node. --full breaks them down by operation.

    \b
    Example:
        pcsx resource failcount show web node=n1 operation=monitor interval=10s
    """
    id, options = parse_filters(run, words, "node", "operation", "interval")
    wanted = dict(options)
    if "interval" in options:
        wanted["interval"] = str(interval_ms_of(options))
    entries = [
        entry
        for entry in failures(run.cib())
        if not id or _is_of(entry["resource"], id)
        if all(entry[key] == value for key, value in wanted.items())
    ]

    run.give(entries)
    if not entries:
        run.print(f"No failcounts{_describe_filter(id, options)}")

    for resource in sorted({entry["resource"] for entry in entries}):
        run.print(f"Failcounts{_describe_filter(resource, options)}")
        of_resource = [entry for entry in entries if entry["resource"] == resource]
        for node in sorted({entry["node"] for entry in of_resource}):
            on_node = [entry for entry in of_resource if entry["node"] == node]
            if not run.flag("full"):
                run.print(f"  {node}: {_total_count(on_node)}")
                continue
            run.print(f"  {node}:")
            for entry in on_node:
                run.print(f"    {entry['operation']} {entry['interval']}ms: {entry['count']}")


def _describe_filter(id: str, options: dict[str, str]) -> str:
    text = f" for operation '{options['operation']}'" if "operation" in options else ""
    if "interval" in options:
        text += f" with interval '{options['interval']}'"
    if id:
        text += f" {'of' if 'operation' in options else 'for'} resource '{id}'"
    return text + (f" on node '{options['node']}'" if "node" in options else "")


def _total_count(entries: list[dict[str, str]]) -> str:
    total = 0
    for entry in entries:
        total = add_scores(total, parse_score(entry["count"]) or 0)
    return score_text(total)


def _is_of(id: str, resource: str) -> bool:
    return id == resource or id.partition(":")[0] == resource


def reset(run: Run, words: list[str]) -> None:
    """Clear the failures of one operation or of all operations, so that the cluster retries them.

    \b
    Example:
        pcsx resource failcount reset web node=n1 operation=monitor interval=10s
    """
    run.live_only("it changes the cluster's operation history")
    id, options = parse_filters(run, words, "node", "operation", "interval")
    request = Cleanup(
        id,
        options.get("node", ""),
        operation=options.get("operation", ""),
        interval_ms=interval_ms_of(options),
    )
    clean_up(run, request)


def set_count(run: Run, words: list[str]) -> None:
    """Set a resource's fail count on a node. If several operations have failed, specify one.

    \b
    Example: record two failures of the 10 s monitor
        pcsx resource failcount set web n1 2 monitor 10s
    """
    run.live_only("it changes the cluster's operation history")
    id, node, count, *operation = words
    if not count.isdecimal() and count != "INFINITY":
        raise Failed(f"'{count}' is not a valid count; use an integer or INFINITY")
    if read.require_resource(run.cib(), id) != "primitive":
        raise Failed(f"{id} is not a primitive, and only primitives have fail counts")
    parse_filters(run, [id, f"node={node}"], "node")  # raises for an unknown node

    keys = [
        f"{entry['resource']}#{entry['operation']}_{entry['interval']}"
        for entry in failures(run.cib())
        if _is_of(entry["resource"], id) and entry["node"] == node
        if not operation or entry["operation"] == operation[0]
    ]
    if len(operation) == 2:
        keys = [f"{id}#{operation[0]}_{interval_ms_of({'interval': operation[1]})}"]
    if len(keys) > 1:
        raise Failed(
            f"several operations of {id} have failed on {node}, so you must specify one",
            f"Usage: {run.usage}",
        )

    name = keys[0] if keys else f"{id}#{operation[0] if operation else 'monitor'}_0"
    set_transient(run, node, f"fail-count-{name}", count)


def diaries(run: Run, resource: str, node: str = "") -> Iterator[DiaryReply]:
    """Yield the operation records (`Diary` in the protocol) of each online node, or of *node*."""
    names = [node] if node else []
    if not names:
        known = run.source.call(GetStatus())["nodes"]
        names = [str(member["name"]) for member in known if member["online"]]
    for name in names:
        try:
            yield run.source.call(Diary(name, resource))
        except NoCluster:
            raise
        except PcsxError as error:
            if node:
                raise
            run.warn(
                f"{name} did not report its operations: {error}", code="no-diary", subject=name
            )


def timing(run: Run, words: list[str]) -> None:
    """Show how long operations take, along with their configured and recommended timeouts.

    The times cover the last 256 runs of each operation since the node's daemon started.

    \b
    Example:
        pcsx resource timing web
    """
    run.live_only("it queries the nodes")
    names, options = args.leading_and_pairs(words)
    if len(names) > 1 or set(options) - {"node"}:
        raise args.misused(run.usage)
    if names:
        read.require_resource(run.cib(), names[0])

    reports = diaries(run, names[0] if names else "", options.get("node", ""))
    timings = [(report["node"], times) for report in reports for times in report["times"]]
    operation_of = itemgetter("resource", "task", "interval_ms")
    timings.sort(key=lambda timing: (operation_of(timing[1]), timing[0]))
    run.give([{"node": node, **times} for node, times in timings])

    if not timings:
        run.print("No operations have run yet.")
        return

    rows = [
        [
            entry["resource"],
            entry["task"] + (f" {entry['interval_ms'] // 1000}s" if entry["interval_ms"] else ""),
            node,
            entry["runs"],
            f"{entry['p50_ms'] / 1000:.2f} s",
            f"{entry['p99_ms'] / 1000:.2f} s",
            entry["late"] or "",
            f"{entry['timeout_ms'] // 1000} s",
            f"{entry['advised_ms'] // 1000} s",
        ]
        for node, entry in timings
    ]
    headers = ["resource", "operation", "node", "runs", "p50", "p99", "late", "timeout", "advised"]
    run.print(tabulate(rows, headers, tablefmt="plain"))
