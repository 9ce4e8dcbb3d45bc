"""Optional parts of the status: node attributes and failed operations."""

from collections.abc import Iterator
from datetime import datetime
from typing import Final

from pcsx.pe.model import FailedOperation, Node, Primitive, WorkingSet
from pcsx.pe.read.failures import fail_count, failures_of
from pcsx.values import INFINITY

_HIDDEN_PREFIXES: Final = ("#", "fail-count-", "last-failure-")
_HIDDEN_NAMES: Final = frozenset(("shutdown", "terminate", "standby"))
RESULTS: Final = {
    0: "ok", 1: "error", 2: "invalid parameter", 3: "unimplemented feature",
    4: "insufficient privileges", 5: "not installed", 6: "not configured", 7: "not running",
    8: "promoted", 9: "failed promoted", 190: "degraded", 191: "degraded promoted",
}  # fmt: skip
"""Pacemaker's words for exit codes of agents."""

STATES: Final = {
    -1: "pending",
    0: "complete",
    1: "Cancelled",
    2: "Timed Out",
    3: "NOT SUPPORTED",
    4: "Error",
    5: "Hard error",
    6: "Fatal error",
    7: "Not installed",
}
"""Pacemaker's words for the status of operations."""


def shown_attributes(node: Node) -> dict[str, str]:
    """Return the attributes of *node*, except those with a special meaning in Pacemaker."""
    return {
        name: str(value)
        for name, value in sorted(node.attrs.items())
        if not name.startswith(_HIDDEN_PREFIXES) and name not in _HIDDEN_NAMES
    }


def attribute_lines(work: WorkingSet) -> list[str]:
    """Return lines with the attributes of online nodes (`shown_attributes`)."""
    lines: list[str] = []
    for node in work.nodes:
        details = [
            f"      * {name:<32}\t: {value:<10}" for name, value in shown_attributes(node).items()
        ]
        if node.online and details:
            lines += [f"    * Node: {node.name}:", *details]
    return ["", "  * Node Attributes:", *lines] if lines else []


def failure_lines(work: WorkingSet, zone: datetime) -> list[str]:
    """Return lines with the fail counts on each node, and each failure. Times are in *zone*."""
    lines = ["", "  * Migration Summary:"]
    for node in work.nodes:
        details = list(_fail_count_lines(work, node, zone))
        if node.online and details:
            lines += [f"    * Node: {node.name}:", *details]
    failed = [
        f"    * {_format_failure(failure, zone)}"
        for failure in work.failures
        if failure.node.online and not failure.hidden_probe
    ]
    return [*lines, "", "  * Failed Resource Actions:", *failed] if failed else lines


def _fail_count_lines(work: WorkingSet, node: Node, zone: datetime) -> Iterator[str]:
    for state in work.cib.states:
        if (state.uname or "").lower() != node.name.lower():
            continue
        for history in state.histories:
            known = work.by_history_name.get(history.id, ())
            rsc = work.by_id.get(history.id) or next(iter(known), None)
            if rsc is None or not (count := fail_count(work, rsc, node, effective=False)):
                continue
            last_s = failures_of(rsc, node).last_s
            since = f" last-failure='{_format_time(last_s, zone)}'" if last_s > 0 else ""
            threshold = rsc.migration_threshold if isinstance(rsc, Primitive) else INFINITY
            yield (
                f"      * {history.id}: migration-threshold={threshold} fail-count={count}{since}"
            )


def _format_failure(failure: FailedOperation, zone: datetime) -> str:
    entry = failure.operation
    text = (
        f"{entry.get('operation_key') or entry.id} on {failure.node.name} "
        f"'{RESULTS.get(failure.exit_code, 'unknown')}' ({failure.exit_code}): "
        f"call={entry.call_id}, status='{STATES.get(failure.status, 'unknown')}'"
    )
    if reason := entry.get("exit-reason"):
        text += f", exitreason='{reason}'"
    if entry.changed_s > 0:
        text += (
            f", last-rc-change='{_format_time(entry.changed_s, zone)}', "
            f"queued={entry.get('queue-time', '0')}ms, exec={entry.get('exec-time', '0')}ms"
        )
    return text


def _format_time(seconds: int, zone: datetime) -> str:
    return datetime.fromtimestamp(seconds, zone.tzinfo).strftime("%a %b %e %H:%M:%S %Y")
