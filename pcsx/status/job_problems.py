"""Report the runs of scheduled jobs that have failed, were cut short, were missed or overran."""

from collections.abc import Iterator
from datetime import datetime

from pcsx.common import problem_kinds as kinds
from pcsx.common.job_runs import CLOCK_TOLERANCE_S
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import JobStatus, Status
from pcsx.text.job_texts import describe_run, format_time

_KINDS = {
    "failed": kinds.JOB_FAILED,
    "interrupted": kinds.JOB_CUT_SHORT,
    "missed": kinds.JOB_MISSED,
}


def job_problems(status: Status) -> Iterator[Problem]:
    """Yield a problem for each job and each way in which its runs have gone wrong."""
    for service in status.get("services", ()):
        for job in service["jobs"]:
            name = service["id"] if len(service["jobs"]) == 1 else job["resource"]
            yield from _run_problems(name, job)
            yield from _overrun_problems(name, job)

            now_s = datetime.fromisoformat(status["at"]).timestamp()
            if job["settled_s"] > now_s + CLOCK_TOLERANCE_S:
                text = (
                    f"{name} will not run before {format_time(job['settled_s'])}, because a "
                    "node's clock has shown that time. Correct the clocks first."
                )
                yield new_problem(kinds.JOB_CLOCK, text, resources=[name])


def _run_problems(name: str, job: JobStatus) -> Iterator[Problem]:
    for result, kind in _KINDS.items():
        runs = [run for run in job["troubled_runs"] if run["result"] == result]
        if not runs:
            continue

        text = f"{name}: the {describe_run(runs[-1])}."
        if earlier := sum(run["count"] for run in runs[:-1]):
            text += f" The same happened to {earlier} earlier run{'s' if earlier > 1 else ''}."
        yield new_problem(kind, text, resources=[name])


def _overrun_problems(name: str, job: JobStatus) -> Iterator[Problem]:
    runs = [*job["troubled_runs"]]
    # A run that still blocks the job is reported even after `pcsx job clear`.
    if (last_run := job["last_run"]) and last_run["result"] == "running":
        runs.append(last_run)

    if overruns := [run for run in runs if run.get("has_overrun")]:
        text = f"{name}: the {describe_run(overruns[-1])}. It has overrun its schedule."
        yield new_problem(kinds.JOB_OVERRUN, text, resources=[name])
