"""The Redfish agent leaves no session behind on a BMC, which has room for few."""

import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.agents.invoke import Host, fence_invocation
from tests.agents.bundled.fake_bmc import FakeBmc
from tests.agents.bundled.fence_agents_support import Asked, call
from tests.agents.bundled.warm import Warm
from tests.agents.running import run

AGENT = "fence_pcsx_redfish"


@pytest.mark.slow
def test_a_bmc_with_eight_sessions_survives_a_hundred_monitors(tmp_path: Path):
    with FakeBmc(tmp_path) as bmc, Warm(AGENT, call(AGENT, "status")) as warm:
        ask = Asked(AGENT, warm, **bmc.options)
        for _ in range(100):
            assert ask("monitor").code == 0
        assert ask("off", "n1").code == 0
        assert (bmc.power, bmc.refused, bmc.sessions) == ("Off", 0, set())
        assert bmc.opened == 101


def test_a_session_is_ended_after_an_error_too(tmp_path: Path):
    with FakeBmc(tmp_path) as bmc, Warm(AGENT, call(AGENT, "status")) as warm:
        ask = Asked(AGENT, warm, **bmc.options)
        bmc.broken = True
        assert ask("status").code == 1
        assert ask("off", "n1", power_timeout="0").code == 1
        assert (bmc.opened, bmc.sessions) == (2, set())


def test_a_session_is_ended_when_the_time_limit_ends_the_agent(tmp_path: Path):
    with FakeBmc(tmp_path) as bmc:
        made = call(AGENT, "off", "n1", **bmc.options, power_wait="60")
        with subprocess.Popen(made.argv, env=dict(made.env), stdin=subprocess.PIPE) as agent:
            assert agent.stdin is not None
            agent.stdin.write(made.stdin)
            agent.stdin.close()
            limit = time.monotonic() + 30
            while bmc.power == "On" and time.monotonic() < limit:
                time.sleep(0.01)
            agent.send_signal(signal.SIGTERM)
            assert agent.wait(30) == 1
        assert (bmc.opened, bmc.sessions) == (1, set())


def test_the_agent_needs_no_installed_package(tmp_path: Path):
    with FakeBmc(tmp_path, basic=True) as bmc:
        host = Host(node="n1", python=sys.executable)
        for action, code in (("off", 0), ("status", 2), ("on", 0), ("monitor", 0)):
            made = fence_invocation(AGENT, action, bmc.options, host, timeout_ms=60_000)
            assert made.argv[1:3] == ("-I", "-S")
            assert (action, run(replace(made, hidden=())).code) == (action, code)
        assert bmc.sessions == set()
