"""Faults that are aimed at a service, its node, its connection or its ticket."""

from typing import Final

from pcsx.protocol import TicketSet
from tests.sim.cluster_faults import Scene
from tests.sim.swarm.set_up import TICKET

SLOW_MS: Final = 12_000
CRASH_MS: Final = 10
LEASE_S: Final = 4


def power_off(scene: Scene) -> None:
    """Cut a machine's power until it is fenced or the faults end."""
    if (machine := scene.victim).powered:
        scene.cluster.power_off(machine.id)


def crash(scene: Scene) -> None:
    """Kill a daemon, which its supervisor restarts at once."""
    if (machine := scene.victim).is_up:
        scene.crash(machine, scene.chance.choice((100, 800)))


def crash_all(scene: Scene) -> None:
    """Kill the daemons of all cluster nodes, so that none remembers any operation."""
    for machine in scene.cluster.members():
        scene.crash(machine, scene.chance.choice((100, 800)))


def stall(scene: Scene) -> None:
    """Pause a machine so briefly that it still stops its services in time without fencing."""
    scene.cluster.pause(scene.victim.id, scene.chance.choice((500, 4000)))


def isolate(scene: Scene) -> None:
    """Cut a machine off from all others."""
    id = scene.victim.id
    scene.cluster.partition((id,), tuple(set(scene.cluster.machines) - {id}))


def cut_from_ring(scene: Scene) -> None:
    """Cut a cluster node off from the others. Remote nodes still reach both sides."""
    id = scene.victim.id
    scene.cluster.partition((id,), tuple(set(scene.ids) - {id}))


def cut_connection(scene: Scene) -> None:
    """Cut only the path between a remote or guest node and the member that is connected to it."""
    remote = scene.chance.choice(scene.remotes)
    if hosts := scene.cluster.hosts_of_remote(remote.name):
        scene.cluster.partition((hosts[0].id,), (remote.id,))


def cut_witness(scene: Scene) -> None:
    """Cut a node off from the witness."""
    machine = scene.victim
    scene.cluster.witness.cut_off.add(machine.id)
    scene.note(f"{machine.name} cannot reach the witness")


def break_device(scene: Scene) -> None:
    """Let every fencing of a machine fail."""
    machine = scene.victim
    scene.cluster.switch.dead.add(machine.id)
    scene.note(f"{machine.name} cannot be fenced")


def end_container(scene: Scene) -> None:
    if processes := scene.cluster.containers.processes:
        _, name = scene.chance.choice(sorted(processes))
        scene.note(f"the container {name} exits")
        scene.cluster.end_container(name)


def crash_service(scene: Scene) -> None:
    for machine in scene.cluster.machines.values():
        if machine.services.pop("db", None):
            scene.note(f"db crashes on {machine.name}")
            scene.cluster.judge.acted(machine)


def fail_monitor(scene: Scene) -> None:
    _break(scene, "db", "monitor")


def fail_stop(scene: Scene) -> None:
    """Have `db` fail, and then fail to stop."""
    _break(scene, "db", "monitor", "stop")


def fail_start(scene: Scene) -> None:
    """Have `db` crash, and fail to start on the same node or on all."""
    if scene.cluster.active("db") and scene.chance.random() < 0.5:
        failing = scene.cluster.scripted_agents.failing
        failing.update((id, "db", "start") for id in scene.cluster.machines)
    _break(scene, "db", "start")
    crash_service(scene)


def crash_loop(scene: Scene) -> None:
    """Have `db` exit just after each start, on every node, until the faults end."""
    if not scene.over:
        for machine in scene.cluster.machines.values():
            machine.services.pop("db", None)
        scene.cluster.at(CRASH_MS, lambda: crash_loop(scene))


def fail_demote(scene: Scene) -> None:
    _break(scene, "store", "monitor", "demote", "stop", state="promoted")


def fail_guest_stop(scene: Scene) -> None:
    _break(scene, "vm", "monitor", "stop")


def _break(scene: Scene, resource: str, *actions: str, state: str = "started") -> None:
    cluster = scene.cluster
    for machine in cluster.machines.values():
        if machine.services.get(resource) == state:
            scene.note(f"{', '.join(actions)} of {resource} will fail on {machine.name}")
            cluster.scripted_agents.failing |= {(machine.id, resource, a) for a in actions}


def slow_operations(scene: Scene) -> None:
    """Have the next operations on a machine take most of their timeout."""
    machine = scene.victim
    scene.note(f"the next operations on {machine.name} are slow")
    for resource in ("db", "vm", "store"):
        for action in ("start", "stop", "migrate_to", "promote", "demote"):
            scene.cluster.delays_ms[machine.id, resource, action] = SLOW_MS


def expire_ticket(scene: Scene) -> bool:
    """Renew the ticket's lease for the last time, as booth does before it loses its majority."""
    cluster = scene.cluster
    if not (ids := scene.within()):
        return False
    machine = cluster.machines[scene.chance.choice(ids)]
    expires = int(machine.clock.now(cluster.now_ms).wall.timestamp()) + LEASE_S
    call = cluster.ask(machine.id, TicketSet(TICKET, (("expires", str(expires)),)))
    cluster.run(1000 * LEASE_S)
    return call.ok is not None
