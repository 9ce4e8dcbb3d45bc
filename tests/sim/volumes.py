"""A service with a volume. The real agent runs on simulated DRBD, under a writer.

The judge knows each acknowledged write. A node that mounts the volume or writes to it must have
them all, and the copies must never diverge.
"""

import copy
from collections import defaultdict
from collections.abc import Callable
from random import Random
from typing import Final

from pcsx.agents.types import Exit
from pcsx.daemon.requests.tools import facts_of
from pcsx.protocol import Tool
from pcsx.services.ocf.call import OK
from pcsx.services.ocf.kill import CLEANUP_S
from pcsx.services.volume.agent import actions, fence_peer
from pcsx.services.volume.agent.flushing import COUNTER
from pcsx.services.volume.agent.promotion import PEER_IS_STALE
from pcsx.services.volume.agent.verifying import UNBROKEN
from pcsx.services.volume.decisions import DiskState
from pcsx.services.volume.integrity import IntegrityRecord, integrity_name, parse_integrity
from pcsx.services.volume.record import (
    COPY_REQUEST,
    RECORD_SET,
    VERIFY_REQUEST,
    parse_record,
    record_name,
)
from pcsx.tools.call import ToolCall, answer
from tests.sim import programs
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import Scene
from tests.sim.drbd import TICK_MS, BackingDisk, Device, Drbd
from tests.sim.machine import Machine
from tests.sim.volume_machine import FLUSHER, Surroundings, VolumeFiles

NAME: Final = "shop-1"
AGENT: Final = "shop-volume"
SERVICE: Final = "shop"
REBUILD_S: Final = 20
RECOVERY_MS: Final = 70_000
"""A monitor or a stop may have to time out on suspended storage first."""
RESOURCES: Final = f"""
<clone id="shop-data"><meta_attributes id="shop-data-meta">
  <nvpair id="shop-data-p" name="promotable" value="true"/>
  <nvpair id="shop-data-i" name="interleave" value="true"/></meta_attributes>
  <primitive id="{AGENT}" class="ocf" provider="pcsx" type="volume">
    <instance_attributes id="{AGENT}-params">
      <nvpair id="{AGENT}-name" name="name" value="{NAME}"/>
      <nvpair id="{AGENT}-directories" name="directories" value="/var/lib/shop"/>
      <nvpair id="{AGENT}-source" name="source" value="n1"/>
      <nvpair id="{AGENT}-size" name="size" value="1G"/>
      <nvpair id="{AGENT}-minor" name="minor" value="100"/>
      <nvpair id="{AGENT}-port" name="port" value="7800"/>
      <nvpair id="{AGENT}-rebuild" name="rebuild_after" value="{REBUILD_S}s"/>
      <nvpair id="{AGENT}-encryption" name="encryption" value="none"/></instance_attributes>
    <operations>
      <op id="{AGENT}-promote" name="promote" interval="0" timeout="30s"/>
      <op id="{AGENT}-demote" name="demote" interval="0" timeout="30s"/>
      <op id="{AGENT}-stop" name="stop" interval="0" timeout="30s"/>
      <op id="{AGENT}-5" name="monitor" interval="5s" timeout="30s" role="Promoted"/>
      <op id="{AGENT}-6" name="monitor" interval="6s" timeout="30s"/></operations></primitive>
</clone>
<primitive id="{SERVICE}" class="ocf" provider="pcsx" type="dummy"/>
"""
CONSTRAINTS: Final = f"""
<rsc_location id="shop-nodes" rsc="shop-data" resource-discovery="never">
  <rule id="shop-nodes-r" score="-INFINITY">
    <expression id="shop-nodes-e" attribute="#kind" operation="ne" value="cluster"/></rule>
</rsc_location>
<rsc_colocation id="shop-with-data" rsc="{SERVICE}" with-rsc="shop-data" with-rsc-role="Promoted"
  score="INFINITY"/>
<rsc_order id="shop-after-data" first="shop-data" first-action="promote" then="{SERVICE}"
  then-action="start"/>
"""
_RECORD: Final = ("--type=crm_config", f"--set-name={RECORD_SET}", f"--name={record_name(NAME)}")


