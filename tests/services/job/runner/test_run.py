"""The runner starts a job only with a committed claim, and takes no unfinished run as good."""

import pytest

from pcsx.errors import NoQuorum
from pcsx.services.job.runner import run
from pcsx.services.job.runner.plan import JobPlan

ENDED = {
    "Result": "success",
    "ConditionResult": "yes",
    "ConditionTimestampMonotonic": "5",
    "ExecMainCode": "1",
    "ExecMainStatus": "0",
}
PLAN = JobPlan("tick", "n1", "", "tick.service", [], interval_s=60, delay_s=0, source="")


@pytest.mark.parametrize(
    ("changes", "has_started", "result"),
    [
        ({}, True, "succeeded"),
        ({"Result": "exit-code", "ExecMainStatus": "3"}, True, "failed"),
        ({"ExecMainCode": "2", "ExecMainStatus": "15"}, True, "failed"),
        ({"Result": "timeout"}, True, "failed"),
        ({"ExecMainStatus": "199"}, True, "skipped"),
        ({}, False, "failed"),
        ({"ConditionResult": "no", "ConditionTimestampMonotonic": "0"}, False, "failed"),
        ({"ConditionResult": "no"}, False, "skipped"),
    ],
)
def test_result_follows_from_the_unit(changes, has_started, result):
    assert run.judge_run(ENDED | changes, has_started=has_started)[0] == result


@pytest.mark.parametrize("obstacle", ["", "no quorum", "another node", "still running"])
def test_job_starts_only_with_a_claim(monkeypatch, obstacle):
    owner = PLAN._replace(node="n2") if obstacle == "another node" else PLAN
    started = []

    def update_record(_socket, _resource, change, _retry_s):
        if obstacle == "no quorum":
            raise NoQuorum("no quorum")
        return change(owner.rules().take_over(None))

    monkeypatch.setattr(run, "update_record", update_record)
    monkeypatch.setattr(run, "take_request", lambda _: False)
    monkeypatch.setattr(run, "read_plan", lambda _: PLAN)
    monkeypatch.setattr(run, "find_active", lambda _: obstacle == "still running")
    monkeypatch.setattr(run, "_run_service", lambda unit: started.append(unit) or ("failed", ""))
    run.main("tick")
    assert started == ([] if obstacle else ["tick.service"])
