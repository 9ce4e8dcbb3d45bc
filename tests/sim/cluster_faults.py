"""Faults and operator actions for a scenario's steps. Their names are the events' names."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final

from lxml import etree

from pcsx.agents.types import Invocation
from pcsx.daemon import events
from pcsx.daemon.member.member import Member
from pcsx.protocol import ClusterForceNew, Fence, KeyRotate, NodeRemove, QuorumUpdate, Request
from pcsx.ring.port import Damage, HardState
from pcsx.text.released_texts import MANUAL_DEVICE
from tests.sim.cluster import Call, Cluster, set_property
from tests.sim.judge import voters_on
from tests.sim.machine import Machine
from tests.sim.registers import Registers
from tests.sim.switch import is_of_switch
lazy from tests.sim.administrators import Administrators

TARGETS: Final = ("any", "holder", "host", "dc")
"""The *holder* runs the service. The *host* runs a guest, or is connected to a remote node."""
FULL: Final = "no space left on device"
BROKEN: Final = "input/output error"
RESTART_MAX_MS: Final = 20_000
"""The longest time that the operator takes to start a daemon that it has stopped."""
CONFIRMATIONS: Final = 2
"""How many times in a row an operator must see a state before doing something irreversible."""


class Scene:
    """The state of a running scenario: its cluster, random generator and one-time faults."""

    def __init__(self, cluster: Cluster, chance: Random, seed: int = 0) -> None:
        self.cluster = cluster
        self.chance = chance
        self.seed = seed
        self.ids = list(cluster.machines)
        """The machines that should be cluster nodes."""
        self.remotes: list[Machine] = []
        """The machines of remote nodes and guest nodes."""
        self.target = "any"
        self.reaches_remotes = False
        """Whether the present step may strike one of `remotes`."""
        self.service = "db"
        """The resource that commands and `holder` refer to."""
        self.administrators: Administrators | None = None
        self.registers = Registers(cluster)
        self.writes = 0
        self.lost_disk = False
        """Whether a disk has lost data. The guarantees do not cover a second such loss."""
        self.removed: set[int] = set()
        self.is_lost = False
        """Whether a committed entry is on no disk any more, so that nothing can be checked."""
        self.at_loss = 0
        """How many times in a row an operator has found the cluster unable to elect a leader."""
        self.anew = False
        self.over = False
        """Whether the faults have ended."""

    @property
    def victim(self) -> Machine:
        """Return the target of the present step, or some machine if there is no such target."""
        machines = [self.cluster.machines[id] for id in self.ids]
        if self.reaches_remotes:
            machines += self.remotes
        target = self.find(self.target)
        if target is not None and target.is_outside_ring and not self.reaches_remotes:
            target = self.find("host")
        return target if any(target is m for m in machines) else self.chance.choice(machines)

    def find(self, target: str) -> Machine | None:
        """Return the machine that is now the *target*, which is one of `TARGETS`."""
        cluster = self.cluster
        machines = self.cluster.machines.values()
        match target:
            case "any":
                matches = []
            case "dc":
                matches = [m for m in cluster.quorate() if m.member.cluster_state.leading]
            case "host" if cluster.guests:
                matches = [m for m in machines if "vm" in m.services]
            case "host" if self.remotes:
                matches = cluster.hosts_of_remote(self.remotes[0].name)
            case _ if self.service == "db":
                matches = [m for m in machines if "db" in m.services]
            case _:
                matches = [m for m in machines if "promoted" in m.services.values()]
        return next(iter(matches), None)

    def revive(self, machine: Machine) -> None:
        """Start the daemon of *machine*, and power it on for that if necessary."""
        is_wanted = machine.id not in self.removed and self.cluster.can_have_power(machine.id)
        if is_wanted and not machine.is_up:
            self.cluster.boot(machine.id)

    def boot_later(self, id: int, low_ms: int, high_ms: int) -> None:
        """Restart machine *id* after a random delay, unless it is running by then."""
        revive = partial(self.revive, self.cluster.machines[id])
        self.cluster.at(self.chance.randint(low_ms, high_ms), revive)

    def crash(self, machine: Machine, for_ms: int) -> None:
        """Kill the daemon of *machine*, and restart it unless more has happened to the machine."""
        # On a failing disk it would not start again. As after `kill`, nothing would then stop its
        # services, and only fencing is promised to cover that.
        member = machine.member
        if machine.disk.failing and member is not None and not member.cluster_state.fencing:
            return

        self.cluster.kill(machine.id)
        self.cluster._schedule_start(machine, for_ms)

    def within(self) -> list[int]:
        """Return the machines whose daemons are in their cluster."""
        return [m.id for m in self.cluster.members() if m.node is not None and m.node.member]

    def ask(self, request: Request) -> Call | None:
        """Send *request* to a random daemon that is a cluster member."""
        up = self.within()
        return self.cluster.ask(self.chance.choice(up), request) if up else None

    def edit(self, change: Callable[[etree._Element], None]) -> Call | None:
        """Commit *change* through a random daemon that is a cluster member."""
        up = self.within()
        return self.cluster.commit(self.chance.choice(up), change) if up else None

    def note(self, text: str) -> None:
        """Append a line to the trace."""
        self.cluster.trace.append(f"{self.cluster.now_ms:>8} sim {text}")


# --- the network ----------------------------------------------------------------------------------


def split(run: Scene) -> None:
    """Partition the machines into two sides."""
    shuffled = run.chance.sample(run.ids, len(run.ids))
    cut = run.chance.randint(1, max(1, len(run.ids) - 1))
    run.cluster.partition(tuple(shuffled[:cut]), tuple(shuffled[cut:]))


def heal(run: Scene) -> None:
    """Heal all network faults."""
    run.cluster.partition()


def oneway(run: Scene) -> None:
    """Drop the packets from one machine to another, in one direction only."""
    if len(run.ids) > 1:
        one, other = run.chance.sample(run.ids, 2)
        run.cluster.network.deaf.add((one, other))
        run.note(f"n{other} cannot hear n{one}")


def bridge(run: Scene) -> None:
    """Partition the machines into two sides, except for one machine that reaches both."""
    if len(run.ids) > 2:
        between, *rest = run.chance.sample(run.ids, len(run.ids))
        cut = run.chance.randint(1, len(rest) - 1)
        run.cluster.partition(tuple(rest[:cut]), tuple(rest[cut:]))
        run.note(f"n{between} sees both sides")


def flap(run: Scene) -> None:
    """Partition and heal the network several times in a row."""
    if len(run.ids) > 1:
        shuffled = run.chance.sample(run.ids, len(run.ids))
        cut = run.chance.randint(1, len(run.ids) - 1)
        sides = (tuple(shuffled[:cut]), tuple(shuffled[cut:]))
        at_ms = 0
        for number in range(run.chance.randint(3, 8)):
            parted = sides if number % 2 == 0 else ()
            run.cluster.at(at_ms, lambda parted=parted: run.cluster.partition(*parted))
            at_ms += run.chance.choice((100, 700, 2500))
        run.cluster.at(at_ms, lambda: run.cluster.partition())


def narrow(run: Scene) -> None:
    """Drop large packets between one machine and all others."""
    one = run.victim.id
    run.cluster.network.narrow |= {frozenset((one, id)) for id in run.ids if id != one}
    run.note(f"n{one} is reached by small packets alone")


def unplug(run: Scene) -> None:
    """Disconnect one of a machine's two links, or its only one."""
    one = run.victim.id
    link = run.chance.randrange(2)
    run.cluster.network.unplugged.add((one, link))
    run.note(f"link {link} of n{one} is dead")


