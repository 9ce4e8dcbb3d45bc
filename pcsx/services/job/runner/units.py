"""Derive a job's plan and its systemd units from the parameters, and install or remove them."""

import os
import sys
import time
from pathlib import Path
from typing import Final

from pcsx.agents.command_unit import Application
from pcsx.catalog.job import TIMER_QUERY
from pcsx.client import socket_path
from pcsx.common.checksums import checksum_of
from pcsx.common.job_runs import JobRecord, next_run_s
from pcsx.readiness.machine.unit_stops import parse_seconds
from pcsx.services.job.config import (
    Job,
    TimerSettings,
    command_unit,
    runner_unit,
    timer_unit,
    with_timezone,
)
from pcsx.services.job.config_crontab import NOT_DUE, mark_date_tests
from pcsx.services.job.runner.calendar import adjust_for_daylight_saving
from pcsx.services.job.runner.plan import JobPlan, remove_plan, write_plan, write_script
from pcsx.services.job.runner.systemd import UNIT_DIRECTORY, systemctl
from pcsx.services.ocf.call import NOT_INSTALLED, ActionFailed, format_environment_settings

_ENTRY_POINT: Final = Path(__file__).with_name("__main__.py")
_STOPS_AFTER_DAEMON: Final = "Before=pcsx.service"
"""At shutdown, this lets the cluster wait for a run. Otherwise systemd would kill it at once."""
_RUN_SCRIPT: Final = 'pcsx_script=$(/bin/cat) && exec </dev/null && eval "$pcsx_script"'
"""Runs the script on standard input, which systemd opens before it becomes the job's user."""


def read_timer(timer: str) -> TimerSettings | None:
    """Return the settings of an existing *timer*; None if systemd cannot load it."""
    return TimerSettings.parse(systemctl(*TIMER_QUERY[1:-1], "--", timer))


def derive_plan(resource: str, job: Job, current: JobPlan | None = None) -> JobPlan:
    """Return the plan for *job*, which is *current* unless something has changed."""
    settings = TimerSettings(command_unit(resource), job.calendars, "", "")
    if job.timer:
        settings = _require_timer(job.timer)

    node = os.environ.get("PCSX_NODE", "")
    now_s = int(time.time())
    # An upgrade can move the program, and the replacements for skipped hours run out.
    program = (sys.executable, _ENTRY_POINT, _RUN_SCRIPT, NOT_DUE)
    inputs = (job, settings, node, program, time.gmtime(now_s).tm_year)
    source = checksum_of([repr(inputs).encode()])
    if current is not None and current.source == source:
        return current

    calendars = []
    for calendar in settings.calendars:
        calendars += adjust_for_daylight_saving(with_timezone(calendar, job.timezone), now_s)
    return JobPlan(
        resource=resource,
        node=node,
        socket=socket_path(),
        service=settings.service,
        calendars=calendars,
        interval_s=parse_seconds(settings.interval),
        delay_s=parse_seconds(settings.random_delay),
        source=source,
    )


def install_units(plan: JobPlan, job: Job, record: JobRecord) -> None:
    """Write the plan and the units, and have systemd read them."""
    resource = plan.resource
    texts = {
        timer_unit(resource): _describe_timer(plan, record),
        runner_unit(resource): _describe_runner(plan),
    }
    if job.application is not None:
        script_file = write_script(resource, mark_date_tests(job.application.argv[-1]))
        texts[plan.service] = _describe_command(resource, job.application, script_file)

    for name, text in texts.items():
        (UNIT_DIRECTORY / name).write_bytes(text.encode())
    write_plan(plan)
    systemctl("daemon-reload")


def remove_units(resource: str) -> None:
    """Remove what `install_units` has written."""
    remove_plan(resource)
    names = (timer_unit(resource), runner_unit(resource), command_unit(resource))
    installed = [name for name in names if (UNIT_DIRECTORY / name).exists()]
    for name in installed:
        (UNIT_DIRECTORY / name).unlink()

    if installed:
        systemctl("reset-failed", "--", *installed, check=False)
        systemctl("daemon-reload", check=False)


def _require_timer(timer: str) -> TimerSettings:
    settings = read_timer(timer)
    if settings is None:
        raise ActionFailed(f"{timer} is not installed, or is masked or invalid", NOT_INSTALLED)
    if not settings.is_recurring:
        raise ActionFailed(f"{timer} does not start a service repeatedly", NOT_INSTALLED)
    return settings


def _describe_timer(plan: JobPlan, record: JobRecord) -> str:
    settings = [f"OnCalendar={calendar}" for calendar in plan.calendars]
    if plan.interval_s:
        # The interval continues from the last run, whichever node it was on.
        remaining_s = max(next_run_s(record) - int(time.time()), 1)
        settings += [f"OnActiveSec={remaining_s}", f"OnUnitActiveSec={plan.interval_s}"]
    settings += [f"RandomizedDelaySec={plan.delay_s}", "AccuracySec=100ms"]

    lines = ["[Unit]", f"Description=Cluster schedule of {plan.service}", "[Timer]", *settings]
    return "".join(f"{line}\n" for line in lines)


def _describe_runner(plan: JobPlan) -> str:
    argv = (sys.executable, "-I", "-S", str(_ENTRY_POINT), "perform", plan.resource)
    runner = Application(argv, user="", directory="", env_file="", stop_timeout_ms=2000)
    # The ordering also keeps the service loaded after it has ended, so that it has a result.
    ordering = f"{_STOPS_AFTER_DAEMON} {plan.service}"
    return f"{runner.unit_file}SyslogIdentifier=pcsx\n[Unit]\n{ordering}\n"


def _describe_command(resource: str, application: Application, script_file: Path) -> str:
    # Every local user can read a unit's settings, so they must not include the script.
    shell = application._replace(argv=(*application.argv[:-1], _RUN_SCRIPT))
    streams = f"StandardInput=file:{script_file}\nStandardOutput=journal\n"
    settings = f"{streams}SuccessExitStatus={NOT_DUE}\n{format_environment_settings()}"

    tag = command_unit(resource).removeprefix("pcsx-job-").removesuffix(".service")
    return f"{shell.unit_file}{settings}SyslogIdentifier={tag}\n[Unit]\n{_STOPS_AFTER_DAEMON}\n"
