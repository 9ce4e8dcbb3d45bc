"""The actions of the agent `ocf:pcsx:job`. It is *started* on the node whose timer is active."""

import os
import time
from contextlib import suppress
from functools import partial
from typing import Final
from xml.etree import ElementTree

from pcsx.agents.command_unit import STOP_TIMEOUT
from pcsx.client import Client, socket_path
from pcsx.common.job_runs import JobRecord
from pcsx.errors import NotAuthorised, PcsxError
from pcsx.protocol import GetCib, GetJobRecord
from pcsx.services.job.config import (
    DRAIN_TIMEOUT,
    PARAMETERS,
    Job,
    command_unit,
    is_timer_name,
    runner_unit,
    timer_unit,
)
from pcsx.services.job.runner.plan import JobPlan, add_request, read_plan
from pcsx.services.job.runner.record import update_record
from pcsx.services.job.runner.systemd import (
    UNIT_DIRECTORY,
    find_active,
    has_processes,
    read_properties,
    systemctl,
)
from pcsx.services.job.runner.units import derive_plan, install_units, read_timer, remove_units
from pcsx.services.ocf.call import (
    NOT_CONFIGURED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    ActionFailed,
    get_parameter,
    is_probe,
    run_action,
)
from pcsx.services.ocf.kill import run_killable
from pcsx.values import parse_duration_ms

_START_RETRY_S: Final = 30.0
_POLL_S: Final = 0.25
_KILL_MARGIN_S: Final = 12.0
"""A stop sends SIGKILL this long before its own timeout, which would get the node fenced."""
_QUORUM_GRACE_S: Final = 2.0
"""How long a stop keeps waiting for a run without a leader, as during an election."""


def _parse_job() -> Job:
    try:
        return Job.parse({name: get_parameter(name) for name in PARAMETERS})
    except ValueError as error:
        raise ActionFailed(str(error), NOT_CONFIGURED) from None


def _read_duration_s(name: str, default: str) -> float:
    """Return a parameter that a stop needs. An invalid value must not make that fail."""
    durations = (parse_duration_ms(text) for text in (get_parameter(name, default), default))
    return next(ms for ms in durations if ms is not None) / 1000


def _existing_timers() -> list[str]:
    """Return the user's timer, if any. The cluster only reads it, and keeps it stopped."""
    timer = get_parameter("timer")
    return [timer] if is_timer_name(timer) else []


def _find_service(resource: str) -> str:
    """Return the unit that does the job's work, even if the cluster has not started the job."""
    if plan := read_plan(resource):
        return plan.service
    for timer in _existing_timers():
        settings = read_timer(timer)
        return settings.service if settings else timer.removesuffix(".timer") + ".service"
    return command_unit(resource)


def validate(_resource: str) -> int:
    """Check the parameters. Failover readiness checks what they refer to."""
    _parse_job()
    return OK


def start(resource: str) -> int:
    """Become the job's node in its record, start the timer, and begin a run that is due."""
    if ":" in resource or get_parameter("CRM_meta_clone_max"):
        raise ActionFailed("a job runs on one node, and cannot be cloned", NOT_CONFIGURED)

    job = _parse_job()
    plan = derive_plan(resource, job)
    try:
        record = update_record(
            plan.socket, resource, lambda old: plan.rules().take_over(old), _START_RETRY_S
        )
    except NotAuthorised:
        raise ActionFailed("a job cannot run on a remote node", NOT_INSTALLED) from None
    except PcsxError as error:
        raise ActionFailed(f"the job's runs cannot be recorded ({error})") from None
    assert record is not None

    install_units(plan, job, record)
    systemctl("start", "--", timer_unit(resource))

    # The timer knows only the due times from now on.
    if plan.rules().is_due(record):
        systemctl("start", "--", runner_unit(resource))
    return OK


def monitor(resource: str) -> int:
    """Check the timer, follow changes to an existing timer, and report or begin late runs."""
    own_timer = timer_unit(resource)
    work_units = (runner_unit(resource), _find_service(resource))
    active = find_active(own_timer, *work_units, *_existing_timers())
    if not active:
        return NOT_RUNNING
    # For a probe, a run without its timer counts too. Otherwise another node could overlap it.
    if is_probe():
        return OK

    plan = read_plan(resource)
    for timer in set(_existing_timers()) & set(active):
        raise ActionFailed(f"{timer} was started outside the cluster, so runs would be repeated")
    if plan is None or own_timer not in active:
        raise ActionFailed(f"{own_timer} was stopped outside the cluster")

    job = _parse_job()
    wanted = plan
    with suppress(ActionFailed):  # readiness reports a missing timer, and the job's runs fail
        wanted = derive_plan(resource, job, plan)

    def review(record: JobRecord | None) -> JobRecord:
        # No run could be claimed here, so the cluster must start the job again.
        if record is None or record["node"] != wanted.node:
            raise ActionFailed("the job's record does not name this node")
        # This must follow the reading of the record, or a run that has just begun would look lost.
        if find_active(*work_units):
            return wanted.rules().note_overrun(record)
        return wanted.rules().review(record)

    try:
        record = update_record(plan.socket, resource, review, 0)
    except PcsxError:  # without quorum, the next monitor tries again
        return OK
    if record is None or find_active(*work_units):
        return OK

    if wanted != plan:
        install_units(wanted, job, record)
        systemctl("restart", "--", own_timer)
    if wanted.rules().is_overdue(record):
        _begin_overdue_run(resource)
    return OK