class Volumes(AgentModel):
    """The volume of `RESOURCES` on all machines of *cluster*, with its writer and its judge."""

    def __init__(self, cluster: Cluster) -> None:
        programs.kill_leftovers()
        self.cluster = cluster
        self.chance = Random(f"volumes {cluster.random.random()}")
        self.drbd = Drbd(cluster, self.call_handler)
        self.files: dict[int, VolumeFiles] = defaultdict(VolumeFiles)
        self.acknowledged: set[int] = set()
        self.last_write_ms = 0
        self.longest_pause_ms = 0
        self.has_lost_disk = False
        self._handler_env: dict[int, dict[str, str]] = {}
        self._handler_kills: dict[int, int] = defaultdict(int)

        cluster.agent_models.insert(0, self)
        cluster.keeps_start_records = True
        cluster.judge.exclusive.add(SERVICE)
        cluster.judge.services.promotable.add(AGENT)
        cluster.judge.services.is_former_primary = self._is_former_primary
        cluster.judge.services.more_shortfalls.append(self.shortfall)
        cluster.at(TICK_MS, self._tick)

    def create_token(self) -> str:
        return f"{self.chance.getrandbits(48):012x}"

    # The agent

    def power_off(self, machine: Machine) -> None:
        self.kill_handlers(machine.id)
        self.drbd.remove(machine.id)
        self.files[machine.id].run.clear()
        self.files[machine.id].mounts.clear()
        self.files[machine.id].cleanup = None

    def take_over(self, call: AgentCall, finish: Callable[[Exit], None]) -> bool:
        if call.resource != AGENT or call.action == "meta-data":
            return False

        machine = call.machine
        boots = machine.boots
        self._handler_env[machine.id] = call.env

        def is_alive() -> bool:
            return machine.boots == boots and machine.children.get(call.child) is call.invocation

        def on_exit(code: int, reason: str) -> None:
            if code == OK and call.action != "monitor":
                machine.run_agent(call.invocation)
            end(Exit(code=code, stderr=f"ocf-exit-reason:{reason}\n".encode() * bool(reason)))

        def end(exit: Exit) -> None:
            self.cluster.at(0, lambda: finish(exit) if is_alive() else None)

        timeout_ms = call.invocation.timeout_ms
        self.cluster.at(timeout_ms, lambda: end(Exit(timed_out=True, took_ms=timeout_ms)))
        self._run(machine, call.action, call.env, is_alive, on_exit)
        return True

    def call_handler(self, device: Device, on_exit: Callable[[bool], None]) -> None:
        """Run the fence-peer handler, which outlives the daemon."""
        id = device.id
        self.files[id].run[UNBROKEN] = ""
        if self.files[id].run.get(PEER_IS_STALE):
            on_exit(True)
            return

        kills = self._handler_kills[id]
        self._run(
            self.cluster.machines[id],
            fence_peer.ACTION,
            self._handler_env[id],
            lambda: self._handler_kills[id] == kills,
            lambda code, _: on_exit(code == fence_peer.PEER_IS_OUTDATED),
        )

    def kill_handlers(self, id: int) -> None:
        self._handler_kills[id] += 1

    def clean_up(self, machine: Machine, env: dict[str, str]) -> None:
        """Run the ordinary stop after a kill. It outlives the daemon, but has a time limit."""
        files = self.files[machine.id]
        files.cleanup = own_env = {**env, "PCSX_KILL": ""}

        def end(*_: object) -> None:
            if files.cleanup is own_env:
                files.cleanup = None

        self.cluster.at(1000 * CLEANUP_S, end)
        self._run(machine, "stop", own_env, lambda: files.cleanup is own_env, end)

    def _run(self, machine: Machine, action: str, env, is_alive, on_exit) -> None:
        def body() -> None:
            code = actions.main(action)
            if surroundings.exit_reason:
                self.cluster.log_line(machine, "volume", f"{action}: {surroundings.exit_reason}")
            on_exit(code, surroundings.exit_reason)

        program = programs.Program(
            self.cluster, machine, body, is_alive, lambda _: surroundings.installed()
        )
        surroundings = Surroundings(self, program, env)
        program.start()

    # The writer and the judge

    def primary(self) -> Device | None:
        return next((device for device in self.drbd.devices.values() if device.is_primary), None)

    def is_suspended(self, machine: Machine) -> bool:
        device = self.drbd.devices.get(machine.id)
        return device is not None and device.is_suspended

    def _is_former_primary(self, machine: Machine, resource: str) -> bool:
        """Return whether a lease has left *resource* promoted on *machine*, without clients."""
        leases = self.cluster.leases
        if resource != AGENT or not leases.is_available:
            return False

        device = self.drbd.devices.get(machine.id)
        can_write = device is not None and device.is_primary and not device.is_suspended
        return leases.is_silenced(machine, SERVICE) or not can_write

    def _tick(self) -> None:
        cluster = self.cluster
        self.drbd.tick()
        if self.drbd.split_brains:
            cluster.judge.fail("V2 no split brain", f"on {sorted(self.drbd.split_brains)}")

        for machine in cluster.machines.values():
            is_running = SERVICE in machine.services and machine.paused_until_ms <= cluster.now_ms
            is_heard = not cluster.leases.is_silenced(machine, SERVICE)
            if is_running and is_heard and self.files[machine.id].mounts:
                self._write(machine)
            if cluster.now_ms % 1000 < TICK_MS and machine.paused_until_ms <= cluster.now_ms:
                self._flush(machine)
        cluster.at(TICK_MS, self._tick)

    def _flush(self, machine: Machine) -> None:
        run = self.files[machine.id].run
        if run.get(FLUSHER) and (counter := self.drbd.count(self.drbd.devices[machine.id])):
            run[COUNTER] = str(counter)

    def back_up(self, id: int) -> VolumeFiles:
        """Return what a snapshot of the disk of machine *id* has now."""
        files = self.files[id]
        return VolumeFiles(files.local, copy.deepcopy(files.backing))

    def _write(self, machine: Machine) -> None:
        now_ms = self.cluster.now_ms
        if self.drbd.write(self.drbd.devices[machine.id], now_ms):
            self.acknowledged.add(now_ms)
            self.longest_pause_ms = max(self.longest_pause_ms, now_ms - self.last_write_ms)
            self.last_write_ms = now_ms
            self.check_data(machine)

    def check_data(self, machine: Machine) -> None:
        """Judge what the primary *machine* serves."""
        lost = self.acknowledged - self.drbd.data_of(self.drbd.devices[machine.id])
        if lost:
            text = f"{machine.name} lacks {len(lost)} writes, the first from {min(lost)} ms"
            self.cluster.judge.fail("V1 no acknowledged write is lost", text)

    def record(self):
        return parse_record(self._read_property(record_name(NAME)))

    def integrity(self) -> IntegrityRecord:
        return parse_integrity(self._read_property(integrity_name(NAME)))

    def _read_property(self, name: str) -> str:
        member = next(machine.member for machine in self.cluster.members() if machine.member)
        words = ("--type=crm_config", f"--name={name}", "--query", "--quiet")
        return answer(ToolCall("crm_attribute", words, {}, facts_of(member))).stdout

    def is_mirrored(self) -> bool:
        primary = self.primary()
        if primary is None or primary.peer is None:
            return False
        return primary.disk is primary.peer_disk is DiskState.UP_TO_DATE

    def shortfall(self) -> str:
        """Return what has yet to heal, or ""."""
        record = self.record()
        if not self.is_mirrored() or record is None or len(record.current) < 2:
            return f"the volume is not mirrored: {record}"
        if self.primary().backing.writes != self.primary().peer.backing.writes:
            return "the copies differ"
        if self.cluster.now_ms - self.last_write_ms > 2 * TICK_MS:
            return "the volume accepts no writes"
        return ""


