"""Check whether a node could run a job, also that of a plain `systemd:NAME.timer` resource."""

import re
from collections.abc import Iterator, Mapping
from posixpath import dirname
from typing import Final

from pcsx.catalog.job import JOB_AGENT
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.data_files import FileSystems
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import ServiceChecks, ServiceInputs, check_settings
from pcsx.readiness.machine.units import UnitNeeds
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.app.readiness import unmet_by_application
from pcsx.services.compose.launchers import list_commands, read_unit
from pcsx.services.job.config import Job, TimerSettings, command_unit, first_command_of
from pcsx.text.mount_table import parse_mounts

_PATH: Final = re.compile(r"""(?<![^\s"'=>])/[\w./@+-]+""")
"""An absolute path that is not part of a URL, or on another host."""
_SHEBANG: Final = b"#!".hex()
_SCRIPTS_MAX: Final = 8
_SCRIPT_BYTES_MAX: Final = 64 << 10


def unmet_by_job(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Require a valid schedule, and what the job's command or service needs."""
    try:
        job = Job.parse(params)
    except ValueError:
        return  # the agent's validation reports it

    if job.application is None:
        yield from needs.not_enabled(node, job.timer)
        yield from _unmet_by_timer(job.timer, node)
        yield from _unmet_by_calendar(f"daily {job.timezone}", node)
        return

    for calendar in job.calendars:
        yield from _unmet_by_calendar(calendar, node)
    yield from unmet_by_application(first_command_of(job.application), node)


def _unmet_by_calendar(calendar: str, node: MachineFacts) -> Iterator[Unmet]:
    output = node.query("calendar", calendar)
    if output.status == 127:
        yield Unmet("the program systemd-analyze is not installed")
    elif output.status:
        yield Unmet(f"systemd does not accept the schedule or the time zone in '{calendar}'")
    elif re.search(r": never$", output.out, re.MULTILINE):
        yield Unmet(f"the schedule '{calendar}' is never due again", is_risk=True)


def _unmet_by_timer(timer: str, node: MachineFacts) -> Iterator[Unmet]:
    settings = TimerSettings.parse(node.query("timer", timer).out)
    if settings is None:
        yield Unmet(f"the unit {timer} is not installed, or is masked or invalid")
    else:
        yield from UnitNeeds(node, settings.service).unmet(is_clone=False)


def check_plain_timer(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Check the service of a plain `systemd:` timer resource, and report its failure."""
    standard, _, timer = check.agent
    if standard not in ("systemd", "service") or not timer.endswith(".timer"):
        return
    settings = TimerSettings.parse(node.query("timer", timer).out)
    if settings is None:
        return  # the timer's own checks report it

    # The timer would start all the same, so these must not keep it from a node.
    for unmet in UnitNeeds(node, settings.service).unmet(is_clone=check.is_clone):
        yield unmet._replace(is_risk=True)

    is_failed = node.unit_properties("job-result", settings.service).get("ActiveState") == "failed"
    if is_failed and node.unit_properties("job-result", timer).get("ActiveState") == "active":
        text = f"the last run of {settings.service} failed"
        yield Unmet(text, f"journalctl -u {settings.service}", is_risk=True)


def find_inputs(check: StartCheck, node: MachineFacts) -> ServiceInputs | None:
    """Return the unit of a job's runs, and the paths that its command and its scripts name."""
    if check.agent != JOB_AGENT:
        return None
    try:
        job = Job.parse(dict(check.params))
    except ValueError:
        return None  # the agent's validation reports it

    # The home directory is left out, where a job has its scratch files unless it is told otherwise.
    if job.application is not None:
        service = command_unit(check.resource)
        text = f"{dict(check.params).get('directory', '')} {job.application.argv[-1]}"
    elif settings := TimerSettings.parse(node.query("timer", job.timer).out):
        service = settings.service
        unit = read_unit(node, service)
        words = (word for argv in list_commands(unit) for word in argv)
        text = " ".join((unit.get("WorkingDirectory", "").lstrip("!-"), *words))
    else:
        return None

    # Backups often go to an NFS server, and any access to a dead one would hang.
    mounts = parse_mounts(node.lines("/proc/self/mounts"))
    is_local = FileSystems(mounts, fstab=[], moving=(), has_providers=False).is_local
    paths = [*filter(is_local, _PATH.findall(text))]
    for path in paths[:_SCRIPTS_MAX]:
        if _is_script(path, node):
            paths += filter(is_local, _PATH.findall(node.text(path)))

    # The rest of a name is often a variable or the date.
    places = (path if node.kind(path) else dirname(path) for path in dict.fromkeys(paths))
    return ServiceInputs(data_paths=tuple(places), run_unit=service)


def _is_script(path: str, node: MachineFacts) -> bool:
    if node.kind(path) != "file" or node.size(path) > _SCRIPT_BYTES_MAX:
        return False
    return node.head(path).startswith(_SHEBANG)


CHECKS: Final = ServiceChecks(
    needs={"ocf:pcsx:job": check_settings(unmet_by_job)},
    every_round=check_plain_timer,
    inputs=find_inputs,
)
