"""Every combination of a kind of node, a kind of maintenance, and an event that erases history.

A service that runs twice usually needs all three at once, which random seeds rarely draw.
"""

from dataclasses import replace
from itertools import product
from typing import Final

from tests.sim.swarm.generator import complete
from tests.sim.swarm.scenario import Scenario, Step

COMMON: Final = ("3-nodes", "fence-device", "monitor", "slow-probes")
NODES: Final = {
    "member": ("displaced",),
    "remote": ("remote", "displaced"),
    "guest": ("guest", "displaced"),
    "bundle": ("bundle",),
}


def _step(event: str, target: str = "holder", wait_ms: int = 500, *, is_undo: bool = False) -> Step:
    return Step(event, 0, target, wait_ms, is_undo)


MAINTENANCE: Final = {
    "none": (),
    "cluster": (_step("cluster-maintenance"),),
    "node": (_step("node-maintenance"),),
    "host": (_step("node-maintenance", "host"),),
    "service": (_step("service-maintenance"),),
    "unmanaged": (_step("unmanage"),),
    "unmanaged-carrier": (_step("unmanage-carrier"),),
}
ERASERS: Final = {
    "refresh": (_step("refresh", wait_ms=4000),),
    "refresh-service": (_step("refresh-service", wait_ms=4000),),
    "refresh-carrier": (_step("refresh-carrier", wait_ms=4000),),
    "crash": (_step("crash", wait_ms=8000),),
    "crash-host": (_step("crash", "host", 8000),),
    "crash-all": (_step("crash-all", wait_ms=12_000),),
    "restart": (_step("restart", wait_ms=8000),),
    "restart-host": (_step("restart", "host", 8000),),
    "lose-host": (_step("power-off", "host", 14_000),),
    "stop-cluster": (_step("stop-cluster"), _step("stop-cluster", wait_ms=8000, is_undo=True)),
    "delete-and-undo": (_step("delete"), _step("delete", wait_ms=4000, is_undo=True)),
    "remove-node": (_step("remove-node", "host", 4000),),
    "remove-remote": (_step("remove-remote", wait_ms=4000),),
    "remove-lost-remote": (
        _step("break-device"),
        _step("isolate"),
        _step("remove-remote", wait_ms=14_000),
    ),
}
_ABOUT_HOST: Final = {"host", "crash-host", "restart-host"}


def enumerated() -> dict[str, Scenario]:
    """Return the scenarios by their names, `NODE/MAINTENANCE/EVENT`."""
    scenarios = {}
    for node, maintenance, eraser in product(NODES, MAINTENANCE, ERASERS):
        if node in ("member", "bundle") and _ABOUT_HOST & {maintenance, eraser}:
            continue  # the service's machine is its own host, so another case is the same
        begin = MAINTENANCE[maintenance]
        end = [replace(step, is_undo=True, wait_ms=2000) for step in begin]
        steps = (replace(s, number=n) for n, s in enumerate((*begin, *ERASERS[eraser], *end)))
        scenario = Scenario(1, (*COMMON, *NODES[node]), tuple(steps))
        if complete(scenario.traits) == scenario.traits:
            scenarios[f"{node}/{maintenance}/{eraser}"] = scenario
    return scenarios
