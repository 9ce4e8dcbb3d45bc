"""No process of a command that runs under a lock survives the loss or release of that lock."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

HOLDER = """
import os, sys, time
from pcsx.shell.locked_command import run_locked
def is_lost(wait_s):
    time.sleep(wait_s)
    return os.path.exists("lost")
try:
    print(run_locked(["sh", "-c", sys.argv[1]], os.environ, is_lost))
except BaseException as error:
    print(type(error).__name__)
"""
WORK = "sh -c 'echo $$ >pid.new; mv pid.new pid; exec sleep 60' >/dev/null 2>&1"


def begun(place: Path, script: str) -> subprocess.Popen[str]:
    env = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2])}
    words = [sys.executable, "-c", HOLDER, script]
    return subprocess.Popen(words, cwd=place, env=env, stdout=subprocess.PIPE, text=True)


def number_in(file: Path) -> int:
    limit = time.monotonic() + 60
    while not file.exists() and time.monotonic() < limit:
        time.sleep(0.01)
    return int(file.read_text())


def runs(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


@pytest.mark.parametrize(
    "script", [f"{WORK}; :", f"trap '' TERM; {WORK}; :", f"(setsid {WORK} &); sleep 60"]
)
def test_all_processes_of_the_command_end_when_the_lock_is_lost(tmp_path, script):
    holder = begun(tmp_path, script)
    work = number_in(tmp_path / "pid")
    (tmp_path / "lost").touch()
    assert holder.communicate(timeout=30)[0] == "None\n" and not runs(work)


@pytest.mark.parametrize(
    ("whom", "number", "message"),
    [
        ("holder", signal.SIGTERM, "KeyboardInterrupt\n"),
        ("holder", signal.SIGKILL, ""),
        ("keeper", signal.SIGKILL, "Failed\n"),
    ],
)
def test_the_work_ends_before_the_last_process_that_holds_the_lock(tmp_path, whom, number, message):
    holder = begun(tmp_path, f"echo $PPID >keeper; {WORK}; :")
    work = number_in(tmp_path / "pid")
    os.kill(holder.pid if whom == "holder" else number_in(tmp_path / "keeper"), number)
    assert holder.communicate(timeout=30)[0] == message and not runs(work)


def test_background_jobs_are_waited_for_and_daemons_run_on(tmp_path):
    job = "(sleep 0.3; touch done) >/dev/null"
    holder = begun(tmp_path, f"setsid {WORK} & {job} & exit 3")
    assert holder.communicate(timeout=30)[0] == "3\n" and (tmp_path / "done").exists()
    daemon = number_in(tmp_path / "pid")
    assert runs(daemon)
    os.kill(daemon, signal.SIGKILL)
