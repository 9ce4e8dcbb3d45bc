"""Temporary changes and timers with real processes, under a DC of each release."""

import os
import subprocess
import sys

import pytest

from pcsx.daemon.state.timers import LEASE_MS
from tests.loopback.mixed_failures_support import MixedCluster, matrix, mixed  # noqa: F401
from tests.rigs import RIGS


@matrix()
def test_killed_restart_and_ended_maintenance(mixed: MixedCluster, is_dc_new: bool):  # noqa: F811
    mixed.form(is_dc_new=is_dc_new)
    upgraded = "n1" if is_dc_new else "n2"
    mixed.must("resource update web op stop timeout=300s --wait=180", upgraded)
    slow_stop = mixed.dir / "n2.web.stop.slow"
    slow_stop.touch()
    environment = {"PCSX_SOCKET": mixed[upgraded].socket, "OCF_ROOT": str(RIGS / "ocf")}
    command = [sys.executable, "-m", "pcsx", "resource", "restart", "web"]
    with subprocess.Popen(command, env=os.environ | environment) as restart:
        mixed.wait(lambda: "n2 web stop" in mixed.calls(), "web is stopping")
        with pytest.raises(subprocess.TimeoutExpired):
            restart.wait(LEASE_MS / 1000 + 5)
        assert "STOPPED" in mixed.must("cluster cib", upgraded)
        restart.kill()
    slow_stop.unlink()
    mixed.wait(lambda: "n2 web start" in mixed.calls(), "web is started again")
    assert "target-role" not in mixed.must("cluster cib", upgraded)

    mixed.must("maintenance on --for 1h", "n3")
    assert mixed.status(upgraded)["cluster"]["unconfirmed"]
    mixed.must("maintenance off", "n3")
    mixed.wait(
        lambda: not mixed.status(upgraded)["cluster"]["unconfirmed"], "the timer is cancelled"
    )
