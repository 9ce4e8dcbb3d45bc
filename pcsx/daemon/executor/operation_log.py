"""The durations of this node's operations, and the output of those that failed or hung.

The operation history says what failed; this log helps to find out why. `OperationLog` keeps the
last run times of each operation, and the output of its last failure. It exists only in this
daemon's memory.
"""

from collections import deque
from dataclasses import field
from typing import Final

from pcsx.agents.outcome import NOT_RUNNING, OK, RUNNING_PROMOTED, plain
from pcsx.agents.types import Exit, OperationStatus, Outcome
from pcsx.common.history_model import OperationOutput, OperationTimes
from pcsx.common.lean import dataclass
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.values import Now

TIMES_MAX: Final = 256
"""How many run times of one operation are kept."""
OUTPUTS_MAX: Final = 128
OUTPUT_MAX: Final = 4096
TRACE_MAX: Final = 64 << 10
ADVISED_MIN_MS: Final = 10_000
ENOUGH_RUNS: Final = 20
"""With at least this many runs, the slowest percentile is meaningful."""

type Key = tuple[str, str, int]
"""The resource, task and interval of an operation."""


@dataclass(slots=True)
class _Times:
    timeout_ms: int = 0
    took: deque[int] = field(default_factory=lambda: deque(maxlen=TIMES_MAX))
    late: int = 0
    """How many runs have timed out. They are not in `took`."""


class OperationLog:
    """Results and durations of the operations on this node."""

    def __init__(self) -> None:
        self._times: dict[Key, _Times] = {}
        self._outputs: dict[Key, OperationOutput] = {}

    def record_call(
        self, order: ActionOrder, exit: Exit, outcome: Outcome, now: Now, *, traced: bool = False
    ) -> None:
        """Record the result of an agent call. The output of a *traced* call is always kept."""
        key = (order.resource, order.task, order.interval_ms)
        times = self._times.setdefault(key, _Times())
        times.timeout_ms = order.timeout_ms
        if exit.timed_out:
            times.late += 1
        elif exit.code is not None:
            times.took.append(exit.took_ms)

        if not _has_failed(order, outcome) and not traced:
            return

        size = TRACE_MAX if traced else OUTPUT_MAX
        entry = OperationOutput(
            resource=order.resource,
            task=order.task,
            interval_ms=order.interval_ms,
            wall_s=now.wall_s,
            rc=outcome.rc,
            status=int(outcome.status),
            reason=outcome.reason,
            took_ms=exit.took_ms,
            timeout_ms=order.timeout_ms,
            stdout=_tail(exit.stdout, OUTPUT_MAX),
            stderr=_tail(exit.stderr, size),
            evidence=exit.evidence,
            traced=traced,
        )
        self._store_output(entry)

    def record_reported_failure(self, failure: OpRecord) -> None:
        """Record a failure that a client reported: no agent ran, so it has only a reason."""
        entry = OperationOutput(
            resource=failure.resource,
            task=failure.task,
            interval_ms=0,
            wall_s=failure.changed_s,
            rc=failure.rc,
            status=failure.status,
            reason=failure.reason,
            took_ms=0,
            timeout_ms=0,
            stdout="",
            stderr="",
            evidence="",
            traced=False,
        )
        self._store_output(entry)

    def _store_output(self, entry: OperationOutput) -> None:
        key = (entry["resource"], entry["task"], entry["interval_ms"])
        self._outputs.pop(key, None)
        self._outputs[key] = entry
        while len(self._outputs) > OUTPUTS_MAX:
            del self._outputs[next(iter(self._outputs))]

    def forget(self, resource: str) -> None:
        """Delete the entries of *resource*, which was deleted."""
        for table in (self._times, self._outputs):
            for key in [key for key in table if key[0] == resource]:
                del table[key]

    def outputs(self, resource: str = "") -> list[OperationOutput]:
        """Return the stored outputs of *resource*, or of all resources, the newest first."""
        return [
            entry
            for key, entry in reversed(self._outputs.items())
            if not resource or _is_instance_of(key[0], resource)
        ]

    def times(self, resource: str = "") -> list[OperationTimes]:
        """Return the durations of each operation of *resource*, or of all, sorted."""
        return [
            {
                "resource": key[0],
                "task": key[1],
                "interval_ms": key[2],
                "runs": len(times.took),
                "late": times.late,
                "p50_ms": percentile(times.took, 50),
                "p99_ms": percentile(times.took, 99),
                "timeout_ms": times.timeout_ms,
                "advised_ms": advised_ms(times.took, times.timeout_ms, late=times.late),
            }
            for key, times in sorted(self._times.items())
            if not resource or _is_instance_of(key[0], resource)
        ]


def percentile(durations_ms: deque[int], percent: int) -> int:
    """Return the run time that *percent* of the runs did not exceed."""
    ordered = sorted(durations_ms)
    if not ordered:
        return 0
    position = len(ordered) * percent // 100
    return ordered[min(position, len(ordered) - 1)]


def advised_ms(durations_ms: deque[int], timeout_ms: int, *, late: int) -> int:
    """Return a recommended timeout: five times the 99th percentile, in whole seconds.

    *late* counts the timeouts. After any, the result is at least twice *timeout_ms*; after only a
    few runs, it is at least *timeout_ms*.
    """
    recommended_s = -(-percentile(durations_ms, 99) * 5 // 1000)  # rounded up
    recommended_ms = max(ADVISED_MIN_MS, recommended_s * 1000)
    if late:
        return max(recommended_ms, timeout_ms * 2)
    return recommended_ms if len(durations_ms) >= ENOUGH_RUNS else max(recommended_ms, timeout_ms)


def _has_failed(order: ActionOrder, outcome: Outcome) -> bool:
    """Return whether the result needs an explanation for users.

    A probe may find any state. A recurring monitor fails also if it finds the resource stopped.
    """
    if outcome.status != OperationStatus.DONE:
        return True
    rc = plain(outcome.rc)
    if order.task == "monitor" and rc in (OK, NOT_RUNNING, RUNNING_PROMOTED):
        expected = OK if order.target_rc is None else order.target_rc
        return order.interval_ms > 0 and rc == NOT_RUNNING and expected != NOT_RUNNING
    return rc != OK


def _is_instance_of(id: str, resource: str) -> bool:
    return id == resource or id.partition(":")[0] == resource


def _tail(output: bytes, size: int) -> str:
    return output[-size:].decode("utf-8", "replace")
