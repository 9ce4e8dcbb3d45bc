"""Recorded operations of the nodes, as `crm_mon` lists them."""

from typing import Final

from pcsx.cib.objects.status import HistoryOperation, ResourceOperations
from pcsx.common.lean import dataclass
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.output.report import shown_name
from pcsx.pe.read.failures import fail_count, failures_of
from pcsx.values import INFINITY

_NOT_RUNNING: Final = 7


@dataclass(frozen=True, slots=True)
class RecordedResource:
    """The operations of one resource on one node, in the order of their calls."""

    id: str
    orphan: bool
    threshold: int
    fail_count: int
    last_failure_s: int
    operations: tuple[HistoryOperation, ...]


def recorded(work: WorkingSet, *, with_operations: bool) -> dict[str, list[RecordedResource]]:
    """Return by node the resources that have operations, or else those that have a fail count.

    Notifications and unsuccessful probes do not count as operations. A fail count needs none: it
    may have been carried over from Pacemaker.
    """
    nodes = {node.name.lower(): node for node in work.nodes if node.online}
    by_node: dict[str, list[RecordedResource]] = {}
    for state in work.cib.states:
        if node := nodes.get((state.uname or "").lower()):
            records = (_resource(work, node, history) for history in state.histories)
            resources = [
                record
                for record in records
                if (record.operations if with_operations else record.fail_count)
            ]
            by_node |= {node.name: resources} if resources else {}
    return by_node


def task_of(entry: HistoryOperation) -> str:
    """Return the name of the operation; a monitor without an interval is a probe."""
    return "probe" if entry.task == "monitor" and not entry.interval_ms else entry.task


def _resource(work: WorkingSet, node: Node, history: ResourceOperations) -> RecordedResource:
    operations = [entry for entry in history.operations if _is_shown(entry)]
    candidates = work.by_history_name.get(history.id, ())
    rsc = work.by_id.get(history.id) or next(iter(candidates), None)
    return RecordedResource(
        id=shown_name(rsc) if isinstance(rsc, Primitive) else history.id,
        orphan=rsc is None or rsc.removed,
        threshold=rsc.migration_threshold if isinstance(rsc, Primitive) else INFINITY,
        fail_count=fail_count(work, rsc, node, effective=False) if rsc is not None else 0,
        last_failure_s=failures_of(rsc, node).last_s if rsc is not None else 0,
        operations=tuple(sorted(operations, key=lambda entry: entry.call_id)),
    )


def _is_shown(entry: HistoryOperation) -> bool:
    found_nothing = task_of(entry) == "probe" and entry.exit_code == _NOT_RUNNING
    return entry.task != "notify" and not found_nothing
