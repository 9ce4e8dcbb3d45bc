"""Simulates whole clusters in one thread: daemons, disks, agents and the network.

Events wait on a heap in virtual time, and all randomness comes from one seed, so the same seed
gives the same run. The invariants in `judge.py` are checked after every step.
"""

import errno
import hashlib
import heapq
import pickle
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from random import Random
from typing import Any, Final

from lxml import etree

from pcsx.agents.invoke import Host
from pcsx.agents.types import Exit, Invocation
from pcsx.cib.changes.patch import diff
from pcsx.cib.changes.replica import Replica
from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import first_document
from pcsx.common.fencing_hardware import FencingHardware
from pcsx.common.releases import OLDEST_LEVEL
from pcsx.daemon import effects as out
from pcsx.daemon import events
from pcsx.daemon.controller.past_decisions import packed
from pcsx.daemon.controller.scheduler_faults import HANG_MS
from pcsx.daemon.io import panic
from pcsx.daemon.node import Brain
from pcsx.daemon.ports.dialogue import LocalEndpoint
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.daemon.remote.node_side.remote_node import RemoteNode
from pcsx.daemon.state.ledger import Ledger
from pcsx.errors import PcsxError
from pcsx.group_wire import pack_reply, read_reply
from pcsx.pe.explain.brief import brief
from pcsx.pe.probing.reprobes import unmanaged_scopes
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.trial import try_plan
from pcsx.pe.transition_json import encode_transition
from pcsx.protocol import HEADER, Commit, GroupSend
from pcsx.readiness.partial_forecast import update_forecast
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.port import FromHeart, Note, Persist, SendFrame, Snapshot
from pcsx.ring.transport import heart_port, packets
from pcsx.ring.transport.direct import DirectPath
from pcsx.ring.transport.first_trust import public_of
from pcsx.ring.transport.frames import (
    ConfigureHeart,
    DirectSessions,
    HeartStats,
    Pulse,
    ToHeart,
    Transmit,
)
from pcsx.ring.transport.heart import Heart
from pcsx.status.build import state_of
from pcsx.values import NodeName, Tick
from tests.sim import moves
from tests.sim.addresses import Machines, is_trial, trial, with_errors
from tests.sim.agents import FAILED, AgentCall, AgentModel, ScriptedAgents
from tests.sim.clock import Clock
from tests.sim.containers import Containers, is_engine_call
from tests.sim.faults import Faults
from tests.sim.judge import SYNCS_AT_REST, Judge
from tests.sim.leases import Leases
from tests.sim.machine import Disk, Machine, identity_of
from tests.sim.network import Network
from tests.sim.provisioning import Provisioning
from tests.sim.remotes.judge import RemoteJudge
from tests.sim.sealing import CHEAP
from tests.sim.storage import Storage
from tests.sim.streams import Streams
from tests.sim.switch import BOOT_MS, LATE_S, Switch, is_of_switch
from tests.sim.watchdogs import Watchdogs
from tests.sim.witness import SimulatedWitness

PSK: Final = bytes(range(32))
NEVER_MS: Final = 1 << 62
TICKS_AT_ONCE_MAX: Final = 1000
"""More ticks than this in one millisecond mean that a deadline is never cleared."""
OPERATOR_MS: Final = 5_000
"""When an operator switches on a machine that an abandoned fencing left without power."""
type Handler = Callable[[Machine, Any], None]
NEW: Final[Range] = FEATURES
"""The feature levels of this version."""
PREVIOUS: Final[Range] = (OLDEST_LEVEL - 1, OLDEST_LEVEL)
"""The feature levels of the last release."""
HOST: Final = Host(ocf_root="/nowhere", python="python3")


@dataclass
class Call:
    """A client's request and its replies."""

    machine: int
    request: dict[str, Any]
    replies: list[dict[str, Any]] = field(default_factory=list)
    done: bool = False
    ended_ms: int = 0
    """When the last answer came."""

    @property
    def ok(self) -> dict[str, Any] | None:
        """Return the result, or None if the call is unfinished or has failed."""
        return self.replies[-1].get("ok") if self.done else None


def configuration(count: int, profile: str = "standard", links: int = 1) -> RingConfig:
    """Return a ring of *count* nodes, each with *links* addresses of its own."""
    nodes = tuple(
        RingNode(
            id=id,
            name=NodeName(f"n{id}"),
            addresses=tuple(Address(f"10.{link}.0.{id}", 5450) for link in range(links)),
            key=public_of(identity_of(id)),
        )
        for id in range(1, count + 1)
    )
    return RingConfig("c" * 32, "sim", 7, nodes, profile)


