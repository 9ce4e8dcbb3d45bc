"""Steps that strike a node's watchdog, or keep it fed for as long as possible."""

from __future__ import annotations

from typing import Final

from tests.sim import cluster_faults
from tests.sim.cluster_faults import Scene

_DURATIONS_MS: Final = (300, 2000, 4000, 9000, 20_000)


def stall_watchdog(scene: Scene) -> bool:
    """Let calls to a watchdog block, as while its BMC restarts, which may stop the timer."""
    machine = scene.victim
    device = scene.cluster.watchdogs.devices[machine.id]
    for_ms = scene.chance.choice(_DURATIONS_MS)

    device.busy_until_ms = max(device.busy_until_ms, scene.cluster.now_ms + for_ms)
    device.has_lost_timer |= scene.chance.random() < 0.7
    scene.cluster.log_line(machine, "sim", f"its watchdog blocks for {for_ms} ms")
    return machine.watchdog_fires_ms is not None


def fail_watchdog(scene: Scene) -> bool:
    """Let a watchdog reject every call, with its timer running or stopped."""
    machine = scene.victim
    device = scene.cluster.watchdogs.devices[machine.id]
    for_ms = scene.chance.choice((*_DURATIONS_MS, 600_000))

    device.fails_until_ms = scene.cluster.now_ms + for_ms
    device.has_lost_timer |= scene.chance.random() < 0.7
    scene.cluster.log_line(machine, "sim", f"its watchdog fails for {for_ms} ms")
    return machine.watchdog_fires_ms is not None


def early_watchdog(scene: Scene) -> bool:
    """Let a watchdog fire long before its timeout, as with a pretimeout."""
    machine = scene.victim
    fires_after = scene.chance.choice((0.05, 0.15, 0.5))

    scene.cluster.watchdogs.devices[machine.id].fires_after = fires_after
    scene.cluster.log_line(machine, "sim", f"its watchdog fires after {fires_after} of its timeout")
    return machine.watchdog_fires_ms is not None


def isolate_and_hang(scene: Scene) -> bool:
    """Cut off a node, and hang its brain before it can notice, so that feeding goes on."""
    cluster = scene.cluster
    machine = scene.victim
    if machine.heart is None or machine.heart.ring is None:
        return False

    # A heart that doubts its own health is slow to notice the partition, which prolongs quorum.
    machine.heart.ring.detector.score = 7
    cluster.partition((machine.id,), tuple(id for id in scene.ids if id != machine.id))
    if cluster.witness is not None:
        cluster.witness.cut_off.add(machine.id)

    def hang() -> None:
        if not scene.over:
            cluster_faults._hang(cluster, machine, "node", 40_000)

    cluster.at(scene.chance.randint(4000, 5600), hang)
    cluster.log_line(machine, "sim", "it is cut off, and its brain is about to hang")
    return machine.watchdog_fires_ms is not None
