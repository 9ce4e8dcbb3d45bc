"""`resource trace` and `untrace`, and the reports on failed operations for `why` and `logs`.

Each node keeps a record, with the agent's output, of operations that were traced or failed.
Failures without such a record are filled in from the cluster's status and event history.
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final, NotRequired

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources, traces
from pcsx.cib.resources.agents import ALL, TRACE
from pcsx.common.history_model import EventKind, OperationOutput
from pcsx.common.status_model import StatusFailure
from pcsx.pe.transition import REPORTED
from pcsx.shell.base.called import is_called
from pcsx.shell.commands.resource.history import diaries
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.typed_json import decode
lazy from pcsx.agents.outcome import RC_TEXT
lazy from pcsx.agents.types import OperationStatus
lazy from pcsx.protocol import FenceHistory, GetStatus
lazy from pcsx.shell.change.start_faults import start_faults
lazy from pcsx.shell.commands.stonith.fencing import record_text
lazy from pcsx.shell.history.recorded_events import read_events, time_of
lazy from pcsx.shell.output.running import primitive_ids
lazy from pcsx.status.build import status_object

_LONG_AGO: Final = "1970-01-01T00:00:00+00:00"


class NodeOperation(OperationOutput):
    """An operation on `node`, with the likely `cause` if a readiness check has found one."""

    node: str
    cause: NotRequired[str]


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    trace = CommandGroup(
        "trace",
        """Trace the execution of a resource's agent, and show the traces.

        Tracing does not restart the resource. Each node stores its own traces, along with the last
        output of any failed operations. To see them, run: pcsx resource trace show ID

        \b
        Example:
            pcsx resource trace web start
            pcsx resource trace show web
        """,
        default="on",
        default_takes_words=True,
    )
    trace.verb("on", usage="ID [OPERATION]...")(on)
    trace.verb("show", usage="ID [OPERATION] [node=NODE]", intent=Intent.READS)(show)
    level.add_command(trace)
    level.verb("untrace", usage="ID [OPERATION]")(off)


def on(run: Run, words: list[str]) -> None:
    """Start tracing all operations of a resource, or only the specified ones.

    \b
    Example:
        pcsx resource trace web monitor
    """
    tasks = " ".join(words[1:]) or ALL
    if is_called("crm"):  # crmsh traces one operation at a time
        run.change(lambda base: traces.add_traces(base, words[0], words[1:2]))
    else:
        run.change(lambda base: resources.set_meta(base, words[0], {TRACE: tasks}))
    run.done(
        f"Tracing '{words[0]}': {tasks}. To see the traces, run: pcsx resource trace show "
        f"{words[0]}"
    )


def off(run: Run, words: list[str]) -> None:
    """Stop tracing all operations of a resource, or only the specified one.

    \b
    Example:
        pcsx resource untrace web
    """

    def edit(base: Cib) -> Cib:
        new = traces.remove_traces(base, *words)
        # Only when called as crm, because changing an operation's parameters may restart the
        # resource.
        return traces.remove_trace_parameters(new, *words) if is_called("crm") else new

    run.change(edit)


def show(run: Run, words: list[str]) -> None:
    """Show traced and failed operations, including what any hung operation was waiting for.

    \b
    Example:
        pcsx resource trace show web start
    """
    run.live_only("it queries the nodes")
    names, options = args.leading_and_pairs(words)
    if not 1 <= len(names) <= 2 or set(options) - {"node"}:
        raise args.misused(run.usage)
    read.require_resource(run.cib(), names[0])

    node = options.get("node", "")
    ids = primitive_ids(run.cib(), names[0])
    records = resource_operations(run, ids, node)
    fault_lines = add_causes(run, records, ids, node)
    if len(names) == 2:
        records = [record for record in records if record["task"] == names[1]]

    run.give(records)
    if not records:
        run.print(
            f"No traces or failed operations have been recorded for '{names[0]}' since the "
            "daemons started."
        )
    for record in records:
        run.print("\n".join(record_lines(record)))
    for line in fault_lines:
        run.print(line)


def resource_operations(run: Run, ids: Sequence[str], node: str) -> list[NodeOperation]:
    """Return the failed and traced operations of the primitives *ids*, newest first."""
    records = [
        record
        for id in ids
        for record in _with_history_failures(run, operation_records(run, id, node), id, node)
    ]
    return sorted(records, key=lambda record: -record["wall_s"])


def operation_records(run: Run, resource: str, node: str = "") -> list[NodeOperation]:
    """Return the nodes' records of the operations of *resource*, newest first."""
    records = [
        decode(NodeOperation, {"node": diary["node"], **record})
        for diary in diaries(run, resource, node)
        for record in diary["stories"]
    ]
    return sorted(records, key=lambda record: -record["wall_s"])


def show_failures(run: Run, node: str = "") -> None:
    """Show all failed operations, on all nodes or on *node*, and all failed fencing."""
    run.live_only("it queries the nodes")

    known = [record for record in operation_records(run, "", node) if not is_traced_success(record)]
    value, _ = status_object(run.cib(), None, datetime.now(UTC))
    in_status = [failure for failure in value["failures"] if node in ("", failure["node"])]
    records = _with_history_failures(run, [*known, *missing_records(in_status, known)], "", node)
    fault_lines = add_causes(run, records, None, node)
    cases = run.source.call(FenceHistory())["history"]
    fencing = [case for case in cases if case["verdict"] == "failed" and not node]

    run.give({"operations": records, "fencing": fencing})
    if not records and not fencing:
        run.print(
            "No operations have failed since the daemons started, and there are no fencing "
            "failures."
        )
    for record in records:
        run.print("\n".join(record_lines(record)))
    for case in fencing:
        run.print(record_text(case))
    for line in fault_lines:
        run.print(line)


