"""A stop that kills returns once its processes are gone, and leaves the rest to a cleanup."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.services.ocf import kill
from pcsx.services.ocf.call import FAILED, OK, ActionFailed
from pcsx.system.process_state import (
    list_processes,
)
from tests.waiting import until

AGENT = """
import os, sys, time
from pcsx.services.ocf import kill as module

def note(event):
    with open("events", "a") as events:
        print(event, file=events)

def perform(action):
    while action == "stop" and os.path.exists("daemon-hangs"):
        time.sleep(0.01)
    note(action)
    return 0

def kill():
    if os.path.exists("unkillable"):
        raise module.ActionFailed("it is still running")
    note("kill")

module.CLEANUP_S = int(os.environ["CLEANUP_S"])
note("called")
sys.exit(module.run_killable(sys.argv[1], perform, kill))
"""


class Agent:
    """An agent that notes what it does, and whose ordinary stop can wait for the daemon."""

    def __init__(self, place: Path) -> None:
        self.place = place
        self.cleanup_s = 30

    def begin(self, action: str, **variables: str) -> subprocess.Popen[bytes]:
        variables |= {
            "PCSX_RUN_DIR": str(self.place),
            "OCF_RESOURCE_INSTANCE": "db:1",
            "CLEANUP_S": str(self.cleanup_s),
            "PYTHONPATH": str(Path(kill.__file__).parents[3]),
        }
        argv = [sys.executable, "-S", "-c", AGENT, action]
        return subprocess.Popen(argv, cwd=self.place, env=variables)

    def kill(self) -> int:
        return self.begin("stop", PCSX_KILL="1").wait()

    def events(self) -> list[str]:
        return [word for word in (self.place / "events").read_text().split() if word != "called"]

    def count_calls(self) -> int:
        return (self.place / "events").read_text().count("called")


@pytest.fixture
def agent(tmp_path: Path) -> Agent:
    return Agent(tmp_path)


def test_kill_does_not_wait_for_the_cleanup_but_the_next_start_does(agent: Agent):
    (agent.place / "daemon-hangs").touch()
    assert [agent.kill(), agent.kill()] == [OK, OK]

    start = agent.begin("start")
    until(lambda: agent.count_calls() == 3, 30, "the start is called", 0.01)
    with pytest.raises(subprocess.TimeoutExpired):
        start.wait(0.2)

    (agent.place / "daemon-hangs").unlink()
    assert start.wait() == OK
    assert agent.events() == ["kill", "kill", "stop", "start"]


def test_cleanup_that_hangs_is_ended(agent: Agent):
    (agent.place / "daemon-hangs").touch()
    agent.cleanup_s = 1
    agent.kill()
    assert agent.begin("start").wait(30) == OK
    assert agent.events() == ["kill", "start"]


def test_kill_without_proof_fails_and_has_no_cleanup(agent: Agent):
    (agent.place / "unkillable").touch()
    assert agent.kill() == FAILED
    agent.begin("monitor").wait()
    assert agent.events() == ["monitor"]


def test_kill_succeeds_where_no_lock_can_be_created(agent: Agent):
    (agent.place / "agents").touch()
    assert agent.kill() == OK


def test_process_is_killed_with_its_group():
    script = "trap '' TERM; sleep 60 & echo $!; wait"
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, process_group=0) as leader:
        member = int(leader.stdout.readline())
        kill.kill_processes(lambda: [leader.pid])
        assert not {leader.pid, member} & {process.pid for process in list_processes()}


def test_process_that_does_not_exit_fails_the_kill_even_if_the_search_loses_it(monkeypatch):
    signalled = []
    monkeypatch.setattr(os, "kill", lambda pid, _: signalled.append(pid))
    monkeypatch.setattr(os, "killpg", lambda *_: None)
    monkeypatch.setattr(kill, "KILL_S", 0)

    with pytest.raises(ActionFailed, match="has not exited"):
        kill.kill_processes(lambda: [] if signalled else [os.getpid()])