# --- machines -------------------------------------------------------------------------------------


def power(run: Scene) -> None:
    """Cut a machine's power for a while."""
    machine = run.victim
    if machine.powered:
        run.cluster.power_off(machine.id)
        run.boot_later(machine.id, 500, 15_000)


def panic(run: Scene) -> None:
    """Panic a machine's kernel. Its crash kernel notifies the peers, and reboots it."""
    machine = run.victim
    if machine.is_up:
        run.cluster.panic(machine.id)
        run.boot_later(machine.id, 2000, 15_000)


def kill(run: Scene) -> None:
    """Kill a daemon, and leave its services running."""
    machine = run.victim
    if machine.is_up:
        run.cluster.kill(machine.id)
        run.boot_later(machine.id, 300, 6000)


def pause(run: Scene) -> None:
    """Pause a machine, sometimes the DC's."""
    machine = run.victim
    dc = next((m.node.member.cluster_state.dc for m in run.cluster.members() if m.node.member), 0)
    if dc and run.chance.random() < 0.3:
        machine = run.cluster.machine_of(dc)
    run.cluster.pause(machine.id, run.chance.choice((10, 50, 400, 2000, 12_000, 60_000)))


def stand(run: Scene) -> None:
    """Pause a machine together with its clock, as a hypervisor does."""
    run.cluster.pause(run.victim.id, run.chance.choice((50, 1000, 6000, 20_000)), clock=True)


