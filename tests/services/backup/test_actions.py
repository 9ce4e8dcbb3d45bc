"""What the backup agent adds to the job agent."""

import os

import pytest

from pcsx.services.backup.runner import actions, workspace
from pcsx.services.ocf.call import FAILED, NOT_RUNNING, OK


@pytest.fixture
def perform(monkeypatch, tmp_path):
    """Return a function that runs an action, and lists the workspaces that are left."""
    for name in ("STAGING_ROOT", "WORK_ROOT"):
        for app in ("shop", "wiki"):
            (tmp_path / name / app / "test").mkdir(parents=True)
        monkeypatch.setattr(workspace, name, str(tmp_path / name))
    monkeypatch.setattr(workspace, "run_detached", lambda work, **_: work())

    def perform(action, status, app="shop"):
        monkeypatch.setattr(os, "environ", {"OCF_RESKEY_app": app})
        monkeypatch.setattr(actions.job_actions, "main", lambda _action: status)
        assert actions.main(action) == status
        return sorted(path.name for path in tmp_path.glob("*/*"))

    return perform


@pytest.mark.parametrize(("action", "status"), [("stop", OK), ("monitor", NOT_RUNNING)])
def test_node_without_the_job_keeps_no_files_of_a_killed_run(perform, action, status):
    assert perform(action, status) == ["wiki", "wiki"]


@pytest.mark.parametrize(
    "call", [("monitor", OK), ("stop", FAILED), ("stop", OK, ""), ("stop", OK, "wiki/../shop")]
)
def test_files_stay_while_the_job_may_be_running_or_its_id_is_invalid(perform, call):
    assert perform(*call) == ["shop", "shop", "wiki", "wiki"]
