"""The scripts that run agents inside containers: exit codes, and calls that are ended."""

import os
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest

from pcsx.agents import bundled
from pcsx.agents.invoke import Host
from pcsx.daemon.remote.inside import build_pid_query

PLACE = Path(bundled.__file__).parent


@pytest.fixture
def tools(tmp_path: Path) -> Path:
    """Return a directory that has the scripts as a container does."""
    (tmp_path / "io").mkdir()
    for name in ("run", "end"):
        text = (PLACE / f"container_{name}.sh").read_text()
        (tmp_path / name).write_text(text.replace("/run/pcsx", str(tmp_path)))
    return tmp_path


def environment(tools: Path) -> dict[str, str]:
    own = {"HA_RSCTMP": f"{tools}/rsc", "PCSX_RUN_DIR": f"{tools}/agents"}
    return {"PATH": "/usr/bin:/bin", **own}


@pytest.mark.parametrize("leads", [False, True], ids=["podman", "docker"])
def test_a_call_ends_with_the_agent_s_exit_code(tools: Path, leads: bool):
    agent = tools / "agent"
    agent.write_text("#!/bin/sh\nsleep 0.05\nexit 7\n")
    agent.chmod(0o755)
    ran = subprocess.run(
        ["/bin/sh", tools / "run", "sql", "5", agent, "monitor"],
        env=environment(tools),
        start_new_session=leads,
        check=False,
    )
    assert ran.returncode == 7


@pytest.mark.parametrize("leads", [False, True], ids=["podman", "docker"])
def test_nothing_is_left_of_a_call_that_is_ended(tools: Path, leads: bool):
    agent = tools / "agent"
    agent.write_text(f"#!/bin/sh\nsleep 60 &\necho $! >{tools}/child\nwait\n")
    agent.chmod(0o755)
    call = subprocess.Popen(
        ["/bin/sh", tools / "run", "sql", "5", agent, "monitor"],
        env=environment(tools),
        start_new_session=leads,
    )
    child = tools / "child"
    while not (child.exists() and child.read_text().endswith("\n")):
        time.sleep(0.01)
    state = Path(f"/proc/{int(child.read_text())}/stat")
    end = subprocess.Popen(["/bin/sh", tools / "end", "sql", "5"], env=environment(tools))
    assert call.wait(10) == -9 and end.wait(10) == 0
    with suppress(FileNotFoundError, ProcessLookupError):
        assert ") Z " in state.read_text()


ENGINE = """#!/bin/sh
echo "engine $*" >>calls
case " $FAILS " in *" $1 "*) exit 125;; esac
"""


def carried_out(place: Path, task: str, **env: str) -> list[str]:
    """Return the calls for *task* of a container, of the engine and of the agent."""
    for name, text in (("engine", ENGINE), ("agent", '#!/bin/sh\necho "agent $*" >>calls\n')):
        (place / name).write_text(text)
        (place / name).chmod(0o755)
    given = {
        "OCF_RESKEY_name": "box",
        "OCF_RESKEY_image": "db:1",
        "OCF_RESKEY_run_cmd": "sleep 9",
        "OCF_RESKEY_run_opts": "-v /a:/a",
        "OCF_RESKEY_monitor_cmd": "/bin/true",
        "OCF_RESKEY_mount_points": f"{place}/one,{place}/two",
    }
    subprocess.run(
        ["/bin/sh", PLACE / bundled.CONTAINER_ENGINE, "./engine", "./agent", task],
        cwd=place,
        env={"PATH": f"{place}:/usr/bin:/bin", **given, **env},
        check=True,
    )
    return (place / "calls").read_text().splitlines()


def test_a_container_starts_by_two_calls_of_its_engine(tmp_path: Path):
    ran = "engine run -d --name=box -v /a:/a db:1 sleep 9"
    assert carried_out(tmp_path, "start") == [ran, "engine exec box /bin/true"]
    assert (tmp_path / "one").is_dir() and (tmp_path / "two").is_dir()


def test_the_first_process_of_a_new_container_is_known_without_a_call(tmp_path: Path):
    host = Host(container_pipes=str(tmp_path))
    look = build_pid_query("./engine", "box", host)
    file = Path(dict(look.env)["PCSX_PROCESS"])

    def looked(process: str) -> str:
        file.write_text(process)
        return subprocess.run(
            look.argv, env=dict(look.env), cwd=tmp_path, capture_output=True, text=True, check=True
        ).stdout

    (tmp_path / "engine").write_text("#!/bin/sh\necho asked\n")
    (tmp_path / "engine").chmod(0o755)
    ended = subprocess.Popen(["true"])
    ended.wait()
    assert looked(f"{os.getpid()}") == f"{os.getpid()}\n" and not file.exists()
    assert looked(f"{ended.pid}") == "asked\n"


def test_a_container_that_has_ended_is_removed_by_one_call(tmp_path: Path):
    assert carried_out(tmp_path, "stop") == ["engine rm -v box"]


@pytest.mark.parametrize(("task", "fails"), [("start", "run"), ("start", "exec"), ("stop", "rm")])
def test_the_agent_does_what_the_short_way_cannot(tmp_path: Path, task: str, fails: str):
    assert carried_out(tmp_path, task, FAILS=fails)[-1] == f"agent {task}"


def test_a_traced_operation_shows_the_steps_of_the_agent(tmp_path: Path):
    assert carried_out(tmp_path, "start", OCF_TRACE_RA="1") == ["agent start"]
