"""Follows the statistics of a live migration, and decides when it cannot finish."""

import re
from typing import Final, NamedTuple

STALL_S: Final = 60
"""A migration that transfers nothing for this long has lost its target."""
THROTTLED_S: Final = 30
THROTTLED_PASSES: Final = 3
"""A guest that auto-converge has all but halted for this time and these passes never converges."""

_THROTTLE_MAX: Final = 99
_ACTIVE_JOB_TYPES: Final = (1, 2)
_OUTGOING_MIGRATION: Final = 5


class JobStatistics(NamedTuple):
    """The job that libvirt is running for a guest. Sizes are in bytes."""

    is_active: bool = False
    is_outgoing_migration: bool = False
    total: int = 0
    processed: int = 0
    remaining: int = 0
    iteration: int = 0
    throttle_percent: int = 0


def parse_job(text: str) -> JobStatistics:
    """Return the statistics in the output of `virsh domjobinfo --rawstats`."""
    fields = {name: int(number) for name, number in re.findall(r"^(.+): (\d+)$", text, re.M)}
    is_active = fields.get("Job type") in _ACTIVE_JOB_TYPES
    names = ("data_total", "data_processed", "data_remaining", "memory_iteration")
    return JobStatistics(
        is_active,
        is_active and fields.get("operation") == _OUTGOING_MIGRATION,
        *(fields.get(name, 0) for name in (*names, "auto_converge_throttle")),
    )


def describe_progress(job: JobStatistics) -> str:
    """Return how far the migration has come; an empty string before it has begun to copy."""
    if not job.total:
        return ""
    percent = min(99, max(0, job.total - job.remaining) * 100 // job.total)
    parts = [f"{percent}% of {job.total >> 20} MiB copied"]
    if job.iteration > 1:
        parts.append(f"pass {job.iteration}")
    if job.throttle_percent:
        parts.append(f"CPU throttled by {job.throttle_percent}%")
    return ", ".join(parts)


class ConvergenceWatch:
    """Watches one migration, which began at *now_s*."""

    def __init__(self, now_s: float) -> None:
        self._processed = 0
        self._advanced_s = now_s
        self._throttled_since: tuple[float, int] | None = None
        """The time and the pass at which the throttle reached its maximum."""

    def step(self, job: JobStatistics, now_s: float) -> str:
        """Return the reason to abort the migration, or an empty string."""
        if job.processed > self._processed:
            self._processed = job.processed
            self._advanced_s = now_s
        if now_s - self._advanced_s >= STALL_S:
            return f"no data was transferred for {STALL_S} s"
        if job.throttle_percent < _THROTTLE_MAX:
            return ""
        since_s, iteration = self._throttled_since = self._throttled_since or (now_s, job.iteration)
        if now_s - since_s >= THROTTLED_S and job.iteration - iteration >= THROTTLED_PASSES:
            return "it is not converging, because the guest is modifying its memory too quickly"
        return ""
