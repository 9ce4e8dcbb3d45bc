"""A fault on the machine that runs the web service, while a client uses the service."""

from __future__ import annotations

import time
from collections.abc import Callable

from tests.figures import Figure
from tests.machines.cluster import WEB, Cluster
from tests.machines.rig import until
from tests.machines.watch import Client

PATIENCE_S = 300
"""On a busy host agents are slow; a test fails by a wrong state, not by a late one."""


def move_by(
    cluster: Cluster, figure: Figure, scenario: str, strike: Callable[[str], object]
) -> str:
    """Strike the machine that runs the web service until another one serves; return the first."""
    active = cluster.place("nginx")
    with Client(cluster.machines, WEB) as client:
        until(lambda: client.last, 60, "the service answers before the scenario")
        strike(active)
        until(
            lambda: cluster.place("nginx") not in ("", active), PATIENCE_S, "another machine serves"
        )
        moved = time.monotonic()
        until(lambda: client.last > moved, 60, "the service answers after the scenario")
    figure(scenario, "longest time without an answer", client.longest_s)
    return active