def _begin_overdue_run(resource: str) -> None:
    """Begin a run that could not be claimed when it was due, for example for lack of a leader."""
    runner = runner_unit(resource)
    # Otherwise a node that cannot begin any run would keep the job, and nothing would report it.
    if read_properties(runner, "ActiveState")["ActiveState"] == "failed":
        raise ActionFailed(f"a run is overdue, because {runner} has failed")
    systemctl("start", "--", runner)


def stop(resource: str) -> int:
    """Stop the timer, wait for a run in progress up to the limit, and then end it."""
    timeout_s = int(get_parameter("CRM_meta_timeout", "20000")) / 1000
    kill_at_s = time.monotonic() + max(timeout_s - _KILL_MARGIN_S, timeout_s / 2)
    wait_until_s = min(
        time.monotonic() + _read_duration_s("drain_timeout", DRAIN_TIMEOUT),
        kill_at_s - _read_duration_s("stop_timeout", STOP_TIMEOUT),
    )

    plan = read_plan(resource)
    runner = runner_unit(resource)
    service = _find_service(resource)
    for timer in (timer_unit(resource), *_existing_timers()):
        _stop_unit(timer, kill_at_s)

    _wait_for_run(resource, (runner, service), wait_until_s)
    # The runner goes first. It could otherwise start the service again, or record a success.
    _stop_unit(runner, kill_at_s)
    _stop_unit(service, kill_at_s)

    if plan is not None:
        _record_stop(plan)
    remove_units(resource)
    return OK


def _kill() -> None:
    """Stop the timer, and kill a run in progress. As in a stop, the runner goes first."""
    if not UNIT_DIRECTORY.is_dir():
        return

    resource = os.environ.get("OCF_RESOURCE_INSTANCE", "")
    timers = (timer_unit(resource), *_existing_timers())
    for unit in (*timers, runner_unit(resource), _find_service(resource)):
        _stop_unit(unit, kill_at_s=0)


def _wait_for_run(resource: str, units: tuple[str, str], until_s: float) -> None:
    """Wait while a run is in progress, but not without quorum: another node is taking over."""
    quorate_at_s = time.monotonic()
    while find_active(*units) and time.monotonic() < until_s:
        if _has_quorum(resource):
            quorate_at_s = time.monotonic()
        elif time.monotonic() - quorate_at_s >= _QUORUM_GRACE_S:
            return
        time.sleep(_POLL_S)


def _has_quorum(resource: str) -> bool:
    try:
        with Client(socket_path(), _QUORUM_GRACE_S) as client:
            client.call(GetJobRecord(resource))
    except PcsxError:
        return False
    return True


def _stop_unit(unit: str, kill_at_s: float) -> None:
    """Return once nothing of *unit* is left. If that never happens, the stop must time out."""
    if find_active(unit):
        # At shutdown, an ordered stop would wait for the daemon, which is waiting for this one.
        systemctl("stop", "--no-block", "--job-mode=ignore-dependencies", "--", unit, check=False)

    while (is_active := bool(find_active(unit))) or has_processes(unit):
        if time.monotonic() >= kill_at_s or not is_active:
            systemctl("kill", "--signal=SIGKILL", "--", unit, check=False)
        time.sleep(_POLL_S / 5)


def _record_stop(plan: JobPlan) -> None:
    def release(record: JobRecord | None) -> JobRecord | None:
        if record is None or record["node"] != plan.node:
            return record
        record = plan.rules().interrupt(record, "the cluster stopped the job")
        return {**record, "is_disabled": _is_disabled(plan)}

    with suppress(PcsxError):  # the next start reports a run that has no result
        update_record(plan.socket, plan.resource, release, 0)


def _is_disabled(plan: JobPlan) -> bool:
    """Return whether the job or its group is disabled. A stop's meta attributes do not say."""
    with Client(plan.socket, _QUORUM_GRACE_S) as client:
        cib = ElementTree.fromstring(client.call(GetCib(bare=True))["cib"])

    owners = cib.findall(f"configuration/resources//primitive[@id='{plan.resource}']")
    owners += cib.findall(f"configuration/resources/group/primitive[@id='{plan.resource}']/..")
    path = "meta_attributes/nvpair[@name='target-role']"
    roles = [pair.get("value", "") for owner in owners for pair in owner.iterfind(path)]
    return "stopped" in map(str.lower, roles)


def request_run(resource: str) -> int:
    """Begin a run now, for `pcsx job run`."""
    plan = read_plan(resource)
    # A stop in progress has stopped the timer first, and must not be outrun.
    if plan is None or not find_active(timer_unit(resource)):
        raise ActionFailed("the job is not active on this node")
    if find_active(runner_unit(resource), plan.service):
        raise ActionFailed("a run is in progress")

    add_request(resource)
    systemctl("start", "--", runner_unit(resource))
    return OK


_ACTIONS: Final = {
    "start": start,
    "stop": stop,
    "monitor": monitor,
    "validate-all": validate,
    "run": request_run,
}


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    return run_killable(action, _perform, _kill)


def _perform(action: str) -> int:
    actions = {name: partial(_perform_with_systemd, name) for name in _ACTIONS}
    return run_action(action, actions, os.path.dirname(__file__))


def _perform_with_systemd(action: str) -> int:
    # No unit can be running then, and a failed stop would get the node fenced.
    if not UNIT_DIRECTORY.is_dir():
        if action == "stop":
            return OK
        raise ActionFailed("systemd is not running on this machine", NOT_INSTALLED)
    return _ACTIONS[action](os.environ.get("OCF_RESOURCE_INSTANCE", ""))
