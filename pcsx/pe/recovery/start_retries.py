"""Retry a resource that is running nowhere because it has failed.

Each node records when the next attempt is due (`cib/state/start_failures.py`). Pacemaker's CIBs
have no such records, so they are not affected. A retry only clears the failures. The next
transitions probe all nodes (`reprobes.down_resources`), and then start the resource. A trial
placement first shows that it will start, and that nothing that is running moves or stops for it,
except the virtual IPs of its own group.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice
from typing import Final, NamedTuple

from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.cib.objects.status import NodeState
from pcsx.cib.state.start_failures import (
    CAUSED_FENCING,
    MANUAL_ACTION,
    RETRIES_PAUSED,
    START_FAILURES,
    StartFailures,
)
from pcsx.pe.actions.cleanup import clear_failures
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Node, OnFail, Primitive, ResourceGroup, Role, WorkingSet
from pcsx.pe.probing.reprobes import history_name
from pcsx.pe.read.attempts import has_own_limits, latest_time_s
from pcsx.pe.read.operations import on_fail
from pcsx.pe.read.working_set import read
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.migration_recovery import PlaceResources
from pcsx.pe.transition import IS_RETRY
from pcsx.values import count_of

TRIALS_MAX: Final = 8
"""The maximum number of trial placements in one scheduler run."""
MOVE_PAUSE_S: Final = 15
"""The longest that a failure on one node delays the retry on another, if a virtual IP moves."""


class _Retry(NamedTuple):
    """An attempt that clears the failures of *rsc* on *nodes*, from *due_s* on."""

    rsc: Primitive
    nodes: tuple[Node, ...]
    due_s: int


def retry_failed_starts(work: WorkingSet, place: PlaceResources) -> None:
    """Clear the failures of the retries that are due, or note when they will be."""
    # A failover comes first, and the trials would delay it.
    if not work.retries_starts or any(node.unclean for node in work.nodes):
        return

    due: list[_Retry] = []
    for retry in sorted(_possible_retries(work), key=lambda retry: retry.due_s):
        work.time_dependent[retry.rsc] = None
        # The stop after the failed start comes first. If it fails too, the node is fenced.
        due_s = max(retry.due_s, work.now_s + 1) if retry.rsc.active else retry.due_s
        for prefix in (MANUAL_ACTION, RETRIES_PAUSED):
            due_s = max(due_s, latest_time_s(work, prefix, retry.rsc))
        if due_s <= work.now_s:
            due.append(retry)
        else:
            work.recheck_by(due_s, retry.rsc)
            note(work, Why.RETRY_PLANNED, retry.rsc, None, due_s)

    for retries in islice(_combinations(due), TRIALS_MAX):
        if _would_start_harmlessly(work, retries, place):
            for rsc, nodes, _ in retries:
                note(work, Why.RETRYING, rsc, None)
                for node in nodes:
                    action = clear_failures(work, rsc, node, "it is not running anywhere")
                    action.meta[IS_RETRY] = "true"
            return


def list_retriable_failures(work: WorkingSet) -> list[tuple[Primitive, Node]]:
    """Return each resource and node whose failure would be retried if no other node were left."""
    records = _read_records(work)
    if not records:
        return []

    instances = {history_name(rsc): rsc for rsc in _primitives(work)}
    return [
        (rsc, node)
        for name, by_node in records.items()
        if (rsc := instances.get(name)) is not None and _allows_retries(work, rsc)
        for node in by_node
    ]


def _read_records(work: WorkingSet) -> dict[str, dict[Node, StartFailures]]:
    """Return the records of the resources that have a fail count on an available node."""
    records: dict[str, dict[Node, StartFailures]] = {}
    for node in work.nodes:
        if not node.available:
            continue

        for attribute, value in node.attrs.items():
            if attribute.startswith(START_FAILURES) and (failures := StartFailures.parse(value)):
                name = attribute.removeprefix(START_FAILURES)
                if _failed_operations(node, name):
                    records.setdefault(name, {})[node] = failures
    return records


def _possible_retries(work: WorkingSet) -> Iterator[_Retry]:
    """Yield the retries of the resources that have no healthy instance, and no node for one."""
    records = _read_records(work)
    instances: dict[str, list[Primitive]] = {}
    if records:
        for top in work.resources:
            for rsc in top.primitives():
                instances.setdefault(history_name(rsc), []).append(rsc)

    for name, by_node in records.items():
        if name not in instances or not all(_may_retry(work, rsc) for rsc in instances[name]):
            continue
        rsc = max(instances[name], key=lambda instance: bool(instance.active))
        due_by_node = {node: record.retry_s for node, record in by_node.items()}
        if rsc.anonymous_clone is not None:
            yield _Retry(rsc, tuple(due_by_node), min(due_by_node.values()))
            continue

        # With a virtual IP, pause after the latest failure on any node. Otherwise the address would
        # move from node to node without a break.
        earliest_s = 0
        if _virtual_ips_of(rsc):
            latest = max(by_node.values(), key=lambda record: record.last_s)
            earliest_s = min(latest.retry_s, latest.last_s + MOVE_PAUSE_S)

        # One node at a time, or the next failure would take a running group to the next node.
        for node, due_s in sorted(due_by_node.items(), key=lambda item: item[1]):
            yield _Retry(rsc, (node,), max(due_s, earliest_s))


def _may_retry(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether *rsc* is down, and nothing forbids a retry."""
    if rsc.assigned is not None or (rsc.active and not rsc.failed) or rsc.pending_task == "start":
        return False
    # An expired failure is being cleared anyway, together with those of other operations.
    if any(action.task == "clear_failcount" for action in rsc.actions):
        return False
    return _allows_retries(work, rsc)


