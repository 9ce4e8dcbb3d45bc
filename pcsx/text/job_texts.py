"""Describe the runs of a scheduled job. Times are in this machine's time zone."""

import time

from pcsx.common.job_runs import MISSED_MAX, JobRun


def format_time(time_s: int) -> str:
    """Return the date and time of *time_s*, with seconds only if there are any."""
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(time_s)).removesuffix(":00")


def describe_run(run: JobRun) -> str:
    """Return what has become of *run*, as a sentence without its article and its full stop."""
    when = format_time(run["due_s"] or run["started_s"])
    reason = f" ({run['reason']})" if run["reason"] else ""
    node = run["node"]

    match run["result"]:
        case "missed" if run["count"] > 1:
            count = f"{run['count']}{' or more' if run['count'] >= MISSED_MAX else ''}"
            last = format_time(run["last_due_s"])
            return f"{count} runs from {when} to {last} were missed{reason}"
        case "missed":
            return f"run of {when} was missed{reason}"
        case "running":
            return f"run of {when} is in progress on {node}{reason}"
        case "interrupted":
            return f"run of {when} on {node} was cut short{reason}"
        case "skipped":
            return f"run of {when} was skipped on {node}{reason}"
        case result:
            duration_s = run["ended_s"] - run["started_s"]
            return f"run of {when} {result} on {node} after {duration_s} s{reason}"
