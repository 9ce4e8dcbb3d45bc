"""A call through the fork server behaves like a child that the daemon has started itself."""

import asyncio
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pcsx.agents.invoke import Host
from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.io import agent_forks
from pcsx.daemon.io.children import Children
from pcsx.system.priority import HIGH_PRIORITY_NICE, raise_priority
from tests.daemon.io.children_support import wait_gone

PARENT = "print(os.getppid())"


class Daemon:
    """Calls an agent that runs the Python code in its parameter."""

    def __init__(self, script: Path) -> None:
        self.argv = (*Host().bundled(str(script)), "start")
        self.loop = asyncio.new_event_loop()
        self.groups = []
        self.children = Children(
            self.loop,
            lambda _, exit: self.exit.set_result(exit),
            group_begins=self.groups.append,
        )
        self.retired_servers = []
        self.children._forks._reap = self.retired_servers.append

    def begin(self, code: str, timeout_ms: int = 20_000, **variables: str) -> None:
        self.exit = self.loop.create_future()
        env = (("OCF_RESKEY_code", code), *variables.items())
        self.children.spawn(1, Invocation(self.argv, env, b"", timeout_ms))

    def finish(self) -> Exit:
        return self.loop.run_until_complete(self.exit)

    def call(self, code: str, timeout_ms: int = 20_000, **variables: str) -> Exit:
        self.begin(code, timeout_ms, **variables)
        return self.finish()

    def find_server(self, **variables: str) -> int:
        """Return the PID of the fork server."""
        parent = int(self.call(PARENT, **variables).stdout)
        assert parent != os.getpid()
        return parent


@pytest.fixture
def daemon(tmp_path, monkeypatch):
    script = tmp_path / "agent.py"
    script.write_text("import os, sys, time\nexec(os.environ['OCF_RESKEY_code'])")
    monkeypatch.setitem(agent_forks.MODULES, str(script), "time")
    daemon = Daemon(script)
    yield daemon
    daemon.children.close()
    daemon.loop.close()
    for pid in daemon.retired_servers:
        os.waitpid(pid, 0)


def test_fork_has_the_results_of_an_ordinary_process(daemon):
    assert daemon.find_server() == daemon.find_server()
    state = "print(sys.argv[1:], os.getpgrp(), *os.listdir('/proc/self/fd'), sys.stdin.read())"
    assert daemon.call(state).stdout == b"['start'] %d 0 1 2 3 \n" % daemon.groups[-1]
    assert [daemon.call(code).code for code in ("", "sys.exit()", "sys.exit(7)")] == [0, 0, 7]
    for code, text in (("sys.exit('why')", b"why"), ("1 / 0", b"ZeroDivisionError")):
        exit = daemon.call(code)
        assert exit.code == 1 and text in exit.stderr
    assert daemon.call("os.kill(0, 15)").signal == signal.SIGTERM
    assert daemon.call("time.sleep(60)", 20).timed_out
    show = "os.system('echo $OCF_secret')"
    assert daemon.call(show, OCF_secret="sé").stdout.decode() == "sé\n"
    assert daemon.call(show).stdout == b"\n"


def test_call_that_is_killed_before_its_fork_never_runs(daemon):
    os.kill(server := daemon.find_server(), signal.SIGSTOP)
    daemon.begin("print('promoted')")
    daemon.children.kill(1)
    os.kill(server, signal.SIGCONT)
    exit = daemon.finish()
    assert (exit.signal, exit.stdout) == (signal.SIGKILL, b"")


def test_fork_does_not_outlive_its_server(daemon):
    server = daemon.find_server()

    exit = daemon.call(f"print(os.getpid(), flush=True); os.kill({server}, 9); time.sleep(60)")
    assert exit.signal == signal.SIGKILL and wait_gone(int(exit.stdout))
    assert int(daemon.call(PARENT).stdout) == os.getpid()


def test_death_of_an_idle_server_fails_no_call(daemon):
    os.kill(server := daemon.find_server(), signal.SIGKILL)
    assert wait_gone(server) and daemon.call("").code == 0


def test_hung_server_is_replaced(daemon):
    daemon.children._grace_ms = daemon.children._stuck_ms = 1
    os.kill(server := daemon.find_server(), signal.SIGSTOP)
    try:
        assert daemon.call("", 1).timed_out
        assert daemon.find_server() != server
    finally:
        os.kill(server, signal.SIGCONT)
    assert wait_gone(server)


def test_server_is_not_used_with_another_environment_or_after_an_upgrade(daemon, monkeypatch):
    assert daemon.find_server() != daemon.find_server(TZ="UTC")
    monkeypatch.setattr(agent_forks, "_identify_file", lambda _: (1, 1))
    assert int(daemon.call(PARENT).stdout) == os.getpid()


def test_kill_does_not_wait_for_a_new_server(daemon):
    assert daemon.find_server() == daemon.find_server(PCSX_KILL="1")
    assert daemon.call("print(os.environ['PCSX_KILL'])", PCSX_KILL="1").stdout == b"1\n"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can raise a priority")
def test_server_has_the_daemons_priority_but_an_ordinary_call_does_not(daemon):
    def call() -> list[bytes]:
        raise_priority()  # of this thread alone
        code = "print(*(os.getpriority(os.PRIO_PROCESS, pid) for pid in (os.getppid(), 0)))"
        return daemon.call(code).stdout.split()

    with ThreadPoolExecutor() as threads:
        assert list(map(int, threads.submit(call).result())) == [HIGH_PRIORITY_NICE, 0]


def test_agent_that_cannot_be_imported_fails_only_its_own_call(daemon, monkeypatch):
    server = daemon.find_server()
    with monkeypatch.context() as patch:
        patch.setitem(agent_forks.MODULES, daemon.argv[3], "no_such_module")
        exit = daemon.call("")
    assert exit.code == 1 and b"no_such_module" in exit.stderr
    assert daemon.find_server() == server


@pytest.mark.parametrize("serves_resources", [True, False])
def test_unused_server_stays_only_for_resources(daemon, monkeypatch, serves_resources):
    monkeypatch.setattr(agent_forks, "UNUSED_S", 0.0)
    if not serves_resources:
        monkeypatch.setattr(agent_forks, "_FACTS", daemon.argv[-2])

    server = daemon.find_server()
    assert daemon.retired_servers == ([] if serves_resources else [server])