class Cluster(Provisioning):
    """Cluster nodes, and any remote nodes, guests, containers and witness that are added."""

    remote_node: type[RemoteNode] = RemoteNode
    bootstrap_key: bytes | None = None
    keeps_start_records = False
    """Whether a daemon that starts finds the records of what its predecessor had started."""
    makes_forecasts = False
    """Whether the DC gets its forecasts, which cost a scheduler run for each node."""

    def __init__(
        self,
        seed: int,
        count: int = 3,
        *,
        profile: str = "standard",
        faults: Faults | None = None,
        properties: tuple[tuple[str, str], ...] = (),
        options: tuple[tuple[str, str], ...] = (),
        resources: str = "",
        constraints: str = "",
        watchdog_ms: int = 0,
        links: int = 1,
    ) -> None:
        """Create a cluster of *count* machines. *resources* and *constraints* are XML."""
        self.random = Random(seed)
        self.psk = PSK
        self.watchdog_ms = watchdog_ms
        """The timeout of the watchdogs unless the cluster sets one; 0: there are none."""
        self.watchdogs = Watchdogs(self, seed)
        self.discovers_watchdogs = False
        """Whether `pcsx.toml` names no watchdog, so that they are armed only on request."""
        self.hardware: dict[int, FencingHardware] = {}
        """The machines whose hardware differs from that of the others."""
        self.faults = faults or Faults()

        # Every disk starts with a snapshot of the same cluster, as after a setup.
        self.config = replace(configuration(count, profile, links), options=tuple(sorted(options)))
        names = [(str(node.id), str(node.name)) for node in self.config.nodes]
        cib = first_document("sim", "c" * 32, names, properties=properties)
        text = cib.to_bytes().decode()
        text = text.replace("<resources/>", f"<resources>{resources}</resources>")
        text = text.replace("<constraints/>", f"<constraints>{constraints}</constraints>")
        state = Ledger(Replica(type(cib).from_bytes(text.encode()))).snapshot()
        machines = {
            node.id: Machine(node.id, node.name, Disk(Snapshot(1, 1, self.config, state)))
            for node in self.config.nodes
        }
        self.machines = Machines(machines)

        self.now_ms = 1000
        self.trace: list[str] = []
        self.network = Network(Random(f"network {seed}"))
        self.switch = Switch(self)
        self.streams = Streams(self)
        self.hung_workers: set[str] = set()
        """The machines whose worker does not answer its next plan."""
        self.calls: dict[tuple[int, int], Call] = {}

        self.judge = Judge(self)
        self.remote_judge = RemoteJudge(self)
        self.containers = Containers(self)
        self.scripted_agents = ScriptedAgents()
        self.delays_ms = self.scripted_agents.delays_ms
        self.leases = Leases(self)
        self.agent_models: list[AgentModel] = [self.leases, self.scripted_agents, self.containers]
        self.witness: SimulatedWitness | None = None

        self.credentials: dict[int, bytes] = {}
        """The stored credentials of each remote node."""
        self.unpowered: set[int] = set()
        """Machines that have no power, whatever a switch does."""
        self.guests: dict[str, Machine] = {}
        """Machines that have power while a resource with this id runs."""

        self.observers: list[Callable[[Machine], None]] = []
        """Called after each step of a daemon."""
        self.observed: set[str] = set()
        """The actions that agents were called with, and the random faults that have struck."""
        self.moved = 0
        """How many services were migrated."""
        self.migrating: dict[str, tuple[int, int]] = {}
        """The source and target of each migrating service; the end of either ends the transfer."""
        self.migration_failures: dict[str, str] = {}
        """How the present migration of each service fails; empty if it succeeds."""
        self.disturbances = 0
        """Counts the faults and restarts that the cluster has had to recover from."""
        self.lost_disks: set[int] = set()
        """The machines whose disks have lost data."""
        self.upgrading: Random | None = None
        """If set, each daemon start picks the previous or the new release at random."""
        self.spawn_hooks: list[Callable[[Machine, Invocation], bool]] = []
        """Called for each agent that is spawned. A hook that returns True is removed."""
        self.trial_ms = 20
        """How long the test of a machine's addresses takes."""
        self.power_poll_ms = 0
        """Overrides the interval at which daemons poll power states; 0 keeps their own."""

        self._heap: list[tuple[int, int, Machine | None, int, str, Handler, Any]] = []
        """Pending events: (time, sequence, machine, boot, component, handler, event)."""
        self._order = 0
        self._clients = 0
        self._ticks: dict[str, dict[int, int]] = {"heart": {}, "node": {}}
        """The simulated time of the scheduled tick, by component and machine."""
        self._dues: dict[str, dict[int, int | None]] = {"heart": {}, "node": {}}
        """The deadline after the last step, on the machine's own clock."""
        self._at_once: dict[tuple[int, str], tuple[int, int]] = {}
        """The time of each component's last tick, and the number of ticks at that time."""

        self._sources = {node.id: node.addresses for node in self.config.nodes}
        self._addresses = {
            address: node.id for node in self.config.nodes for address in node.addresses
        }
        self._storage = Storage(self)
        self._receivers = {id: [machine] for id, machine in self.machines.items()}
        """The machines that receive a node's packets, including its clones."""
        self._set_clocks()

    # --- time -------------------------------------------------------------------------------------

    def _set_clocks(self) -> None:
        """Give each machine a clock with a random offset, and the drift that the faults allow."""
        faults = self.faults
        chance = Random(self.random.getrandbits(64))
        for machine in self.machines.values():
            rate = 1.0 + faults.drift * chance.uniform(-1, 1) if faults.drift else 1.0
            offset_ms = chance.randrange(100_000)
            wall = timedelta(seconds=chance.randint(-faults.wall_s, faults.wall_s))
            machine.clock = Clock(offset_ms, rate, wall - timedelta(milliseconds=offset_ms))

    def at(self, delay_ms: int, act: Callable[[], None]) -> None:
        """Call *act* after *delay_ms*."""
        self._order += 1
        at_ms = self.now_ms + max(0, delay_ms)
        heapq.heappush(self._heap, (at_ms, self._order, None, 0, "", _call, act))

    def run(self, for_ms: int) -> None:
        """Advance the simulation by *for_ms*."""
        until_ms = self.now_ms + for_ms
        heap = self._heap
        while heap and heap[0][0] <= until_ms:
            at_ms, order, machine, boots, who, handler, event = heapq.heappop(heap)
            self.now_ms = at_ms
            if machine is None:
                event()
            elif machine.boots == boots and machine.powered and machine.node is not None:
                held_ms = machine.held_ms(who)
                if held_ms > at_ms:  # it keeps its place among all that waits
                    heapq.heappush(heap, (held_ms, order, machine, boots, who, handler, event))
                else:
                    handler(machine, event)
        self.now_ms = until_ms

    def until(self, true: Callable[[], bool], within_ms: int, step_ms: int = 50) -> int:
        """Run until *true*() holds and return the time taken, or fail after *within_ms*."""
        began = self.now_ms
        while not true():
            assert self.now_ms - began < within_ms, f"not within {within_ms} ms\n{self.tail()}"
            self.run(step_ms)
        return self.now_ms - began

    @property
    def activity(self) -> int:
        """Return a number that rises whenever anything is done or scheduled."""
        return self._order + len(self.trace)

    def tail(self, lines: int = 60) -> str:
        """Return the last lines of the trace."""
        return "\n".join(self.trace[-lines:])

    def log_line(self, machine: Machine, who: str, text: str) -> None:
        """Append a line to the trace."""
        self.trace.append(f"{self.now_ms:>8} {machine.name} {who} {text}")

    # --- machines ---------------------------------------------------------------------------------

    def clone(self, id: int, *, elsewhere: bool = False) -> Machine:
        """Return a powered-off clone of machine *id*, with a copy of its present disk.

        It has the same addresses, unless it is *elsewhere*.
        """
        original = self.machines[id]
        number = 100 + len(self.machines.elsewhere) if elsewhere else max(self.machines) + 1
        copy = Machine(number, f"{original.name}'", original.disk.copy(), id, powered=False)
        self._sources[number] = self._sources[id]
        if elsewhere:
            copy.number = original.number
            copy.features = original.features
            copy.disk.failing = ""
            copy.disk.failed = False
            self.machines.elsewhere[number] = copy
            self._receivers[number] = [copy]
            self.readdress(copy)
        else:
            copy.clock = original.clock
            self.machines[number] = copy
            self._receivers[id].append(copy)
        return copy

    def readdress(self, machine: Machine) -> None:
        """Give *machine* a new address in place of those that it had."""
        machine.host = f"10.0.99.{machine.id}"
        self._addresses[Address(machine.host, 5450)] = machine.id
        self.disturbances += 1
        self.log_line(machine, "sim", f"its address is {machine.host}")

    def add(self, identity: bytes = b"") -> Machine:
        """Return a new machine, off and in no cluster. An *identity* is a copied node key."""
        id = max(self.machines) + 1
        disk = Disk(Snapshot(0, 0, self.config, b""), blank=True, identity=identity)
        machine = self.machines[id] = Machine(id, f"n{id}", disk, powered=False)
        links = len(self._sources[min(self._sources)])
        self._sources[id] = tuple(Address(f"10.{link}.0.{id}", 5450) for link in range(links))
        self._addresses |= dict.fromkeys(self._sources[id], id)
        self._receivers[id] = [machine]
        return machine

    def remove_clone(self, machine: Machine) -> None:
        """Remove a clone permanently."""
        self.power_off(machine.id)
        del self.machines[machine.id]
        self._receivers[machine.copies].remove(machine)

    def boot(self, *ids: int) -> None:
        """Start the daemons of the machines *ids*, or of all machines by default."""
        for id in ids or tuple(self.machines):
            machine = self.machines[id]
            machine.powered = True
            self._start(machine)

    def _start(self, machine: Machine) -> None:
        machine.boots += 1
        self.disturbances += 1
        if machine.disk.failing:
            self._schedule_start(machine, 1000)
            return

        if self.upgrading is not None and machine.id not in self.credentials:
            releases = (PREVIOUS, NEW)
            machine.features = self.upgrading.choice(releases)

        # Nothing that was under way survives into the new run.
        machine.hung_ms.clear()
        machine.children.clear()
        machine.pending.clear()
        for who in self._ticks:
            self._ticks[who].pop(machine.id, None)

        chance = Random(self.random.getrandbits(64))
        machine.heart = Heart(chance.randbytes, suites=CHEAP, features=machine.features)
        if machine.id in self.credentials:
            self._start_remote(machine, chance)
            return

        machine.direct = DirectPath(CHEAP)
        id = machine.copies or machine.id
        identity = machine.disk.identity or identity_of(id)
        me = LocalEndpoint(
            machine.name, machine.host or f"10.0.0.{id}", 5450, identity, "sim", machine.features
        )
        nonce = chance.getrandbits(56)
        is_in = not machine.disk.blank and not machine.out
        machine.node = Brain(
            me,
            host=self._host(machine),
            random=Random(self.random.getrandbits(64)),
            entropy=chance.randbytes,
            boot_record=machine.disk.open(machine.node_id, PSK, nonce) if is_in else None,
            away=machine.disk.newest_config if machine.out else None,
            discovery=False,
        )

        self.log_line(machine, "sim", f"daemon starts, boot {machine.disk.hard.boot_counter}")
        effects = machine.node.begin(machine.clock.now(self.now_ms))
        self._on_member_created(machine)
        self._perform(machine, effects)
        if self.watchdog_ms:
            self._pulse(machine)

    def _start_remote(self, machine: Machine, chance: Random) -> None:
        credentials = RemoteCredentials.from_bytes(self.credentials[machine.id]).next_boot
        self.credentials[machine.id] = credentials.to_bytes()
        machine.disk.hard = replace(machine.disk.hard, boot_counter=credentials.boot)
        me = LocalEndpoint(
            machine.name, f"10.0.0.{machine.id}", 5450, identity_of(machine.id), "sim"
        )
        host = self._host(machine)
        nonce = chance.getrandbits(56)
        node = self.remote_node(me, credentials, nonce, host=host, entropy=chance.randbytes)
        machine.node = node  # type: ignore[assignment]
        self.log_line(machine, "sim", f"remote daemon starts, boot {credentials.boot}")
        self._perform(machine, node.begin(machine.clock.now(self.now_ms)))

    def _store_credentials(self, machine: Machine, data: bytes) -> None:
        if not data:
            self.credentials.pop(machine.id, None)
            machine.disk.blank = True  # a released remote node waits to join a cluster again
            return
        old = RemoteCredentials.from_bytes(self.credentials.get(machine.id, data))
        new = RemoteCredentials.from_bytes(data)
        self.credentials[machine.id] = replace(new, boot=max(old.boot, new.boot)).to_bytes()

    def _host(self, machine: Machine) -> Host:
        started = tuple(sorted(machine.start_records.items())) if self.keeps_start_records else ()
        attributes = machine.saved_attributes
        return replace(HOST, node=machine.name, saved_attributes=attributes, started=started)

    def _on_member_created(self, machine: Machine) -> None:
        self.judge.on_member_created(machine)
        if self.power_poll_ms and machine.node is not None and machine.node.member is not None:
            power = machine.node.member.fences.fencer.power
            power.every_ms = self.power_poll_ms
            power.late_ms = 1000 * (LATE_S + 1)

    def _pulse(self, machine: Machine) -> None:
        """Signal to the heart once a second that the brain is alive, as the event loop does."""
        self._step_heart(machine, heart_port.FromBrain((Pulse(),)))
        self._schedule_call(machine, 1000, lambda: self._pulse(machine))

    def _schedule_start(self, machine: Machine, delay_ms: int) -> None:
        boots = machine.boots

        def again() -> None:
            if machine.powered and machine.boots == boots:
                self._start(machine)

        self.at(delay_ms, again)

    def power_off(self, id: int) -> None:
        """Cut the power. The daemon and the services stop, and unsynced writes are lost."""
        machine = self.machines[id]
        self.log_line(machine, "sim", "power off")

        # Any prefix of the pending writes may have reached the disk.
        pending = list(machine.pending)
        whole = self.random.randint(0, len(pending))
        for order in pending[:whole]:
            machine.disk.write(order)
        for order in pending[whole : whole + 1]:
            machine.disk.write_hard(order)

        machine.powered = False
        self.migrating = {name: ends for name, ends in self.migrating.items() if id not in ends}
        machine.clock.resume(self.now_ms)
        machine.out = "" if machine.out == "boots" else machine.out
        machine.watchdog_fires_ms = None
        machine.services.clear()
        machine.saved_attributes = ""
        machine.start_records.clear()
        self._end_daemon(machine)
        for model in self.agent_models:
            model.power_off(machine)

        for resource, guest in self.guests.items():
            if guest.id == id:  # what ran as the resource has ended
                for machine in self.machines.values():
                    machine.services.pop(resource, None)
        self._follow_hosts()

    def switch_off(self, machine: Machine) -> None:
        """Cut the power of *machine*; a fencing that reboots it leaves it without power."""
        self.power_off(machine.id)
        self.unpowered.add(machine.id)

    def switch_on(self, machine: Machine) -> None:
        """Give *machine* power again."""
        self.unpowered.discard(machine.id)
        self.power_on(machine.id)

    def end_container(self, name: str) -> None:
        """Simulate the exit of a container's init process."""
        for machine in self.machines.values():
            machine.services.pop(name, None)
        self._follow_hosts()

    def _follow_hosts(self) -> None:
        """Give each guest power while the resource that is its machine runs."""
        self.containers.follow_hosts()
        for resource, guest in self.guests.items():
            runs = bool(self.active(resource))
            if guest.powered and not runs:
                self.power_off(guest.id)
            elif runs and not guest.powered:
                self.at(BOOT_MS, partial(self._boot_guest, resource, guest))

    def _boot_guest(self, resource: str, guest: Machine) -> None:
        if self.active(resource):
            self.power_on(guest.id)

    def terminate(self, id: int) -> None:
        """Send SIGTERM to the daemon of machine *id*."""
        self.deliver(self.machines[id], events.Terminate())

    def panic(self, id: int) -> None:
        """Simulate a kernel panic: a power cut after which the crash kernel notifies the peers."""
        machine = self.machines[id]
        notices = machine.notices if machine.is_up else None
        self.power_off(id)
        self.log_line(machine, "sim", "kernel panic")
        for turn in range(panic.ROUNDS if notices is not None else 0):
            self.at(200 + 50 * turn, partial(self._send_death_notices, machine, notices))

    def _send_death_notices(self, machine: Machine, notices: heart_port.StoreDeathNotices) -> None:
        for line in panic.packets_of(notices):
            address = Address(line.host, line.port)
            # The node may have moved meanwhile, or have more links than this one.
            sources = self._sources.get(self._addresses.get(address, 0), ())
            if address in sources[: len(self._sources[machine.id])]:
                self._send(machine, sources.index(address), address, line.packet)

    def kill(self, id: int) -> None:
        """Kill only the daemon, as with SIGKILL. Its services keep running."""
        self.log_line(self.machines[id], "sim", "daemon killed")
        self._end_daemon(self.machines[id])

    def _end_daemon(self, machine: Machine) -> None:
        self.watchdogs.on_daemon_exit(machine)
        machine.heart = machine.node = None
        machine.boots += 1
        self.disturbances += 1
        machine.pending.clear()
        machine.children.clear()

    def pause(self, id: int, for_ms: int, *, clock: bool = False) -> None:
        """Pause machine *id* for *for_ms*. With *clock*, its clock is frozen too."""
        machine = self.machines[id]
        machine.paused_until_ms = max(machine.paused_until_ms, self.now_ms + for_ms)
        machine.pauses_end_ms.add(machine.paused_until_ms)
        if clock:
            machine.clock.stand(self.now_ms, for_ms)
            machine.stood_until_ms = machine.paused_until_ms
        self.log_line(machine, "sim", f"pauses {for_ms} ms{', its clock too' if clock else ''}")

    def hang_disk(self, id: int, for_ms: int) -> None:
        """Block the disk writes of machine *id* for *for_ms*, or until its daemon restarts."""
        machine = self.machines[id]
        machine.hung_ms["disk"] = max(machine.hung_ms.get("disk", 0), self.now_ms + for_ms)
        machine.pauses_end_ms.add(machine.hung_ms["disk"])
        self.log_line(machine, "sim", f"its disk hangs for {for_ms} ms")

    def resume(self, machine: Machine) -> None:
        """End all pauses and hangs of *machine*, and release the events that were held back."""
        ends = {*machine.pauses_end_ms, *machine.hung_ms.values()}
        machine.pauses_end_ms.clear()
        machine.paused_until_ms = min(machine.paused_until_ms, self.now_ms)
        machine.stood_until_ms = min(machine.stood_until_ms, self.now_ms)
        machine.clock.resume(self.now_ms)
        machine.hung_ms.clear()
        # Change the heap in place, because `run` may be iterating over it.
        self._heap[:] = [
            (self.now_ms, *item[1:])
            if item[2] is machine and item[0] > self.now_ms and item[0] in ends
            else item
            for item in self._heap
        ]
        heapq.heapify(self._heap)
        for who, dues in self._dues.items():
            if (due := dues.get(machine.id)) is not None:
                self._tick_at(machine, who, max(self.now_ms, machine.clock.when(due)))

    def partition(self, *sides: tuple[int, ...]) -> None:
        """Cut every link between nodes of different *sides*. Without sides, heal the network."""
        self.disturbances += 1
        self.network.heal()
        self.network.cut = {
            frozenset((a, b))
            for one in sides
            for other in sides
            if one is not other
            for a in one
            for b in other
        }
        self.trace.append(f"{self.now_ms:>8} sim partition {sides or 'healed'}")

    # --- heart and brain --------------------------------------------------------------------------

    def _perform(self, machine: Machine, effects: list[out.Effect]) -> None:
        frames: list[ToHeart] = []
        for frame in [each.frame for each in effects if isinstance(each, SendFrame)]:
            is_direct = frame.__class__ is Transmit and frame.direct
            frames += self._send_direct(machine, frame) if is_direct else (frame,)
        if frames:
            self._schedule_event(
                machine, 0, self._step_heart, heart_port.FromBrain(tuple(frames)), "heart"
            )
        for effect in effects:
            if effect.__class__ is not SendFrame:
                self._perform_one(machine, effect)
        self._schedule_tick(machine, "node")
        self.judge.after(machine)
        self.remote_judge.after(machine, effects)
        for observe in self.observers:
            observe(machine)

    def _perform_one(self, machine: Machine, effect: out.Effect) -> None:
        if self.witness is not None and self.witness.serve(machine, effect):
            return
        match effect:
            case Persist():
                self._persist(machine, effect)
            case out.WriteKeys(_, keys):
                machine.disk.keys = keys
                self._schedule_event(machine, 2, self._step_node, events.KeysWritten(keys))
            case out.WriteIdentity(identity, former, coming):
                disk = machine.disk
                disk.identity = identity
                disk.former = former
                disk.coming = coming
                self._schedule_event(machine, 2, self._step_node, events.IdentityWritten(coming))
            case (
                out.DistrustLog()
                | out.StoreNewCluster()
                | out.DiscardClusterState()
                | out.StartNewBoot()
                | out.RememberStopped()
            ):
                self._storage.act(machine, effect)
            case out.StoreRemote(ticket, credentials):
                self._store_credentials(machine, credentials)
                self._schedule_event(machine, 2, self._step_node, events.Stored(ticket))
            case out.ServeContainer(ticket) if machine.id not in self.containers.hung:
                failure = self.containers.no_tools.get(machine.id, "")
                self._schedule_event(
                    machine, 2, self._step_node, events.Stored(ticket, failure=failure)
                )
            case out.ReadKey(ticket) if self.bootstrap_key is not None:
                self.deliver(machine, events.KeyRead(ticket, self.bootstrap_key))
            case out.ReadKey(ticket):
                self.deliver(machine, events.KeyRead(ticket, None, "there is no key"))
            case out.Spawn(child, invocation) if is_trial(invocation):
                ended = events.ChildExited(child, trial(machine, invocation))
                self._schedule_event(machine, self.trial_ms, self._step_node, ended)
            case out.Spawn(child, invocation):
                self._begin_call(AgentCall(machine, child, invocation))
            case out.ForgetStart(file):
                machine.forget_start(file)
            case (
                out.CoverResources()
                | out.FreezeServices()
                | out.ThawServices()
                | out.DiscardServices()
            ):
                self.leases.perform(machine, effect)
            case out.LoadAgent():
                self.switch.load(machine, effect)
            case out.Kill(child):
                self.switch.end(machine, child)
                if machine.children.pop(child, None) is not None:
                    self._schedule_event(
                        machine, 1, self._step_node, events.ChildExited(child, Exit(signal=9))
                    )
            case out.WriteDecision(number, head, body, gone):
                kept = machine.disk.decisions
                kept[number] = (head, kept[number][1] if body is None else body)
                for old in gone:
                    kept.pop(old, None)
            case out.SaveAttributes(text):
                machine.saved_attributes = text
            case out.WriteFenceEvidence(text):
                machine.disk.fence_evidence = text
            case out.EncodeSnapshot(job, still):
                for _ in still.slices():
                    pass
                self._schedule_event(
                    machine, 3, self._step_node, events.StateWritten(job, still.to_bytes())
                )
            case out.Search(job, _, work):
                try:
                    result = pickle.loads(pickle.dumps(work()))
                except PcsxError as error:
                    result = error
                self._schedule_event(machine, 10, self._step_node, events.Searched(job, result))
            case out.ReadState(job, state):
                self._schedule_event(
                    machine, 3, self._step_node, events.StateRead(job, Ledger.restored(state))
                )
            case out.ComputeStatus(job, cib, live, wall):
                self._schedule_event(
                    machine,
                    5,
                    self._step_node,
                    events.StatusComputed(job, state_of(cib, live, wall)),
                )
            case out.Forecast(job) if self.makes_forecasts:
                result = update_forecast(effect.read(), effect.wall, effect.unfit, effect.previous)
                self._schedule_event(
                    machine, 50, self._step_node, events.LossesSimulated(job, result)
                )
            case out.CheckStarts(job) if self.makes_forecasts:
                result = self.check_starts(machine, effect)
                self._schedule_event(
                    machine, 50, self._step_node, events.StartsChecked(job, result)
                )
            case out.CheckStarts(job, resources=resources) if resources:
                result = RoundResult(empty_report(), effect.cache)
                self._schedule_event(machine, 2, self._step_node, events.StartsChecked(job, result))
            case out.TryPlan(job, cib, before, wall):
                try_plan(before.sections, cib.sections, wall)
                self._schedule_event(machine, 2, self._step_node, events.PlanTried(job, ""))
            case out.PlanTransition(job) if machine.name in self.hung_workers:
                self.hung_workers.remove(machine.name)  # it is replaced at its time limit
                self._schedule_event(
                    machine, HANG_MS, self._step_node, events.Planned(job, None, "no answer")
                )
            case out.PlanTransition(job, situation, wall, busy):
                planned = planned_of(job, situation.document(), wall, busy)
                self._schedule_event(machine, 20, self._step_node, planned)
            case out.PrepareLoss():
                machine.prepared = effect
            case out.PackedReplies(client, data):
                while data:
                    end = HEADER.size + HEADER.unpack_from(data)[0]
                    received = read_reply(data[HEADER.size : end])
                    data = data[end:]
                    self._perform_one(
                        machine, out.Reply(client, received["id"], received, "ok" in received)
                    )
            case out.Reply(client, id, reply, last):
                call = self.calls[(client, id)]
                received = reply
                if not isinstance(reply, dict):  # as its client reads it
                    received = read_reply(pack_reply(id, reply)[HEADER.size :])
                call.replies.append(received)
                call.done |= last
                call.ended_ms = self.now_ms
                self.judge.replied(machine, call)
            case Note(who, text):
                self.log_line(machine, who, text)
            case out.OpenStream() | out.SendStream() | out.CloseStream():
                self.streams.act(machine, effect)
            case out.InspectHardware(ticket):
                self.deliver(
                    machine, events.HardwareInspected(ticket, self.watchdogs.hardware_of(machine))
                )
            case out.ResetMachine(why):
                self.log_line(machine, "sim", f"reset: {why}")
                self.at(0, lambda: self.power_off(machine.id))
            case out.ExitDaemon(status):
                machine.quits.append(status)
                self.log_line(machine, "sim", f"daemon quits with {status}")
                boots = machine.boots
                self.at(0, lambda: self._end_daemon(machine) if machine.boots == boots else None)
                if status:
                    self.at(500, lambda: self._restart_if_unchanged(machine, boots + 1))

    def check_starts(self, machine: Machine, order: out.CheckStarts) -> RoundResult:
        """Return what the readiness checks find on *machine*."""
        return RoundResult(empty_report(), order.cache)

    def _restart_if_unchanged(self, machine: Machine, boots: int) -> None:
        if machine.powered and machine.boots == boots:
            self._start(machine)

    def _schedule_event(
        self, machine: Machine, delay_ms: int, handler: Handler, event: Any, who: str = "node"
    ) -> None:
        """Pass *event* to *handler* after *delay_ms*, or once the component *who* resumes."""
        self._order += 1
        item = (self.now_ms + delay_ms, self._order, machine, machine.boots, who, handler, event)
        heapq.heappush(self._heap, item)

    def _schedule_call(
        self, machine: Machine, delay_ms: int, act: Callable[[], None], who: str = "node"
    ) -> None:
        """Call *act* after *delay_ms*, or once the component *who* of *machine* resumes."""
        self._schedule_event(machine, delay_ms, _call, act, who)

    def _step_heart(self, machine: Machine, event: heart_port.HeartEvent) -> None:
        assert machine.heart is not None
        for effect in machine.heart.step(event, machine.clock.now(self.now_ms)):
            match effect:
                case heart_port.SendDatagram(link, address, data):
                    self._send(machine, link, address, data)
                case heart_port.StoreDeathNotices():
                    machine.notices = effect
                case (
                    heart_port.ArmWatchdog()
                    | heart_port.PetWatchdog()
                    | heart_port.DisarmWatchdog()
                ):
                    self.watchdogs.call(machine, effect)
                case heart_port.StoreDeadline(deadline):
                    self.leases.store(machine, deadline)
                case heart_port.ResetWithoutWatchdog():
                    self.log_line(machine, "sim", "reset: the watchdog has not fired")
                    self.at(0, lambda: self.power_off(machine.id))
                case heart_port.Bind(addresses) if addresses:
                    self._bind(machine, addresses)
                case heart_port.ReportToBrain(DirectSessions() as frame):
                    self._schedule_call(machine, 0, partial(machine.direct.use, frame))
                case heart_port.ReportToBrain(HeartStats() as frame) if machine.host:
                    self._schedule_event(machine, 0, self._step_node, FromHeart(with_errors(frame)))
                case heart_port.ReportToBrain(frame):
                    if self.judge.removals:
                        self.judge.reported(machine, frame)
                    self._schedule_event(machine, 0, self._step_node, FromHeart(frame))
        self._schedule_tick(machine, "heart")

    def awaits_configuration(self, machine: Machine) -> bool:
        """Return whether a new configuration is on its way to the heart of *machine*."""
        return any(
            isinstance(frame, ConfigureHeart)
            for _, _, receiver, *_, event in self._heap
            if receiver is machine and isinstance(event, heart_port.FromBrain)
            for frame in event.frames
        )

    def _bind(self, machine: Machine, addresses: tuple[Address, ...]) -> None:
        """Bind the heart of *machine* to *addresses* only."""
        self._sources[machine.id] = addresses
        for address in addresses:
            self._addresses.setdefault(address, machine.copies or machine.id)

    def _step_node(self, machine: Machine, event: events.Event) -> None:
        assert machine.node is not None
        now = machine.clock.now(self.now_ms)
        before = machine.node.member
        effects = machine.node.step(event, now, more=self._has_more(machine))
        enters = machine.node.member is not before and machine.node.member is not None
        if before is not None and machine.node.member is not before:
            self.judge.left(machine, before)
        # The node may have joined and been refused in the same step.
        if enters or (isinstance(event, events.Stored) and event.boot_record is not None):
            machine.entered += 1
            self.disturbances += 1
        if enters:
            self._on_member_created(machine)
        self._perform(machine, effects)

    def _has_more(self, machine: Machine) -> bool:
        """Return whether the next event is due now, and is for the same node."""
        if not self._heap:
            return False
        at_ms, _, whose, _, who, _, _ = self._heap[0]
        return at_ms <= self.now_ms and whose is machine and who == "node"

    def machine_at(self, host: str) -> Machine | None:
        """Return the machine that has the address *host*, if there is one."""
        ids = (id for address, id in self._addresses.items() if address.host == host)
        id = next(ids, 0)
        found = self.machines.get(id) or self.machines.elsewhere.get(id)
        return found if found is not None and found.has(host) else None

    def hosts_of(self, id: int) -> tuple[str, ...]:
        """Return the addresses of machine *id*."""
        host = self.machines[id].host
        return (host,) if host else tuple(address.host for address in self._sources[id])

    def deliver(self, machine: Machine, event: events.Event, *, after_ms: int = 0) -> None:
        """Deliver *event* to a running daemon in *after_ms*, or once it resumes."""
        self._schedule_event(machine, after_ms, self._step_node, event)

    def _schedule_tick(self, machine: Machine, who: str) -> None:
        """Schedule the next tick of the heart or the node, unless an earlier one is scheduled."""
        part = machine.heart if who == "heart" else machine.node
        due = self._dues[who][machine.id] = part.deadline_ms if part is not None else None
        if due is not None:
            self._tick_at(machine, who, max(machine.clock.when(due), self.now_ms))

    def _tick_at(self, machine: Machine, who: str, due_ms: int) -> None:
        ticks = self._ticks[who]
        if ticks.get(machine.id, NEVER_MS) > due_ms:
            ticks[machine.id] = due_ms
            tick = self._tick_heart if who == "heart" else self._tick_node
            self._schedule_event(machine, due_ms - self.now_ms, tick, due_ms, who)

    def _tick_heart(self, machine: Machine, at_ms: int) -> None:
        if self._is_due(machine, "heart", at_ms):
            self._step_heart(machine, Tick())

    def _tick_node(self, machine: Machine, at_ms: int) -> None:
        if self._is_due(machine, "node", at_ms):
            self._step_node(machine, Tick())

    def _is_due(self, machine: Machine, who: str, at_ms: int) -> bool:
        """Return whether the tick for *at_ms* is due. Reschedule it if its deadline has moved."""
        ticks = self._ticks[who]
        if ticks.get(machine.id) == at_ms:
            del ticks[machine.id]
        due = self._dues[who].get(machine.id)
        if due is None:
            return False
        if due <= machine.clock.shows(self.now_ms):
            self._count_tick(machine, who)
            return True
        self._tick_at(machine, who, max(machine.clock.when(due), self.now_ms))
        return False

    def _count_tick(self, machine: Machine, who: str) -> None:
        """Check that no daemon keeps requesting ticks while no time passes."""
        since_ms, count = self._at_once.get((machine.id, who), (0, 0))
        count = count + 1 if since_ms == self.now_ms else 1
        self._at_once[(machine.id, who)] = (self.now_ms, count)
        if count > TICKS_AT_ONCE_MAX:
            self.judge.fail("no daemon spins", f"the {who} of {machine.name}")

    # --- network, disk, agents --------------------------------------------------------------------

    def _send(self, sender: Machine, link: int, address: Address, data: bytes) -> None:
        target = self._addresses.get(address)
        if target is None or address not in self._sources[target]:
            return
        if link >= len(self._sources[sender.id]):
            return  # the machine has no such link
        source = self._sources[sender.id][link]
        for receiver in self._receivers[target]:
            if not (sender.has(source.host) and receiver.has(address.host)):
                continue
            path = (sender.id, receiver.id)
            for delay_ms, arrived in self.network.carry(path, link, data, self.faults, self.now_ms):
                handler = self._step_heart if arrived is data else self._receive_corrupted
                event = heart_port.Datagram(link, source, arrived)
                if data[packets.TYPE_AT] == packets.DIRECT:
                    self._schedule_event(receiver, delay_ms, self._receive_direct, event)
                else:
                    self._schedule_event(receiver, delay_ms, handler, event, "heart")

    def _send_direct(self, machine: Machine, frame: Transmit) -> list[ToHeart]:
        """Send what the brain can send itself; return the frames for the heart."""
        messages, frames = machine.direct.send(frame.nodes, frame.payload)
        for link, address, sealed in messages:
            for packet in sealed:
                self._send(machine, link, address, packet)
        return frames

    def _receive_direct(self, machine: Machine, event: heart_port.Datagram) -> None:
        message = machine.direct.receive(event.link, event.data, self.now_ms)
        if message is not None:
            self._step_node(machine, FromHeart(message))

    def _receive_corrupted(self, machine: Machine, event: heart_port.Datagram) -> None:
        """Give the heart a packet that was corrupted in transit. It must have no effect.

        Only what a caller has sealed of itself is reported, because the damage may lie elsewhere.
        """
        assert machine.heart is not None
        effects = machine.heart.step(event, machine.clock.now(self.now_ms))
        self.judge.forged(machine, effects)
        for effect in effects:
            if isinstance(effect, heart_port.ReportToBrain):
                self._schedule_event(machine, 0, self._step_node, FromHeart(effect.frame))

    def _persist(self, machine: Machine, order: Persist) -> None:
        self.judge.asked(machine, order)
        machine.pending.append(order)

        def synced() -> None:
            # Syncs complete in the order of their requests.
            while machine.pending:
                first = machine.pending.popleft()
                if machine.disk.failing or machine.disk.failed:
                    machine.disk.failed = True
                    self._step_node(machine, events.DiskFailed(first.ticket, machine.disk.failing))
                else:
                    self.judge.written(machine, first)
                    machine.disk.write(first)
                    self._step_node(machine, events.DiskPersisted(first.ticket))
                if first is order or not machine.is_up:
                    return

        delay_ms = self.random.randint(*self.faults.sync_ms) + machine.disk.slow_ms
        self._schedule_call(machine, delay_ms, synced, "disk")

    def _begin_call(self, call: AgentCall) -> None:
        machine = call.machine
        child = call.child
        invocation = call.invocation
        if is_engine_call(invocation):
            machine.children[child] = invocation
            if not self.containers.watch(call):
                self._spawn(machine, child, invocation)
            return
        self.judge.spawned(machine, invocation)
        self.judge.services.check_call(call)
        self.observed.add(call.action)
        for model in self.agent_models:
            model.begin(call)
        self.switch.begin(machine, child, invocation)
        machine.record_begin(invocation.recorded)
        machine.children[child] = invocation
        self._spawn(machine, child, invocation)
        self.spawn_hooks = [each for each in self.spawn_hooks if not each(machine, invocation)]

    def _spawn(
        self, machine: Machine, child: int, invocation: Invocation, *, is_connected: bool = False
    ) -> None:
        """Spawn a child process: a fence agent or a resource agent."""
        faults = self.faults
        chance = self.random
        if self.now_ms < machine.spawn_fails_until_ms:
            none = Exit(errno=errno.EAGAIN)
            self._schedule_call(machine, 0, lambda: self._child_exited(machine, child, none))
            return
        switch = is_of_switch(invocation)
        if switch and not is_connected and self.switch.keeps_waiting(invocation):
            proceed = partial(self._spawn, machine, child, invocation, is_connected=True)
            self.switch.connect(
                machine, child, proceed, partial(self._child_exited, machine, child)
            )
            return
        delay_ms = chance.randint(*(faults.fence_ms if switch else faults.agent_ms))
        hangs = faults.fence_hangs if switch else faults.agent_hangs
        if hangs and chance.random() < hangs:
            self.observed.add("fence_hangs" if switch else "agent_hangs")
            exit = Exit(timed_out=True, took_ms=invocation.timeout_ms)
            hung_ms = invocation.timeout_ms
            self._schedule_call(machine, hung_ms, lambda: self._child_exited(machine, child, exit))
            return
        if switch and faults.fence_late_ms is not None and self.switch.is_switching(invocation):
            delay_ms = chance.randint(*faults.fence_late_ms)
            target = self.switch.target_of(invocation)
            node = target.node_id
            boots = machine.boots

            def switched() -> None:
                self.switch.act(machine, invocation, target, node)
                if machine.boots != boots:  # whoever would have switched it on again is gone
                    self.at(OPERATOR_MS, lambda: self.power_on(target.id))

            self.at(delay_ms, switched)
            done = Exit(code=0, took_ms=delay_ms)
            self._schedule_call(
                machine, delay_ms + 1, lambda: self._child_exited(machine, child, done)
            )
            return
        moves.begin(self, machine, invocation)
        self._schedule_call(machine, delay_ms, lambda: self._continue_child(machine, child))

    def _continue_child(self, machine: Machine, child: int) -> None:
        invocation = machine.children.get(child)
        if invocation is None:
            return
        call = AgentCall(machine, child, invocation)
        if delay_ms := sum(model.delay_ms(call) for model in self.agent_models):
            self._schedule_call(machine, delay_ms, partial(self._finish_call, call))
        else:
            self._finish_call(call)

    def _finish_call(self, call: AgentCall) -> None:
        machine = call.machine
        child = call.child
        invocation = call.invocation
        if child not in machine.children:
            return
        finish = partial(self._child_exited, machine, child)
        if any(model.take_over(call, finish) for model in self.agent_models):
            return
        if is_of_switch(invocation):
            exit = self.switch.run(machine, invocation)
            if self.faults.fence_lingers_ms and self.switch.is_switching(invocation):
                end = partial(self._child_exited, machine, child, exit)
                self._schedule_call(machine, self.faults.fence_lingers_ms, end)
                return
        else:
            exit = self._run_agent(call)
            # The daemon may start a guest's services elsewhere as soon as it has this result.
            if call.resource in self.guests and not self.active(call.resource):
                self.guests[call.resource].services.clear()
        self._child_exited(machine, child, exit)
        self._follow_hosts()

    def _run_agent(self, call: AgentCall) -> Exit:
        for model in self.agent_models:
            if (exit := model.result(call)) is not None:
                return exit
        if self.faults.agent_fails and self.random.random() < self.faults.agent_fails:
            self.observed.add("agent_fails")
            return FAILED
        if moves.is_move(call.invocation):
            return moves.move(self, call.machine, call.invocation)
        return call.machine.run_agent(call.invocation)

    def _child_exited(self, machine: Machine, child: int, exit: Exit) -> None:
        invocation = machine.children.pop(child, None)
        if invocation is not None and machine.is_up:
            machine.record_result(invocation.recorded, exit)
            self.judge.acted(machine)
            self._step_node(machine, events.ChildExited(child, exit))

    def can_have_power(self, id: int) -> bool:
        """Return whether machine *id* can run. A guest can only while its resource is running."""
        resources = (name for name, guest in self.guests.items() if guest.id == id)
        return id not in self.unpowered and all(map(self.active, resources))

    def power_on(self, id: int) -> None:
        """Boot machine *id*, if it is off."""
        machine = self.machines[id]
        if not machine.powered and self.can_have_power(id):
            machine.powered = True
            self._start(machine)

    # --- clients ----------------------------------------------------------------------------------

    def ask(self, id: int, request: Any) -> Call:
        """Send *request* from a new client to the daemon of machine *id*."""
        machine = self.machines[id]
        self._clients += 1
        call = Call(id, request.to_json())
        self.calls[(self._clients, 1)] = call
        caller = events.Caller(0, 0, 1, "root")
        asked = events.Requested(self._clients, 1, call.request, caller)
        self._schedule_call(machine, 0, lambda: self._step_node(machine, asked))
        return call

    def ask_as(self, id: int, client: int, request: Any) -> Call:
        """Send another *request* over the existing connection *client* on machine *id*."""
        machine = self.machines[id]
        call = Call(id, request.to_json())
        number = 1 + sum(1 for known, _ in self.calls if known == client)
        self.calls[(client, number)] = call
        payload = request if isinstance(request, GroupSend) else call.request
        asked = events.Requested(client, number, payload, events.Caller(0, 0, 1, "root"))
        self._schedule_call(machine, 0, lambda: self._step_node(machine, asked))
        return call

    def commit(self, id: int, change: Callable[[Any], None], seq: int = 1) -> Call:
        """Commit an edit of the CIB that machine *id* currently has."""
        node = self.machines[id].node
        assert node is not None and node.member is not None
        old = node.member.ledger.replica.cib
        new = old.edited(change)
        self._clients += 1
        base = (old.version.admin_epoch, old.version.epoch, old.version.num_updates)
        patch = diff(old, new).to_bytes().decode()
        client = f"c{self._clients}"
        return self.ask(id, Commit(base, old.digest, patch, "edit", client, seq))

    # --- observation ------------------------------------------------------------------------------

    def machine_of(self, node: int) -> Machine:
        """Return the machine that is *node* of the cluster."""
        found = [m for m in self.machines.values() if m.node_id == node and not m.disk.blank]
        return found[0]

    def ring_machines(self) -> list[Machine]:
        """Return all machines except those of remote nodes and guest nodes."""
        machines = self.machines.values()
        return [m for m in machines if m.id not in self.credentials and not m.is_outside_ring]

    def members(self) -> list[Machine]:
        """Return those of `ring_machines` whose daemon is running."""
        return [machine for machine in self.ring_machines() if machine.is_up]

    def promoted(self, resource: str = "store") -> list[Machine]:
        """Return the machines on which *resource* is really promoted, whatever the CIB says."""
        return [m for m in self._serving(resource) if m.services[resource] == "promoted"]

    def active(self, resource: str) -> list[str]:
        """Return the machines on which *resource* is really running, whatever the CIB says."""
        return [machine.name for machine in self._serving(resource) if machine.powered]

    def _serving(self, resource: str) -> list[Machine]:
        running = (machine for machine in self.machines.values() if resource in machine.services)
        return [machine for machine in running if not self.leases.is_silenced(machine, resource)]

    def at_rest(self) -> bool:
        """Return whether all running daemons are in one quorate view, and its DC is idle.

        A disk that was slow has to finish what it was asked for meanwhile.
        """
        up = self.members()
        if any(len(machine.pending) > SYNCS_AT_REST for machine in up):
            return False
        states = [m.node.member.cluster_state for m in up if m.node and m.node.member]
        if len(states) < len(up) or not states:
            return False
        views = {cluster_state.view for cluster_state in states}
        first = states[0]
        if len(views) != 1 or not all(cluster_state.quorum.quorate for cluster_state in states):
            return False
        if len({cluster_state.ledger.index for cluster_state in states}) != 1:
            return False
        if sorted(first.members) != sorted(machine.node_id for machine in up) or not first.leader:
            return False
        dc = self.machine_of(first.leader).node
        return dc is not None and dc.member is not None and dc.member.controller.at_rest

    def digest(self) -> str:
        """Return a digest of the trace, which is equal for identical runs."""
        return hashlib.sha256("\n".join(self.trace).encode()).hexdigest()


def _call(_: Machine, act: Callable[[], None]) -> None:
    act()


def planned_of(
    job: int, cib: Cib, wall: datetime, busy: tuple[tuple[str, str], ...] = ()
) -> events.Planned:
    """Return the scheduler worker's reply for *cib*."""
    work = working_set(cib, wall)
    transition = decide(work, busy)
    unmanaged = unmanaged_scopes(work)
    if not transition.actions:
        return events.Planned(job, brief(transition), unmanaged=unmanaged)
    read = packed(cib.packed())
    decided = packed(encode_transition(transition).encode())
    return events.Planned(job, brief(transition), "", read, decided, unmanaged)


def set_property(tree: etree._Element, name: str, value: str) -> None:
    """Set a cluster property in *tree*."""
    found = tree.find("configuration/crm_config/cluster_property_set")
    assert found is not None
    pair = next((each for each in found if each.get("name") == name), None)
    if pair is None:
        pair = etree.SubElement(found, "nvpair", id=f"option-{name}", name=name)
    pair.set("value", value)
