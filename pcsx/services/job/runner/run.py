"""One run of a job: claim it in the log, have systemd run the job, and record the result.

What it prints goes to the journal, where `pcsx logs` shows it between the job's own output.
"""

import math
import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from threading import Event
from typing import Final

from pcsx.common.job_runs import JobRecord, RunResult
from pcsx.errors import PcsxError
from pcsx.services.job.config_crontab import NOT_DUE
from pcsx.services.job.rules import find_run
from pcsx.services.job.runner.plan import JobPlan, read_plan, take_request
from pcsx.services.job.runner.record import update_record
from pcsx.services.job.runner.service_stop import sustain_service_stop
from pcsx.services.job.runner.systemd import find_active, read_properties, systemctl
from pcsx.services.ocf.call import ActionFailed

_CLAIM_RETRY_S: Final = 45.0
"""After that, the agent's monitor begins the run once the cluster is available again."""
_POLL_S: Final = 1.0
_STARTED_AT: Final = "InactiveExitTimestampMonotonic"
_CODE_EXITED: Final = "1"
_CODES_KILLED: Final = ("2", "3")
"""Values of `ExecMainCode`, which are the `si_code` of waitid(2)."""


def main(resource: str) -> int:
    """Perform the run of *resource* that is due or was requested, if there is one."""
    is_requested = take_request(resource)
    plan = read_plan(resource)
    if plan is None:
        return 0
    if find_active(plan.service):
        print(f"Not starting {plan.service}, because it is still running")
        return 0

    id = os.urandom(8).hex()
    if not _claim_run(plan, id, is_requested=is_requested):
        return 0

    result, reason = _supervise_run(plan, id)
    print(f"The run's result is: {result}" + (f" ({reason})" if reason else ""), flush=True)
    rules = (read_plan(resource) or plan).rules()

    def finish(record: JobRecord | None) -> JobRecord | None:
        return record and rules.finish(record, id, result, reason)

    # The agent's stop ends this process if the cluster never becomes available.
    update_record(plan.socket, resource, finish, math.inf)
    return 0


def _claim_run(plan: JobPlan, id: str, *, is_requested: bool) -> bool:
    """Return whether the log has granted the run *id* to this process."""

    def claim(record: JobRecord | None) -> JobRecord | None:
        if record is None:
            return None
        claimed = plan.rules().claim(record, id, is_requested=is_requested)
        return {**claimed, "unit": plan.service} if find_run(claimed, id) else claimed

    try:
        record = update_record(plan.socket, plan.resource, claim, _CLAIM_RETRY_S)
    except PcsxError as error:
        print(f"Not starting {plan.service}, because the run cannot be recorded ({error})")
        return False

    run = record and find_run(record, id)
    return run is not None and run["result"] == "running"


def _supervise_run(plan: JobPlan, id: str) -> tuple[RunResult, str]:
    """Perform the claimed run *id*, and return its result."""
    has_ended = Event()
    with ThreadPoolExecutor(1) as threads:
        interruption = threads.submit(sustain_service_stop, plan, id, has_ended)
        try:
            outcome = _run_service(plan.service)
        finally:
            has_ended.set()

    if reason := interruption.result():
        return "interrupted", reason
    return outcome


def _run_service(service: str) -> tuple[RunResult, str]:
    """Start *service*, and return its result once it has ended."""
    previous_start = read_properties(service, _STARTED_AT)[_STARTED_AT]
    systemctl("start", "--wait", "--", service, check=False)

    # systemctl also returns if systemd is executed again, as in an upgrade.
    while True:
        with suppress(ActionFailed):
            if not find_active(service):
                names = (_STARTED_AT, "Result", "ConditionResult", "ExecMainCode", "ExecMainStatus")
                properties = read_properties(service, *names, "ConditionTimestampMonotonic")
                return judge_run(properties, has_started=properties[_STARTED_AT] != previous_start)
        time.sleep(_POLL_S)


def judge_run(properties: dict[str, str], *, has_started: bool) -> tuple[RunResult, str]:
    """Return the result of a service that is no longer active, from its *properties*."""
    result = properties["Result"]
    was_tested = properties["ConditionTimestampMonotonic"] != "0"
    is_condition_unmet = was_tested and properties["ConditionResult"] == "no"
    if result == "exec-condition" or (is_condition_unmet and not has_started):
        return "skipped", "a condition of its unit was not met"
    if not has_started:
        return "failed", "systemd could not start it"

    # systemd counts SIGTERM as a success, but the job has not finished its work.
    status = properties["ExecMainStatus"]
    if properties["ExecMainCode"] in _CODES_KILLED and result in ("success", "signal", "core-dump"):
        return "failed", f"killed by signal {status}"
    if result == "success" and status == str(NOT_DUE):
        return "skipped", "its test of the date was false"
    if result == "success":
        return "succeeded", ""
    if result == "exit-code" and properties["ExecMainCode"] == _CODE_EXITED and status != "0":
        return "failed", f"exit status {status}"
    return "failed", result
