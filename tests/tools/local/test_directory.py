"""The tools that agents call are installed where they can be executed."""

import os
import subprocess
import sys

import pytest

from pcsx.tools.local import directory as tool_directory

MOUNTED = """
set -e
mount -t tmpfs -o noexec tmpfs "$1"
shift
exec "$@"
"""
PLACE = """
import sys
from pcsx.tools.local import directory as tool_directory
print(*tool_directory.place(tuple(sys.argv[1:]), node="n1"), sep="\\n")
"""


def placed_with_noexec(run, *places):
    """Return what `place` returns in a mount namespace where *run* is mounted noexec."""
    unshare = ("unshare", "--mount", "--map-root-user")
    if subprocess.run((*unshare, "true"), capture_output=True, check=False).returncode:
        pytest.skip("no mount namespaces here")
    call = (*unshare, "sh", "-c", MOUNTED, "sh", str(run), sys.executable, "-c", PLACE, *places)
    done = subprocess.run(call, capture_output=True, text=True, check=True, env=os.environ)
    return done.stdout.splitlines()


def called(directory):
    env = {"PCSX_NODE": "n1"}
    return subprocess.check_output((f"{directory}/crm_node", "-n"), env=env, text=True).strip()


def test_tools_stand_on_a_file_system_that_executes(tmp_path):
    run = tmp_path / "run"
    state = tmp_path / "state"
    run.mkdir()
    state.mkdir()
    place, fault = placed_with_noexec(run, f"{run}/compat", f"{state}/compat")
    assert (place, fault) == (f"{state}/compat", "")
    assert called(place) == "n1"


def test_a_node_without_a_place_for_tools_says_why(tmp_path):
    run = tmp_path / "run"
    run.mkdir()
    place, fault = placed_with_noexec(run, f"{run}/a/compat", f"{run}/b/compat")
    assert place == f"{run}/a/compat"
    assert fault.count("mounted noexec") == 2


def test_the_other_place_leads_to_the_tools(tmp_path, monkeypatch):
    """Services that were started with the old path in their environment still find the tools."""
    run = str(tmp_path / "run" / "compat")
    state = str(tmp_path / "state" / "compat")
    assert tool_directory.place((run, state), node="n1") == (run, "")
    assert called(state) == "n1"
    # The next start finds /run mounted noexec, with the tools of the last start in it.
    real = tool_directory._install_and_test
    monkeypatch.setattr(
        tool_directory, "_install_and_test", lambda d, n: "noexec" if d == run else real(d, n)
    )
    assert tool_directory.place((run, state), node="n1") == (state, "")
    assert os.readlink(run) == state
    assert called(run) == "n1"
    monkeypatch.undo()
    assert tool_directory.place((run, state), node="n1") == (run, "")
    assert not os.path.islink(run)
    assert called(state) == "n1"


def test_a_tool_that_cannot_run_is_a_fault(tmp_path, monkeypatch):
    monkeypatch.setitem(tool_directory._SHELL_SHORTCUTS, "crm_node", "echo broken >&2; exit 3\n")
    place, fault = tool_directory.place((str(tmp_path / "compat"),), node="n1")
    assert place == str(tmp_path / "compat")
    assert fault.endswith("crm_node exited with status 3: broken")


def test_a_call_for_a_file_leaves_the_cluster_alone(tmp_path):
    tool_directory.install(str(tmp_path / "compat"))
    file = tmp_path / "cib.xml"
    configuration = "<crm_config/><nodes/><resources/><constraints/>"
    file.write_text(
        f'<cib epoch="1" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9">'
        f"<configuration>{configuration}</configuration><status/></cib>"
    )
    call = (f"{tmp_path}/compat/crm_attribute", "-n", "maintenance-mode", "-v", "true")
    subprocess.run(call, env={**os.environ, "CIB_file": str(file)}, check=True)
    assert "maintenance-mode" in file.read_text()
