"""The plugins `external/*`, run by cluster-glue's own program. A stand-in is the BMC's client."""

import subprocess
from pathlib import Path

import pytest

from pcsx.agents.find import InstalledAgents
from pcsx.agents.invoke import Host, fence_invocation, metadata_invocation
from pcsx.agents.metadata import parse_metadata
from pcsx.agents.names import AgentName, parse_agent

IPMI = AgentName("stonith", "", "external/ipmi")
TOOL = """#!/bin/sh
echo "$*" >>"$0.calls"
case $* in *status) echo "Chassis Power is on" ;; *) exit {status} ;; esac
"""
needs_glue = pytest.mark.skipif(not InstalledAgents(Host()).has(IPMI), reason="needs cluster-glue")


def run(made) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        made.argv, env=dict(made.env), input=made.stdin, capture_output=True, check=False
    )


@pytest.mark.parametrize("type_", ["external/", "external/../x", "external/a/b", "rhcs/x"])
def test_only_a_plugin_has_a_slash_in_its_name(type_):
    assert parse_agent(f"stonith:{type_}") is None


@needs_glue
def test_a_plugin_is_described_as_a_fence_agent():
    metadata = parse_metadata(run(metadata_invocation(IPMI, Host())).stdout)
    assert metadata.parameter("ipaddr") and metadata.plug_parameter == "plug"
    assert metadata.has_action("list") and not metadata.has_action("status")


@needs_glue
@pytest.mark.parametrize("status", [0, 1])
def test_a_plugin_lists_and_switches_its_node(tmp_path: Path, status):
    tool = tmp_path / "ipmitool"
    tool.write_text(TOOL.format(status=status))
    tool.chmod(0o755)
    params = {"hostname": "n1", "ipaddr": "127.0.0.1", "userid": "u", "passwd": "secret"}
    params |= {"interface": "lan", "ipmitool": str(tool)}

    def call(action: str, target: str = ""):
        return run(fence_invocation(IPMI.type, action, params, Host(), timeout_ms=1, target=target))

    assert call("list").stdout.split() == [b"n1"]
    assert call("off", "n1").returncode == status
    assert "power off" in Path(f"{tool}.calls").read_text()