def _with_history_failures(
    run: Run, known: list[NodeOperation], resource: str, node: str
) -> list[NodeOperation]:
    """Return *known* and the last failure of each other operation in the event history, sorted."""
    failures: dict[tuple[str, str, str], StatusFailure] = {}
    for event in read_events(run, about=resource, kind=EventKind.FAILURE)["events"]:
        if node in ("", event["node"]):
            rc, status, interval_ms = event["result"]
            failure = StatusFailure(
                resource=event["resource"].partition(":")[0],
                node=event["node"],
                task=event["task"],
                interval_ms=interval_ms,
                exit_code=rc,
                op_status=status,
                reason=event["reason"],
                at=time_of(event["at_ms"]).isoformat(),
            )
            failures.setdefault((event["node"], failure["resource"], event["task"]), failure)
    records = [*known, *missing_records([*failures.values()], known)]
    return sorted(records, key=lambda record: -record["wall_s"])


def add_causes(
    run: Run, records: list[NodeOperation], ids: Sequence[str] | None, node: str
) -> list[str]:
    """Add the cause from a start check to each node's newest failure of a resource in *records*.

    An agent often exits with a misleading code, and discards the service's own error message.
    Return a line for each other fault of the primitives *ids* (None for all), on *node* if given.
    """
    live = run.source.call(GetStatus())
    faults = start_faults(live, with_invalid=True)
    for record in records:
        key = (record["resource"].partition(":")[0], record["node"])
        if (
            not is_traced_success(record)
            and record["task"] in ("start", "monitor")
            and key in faults
        ):
            record["cause"] = faults.pop(key)
    # A validation that has passed on no node explains a failure, but does not predict one.
    return [
        f"{id} cannot start on {name}: {why}"
        for (id, name), why in sorted(start_faults(live).items())
        if (id, name) in faults and (ids is None or id in ids) and node in ("", name)
    ]


def is_traced_success(record: NodeOperation) -> bool:
    """Return whether the operation succeeded, and was recorded only because it was traced."""
    # Besides success, these OCF codes are normal results: not running, promoted, and degraded.
    return record["traced"] and record["status"] == 0 and record["rc"] in (0, 7, 8, 190, 191)


def missing_records(
    failures: list[StatusFailure], known: list[NodeOperation]
) -> list[NodeOperation]:
    """Convert those of *failures* that have no record in *known* to records.

    Fields that only a node's record would have are empty or 0.
    """
    names = {
        (record["node"], record["resource"].partition(":")[0], record["task"]) for record in known
    }
    return [
        {
            "node": failure["node"],
            "resource": failure["resource"],
            "task": failure["task"],
            "interval_ms": failure["interval_ms"],
            "wall_s": int(datetime.fromisoformat(failure["at"] or _LONG_AGO).timestamp()),
            "rc": failure["exit_code"],
            "status": failure["op_status"],
            "reason": failure["reason"],
            "took_ms": 0,
            "timeout_ms": 0,
            "stdout": "",
            "stderr": "",
            "evidence": "",
            "traced": False,
        }
        for failure in failures
        if (failure["node"], failure["resource"].partition(":")[0], failure["task"]) not in names
    ]


def record_lines(record: NodeOperation) -> list[str]:
    """Return the record of one operation as lines."""
    when = datetime.fromtimestamp(record["wall_s"]).astimezone().strftime("%Y-%m-%d %H:%M:%S")
    if record["task"] == REPORTED:
        return [f"{when} {record['node']}: {record['resource']} check failed: {record['reason']}"]

    every = f" every {record['interval_ms'] // 1000}s" if record["interval_ms"] else ""
    outcome = f"{RC_TEXT.get(record['rc'], 'error')} ({record['rc']})"
    if record["status"] == OperationStatus.TIMEOUT:
        limit = f" within {record['timeout_ms'] / 1000:g} s" if record["timeout_ms"] else " in time"
        outcome = f"did not finish{limit}"
    elif record["timeout_ms"]:
        outcome += f" after {record['took_ms']} ms"

    lines = [f"{when} {record['node']}: {record['resource']} {record['task']}{every}: {outcome}"]
    if record.get("cause"):
        lines.append(f"  likely cause: {record['cause']}")
    if record["reason"]:
        lines.append(f"  reason: {record['reason']}")
    if not record["timeout_ms"]:
        lines.append(
            "  no details are available, because that node is offline or its daemon has restarted"
        )

    if record["evidence"]:
        lines.append("  shortly before the timeout:")
        lines += _indent_untrusted(record["evidence"])
    for name in ("stdout", "stderr"):
        if text := record[name].strip():
            word = "trace and output" if record["traced"] and name == "stderr" else f"last {name}"
            lines.append(f"  {word}:")
            lines += _indent_untrusted(text)
    return lines


def _indent_untrusted(text: str) -> list[str]:
    """Return the lines of *text*, indented. It is untrusted, so control characters are replaced."""
    return [
        "    " + "".join(char if char.isprintable() or char == "\t" else "?" for char in line)
        for line in text.splitlines()
    ]
