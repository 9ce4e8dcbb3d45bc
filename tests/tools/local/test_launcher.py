"""The launcher passes on the daemon's answer unchanged, and loads few modules."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from pcsx.protocol import Tool, pack, parse
from pcsx.tools.local import launcher
from pcsx.tools.local.directory import SYSTEM_PROGRAMS, install
from pcsx.tools.table import TOOLS
from tests.tools.local.launcher_support import Daemon, daemon

__all__ = ["daemon"]  # fixtures


def call(tmp_path: Path, *words: str, **env: str) -> subprocess.CompletedProcess[str]:
    tools = tmp_path / "compat"
    install(str(tools))
    given = {"PATH": f"{tools}:/usr/bin:/bin", "PCSX_RUN_DIR": str(tmp_path), **env}
    return subprocess.run(
        [tools / words[0], *words[1:]], env=given, capture_output=True, text=True, timeout=30
    )


def test_the_daemons_answer_is_the_tools(tmp_path: Path, daemon: Daemon):
    text = 'a "b" \\ \u00fc\n"stderr":"no"\n'
    daemon.reply = {"ok": {"status": 105, "stdout": text, "stderr": "e\n"}}
    done = call(tmp_path, "crm_attribute", "-n", 'x"y', OCF_RESOURCE_INSTANCE="r", SECRET="s")
    assert (done.returncode, done.stdout, done.stderr) == (105, text, "e\n")
    [asked] = daemon.asked
    assert parse({key: value for key, value in asked.items() if key != "id"}) == Tool(
        "crm_attribute", ("-n", 'x"y'), (("OCF_RESOURCE_INSTANCE", "r"),)
    )


def test_a_call_needs_no_private_module(tmp_path: Path, daemon: Daemon):
    daemon.reply = {"ok": {"status": 7, "stdout": 'a "b"\n', "stderr": ""}}
    program = (
        "import runpy, socket, sys; sys.modules.update(_json=None, _socket=None); "
        f"runpy.run_path({launcher.__file__!r}, run_name='__main__')"
    )
    done = subprocess.run(
        [sys.executable, "-c", program, "python", "-P", "crm_attribute", "-n", "x"],
        env={"PCSX_RUN_DIR": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=30,
    )
    assert (done.returncode, done.stdout, done.stderr) == (7, 'a "b"\n', "")


def test_success_is_status_0(tmp_path: Path, daemon: Daemon):
    daemon.reply = {"ok": {"status": 0, "stdout": "", "stderr": ""}}
    assert call(tmp_path, "attrd_updater", "-R").returncode == 0


def test_an_error_of_the_daemon_is_a_failure_that_is_reported(tmp_path: Path, daemon: Daemon):
    daemon.reply = {"error": {"code": "no-quorum", "message": "nobody leads", "hint": ""}}
    done = call(tmp_path, "crm_master", "-v", "1")
    assert (done.returncode, done.stdout, done.stderr) == (1, "", "crm_master: nobody leads\n")


def test_a_daemon_without_a_cluster_is_like_no_daemon(tmp_path: Path, daemon: Daemon):
    daemon.reply = {"error": {"code": "no-cluster", "message": "in no cluster", "hint": ""}}
    assert call(tmp_path, "crmadmin", "-t", "100ms", "--version").returncode == 0
    done = call(tmp_path, "crm_ticket", "-t", "sales", "-q")
    assert done.returncode == 102 and "in no cluster" in done.stderr


def test_without_a_daemon_it_says_so(tmp_path: Path):
    done = call(tmp_path, "crm_node", "-l")
    assert done.returncode == 102 and "cannot connect to the daemon" in done.stderr


def test_name_and_version_are_known_without_the_daemon(tmp_path: Path):
    assert call(tmp_path, "crm_node", "-n", PCSX_NODE="n1").stdout == "n1\n"
    assert call(tmp_path, "pacemakerd", "-$").stdout.startswith("Pacemaker 3.")


def test_the_directory_holds_the_tools_and_is_left_alone_when_it_is_right(tmp_path: Path):
    tools = tmp_path / "compat"
    install(str(tools))
    assert {path.name for path in tools.iterdir() if path.name[0] != "."} == {
        *(TOOLS.keys() - {"crm", "pcsd", "corosync-cfgtool", "corosync-quorumtool"}),
        "dlm_controld",
        "dlm_stonith",
        "pcsx-checker",
        *SYSTEM_PROGRAMS,
    }
    assert str((tools / "sm-notify").readlink()) == "/usr/sbin/sm-notify"
    before = {path.name: path.lstat().st_ino for path in tools.iterdir()}
    install(str(tools))
    assert {path.name: path.lstat().st_ino for path in tools.iterdir()} == before
    (tools / "crm_mon").write_text("changed")
    (tools / "other").write_text("x")
    install(str(tools))
    assert {path.name for path in tools.iterdir()} == set(before)
    assert "changed" not in (tools / "crm_mon").read_text()


def test_a_call_that_needs_the_caller_goes_to_the_whole_program(tmp_path: Path, daemon: Daemon):
    daemon.reply = {"ok": {"status": 3, "stdout": "", "stderr": "no", "local": True}}
    done = call(tmp_path, "cibadmin", "--empty")
    assert (done.returncode, done.stderr) == (0, "") and "<resources/>" in done.stdout


def test_tools_of_an_isolated_daemon_ignore_the_agents_python_settings(tmp_path: Path):
    program = f"from {install.__module__} import install; install({str(tmp_path / 'compat')!r})"
    subprocess.run([sys.executable, "-I", "-c", program], check=True)
    env = {"PCSX_RUN_DIR": str(tmp_path), "PYTHONHOME": str(tmp_path)}
    output = subprocess.check_output([tmp_path / "compat/cibadmin", "--empty"], env=env)
    assert b"<resources/>" in output
    assert " -I -m " in (tmp_path / "compat/pcsx-checker").read_text()


def loaded(tmp_path: Path, *words: str) -> set[str]:
    """Return the modules that the interpreter loads for these words, as it tells them itself."""
    verbose = [sys.executable, "-v", "-I", "-S", *words]
    env = {"PCSX_RUN_DIR": str(tmp_path)}
    done = subprocess.run(verbose, capture_output=True, text=True, env=env)
    return set(re.findall(r"^import '?([\w.]+)'? #", done.stderr, re.MULTILINE))


def test_a_call_loads_three_modules_and_compiles_nothing(tmp_path: Path, daemon: Daemon):
    daemon.reply = {"ok": {"status": 0, "stdout": "", "stderr": ""}}
    install(str(tmp_path / "compat"))
    compiled = tmp_path / "compat" / ".launcher.pyc"
    bare = loaded(tmp_path, "-c", "pass")
    more = loaded(tmp_path, str(compiled), "python", "-P", "crm_attribute", "-n", "x") - bare
    assert "encodings" in bare and more - {"time"} == {"_json", "_socket"}
    assert (
        f"exec {os.path.realpath(sys.executable)} -I -S {compiled} {sys.executable} -P crm_mon"
        in (tmp_path / "compat" / "crm_mon").read_text()
    )


@given(st.text(), st.text(), st.integers(0, 255))
def test_any_text_comes_through(stdout: str, stderr: str, status: int):
    reply = {"id": 1, "ok": {"status": status, "stdout": stdout, "stderr": stderr}}
    for text in (json.dumps(reply), pack(reply)[4:].decode()):
        assert launcher.text_of(text, "stdout") == stdout
        assert launcher.text_of(text, "stderr") == stderr
        assert launcher.status_of(text) == status


@given(st.text(), st.lists(st.text()))
def test_any_words_come_through(tool: str, words: list[str]):
    data = launcher.message(tool, words, {"PCSX_NODE": tool, "OTHER": "x"})
    asked = json.loads(data[4:])
    assert (asked["tool"], asked["words"], asked["env"]) == (tool, words, [["PCSX_NODE", tool]])
    assert int.from_bytes(data[:4], "big") == len(data) - 4
