"""A preloaded fence agent does nothing until it gets its options, and exits if they never come."""

import asyncio
import errno
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

from pcsx.agents.invoke import Host, fence_argv
from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.io import children as io
from pcsx.daemon.io import held_input
from pcsx.daemon.io.children import Children
from tests.daemon.io.children_support import is_alive, wait_gone
from tests.daemon.io.held_input_support import run

LIBRARY = """
import os, sys, time
def process_input():
    open(os.environ["DIR"] + "/loaded.new", "w").write(str(os.getpid()))
    os.rename(os.environ["DIR"] + "/loaded.new", os.environ["DIR"] + "/loaded")
    if os.environ.get("BEHAVES") == "ends":
        while not os.path.exists(os.environ["DIR"] + "/end"):
            time.sleep(0.005)
        sys.exit(0)
    return sys.stdin.readlines()
"""
AGENT = f"""#!{sys.executable}
import os, sys
sys.path.append(os.path.dirname(sys.argv[0]))
from fencing import *
options = process_input()
open(os.environ["DIR"] + "/acted", "w").write("".join(options))
print(os.getpid(), *options)
sys.exit(4 if not options else 0)
"""
"""An agent like those of the fence-agents package. It leaves a file when it acts."""

OFF = b"action=off\nplug=b\n"
DAEMON = """
import asyncio, os, signal, sys, time
from pcsx.daemon.io import children, held_input
held_input._BUNDLED_PATHS = (sys.argv[1],)
if len(sys.argv) > 3:
    children.WITH_PARENT = ()
async def main():
    made = children.Children(asyncio.get_running_loop(), print)
    made.load(1, ((sys.argv[1],), (("DIR", sys.argv[2]),)))
    while not os.path.exists(sys.argv[2] + "/loaded"):
        time.sleep(0.005)
    os.kill(os.getpid(), signal.SIGKILL)
asyncio.run(main())
"""


@pytest.fixture
def agent(tmp_path: Path, monkeypatch) -> Path:
    """Return an agent that counts as bundled."""
    monkeypatch.setattr(held_input, "_BUNDLED_PATHS", (str(tmp_path / "fence_x"),))
    (tmp_path / "fencing.py").write_text(LIBRARY)
    path = tmp_path / "fence_x"
    path.write_text(AGENT)
    path.chmod(0o755)
    return path


def program(agent: Path, **more: str) -> io.Program:
    return (str(agent),), (("DIR", str(agent.parent)), *more.items())


def call(agent: Path, timeout_ms: int = 20_000, **more: str) -> Invocation:
    argv, env = program(agent, **more)
    return Invocation(argv, env, OFF, timeout_ms)


def loaded(agent: Path) -> int:
    """Return the process that waits for its options."""
    file = agent.parent / "loaded"
    limit = time.monotonic() + 20
    while not file.exists() and time.monotonic() < limit:
        time.sleep(0.005)
    return int(file.read_text())


def test_loaded_agent_acts_once_it_has_its_options(agent: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent))
        process = loaded(agent)
        await asyncio.sleep(0.3)
        assert not (agent.parent / "acted").exists()
        children.spawn(1, call(agent, timeout_ms=10_000))
        exit = await exits.get()
        assert exit.code == 0
        assert exit.stdout == b"%d action=off\n plug=b\n\n" % process
        assert exit.took_ms < 5_000 and exit.began_ms > 0

    groups = run(act)
    assert [word for word, _ in groups] == ["+", "-"]


def test_time_limit_begins_with_the_options(agent: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent, BEHAVES="ends"))
        loaded(agent)
        await asyncio.sleep(0.5)
        children.spawn(1, call(agent, timeout_ms=400, BEHAVES="ends"))
        began_s = time.monotonic()
        assert (await exits.get()).timed_out
        assert time.monotonic() - began_s >= 0.35

    run(act)


def test_agent_that_is_not_needed_ends_without_acting(agent: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent))
        process = loaded(agent)
        children.kill(1)
        assert wait_gone(process)
        await asyncio.sleep(0.05)
        assert exits.empty()

    groups = run(act)
    assert [word for word, _ in groups] == ["+", "-"]
    assert not (agent.parent / "acted").exists()


def test_daemon_that_closes_ends_its_loaded_agents(agent: Path):
    processes = []

    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent))
        processes.append(loaded(agent))

    run(act)
    assert wait_gone(processes[0])
    assert not (agent.parent / "acted").exists()


def test_agent_dies_with_a_killed_daemon_and_does_not_act(agent: Path):
    subprocess.run([sys.executable, "-c", DAEMON, agent, agent.parent], timeout=60)
    assert wait_gone(loaded(agent))
    assert not (agent.parent / "acted").exists()


def test_input_does_not_end_with_the_daemon(agent: Path):
    subprocess.run([sys.executable, "-c", DAEMON, agent, agent.parent, "alone"], timeout=60)
    process = loaded(agent)
    try:
        time.sleep(0.3)
        assert is_alive(process)
        assert not (agent.parent / "acted").exists()
    finally:
        with suppress(ProcessLookupError):
            os.kill(process, signal.SIGKILL)


def test_agent_with_another_environment_is_started_again(agent: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent))
        process = loaded(agent)
        children.spawn(1, call(agent, NEW="1"))
        exit = await exits.get()
        assert exit.code == 0 and not exit.stdout.startswith(b"%d " % process)
        assert wait_gone(process)

    run(act)


def test_agent_that_died_early_is_started_again(agent: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent))
        process = loaded(agent)
        os.kill(process, signal.SIGKILL)
        assert wait_gone(process)
        children.spawn(1, call(agent))
        assert (await exits.get()).code == 0

    run(act)


def test_agent_that_never_read_its_options_has_not_succeeded(agent: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent, BEHAVES="ends"))
        loaded(agent)
        children.spawn(1, call(agent, BEHAVES="ends"))
        (agent.parent / "end").touch()
        exit = await exits.get()
        assert (exit.code, exit.errno) == (None, errno.EPIPE)

    run(act)


def test_only_bundled_agents_are_loaded(agent: Path, monkeypatch):
    monkeypatch.undo()
    assert io.is_bundled(fence_argv("fence_pcsx_ipmi", Host()))
    assert io.is_bundled(fence_argv("fence_pcsx_redfish", Host()))

    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.load(1, program(agent))

    assert run(act) == []
