"""Fail counts of resources on nodes, with their expiry."""

import re
from typing import Final

from pcsx.cib.evaluate import integer_of, seconds_of
from pcsx.cib.objects.status import HistoryOperation
from pcsx.common.lean import dataclass
from pcsx.pe.model import Node, Resource, ResourceKind, WorkingSet
from pcsx.pe.read.operations import interval_of
from pcsx.values import add_scores, score_of

_FAIL_COUNT_PREFIX: Final = "fail-count-"
_LAST_FAILURE_PREFIX: Final = "last-failure-"


@dataclass(frozen=True, slots=True)
class Failures:
    """How often a resource failed on a node, and the time of the last failure (0 if unknown).

    The time is in epoch seconds.
    """

    count: int
    last_s: int


_NO_FAILURES: Final = Failures(0, 0)


def has_fail_counts(node: Node) -> bool:
    """Return whether any resource has a fail count on *node*."""
    return any(name.startswith(_FAIL_COUNT_PREFIX) for name in node.attrs)


def failures_of(rsc: Resource, node: Node) -> Failures:
    """Return all failures of *rsc* that *node* has recorded, including expired ones."""
    if not has_fail_counts(node):
        return _NO_FAILURES

    name = rsc.history_name or rsc.id
    suffix = ""
    if not rsc.globally_unique:
        name = name.partition(":")[0]
        suffix = "(:[0-9]+)?"
    pattern = re.compile(
        f"({_FAIL_COUNT_PREFIX}|{_LAST_FAILURE_PREFIX}){name}{suffix}#.+_[0-9]+", re.IGNORECASE
    )

    count = last_s = 0
    for attribute, value in node.attrs.items():
        match = pattern.fullmatch(attribute) if "#" in attribute else None
        if match is None:
            continue
        if match[1] == _FAIL_COUNT_PREFIX:
            count = add_scores(count, score_of(value))
        else:
            last_s = max(last_s, integer_of(value) or 0)

    return Failures(count, last_s)


def fail_count(
    work: WorkingSet,
    rsc: Resource,
    node: Node,
    *,
    effective: bool = True,
    launched: bool = False,
    operation: HistoryOperation | None = None,
) -> int:
    """Return how often *rsc* failed on *node*.

    *effective* excludes failures older than the failure timeout. *launched* adds the failures of
    resources that run in *rsc*, unless it is a bundle's container.
    """
    failures = failures_of(rsc, node)
    count = failures.count
    if count > 0 and rsc.failure_timeout_ms and _is_blocked(work, rsc, node, operation):
        rsc.failure_timeout_ms = 0
    timeout_s = seconds_of(rsc.failure_timeout_ms)
    if effective and count > 0 and failures.last_s > 0 and timeout_s > 0:
        if work.now_s > failures.last_s + timeout_s:
            count = 0
        else:
            work.recheck_by(failures.last_s + timeout_s + 1, rsc)
    if launched and rsc.launched and rsc.topmost.kind != ResourceKind.BUNDLE:
        for inner in rsc.launched:
            count = add_scores(count, fail_count(work, inner, node, effective=effective))
    return count


def _is_blocked(
    work: WorkingSet, rsc: Resource, node: Node, operation: HistoryOperation | None
) -> bool:
    """Return whether an operation with `on-fail=block` failed. Such failures never expire.

    Pacemaker searches by the configured name, so failures recorded under the name of an instance do
    not count.
    """
    blocking = [op for op in rsc.ops if (op.on_fail or "").lower() == "block"]
    if not blocking:
        return False
    name = rsc.base_id
    entries: tuple[HistoryOperation, ...] = (operation,) if operation is not None else ()
    if operation is None and work.history is not None and name == (rsc.history_name or rsc.id):
        entries = work.history.operations(node, rsc)
    for op in blocking:
        interval_ms = interval_of(op)
        for entry in entries:
            if entry.task != op.name or entry.interval_ms != interval_ms:
                continue
            if entry.id == f"{name}_last_failure_0" or (
                entry.exit_code != entry.expected
                and entry.id == f"{name}_{entry.task}_{interval_ms}"
            ):
                return True
    return False
