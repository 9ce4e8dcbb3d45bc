"""A background job outlives its agent, runs once, and can always be found."""

import os
import signal
import time
from pathlib import Path
from unittest.mock import Mock

from pcsx.services.ocf.background import BackgroundJob
from tests.waiting import until


def test_job_runs_until_it_is_killed(tmp_path: Path):
    job = BackgroundJob(f"{tmp_path}/lock")
    assert job.start(lambda: time.sleep(60))
    assert job.is_running() and not job.wait(0)
    assert job.kill(30) and not job.is_running()


def test_job_that_ignores_sigterm_is_killed(tmp_path: Path):
    def work() -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        (tmp_path / "deaf").touch()
        time.sleep(60)

    job = BackgroundJob(f"{tmp_path}/lock")
    job.start(work)
    until((tmp_path / "deaf").exists, 30, "the job ignores SIGTERM")
    job.terminate()
    assert job.wait(30)


def test_job_whose_pid_cannot_be_written_does_not_begin(tmp_path: Path, monkeypatch):
    job = BackgroundJob(f"{tmp_path}/lock")
    with monkeypatch.context() as patch:
        patch.setattr(os, "write", Mock(side_effect=OSError("the disk is full")))
        assert not job.start((tmp_path / "begun").touch)
    assert job.wait(30) and not (tmp_path / "begun").exists()


def test_pid_of_a_job_that_has_exited_gets_no_signal(tmp_path: Path, monkeypatch):
    (tmp_path / "lock").write_text("4242")
    monkeypatch.setattr(os, "killpg", send := Mock())
    assert BackgroundJob(f"{tmp_path}/lock").kill(30)
    send.assert_not_called()