def add_volume(scene: Scene) -> None:
    Volumes(scene.cluster)


def volumes_of(cluster: Cluster) -> Volumes:
    return next(model for model in cluster.agent_models if isinstance(model, Volumes))


def cut_mirror(scene: Scene) -> None:
    """Drop the mirror's traffic for a while, but not the ring's."""
    drbd = volumes_of(scene.cluster).drbd
    drbd.is_link_cut = True
    scene.note("the mirror's link is cut")
    duration_ms = scene.chance.choice((1500, 3500, 4200, 8000, 30_000))
    scene.cluster.at(duration_ms, lambda: setattr(drbd, "is_link_cut", False))


def cut_mirror_and_crash(scene: Scene) -> None:
    """Cut the primary's power at about the time at which it records that the standby is stale."""
    cluster = scene.cluster
    primary = volumes_of(cluster).primary()
    cut_mirror(scene)
    if primary is not None:
        cluster.run(scene.chance.randint(3000, 5000))
        cluster.power_off(primary.id)
        scene.boot_later(primary.id, 2000, 20_000)


def _choose_redundant_copy(scene: Scene) -> Device | None:
    """Return a copy whose loss is the only one in this run, or None."""
    volumes = volumes_of(scene.cluster)
    record = volumes.record() if scene.cluster.quorate() else None
    if volumes.has_lost_disk or record is None or len(record.current) < 2:
        return None
    if not volumes.is_mirrored() or volumes.primary().peer.peer is None:
        return None

    volumes.has_lost_disk = True
    return scene.chance.choice((volumes.primary(), volumes.primary().peer))


