"""Decide how a job's record changes. `runner/` commits each change with compare-and-swap.

A run begins only after its claim is committed, and `settled_s` never goes back. So no run is
repeated, however the nodes' clocks differ. Every due time that `settled_s` passes without a claim
is recorded as missed. Unless the job is disabled, only a claim passes due times, and it runs the
latest of them, however late that is.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from pcsx.common.job_runs import (
    CLOCK_TOLERANCE_S,
    MISSED_MAX,
    JobRecord,
    JobRun,
    RunResult,
    find_service_stop,
    last_started_run,
)

RECENT_RUNS: Final = 10
TROUBLED_RUNS: Final = 30
ATTENTION_S: Final = 600
"""How long a run that went wrong is reported at least, so that a frequent job still alerts."""
LATE_S: Final = 60
"""How long the timer may take to begin a run, before the monitor does it."""
_REASON_MAX: Final = 400
"""A record must have room for this in each of its runs."""
_TROUBLES: Final[tuple[RunResult, ...]] = ("failed", "interrupted", "missed")

DueTimes = Callable[[Sequence[str], int, int], list[int]]
"""Takes calendars, a time and a count. Returns so many of the next due times, or all that exist."""


class JobSchedule(NamedTuple):
    """When a job is due. Its timer adds a random delay of up to *delay_s*."""

    calendars: Sequence[str]
    interval_s: int = 0
    delay_s: int = 0


class JobRules(NamedTuple):
    """The decisions of *node* at the time *now_s*, by its own clock."""

    node: str
    now_s: int
    schedule: JobSchedule
    due_times: DueTimes

    def take_over(self, record: JobRecord | None) -> JobRecord:
        """Return *record* as this node starts the job. The cluster has stopped it everywhere."""
        if record is None:
            record = JobRecord(
                node=self.node,
                calendars=[],
                interval_s=0,
                settled_s=self.now_s,
                next_s=0,
                is_disabled=False,
                runs=[],
            )

        record = self.interrupt(record, "its node failed, or could not record the result")

        # Settling would drop a run that was due during the failover.
        if record["is_disabled"] or not self.is_due(record):
            record = self._settle(self._with_schedule(record), self.now_s)
        return {**record, "node": self.node, "is_disabled": False}

    def claim(self, record: JobRecord, id: str, *, is_requested: bool) -> JobRecord:
        """Return *record* with the new run *id*, or without it if no run may begin.

        The caller must have seen that the job is not running on this node.
        """
        # The other node may be running the job right now.
        if record["node"] != self.node or find_run(record, id) is not None:
            return record

        record = self.interrupt(self._follow_schedule(record), "its result was lost")
        due = self._due_until(record, self.now_s)
        if not (due or is_requested or self._has_interval_passed(record)):
            return record

        record = self._with_missed(record, due[:-1], "a later run was due before it could begin")
        run = self._new_run(id, "running", due[-1:])
        run["started_s"] = self.now_s
        run["is_requested"] = is_requested
        return self._settle(self._with_schedule(_with_run(record, run)), self.now_s)

    def finish(self, record: JobRecord, id: str, result: RunResult, reason: str) -> JobRecord:
        """Return *record* with the *result* of the run *id*, which ended at `now_s`."""
        run = find_run(record, id)
        if run is None or run["result"] != "running":
            return record

        if result == "failed":
            reason = run["reason"] or reason

        stop = find_service_stop(record, id)
        if result == "succeeded" and stop is not None and stop["until_s"]:
            result = "failed"
            reason = "it left its service stopped, so the cluster starts that again"

        if result == "succeeded":
            # Whoever has requested a run needs no more alerts about the earlier ones.
            until_s = math.inf if run["is_requested"] else self.now_s - ATTENTION_S
            record = clear_troubles(record, until_s)

        if self._has_overrun(record, run):
            run = {**run, "has_overrun": True}
        return self._end_run(record, run, result, reason)

    def interrupt(self, record: JobRecord, reason: str) -> JobRecord:
        """Return *record* without a run in progress. The caller knows that none is."""
        run = last_started_run(record)
        if run is None or run["result"] != "running":
            return record
        return self._end_run(record, run, "interrupted", reason)

    def review(self, record: JobRecord) -> JobRecord:
        """Return *record* with what a monitor finds, while the job is not running on its node."""
        return self.interrupt(self._follow_schedule(record), "its result was lost")

    def note_overrun(self, record: JobRecord) -> JobRecord:
        """Return *record* with what a monitor finds, while the job is running on its node."""
        run = last_started_run(record)
        if run is None or run["result"] != "running" or not self._has_overrun(record, run):
            return record
        return _replace_run(record, {**run, "has_overrun": True})

    def is_due(self, record: JobRecord) -> bool:
        """Return whether a run was due by the calendar, and has not begun."""
        return bool(self._due_until(record, self.now_s))

    def is_overdue(self, record: JobRecord) -> bool:
        """Return whether a run has been due for so long that the timer will not begin it."""
        return bool(self._due_until(record, self.now_s - LATE_S - self.schedule.delay_s))

    def _has_overrun(self, record: JobRecord, run: JobRun) -> bool:
        """Return whether *run*, which is in progress, is taking longer than its schedule allows."""
        duration_s = self.now_s - run["started_s"]
        if run.get("has_overrun") or 0 < record["interval_s"] <= duration_s:
            return True

        # A late or requested run may begin just before the next one is due, which is no fault.
        if run["due_s"] and 0 < record["next_s"] - run["due_s"] <= duration_s:
            return True
        return len(self._due_until(record, self.now_s)) > 1

    def _follow_schedule(self, record: JobRecord) -> JobRecord:
        """Adopt a schedule that has changed without a restart. It does not apply to the past."""
        changed = self._with_schedule(record)
        # A run that was due by the former schedule begins first, and its claim adopts the new one.
        if changed == record or self.is_due(record):
            return record
        return self._settle(changed, self.now_s - 1)

    def _with_schedule(self, record: JobRecord) -> JobRecord:
        schedule = self.schedule
        return {**record, "calendars": [*schedule.calendars], "interval_s": schedule.interval_s}

    def _has_interval_passed(self, record: JobRecord) -> bool:
        if not record["interval_s"]:
            return False
        last = last_started_run(record)
        # The timer counts from its own start of the last run, which was a little before the claim.
        tolerance_s = min(LATE_S, record["interval_s"] // 2)
        return last is None or self.now_s >= last["started_s"] + record["interval_s"] - tolerance_s

    def _due_until(self, record: JobRecord, until_s: int) -> list[int]:
        """Return the due times up to *until_s* that are not settled."""
        if not 0 < record["next_s"] <= until_s:
            return []

        # Usually there is just one, and each takes time to compute.
        times = self.due_times(record["calendars"], record["settled_s"], 2)
        if len(times) == 2 and times[1] <= until_s:
            times = self.due_times(record["calendars"], record["settled_s"], MISSED_MAX + 1)
        return [time_s for time_s in times if time_s <= until_s]

    def _with_missed(self, record: JobRecord, due: list[int], reason: str) -> JobRecord:
        if not due:
            return record
        run = self._new_run(f"missed-{due[0]}", "missed", due[:MISSED_MAX])
        return _with_run(
            record, {**run, "reason": reason, "ended_s": self.now_s, "needs_attention": True}
        )

    def _settle(self, record: JobRecord, until_s: int) -> JobRecord:
        # If this went back, a node whose clock is behind would repeat the last run.
        settled_s = max(record["settled_s"], until_s)
        upcoming = self.due_times(record["calendars"], settled_s, 1)
        return {**record, "settled_s": settled_s, "next_s": upcoming[0] if upcoming else 0}

    def _new_run(self, id: str, result: RunResult, due: list[int]) -> JobRun:
        return JobRun(
            id=id,
            result=result,
            reason="",
            node=self.node,
            due_s=due[0] if due else 0,
            last_due_s=due[-1] if due else 0,
            count=max(len(due), 1),
            started_s=0,
            ended_s=0,
            is_requested=False,
            needs_attention=False,
        )

    def _end_run(self, record: JobRecord, run: JobRun, result: RunResult, reason: str) -> JobRecord:
        ended = run.copy()
        ended["result"] = result
        ended["reason"] = reason
        ended["ended_s"] = self.now_s
        ended["needs_attention"] = _has_gone_wrong(ended)
        return _replace_run(record, ended)


def find_run(record: JobRecord, id: str) -> JobRun | None:
    """Return the run *id*, if *record* has it."""
    return next((run for run in record["runs"] if run["id"] == id), None)


def with_reason(record: JobRecord, reason: str) -> JobRecord:
    """Return *record* with the *reason* why the run in progress is waiting, or about to fail."""
    run = last_started_run(record)
    if run is None or run["result"] != "running":
        return record
    return _replace_run(record, {**run, "reason": reason[:_REASON_MAX]})


def clear_troubles(record: JobRecord, until_s: float) -> JobRecord:
    """Return *record* so that the runs that have ended by *until_s* are no longer problems."""
    runs = [run.copy() for run in record["runs"]]
    for run in runs:
        if run["ended_s"] <= until_s:
            run["needs_attention"] = False
    return {**record, "runs": runs}


def rewind_to(record: JobRecord, now_s: int) -> JobRecord:
    """Return *record* without the future that a wrong clock has settled. Only a person does so."""
    if record["settled_s"] <= now_s + CLOCK_TOLERANCE_S:
        return record
    # The job's next monitor finds that the schedule differs, and computes the next run.
    return {**record, "settled_s": now_s, "next_s": 0, "calendars": []}


def _has_gone_wrong(run: JobRun) -> bool:
    return run["result"] in _TROUBLES or run.get("has_overrun", False)


def _replace_run(record: JobRecord, run: JobRun) -> JobRecord:
    runs = [run if other["id"] == run["id"] else other for other in record["runs"]]
    return {**record, "runs": runs}


def _with_run(record: JobRecord, run: JobRun) -> JobRecord:
    """Return *record* with *run* added, and without the oldest runs."""
    runs = [*record["runs"], run]
    older = runs[:-RECENT_RUNS]
    troubled = [old for old in older if _has_gone_wrong(old)]
    return {**record, "runs": [*troubled[-TROUBLED_RUNS:], *runs[-RECENT_RUNS:]]}