def blackout(run: Scene) -> None:
    """Cut the power of all machines, and boot them one after the other."""
    for id in run.ids:
        if run.cluster.machines[id].powered:
            run.cluster.power_off(id)
    for id in run.ids:
        run.boot_later(id, 100, 4000)


def minority(run: Scene) -> None:
    """Cut the power of all machines, and at first boot only a minority."""
    for id in run.ids:
        if run.cluster.machines[id].powered:
            run.cluster.power_off(id)
    first = run.chance.sample(run.ids, max(1, (len(run.ids) - 1) // 2))
    for id in run.ids:
        run.boot_later(id, *((100, 1000) if id in first else (12_000, 20_000)))


def _hang(cluster: Cluster, machine: Machine, who: str, for_ms: int) -> None:
    """Hang the process *who* for *for_ms*, unless it already hangs for longer."""
    machine.hung_ms[who] = max(machine.hung_ms.get(who, 0), cluster.now_ms + for_ms)
    machine.pauses_end_ms.add(machine.hung_ms[who])


def hang_brain(run: Scene) -> None:
    """Hang a brain while its heart keeps running."""
    machine = run.victim
    for_ms = run.chance.choice((300, 3000, 8000, 40_000))
    _hang(run.cluster, machine, "node", for_ms)
    run.cluster.log_line(machine, "sim", f"its brain hangs for {for_ms} ms")


def hang_heart(run: Scene) -> None:
    """Hang a heart while its brain keeps running."""
    machine = run.victim
    for_ms = run.chance.choice((100, 900, 2500, 8000))
    _hang(run.cluster, machine, "heart", for_ms)
    run.cluster.log_line(machine, "sim", f"its heart hangs for {for_ms} ms")


def wall(run: Scene) -> None:
    """Set a machine's wall clock forward or back by up to a day."""
    machine = run.victim
    seconds = run.chance.randint(-86_400, 86_400)
    machine.clock.jump(seconds)
    run.cluster.log_line(machine, "sim", f"its wall clock jumps by {seconds} s")


def gather_garbage(run: Scene) -> None:
    """Hang brains briefly and repeatedly, as a burst of garbage collections does."""
    cluster = run.cluster
    at_ms = 0

    def hang(machine: Machine, for_ms: int) -> None:
        _hang(cluster, machine, "node", for_ms)

    for _ in range(run.chance.randint(10, 30)):
        machine, for_ms = run.victim, run.chance.choice((50, 100, 250))
        cluster.at(at_ms, partial(hang, machine, for_ms))
        at_ms += run.chance.randint(50, 400)
    run.note("collections hold brains up")


def starve(run: Scene) -> None:
    """Make every spawn on a machine fail for a while, as without memory or descriptors."""
    machine = run.victim
    for_ms = run.chance.choice((500, 3000, 15_000))
    machine.spawn_fails_until_ms = run.cluster.now_ms + for_ms
    run.cluster.log_line(machine, "sim", f"no process can be begun for {for_ms} ms")


def _force_failover(run: Scene) -> None:
    """Cut a machine's power for long enough that it is fenced and its services fail over."""
    machine = run.victim
    if machine.powered:
        run.cluster.power_off(machine.id)
        run.boot_later(machine.id, 8000, 20_000)


def _is_power_cut(run: Scene, invocation: Invocation) -> bool:
    return is_of_switch(invocation) and run.cluster.switch.is_switching(invocation)


def stall_between(run: Scene) -> None:
    """Pause a machine between its check of the lease and the action that relies on it."""
    for_ms = run.chance.choice((400, 4000, 12_000, 60_000))

    def on_spawn(machine: Machine, invocation: Invocation) -> bool:
        if invocation.argv[-1] not in ("start", "promote") and not _is_power_cut(run, invocation):
            return False
        run.cluster.pause(machine.id, for_ms)
        return True

    run.cluster.spawn_hooks.append(on_spawn)
    _force_failover(run)


# --- power ----------------------------------------------------------------------------------------


def share_power(run: Scene) -> None:
    """Cut the power of a machine and of its fence device, so that fencing fails for a while."""
    machine = run.victim
    dead = run.cluster.switch.dead
    if not machine.powered:
        return
    run.cluster.power_off(machine.id)
    dead.add(machine.id)
    run.note(f"the switch of {machine.name} has no power either")
    for_ms = run.chance.randint(500, 20_000)
    run.cluster.at(for_ms, lambda: dead.discard(machine.id))
    run.boot_later(machine.id, for_ms, for_ms + 5000)


def strike_fencer(run: Scene) -> None:
    """Cut the power of the fencing node, or of the DC, while a fencing is under way."""
    cluster = run.cluster
    dc = run.chance.random() < 0.5
    after_ms = run.chance.choice((0, 1, 10, 100))

    def on_spawn(machine: Machine, invocation: Invocation) -> bool:
        if not _is_power_cut(run, invocation):
            return False
        member = machine.node.member if machine.node is not None else None
        leads = member.cluster_state.dc if member is not None else 0
        victim = cluster.machine_of(leads) if dc and leads else machine
        run.note(f"{victim.name} is struck as {machine.name} fences")
        cluster.at(after_ms, lambda: cluster.power_off(victim.id) if victim.powered else None)
        run.boot_later(victim.id, after_ms + 500, after_ms + 15_000)
        return True

    cluster.spawn_hooks.append(on_spawn)
    _force_failover(run)


# --- disks ----------------------------------------------------------------------------------------


def fill(run: Scene) -> None:
    """Make a disk full or broken for a while, and then restart its daemon."""
    machine = run.victim
    if not machine.is_up or any(m.disk.failing for m in run.cluster.machines.values()):
        return
    machine.disk.failing = run.chance.choice((FULL, BROKEN))
    run.cluster.log_line(machine, "sim", f"its disk: {machine.disk.failing}")

    def repair() -> None:
        machine.disk.failing = ""
        if machine.is_up and machine.disk.failed:
            run.cluster.kill(machine.id)
            run.cluster.boot(machine.id)

    run.cluster.at(run.chance.randint(1000, 15_000), repair)


def slow_disk(run: Scene) -> None:
    """Make each sync of a disk take up to seconds for a while."""
    machine = run.victim
    machine.disk.slow_ms = run.chance.choice((200, 1500, 5000))
    run.cluster.log_line(machine, "sim", f"its disk takes {machine.disk.slow_ms} ms more")
    run.cluster.at(run.chance.randint(1000, 10_000), lambda: setattr(machine.disk, "slow_ms", 0))


def rot(run: Scene) -> None:
    """Corrupt a machine's log while it is off."""
    if run.lost_disk or len(run.ids) < 2:
        return
    machine = run.victim
    run.lost_disk = True
    if machine.powered:
        run.cluster.power_off(machine.id)
    machine.disk.rot()
    run.cluster.lost_disks.add(machine.id)
    run.cluster.log_line(machine, "sim", "its log is damaged")
    run.boot_later(machine.id, 500, 8000)


def backup(run: Scene) -> None:
    """Back up a disk, and restore the backup two reboots later."""
    if run.lost_disk or len(run.cluster.config.nodes) < 3:
        return  # what only one of one or two had is lost
    machine = run.victim
    run.lost_disk = True
    copy = machine.disk.copy()
    run.cluster.log_line(machine, "sim", "a backup is made of its disk")

    def restart() -> None:
        if machine.powered:
            run.cluster.power_off(machine.id)
        run.boot_later(machine.id, 100, 100)

    def restore() -> None:
        if machine.powered:
            run.cluster.power_off(machine.id)
        next_boot = copy.hard.boot_counter + 1
        is_old = machine.disk.hard.boot_counter > next_boot
        if is_old and _is_known(run, machine, next_boot) and not _are_voters_changing(run):
            machine.disk = copy
            run.cluster.lost_disks.add(machine.id)
            run.cluster.judge.restored(machine)
            run.cluster.log_line(machine, "sim", "its disk is restored from the backup")
        run.boot_later(machine.id, 100, 2000)

    run.cluster.at(1000, restart)
    run.cluster.at(4000, restart)
    run.cluster.at(run.chance.randint(8000, 15_000), restore)


def _is_known(run: Scene, machine: Machine, boot: int) -> bool:
    """Return whether each quorum has a node that knows of a later boot of *machine* than *boot*.

    Other nodes cannot tell that its disk is an old copy (docs/internals/ring.md 3.4).
    """
    unaware = {machine.node_id}
    for other in run.cluster.ring_machines():
        if other is not machine and not other.disk.blank:
            nodes = voters_on(other)[-1].newest.nodes
            if not any(node.id == machine.node_id and node.boot > boot for node in nodes):
                unaware.add(other.node_id)
    return machine.disk.blank or not voters_on(machine)[-1].have_quorum(unaware)


def _are_voters_changing(run: Scene) -> bool:
    """Return whether the voters are being changed.

    Then the old and the new ones both have to decide. If one of two new voters loses its log, an
    administrator has to begin the cluster anew.
    """
    nodes = [machine.node for machine in run.cluster.members()]
    return any(node is not None and node.member and _is_changing(node.member) for node in nodes)


def _is_changing(member: Member) -> bool:
    return member.ring.log.voters.joint is not None


# --- operators ------------------------------------------------------------------------------------


def set_standby(tree: etree._Element, node: str, value: str) -> None:
    found = tree.find(f"configuration/nodes/node[@uname='{node}']")
    if found is None:
        return
    block = found.find("instance_attributes")
    if block is None:
        block = etree.SubElement(found, "instance_attributes", id=f"op-{node}")
    pair = next((each for each in block if each.get("name") == "standby"), None)
    if pair is None:
        pair = etree.SubElement(block, "nvpair", id=f"op-{node}-standby", name="standby")
    pair.set("value", value)


def standby(run: Scene) -> None:
    """Put a node in standby, or take it out again."""
    name = run.victim.name
    value = run.chance.choice(("on", "on", "off"))
    run.note(f"operator: standby={value} of {name}")
    run.edit(lambda tree: set_standby(tree, name, value))


def maintenance(run: Scene) -> None:
    """Turn maintenance mode on or off."""
    value = run.chance.choice(("true", "false"))
    run.note(f"operator: maintenance-mode={value}")
    run.edit(lambda tree: set_property(tree, "maintenance-mode", value))


def rotate(run: Scene) -> None:
    """Rotate the cluster key."""
    run.note("operator: another key")
    run.ask(KeyRotate())


def options(run: Scene) -> None:
    """Change a quorum option or a node's votes."""
    option = run.chance.choice(("auto_tie_breaker", "wait_for_all", "last_man_standing"))
    pairs = ((option, run.chance.choice(("1", "0"))),)
    if run.chance.random() < 0.4 and len(run.ids) > 2:
        pairs = ((f"votes.{run.victim.name}", run.chance.choice(("0", "1", "2"))),)
    run.note(f"operator: {pairs}")
    run.ask(QuorumUpdate(pairs))


def remove(run: Scene) -> None:
    """Remove a node from the cluster, and then boot it with its old keys."""
    if len(run.ids) < 4 or run.removed:
        return
    machine = run.victim
    if machine.powered:
        run.cluster.power_off(machine.id)
    run.removed.add(machine.id)
    run.ids.remove(machine.id)
    run.note(f"operator: {machine.name} is removed")

    calls: list[Call] = []

    def ask() -> None:
        call = run.ask(NodeRemove(machine.name, force=True))
        if call is not None:
            calls.append(call)
            run.cluster.judge.removals.append((call, machine.id))

    def is_out() -> bool:
        # An error may only mean that the reply was lost, so check the membership.
        members = [m.node.member for m in run.cluster.members() if m.node is not None]
        return any(
            all(node.id != machine.node_id for node in member.cluster_state.config.nodes)
            for member in members
            if member is not None
        )

    def come_back() -> None:
        # A daemon that was killed before it could reply never will.
        is_pending = bool(calls) and not calls[0].done
        if is_pending and not run.over:
            run.cluster.at(1000, come_back)  # the outcome is not known yet
        elif calls and (calls[0].ok or is_out()):
            if not run.over:
                run.cluster.boot(machine.id)
        else:  # the removal has failed
            run.removed.discard(machine.id)
            run.ids.append(machine.id)
            run.cluster.boot(machine.id)
            if is_pending or (calls and "the outcome is unknown" in str(calls[0].replies[-1])):
                look_again()

    def look_again() -> None:
        """Notice a removal that a later leader has committed."""
        if run.administrators is not None:
            return  # they have every removed machine join again
        if is_out():
            run.removed.add(machine.id)
            run.ids.remove(machine.id)
        else:
            run.cluster.at(1000, look_again)

    run.cluster.at(5000, ask)
    run.cluster.at(8000, come_back)


def fence(run: Scene) -> None:
    """Fence a node that may be healthy."""
    name = run.victim.name
    run.note(f"operator: fence {name}")
    run.ask(Fence(name, "reboot", 60_000))


def restart(run: Scene) -> None:
    """Stop a daemon cleanly, and start it again."""
    machine = run.victim
    if machine.is_up:
        run.cluster.log_line(machine, "sim", "SIGTERM")
        run.cluster._schedule_call(
            machine, 0, lambda: run.cluster._step_node(machine, events.Terminate())
        )
        before = len(machine.quits)

        def come_back() -> None:
            if machine.is_up and len(machine.quits) == before:
                run.cluster.at(1000, come_back)  # it has not left yet
            else:
                run.revive(machine)

        run.cluster.at(run.chance.randint(3000, RESTART_MAX_MS), come_back)


def power_on_standbys(run: Scene) -> None:
    """Have an operator power on each node that the cluster has powered off as a broken standby."""
    members = [m.node.member for m in run.cluster.members() if m.node and m.node.member]
    for member in members:
        fencings = member.cluster_state.ledger.fencings.values()
        off = {case.target for case in fencings if (case.action, case.verdict) == ("off", "done")}
        failures = member.cluster_state.ledger.standby_failures
        repeated = {node for node, failure in failures.items() if failure.is_repeated}
        for id in run.ids:
            if run.cluster.machines[id].node_id in off & repeated:
                run.cluster.power_on(id)

        # The same goes for a remote node, also if a cleanup has reset the count since.
        switched_off = {
            case.target
            for case in fencings
            if (case.action, case.verdict) == ("off", "done") and case.device != MANUAL_DEVICE
        }
        for machine in run.remotes:
            if machine.node_id in switched_off:
                run.cluster.power_on(machine.id)


def begin_anew(run: Scene) -> None:
    """Run `force-new` on the longest intact log if a damaged log leaves no leader.

    In a cluster that has, or has shrunk to, very few nodes, the damaged one cannot vote, and the
    others cannot know which entries they have missed.
    """
    here = {m.id: m.node.member for m in run.cluster.members() if m.node and m.node.member}
    nodes = {node.id for member in here.values() for node in member.cluster_state.config.nodes}
    if run.anew or not here or nodes != {member.me for member in here.values()}:
        return  # a node that is waiting to join a cluster is not missing
    states = {id: member.ring.log.report for id, member in here.items()}
    damaged = [id for id, state in states.items() if state.amnesiac]
    if any(member.cluster_state.leader for member in here.values()) or len(damaged) != 1:
        run.at_loss = 0
        return
    run.at_loss += 1
    if run.at_loss < CONFIRMATIONS:
        return
    run.anew = True
    whole = [id for id in here if id not in damaged]
    # The only node that is left has nobody to ask.
    longest = max(whole or here, key=lambda id: (states[id].last_term, states[id].last_index))
    if not whole or run.cluster.judge.decided_upto > states[longest].last_index:
        run.note("what was decided was on the damaged disk alone: a person accepts the loss")
        run.is_lost = True
        return
    left = run.cluster.machines[longest]
    lost = [run.cluster.machines[id] for id in here if id != longest]
    names = tuple(machine.name for machine in lost)
    run.note(f"operator: {' '.join(names)} off, {left.name} begins anew")
    for machine in lost:
        run.cluster.power_off(machine.id)

    def ask() -> None:
        if any(machine is left for machine in run.cluster.quorate()):
            run.note(f"operator: {left.name} has quorum after all")
            run.anew = False
            run.at_loss = 0
            for machine in lost:
                run.revive(machine)
            return

        early = [machine for machine in lost if machine.powered]
        for machine in early:  # what was to boot it before did
            run.cluster.power_off(machine.id)
        if early:
            run.cluster.at(6000, ask)
            return
        call = run.cluster.ask(left.id, ClusterForceNew(names))
        run.cluster.at(2000, lambda: rejoin_others() if call.ok else ask())

    def rejoin_others() -> None:
        """Write to the other nodes' disks what `cluster rejoin` would."""
        assert left.node is not None
        member = left.node.member
        if member is None or not member.cluster_state.quorum.quorate:
            run.cluster.at(1000, rejoin_others)
            return

        log = member.ring.log
        snapshot = log.snapshots.of(log.commit_index, member.ledger.snapshot())
        for machine in lost:
            if not member.cluster_state.config.has(machine.node_id):
                run.cluster.boot(machine.id)  # it was being removed, and joins again
                continue
            known = member.cluster_state.config.node(machine.node_id)
            hard = machine.disk.hard
            machine.disk = replace(
                machine.disk,
                snapshot=snapshot,
                hard=HardState(boot_counter=max(known.boot, known.over, hard.boot_counter)),
                keys=member.keys.rotation.keys,
                entries=[],
                intents=[],
                damage=Damage.CLEAN,
                failed=False,
            )
            machine.out = ""
            run.cluster.judge.restored(machine)
            run.cluster.boot(machine.id)

    run.cluster.at(6000, ask)
