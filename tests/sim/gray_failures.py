"""Faults that leave a machine neither healthy nor dead: clones, new addresses and bad disks."""

from functools import partial
from typing import Final

from pcsx.protocol import ConfirmFence
from pcsx.ring.log.reconfiguration import owed_votes
from tests.sim.cluster import Cluster, set_property
lazy from pcsx.daemon.member.member import Member
lazy from tests.sim.cluster_faults import Scene
lazy from tests.sim.machine import Machine

GOES_ON_MS: Final = 30_000
"""The time within which two nodes commit again after one disk has failed."""
LOOK_MS: Final = 50


def copy(run: Scene) -> None:
    """Boot a copy of a machine at another address, at once or when the copy is somewhat old.

    Nothing tells a copy from a machine that has moved while its original cannot answer. So the
    copy is switched off then, unless it already knows what it is.
    """
    cluster = run.cluster
    original = run.victim
    if original.disk.blank or original.out:
        return
    clone = cluster.clone(original.id, elsewhere=True)
    before = (cluster.hosts_of(original.id), original.disk.identity, original.node_id)

    def can_answer() -> bool:
        now = (cluster.hosts_of(original.id), original.disk.identity, original.node_id)
        is_there = original.is_up and original.held_ms("node") <= cluster.now_ms
        known = clone.disk.newest_config
        at = known.node(clone.node_id).addresses[0].host if known.has(clone.node_id) else ""
        is_found = now == before and cluster.machine_at(at) is original
        return is_there and is_found and not cluster.network.parts(clone.id, original.id)

    def watch() -> None:
        if followers := _who_uses(cluster, clone.host):
            cluster.judge.fail("S15 a copy is never its original", f"{followers} use its address")
        if run.over or not (clone.out or can_answer()):
            cluster.power_off(clone.id)
        else:
            cluster.at(LOOK_MS, watch)

    def follow(machine: Machine) -> None:
        # The original may go down between two looks, which is long enough for a move.
        if machine is clone and not (clone.out or can_answer()):
            cluster.at(0, lambda: clone.powered and cluster.power_off(clone.id))

    def boot() -> None:
        if not run.over and can_answer():
            cluster.observers.append(follow)
            cluster.boot(clone.id)
            watch()

    after_ms = run.chance.choice((0, 0, 3000))
    cluster.at(after_ms, boot)
    cluster.run(after_ms + run.chance.choice((0, 4000, 7000)))


def _who_uses(cluster: Cluster, host: str) -> list[str]:
    """Return the machines that take *host* for the address of a node."""
    found = []
    for machine in cluster.members():
        if (member := machine.node.member) is not None:
            nodes = member.ring.log.voters.nodes
            places = [*member.ring.new_addresses.values(), *(node.addresses for node in nodes)]
            found += [machine.name] * any(each[0].host == host for each in places)
    return found


def move(run: Scene) -> None:
    """Give one machine another address, while it runs or while it is off."""
    cluster = run.cluster
    machine = run.victim
    if len(cluster.hosts_of(machine.id)) > 1 or any(m.host for m in cluster.machines.values()):
        return
    if run.chance.random() < 0.5 and machine.powered:
        cluster.power_off(machine.id)
        run.boot_later(machine.id, 500, 8000)
    cluster.readdress(machine)


def awaits_fencing(member: Member, cluster: Cluster) -> bool:
    """Return whether *member* has moved, and is followed only once its earlier boot is fenced."""
    has_moved = bool(cluster.machine_of(member.me).host)
    return has_moved and "The address cannot be changed until" in member.cluster_state.left_out


def confirm_moved_node(run: Scene) -> None:
    """Have an operator confirm that a moved node is off, if the others cannot establish that.

    They may lack the votes to fence it: a node that has left regains its vote only from a quorum,
    which needs the moved node. Or fencing is disabled, and no wait is long enough, as for a node
    that was lost in maintenance mode, or for one of two nodes.
    """
    cluster = run.cluster
    members = {m.id: m.node.member for m in cluster.members() if m.node and m.node.member}
    is_quorate = any(member.cluster_state.quorum.quorate for member in members.values())
    short = [id for id, member in members.items() if _cannot_regain_quorum(member)]
    for id, member in members.items():
        if not awaits_fencing(member, cluster):
            continue
        stuck = [m.me for m in members.values() if _waits_forever(m, id)] if is_quorate else short
        if others := set(stuck) - {id}:
            cluster.power_off(id)
            confirm = ConfirmFence(cluster.machines[id].name)
            cluster.at(4000, partial(cluster.ask, max(others), confirm))
            cluster.at(7000, partial(cluster.power_on, id))


def _cannot_regain_quorum(member: Member) -> bool:
    is_unfenced_pair = member.ring.log.solo.target is not None and not member.cluster_state.fencing
    return is_unfenced_pair or bool(owed_votes(member.cluster_state.config))


def _waits_forever(member: Member, lost: int) -> bool:
    # Nothing can fence a node without a device that was lost before it had armed its watchdog.
    state = member.cluster_state
    cases = [case for case in state.ledger.fencings.values() if case.target == lost]
    has_device = member.fences.fencer.known.devices_on_any_node(state.name_of(lost))
    if not has_device and any(case.verdict == "failed" for case in cases):
        return True

    wait = member.controller.takeover_waits.wait_of(lost)
    return wait is not None and wait.wait_ms is None


def fail_disk(run: Scene) -> None:
    """Make a disk fail until all faults end."""
    machine = run.victim
    if machine.is_up and not any(m.disk.failing for m in run.cluster.machines.values()):
        machine.disk.failing = "read-only file system"
        run.cluster.log_line(machine, "sim", f"its disk: {machine.disk.failing}")
        _judge_pair(run, machine)


def hang_disk(run: Scene) -> None:
    """Make one disk hang, or all of them, as when shared storage is unavailable."""
    machine = run.victim
    for_ms = run.chance.choice((4000, 9000, 12_000, 60_000))
    if run.chance.random() < 0.2:
        for id in run.ids:
            run.cluster.hang_disk(id, min(for_ms, 12_000) + run.chance.randrange(1000))
    elif machine.is_up:
        run.cluster.hang_disk(machine.id, for_ms)
        _judge_pair(run, machine)


def _judge_pair(run: Scene, sick: Machine) -> None:
    """Check that the other one of two nodes commits again, unless another fault occurs."""
    cluster = run.cluster
    sound = next((each for each in cluster.members() if each is not sick), None)
    member = sound.node.member if sound is not None else None
    if member is None or member.ring.log.solo.partner != sick.node_id:
        return
    log = member.ring.log
    disturbances = cluster.disturbances
    began_ms = cluster.now_ms

    def is_all_else_well() -> bool:
        held_ms = max(m.held_ms(who) for m in (sound, sick) for who in ("node", "heart"))
        if held_ms > began_ms or sound.held_ms("disk") > began_ms or sound.disk.failing:
            return False
        is_entitled = log.solo.subject is not None or not log.solo.partner
        is_together = cluster.network.whole and sick.node_id in log.members
        return (
            cluster.disturbances == disturbances and is_entitled and is_together and not log.blocked
        )

    calls = []
    while is_all_else_well() and not member.gone and not any(call.ok for call in calls):
        if cluster.now_ms > began_ms + GOES_ON_MS:
            cluster.judge.fail("L10 a pair goes on beside a bad disk", sick.name)
        if not calls or calls[-1].done:
            value = str(cluster.now_ms)
            calls.append(cluster.commit(sound.id, lambda t, v=value: set_property(t, "disk", v)))
        cluster.run(500)
