"""How the PostgreSQL agent calls the cluster's tools, and which notifications it works for."""

import os
import re
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

import pcsx
from pcsx.common.health import AgentHealth
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.tools import call_tool, publish_score
from pcsx.services.postgresql.agent.__main__ import QUIET_S, has_work, keep_quiet_period
from pcsx.services.postgresql.agent.cluster import Cluster
from pcsx.tools.local.directory import install
from tests.tools.local.launcher_support import daemon

__all__ = ["daemon"]


@pytest.fixture
def tools(tmp_path, monkeypatch):
    """The daemon's directory of tools, whose `crm_attribute` shows that it was run."""
    install(str(directory := tmp_path / "tools"))
    (directory / "crm_attribute").write_text("#!/bin/sh\necho from a process\n")
    monkeypatch.setenv("HA_SBIN_DIR", str(directory))
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "pcsx.sock"))
    return directory


def test_tool_is_called_without_a_process(tools, daemon):
    daemon.reply = {"ok": {"status": 0, "stdout": "value\n", "stderr": ""}}
    assert call_tool("crm_attribute", "--query") == "value"
    assert (daemon.asked[0]["tool"], daemon.asked[0]["words"]) == ("crm_attribute", ["--query"])
    daemon.reply = {"ok": {"status": 9, "stdout": "", "stderr": "no quorum\n"}}
    with pytest.raises(ActionFailed, match="no quorum"):
        call_tool("crm_attribute", "--update=value")


def test_tool_runs_as_a_process_if_no_daemon_answers(tools):
    assert call_tool("crm_attribute") == "from a process"


def test_launcher_of_another_python_is_not_loaded(tools, daemon):
    (tools / ".launcher.pyc").write_bytes(bytes(32))
    assert call_tool("crm_attribute") == "from a process"


def test_launcher_is_not_loaded_from_the_working_directory(tools, daemon, monkeypatch):
    monkeypatch.setenv("HA_SBIN_DIR", os.curdir)
    monkeypatch.chdir(tools)
    assert call_tool("crm_attribute") == "from a process"


@pytest.mark.parametrize(
    ("notification", "lists", "working"),
    [
        ("pre-demote", {"demote": "n1"}, ["n1"]),
        ("post-promote", {"promote": "n1"}, ["n10", "n2"]),
        ("post-stop", {"unpromoted": "n10 n2"}, ["n1"]),
        ("post-stop", {}, ["n1", "n10", "n2"]),  # after a fencing, no roles are listed
        ("pre-demote", {"demote": "n1", "promote": "n2"}, ["n1", "n2"]),
        ("post-start", {"start": "n2", "promoted": "n1"}, []),
        ("post-start", {"start": "n2", "promoted": "n2"}, ["n1", "n10"]),
        ("pre-start", {}, []),
    ],
)
def test_notification_loads_the_agent_only_where_it_has_work(
    monkeypatch, notification, lists, working
):
    for name, nodes in lists.items():
        monkeypatch.setenv(f"OCF_RESKEY_CRM_meta_notify_{name}_uname", nodes)
    for node in ("n1", "n10", "n2"):
        monkeypatch.setenv("PCSX_NODE", node)
        assert has_work(notification) == (node in working)


def test_report_sends_only_what_the_cluster_lacks(tmp_path, monkeypatch):
    attributes, updates = {}, []

    def call_tool(tool: str, name: str, *words: str) -> str:
        if "--query" not in words:
            attributes[name] = words[-1].removeprefix("--update=")
            updates.append((name, "--private" in words))
        value = attributes.get(name, "")
        return f'value="{value}"' if tool == "attrd_updater" else value

    monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
    monkeypatch.setattr(sys.modules[publish_score.__module__], "call_tool", call_tool)
    cluster = Cluster(SimpleNamespace(resource="db", node="n1"))
    # Only an attribute that is private starts no transition.
    score = ("--promotion=db", False)
    health = [("--name=pcsx-report-db", True), ("--name=pcsx-health-db", True)]

    for _ in range(2):
        cluster.report(100, AgentHealth("replica"))
    assert updates == [score, *health]

    attributes.clear()
    cluster.report(100, AgentHealth("replica"))
    assert updates == [score, *health] * 2


@pytest.mark.parametrize("agent", ["postgresql", "vm"])
def test_agent_imports_only_a_few_small_modules_from_pcsx(agent):
    """Every monitor pays for these imports, and has no third-party packages."""
    code = f"import sys, pcsx.services.{agent}.agent.actions; print(*sys.modules)"
    root = Path(pcsx.__file__).parents[1]
    modules = subprocess.check_output([sys.executable, "-S", "-c", code], cwd=root, text=True)
    assert "pcsx.common.health" in modules
    assert set(re.findall(rf"\bpcsx\.(?!services\.(?:ocf|{agent}))\w+\.\w+", modules)) <= {
        "pcsx.common.health",
        "pcsx.common.locales",
        "pcsx.system.detach",
        "pcsx.system.files",
        "pcsx.system.polling",
        "pcsx.system.process_state",
        "pcsx.system.programs",
        "pcsx.text.released_texts",
    }


def test_only_a_monitor_right_after_a_promotion_waits(tmp_path, monkeypatch):
    pauses: list[float] = []
    monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
    monkeypatch.setattr("time.sleep", pauses.append)
    (tmp_path / "agents").mkdir()
    for action in ("monitor", "post-promote"):
        keep_quiet_period(action)
    promoted_s = (tmp_path / "agents/postgresql.promoted").stat().st_mtime
    for action, age_s in (("stop", 0.1), ("monitor", 0.1), ("monitor", 5), ("monitor", -5)):
        monkeypatch.setattr("time.time", lambda age_s=age_s: promoted_s + age_s)
        keep_quiet_period(action)
    assert pauses == [pytest.approx(QUIET_S - 0.1, abs=0.001)]
