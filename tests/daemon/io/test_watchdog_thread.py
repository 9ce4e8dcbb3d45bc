"""The timeout with which the heart's thread arms a watchdog."""

from __future__ import annotations

import select
from pathlib import Path

import pytest

from pcsx.daemon.io.watchdog_thread import WatchdogThread
from pcsx.ring.transport.heart_port import ArmWatchdog, DisarmWatchdog
from pcsx.system.fencing_hardware import WatchdogFinder


@pytest.mark.parametrize(
    ("node_s", "cluster_s", "timeout_ms"),
    [(0, 0, 10_000), (0, 5, 5000), (10, 5, 10_000), (3, 5, 3000)],
)
def test_timeout_of_the_node_overrides_that_of_the_cluster(
    tmp_path: Path, node_s: int, cluster_s: int, timeout_ms: int
):
    device = tmp_path / "watchdog"
    device.touch()
    thread = WatchdogThread(WatchdogFinder(None, str(device)), node_s, untimed=True)

    thread.submit(ArmWatchdog(timeout_s=cluster_s))
    select.select([thread], [], [], 60)
    (armed,) = thread.take_results()
    thread.submit(DisarmWatchdog())
    thread.finish(60)

    assert armed.timeout_ms == timeout_ms
