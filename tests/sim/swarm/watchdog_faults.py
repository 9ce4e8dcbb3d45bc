"""Steps that strike a node's watchdog, or its lease."""

from typing import Final

from tests.sim import cluster_faults
from tests.sim.cluster_faults import Scene
from tests.sim.machine import Machine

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
    _cut_off(scene, machine)

    def hang() -> None:
        if not scene.over:
            cluster_faults._hang(cluster, machine, "node", 40_000)

    cluster.at(scene.chance.randint(1000, 5600), hang)
    cluster.log_line(machine, "sim", "it is cut off, and its brain is about to hang")
    return machine.watchdog_fires_ms is not None


def network_outage(scene: Scene) -> None:
    """Cut all nodes off from each other for a while, as when their switch reboots."""
    cluster = scene.cluster
    for_ms = scene.chance.choice((2000, 3500, 4500, 5000, 6500, 8000, 15_000))

    cluster.partition(*((id,) for id in cluster.machines))
    cluster.at(for_ms, cluster.partition)


def lose_lease_with_bad_stops(scene: Scene) -> bool:
    """Cut off a node, perhaps in one direction only, whose stops are slow or fail."""
    cluster = scene.cluster
    chance = scene.chance
    machine = scene.victim

    for resource in machine.services:
        key = (machine.id, resource, "stop")
        if chance.random() < 0.2:
            cluster.scripted_agents.failing.add(key)
        else:
            cluster.delays_ms[key] = chance.choice((300, 1500, 2500, 4000, 12_000))

    others = [id for id in scene.ids if id != machine.id]
    match chance.choice(("both", "deaf", "mute")):
        case "deaf":
            cluster.network.deaf |= {(other, machine.id) for other in others}
        case "mute":
            cluster.network.deaf |= {(machine.id, other) for other in others}
        case _:
            _cut_off(scene, machine)

    cluster.log_line(machine, "sim", "it is cut off, and its stops are slow or fail")
    return bool(machine.services)


def pause_while_stopping(scene: Scene) -> bool:
    """Cut off a node, and pause it at about the time at which its lease ends."""
    cluster = scene.cluster
    machine = scene.victim
    for_ms = scene.chance.choice((300, 1500, 3000, 12_000))
    stops_clock = scene.chance.random() < 0.3

    def pause() -> None:
        if not scene.over:
            cluster.pause(machine.id, for_ms, clock=stops_clock)

    _cut_off(scene, machine)
    cluster.at(scene.chance.randint(2500, 5500), pause)
    return machine.watchdog_fires_ms is not None


def cut_off_as_maintenance_changes(scene: Scene) -> bool:
    """Cut off a node just after it has learned that maintenance mode begins or ends."""
    cluster = scene.cluster
    machine = scene.victim
    if machine.member is None:
        return False

    policy = machine.member.watchdog.policy
    edge = scene.chance.choice(((False, True), (True, False)))
    delay_ms = scene.chance.choice((0, 2, 5, 15))
    states = [policy.is_paused]

    def cut_off() -> None:
        if not scene.over:
            _cut_off(scene, machine)

    def observe(_machine: Machine) -> None:
        if policy.is_paused != states[-1]:
            states.append(policy.is_paused)
            if tuple(states[-2:]) == edge:
                cluster.at(delay_ms, cut_off)

    cluster.observers.append(observe)
    return True


def _cut_off(scene: Scene, machine: Machine) -> None:
    cluster = scene.cluster
    cluster.partition((machine.id,), tuple(id for id in scene.ids if id != machine.id))
    if cluster.witness is not None:
        cluster.witness.cut_off.add(machine.id)