def fail_copy(scene: Scene) -> bool:
    """Have the disk of one copy return an I/O error."""
    device = _choose_redundant_copy(scene)
    if device is not None:
        scene.note(f"the copy on n{device.id} fails")
        volumes_of(scene.cluster).drbd.fail_disk(device)
    return device is not None


def erase_copy(scene: Scene) -> bool:
    """Have a machine crash, and come back without its copy."""
    device = _choose_redundant_copy(scene)
    if device is not None:
        scene.cluster.power_off(device.id)
        volumes_of(scene.cluster).files[device.id] = VolumeFiles(backing=BackingDisk())
        scene.boot_later(device.id, 500, 20_000)
    return device is not None


def roll_back_copy(scene: Scene) -> bool:
    """Have one machine crash, or all, and one come back with its copy as it was a while ago."""
    cluster = scene.cluster
    volumes = volumes_of(cluster)
    if volumes.primary() is None:
        return False

    backups = {id: volumes.back_up(id) for id in volumes.drbd.devices}
    counter = volumes.primary().backing.counter
    cluster.run(scene.chance.choice((4000, 10_000)))

    # A snapshot from the last two seconds before all machines stop cannot be told from a crash.
    primary = volumes.primary()
    if primary is None or primary.backing.counter < counter + 3:
        return False
    device = _choose_redundant_copy(scene)
    if device is None or device.id not in backups:
        return False

    scene.note(f"the copy on n{device.id} is rolled back")
    for id in scene.chance.choice(([device.id], scene.ids)):
        cluster.power_off(id)
        scene.boot_later(id, 500, 20_000)
    volumes.files[device.id] = backups[device.id]
    return True


def request_verification(scene: Scene) -> None:
    """Ask the primary to compare the copies."""
    if primary := volumes_of(scene.cluster).primary():
        node = scene.cluster.machines[primary.id].name
        words = (f"--node={node}", f"--name={record_name(NAME)}", f"--update={VERIFY_REQUEST}")
        scene.ask(Tool("crm_attribute", words))


def relocate_copy(scene: Scene) -> None:
    """Ask for a new copy on any node."""
    node = scene.cluster.machines[scene.chance.choice(scene.ids)].name
    words = (f"--node={node}", f"--name={record_name(NAME)}", f"--update={COPY_REQUEST}")
    scene.ask(Tool("crm_attribute", words))


def delete_record(scene: Scene) -> None:
    """Delete the record, as an administrator who tidies up might."""
    # Without the record and one copy, nothing shows that the other is current, so it is not used.
    volumes = volumes_of(scene.cluster)
    if volumes.is_mirrored() or not volumes.has_lost_disk:
        scene.ask(Tool("crm_attribute", (*_RECORD, "--delete")))