def _allows_retries(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether neither a setting nor a past fencing forbids a retry of *rsc*."""
    if not rsc.managed or rsc.removed or rsc.target_role == Role.STOPPED or rsc.reconnect_ms:
        return False
    fenced_for = (id for node in work.nodes for id in node.attrs.get(CAUSED_FENCING, "").split())
    if any(id.partition(":")[0] == rsc.base_id for id in fenced_for):
        return False
    operations = (op for node in work.nodes for op in _failed_operations(node, history_name(rsc)))
    # After a failed stop the resource may still be running, whatever its `on-fail` says.
    return not has_own_limits(work, rsc) and all(
        task != "stop" and on_fail(work, rsc, task, interval_ms) == OnFail.RESTART
        for task, interval_ms in operations
    )


def _failed_operations(node: Node, name: str) -> list[tuple[str, int]]:
    """Return the task and interval of each operation of *name* with a fail count on *node*."""
    prefix = f"fail-count-{name}#"
    keys = (
        key.removeprefix(prefix).rpartition("_") for key in node.attrs if key.startswith(prefix)
    )
    return [(task, count_of(interval)) for task, _, interval in keys]


def _combinations(due: list[_Retry]) -> Iterator[list[_Retry]]:
    """Yield all retries for the same nodes together, and then each of them, the newest first."""
    by_nodes: dict[tuple[Node, ...], list[_Retry]] = {}
    for retry in due:
        by_nodes.setdefault(retry.nodes, []).append(retry)
    yield from by_nodes.values()
    yield from ([retry] for retry in reversed(due) if len(by_nodes[retry.nodes]) > 1)


def _would_start_harmlessly(work: WorkingSet, retries: list[_Retry], place: PlaceResources) -> bool:
    """Return whether *retries* give a resource a node, and leave all running ones as they are."""
    states = tuple(_without_failed_starts(state, retries) for state in work.cib.states)
    document = work.cib.narrowed(states=states)
    trial = read(document, work.wall, sanitized=work.sanitized, devices=work.has_fencing_hardware)
    trial.omitted_counts = work.omitted_counts
    place(trial)
    return is_harmless_retry(work, trial, [retry.rsc for retry in retries])


def is_harmless_retry(work: WorkingSet, trial: WorkingSet, retried: list[Primitive]) -> bool:
    """Return whether *trial* places one of *retried*, and keeps running what *work* does."""
    placed = {history_name(rsc) for rsc in _primitives(trial) if rsc.assigned is not None}
    is_useful = any(history_name(rsc) in placed for rsc in retried)

    # Only the virtual IPs of its group may move. Otherwise, an idle virtual IP would tie a service
    # to the node on which it has failed last.
    movable = {id for rsc in retried for id in _virtual_ips_of(rsc)} & placed
    return is_useful and all(name in movable for name, *_ in _staying(work) - _staying(trial))


def _virtual_ips_of(rsc: Primitive) -> list[str]:
    """Return the virtual IPs in the group of *rsc*, unless *rsc* is one itself."""
    if not isinstance(rsc.topmost, ResourceGroup) or rsc.agent[2] in ADDRESS_AGENTS:
        return []
    return [member.id for member in rsc.topmost.primitives() if member.agent[2] in ADDRESS_AGENTS]


def _without_failed_starts(state: NodeState, retries: list[_Retry]) -> NodeState:
    """Return a node's *state* as if the resources of *retries* had never been started there."""
    names = {
        history_name(rsc)
        for rsc, nodes, _ in retries
        if any(node.name == state.uname for node in nodes)
    }
    if not names or state.lrm is None:
        return state

    counts = tuple(f"fail-count-{name}#" for name in names)
    transient = tuple(
        replace(
            holder,
            attributes=tuple(
                replace(
                    block,
                    pairs=tuple(
                        pair for pair in block.pairs if not (pair.name or "").startswith(counts)
                    ),
                )
                for block in holder.attributes
            ),
        )
        for holder in state.transient
    )

    histories = tuple(history for history in state.histories if history.id not in names)
    return replace(state, transient=transient, lrm=state.lrm.choosing(histories))


def _primitives(work: WorkingSet) -> Iterator[Primitive]:
    return (rsc for top in work.resources for rsc in top.primitives())


def _staying(work: WorkingSet) -> set[tuple[str, str, Role]]:
    """Return each running resource that stays on its node, with that node and its next role."""
    return {
        (history_name(rsc), rsc.assigned.name, min(rsc.role, rsc.next_role))
        for rsc in _primitives(work)
        if rsc.assigned is not None and rsc.assigned in rsc.active
    }
