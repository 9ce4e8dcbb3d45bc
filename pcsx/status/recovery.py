"""Read from a node's history what became of a failed operation."""

from pcsx.common.status_model import FailureOutcome
from pcsx.pe.model import FailedOperation, OnFail, WorkingSet
from pcsx.pe.read.index import in_order
from pcsx.pe.read.operations import on_fail


def outcome_of_failure(work: WorkingSet, failure: FailedOperation) -> FailureOutcome:
    """Return what has followed *failure* on its node."""
    failed = failure.operation
    policy = on_fail(work, failure.rsc, failed.task, failed.interval_ms)
    entries = work.history.operations(failure.node, failure.rsc) if work.history else ()
    ordered = in_order(tuple(entries))
    position = next((index for index, entry in enumerate(ordered) if entry.id == failed.id), None)
    if position is None:
        return "unknown"

    successes = [
        entry
        for entry in ordered[position + 1 :]
        if entry.status == 0 and entry.exit_code == entry.expected
    ]
    tasks = {entry.task for entry in successes}

    # The record of a promotion replaces that of the start before it.
    if "start" in tasks or ("promote" in tasks and policy == OnFail.RESTART):
        return "restarted"

    # A monitor keeps its call number until it is cancelled, as it is for a restart.
    if any(entry.call_id == failed.call_id for entry in successes):
        return "healed"
    return "ignored" if policy == OnFail.IGNORE else "unknown"
