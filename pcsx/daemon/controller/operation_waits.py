"""Describes the slow operations that the DC is waiting for, for the status."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from pcsx.common.status_model import DcWait
from pcsx.pe.transition import GraphAction
from pcsx.status.dc_waits import operation_wait

SLOW_MS: Final = 3000
"""`pcsx status` reports a wait for operations that take longer than this, in ms."""


class RunningOperation(NamedTuple):
    """An *action* that was ordered at *began_ms*."""

    action: GraphAction
    began_ms: int

    @property
    def text(self) -> str:
        """Return the operation as text, such as `start of web on n1`."""
        task = "probe" if self.action.is_probe else self.action.task
        return f"{task} of {self.action.resource or ''} on {self.action.node}"


def slow_waits(operations: Iterable[RunningOperation], now_ms: int) -> list[DcWait]:
    """Return the wait for the slow operation nearest to its timeout; empty if none is slow."""
    slow = [op for op in operations if now_ms - op.began_ms >= SLOW_MS]
    if not slow:
        return []
    most_urgent = max(
        slow,
        key=lambda op: (100 * (now_ms - op.began_ms) // max(1, op.action.timeout_ms), op.action.id),
    )
    more = f" (and {len(slow) - 1} more)" if len(slow) > 1 else ""
    took_s = (now_ms - most_urgent.began_ms) // 1000
    timeout_s = most_urgent.action.timeout_ms // 1000
    text = f"waiting for the {most_urgent.text}, {took_s} of {timeout_s} s{more}"
    return [operation_wait(text, took_s, timeout_s)]
