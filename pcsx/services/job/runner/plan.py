"""What the agent has set up for a job on this node, which each run reads from a file in /run."""

import json
import time
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.services.job.config import runner_unit
from pcsx.services.job.rules import JobRules, JobSchedule
from pcsx.services.job.runner.calendar import list_due_times
from pcsx.system.files import write_atomically

_DIRECTORY: Final = Path("/run/pcsx-jobs")
"""It is not the daemon's directory, because a run outlasts a restart of the daemon."""


class JobPlan(NamedTuple):
    """The unit (*service*) that does the work of *resource*, and when it is due."""

    resource: str
    node: str
    socket: str
    service: str
    calendars: list[str]
    interval_s: int
    delay_s: int
    source: str
    """All that the plan and the units were derived from, to notice a change."""

    def rules(self, now_s: int = 0) -> JobRules:
        """Return the rules for the record at *now_s*, or by default at the present time."""
        schedule = JobSchedule(self.calendars, self.interval_s, self.delay_s)
        return JobRules(self.node, now_s or int(time.time()), schedule, list_due_times)


def read_plan(resource: str) -> JobPlan | None:
    """Return the plan of *resource*; None if the cluster has not started it on this node."""
    try:
        return JobPlan(**json.loads(_path(resource, "json").read_text()))
    except FileNotFoundError, ValueError, TypeError:
        return None


def write_plan(plan: JobPlan) -> None:
    """Replace the plan atomically."""
    _DIRECTORY.mkdir(mode=0o700, exist_ok=True)
    path = _path(plan.resource, "json")
    write_atomically(path, json.dumps(plan._asdict()), mode=0o644, is_durable=False)


def write_script(resource: str, script: str) -> Path:
    """Replace the job's *script* atomically, and return its file, which only root can read."""
    _DIRECTORY.mkdir(mode=0o700, exist_ok=True)
    path = _path(resource, "script")
    write_atomically(path, script, is_durable=False)
    return path


def remove_plan(resource: str) -> None:
    """Remove the plan, the script, and a request that is still pending."""
    _path(resource, "script").unlink(missing_ok=True)
    _path(resource, "json").unlink(missing_ok=True)
    take_request(resource)


def add_request(resource: str) -> None:
    """Have the next runner begin a run, even if none is due."""
    _path(resource, "request").touch()


def take_request(resource: str) -> bool:
    """Remove the pending request, and return whether there was one."""
    try:
        _path(resource, "request").unlink()
    except FileNotFoundError:
        return False
    return True


def _path(resource: str, suffix: str) -> Path:
    return _DIRECTORY / f"{runner_unit(resource)}.{suffix}"
