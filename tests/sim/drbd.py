"""A model of DRBD 8.4 with `fencing resource-and-stonith`, for one resource.

It has the states, the generation identifiers and the handler calls of the kernel's driver. The
data is the set of the writes that a disk has received, and each write is a block of its own. As in
the driver, a resync copies only what the bitmaps mark, unless a disk has no generation in common.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Final

from pcsx.services.volume.agent.mirror import MirrorConnection
from pcsx.services.volume.decisions import DiskState, MirrorState
lazy from tests.sim.cluster import Cluster

TICK_MS: Final = 200
DETECTION_MS: Final = (3000, 4000)
VERIFY_MS: Final = 12_000
RESYNC_MS: Final = (200, 200, 1000, 6000)
NEW: Final = 0
"""The generation of a disk that has never had data."""
_GOOD_OR_UNKNOWN: Final = (DiskState.UP_TO_DATE, DiskState.CONSISTENT, None)


@dataclass
class BackingDisk:
    """The data and DRBD's metadata, which survive a power cut."""

    writes: set[int] = field(default_factory=set)
    counter: int = 0
    """The volume's counter, which is a block like any other."""
    changes: int = 0
    """Stands for the ctime of its files."""
    marked: set[int] = field(default_factory=set)
    """The bitmap."""
    generation: int = NEW
    peers_generation: int | None = None
    """The generation from which the bitmap tracks changes."""
    state: DiskState = DiskState.INCONSISTENT
    is_peer_outdated: bool = False
    was_primary: bool = False
    """Set while it is the primary, so it remains set after a crash."""


@dataclass
class Device:
    """The resource in one kernel."""

    id: int
    backing: BackingDisk
    disk: DiskState
    peer_disk: DiskState | None
    """None is unknown."""
    is_primary: bool = False
    wanted: MirrorConnection | None = None
    peer: Device | None = None
    connections: int = 0
    notices_loss_ms: int | None = None
    resync_ends_ms: int | None = None
    is_suspended: bool = False
    verification_ends_ms: int | None = None

    def state(self) -> MirrorState:
        is_connected = self.peer is not None
        return MirrorState(
            exists=True,
            is_primary=self.is_primary,
            disk=self.disk,
            peer_disk=self.peer_disk if is_connected and self.peer_disk else DiskState.MISSING,
            is_connected=is_connected,
            is_standalone=self.wanted is None,
            is_suspended=self.is_suspended,
            resync_percent=None if self.resync_ends_ms is None else 50,
            is_peer_primary=is_connected and self.peer.is_primary,
            unsynced_blocks=len(self.backing.marked),
            verify_percent=None if self.verification_ends_ms is None else 50,
        )

    def set_disk(self, state: DiskState) -> None:
        self.disk = state
        if state is not DiskState.MISSING:
            self.backing.state = state
        if self.peer is not None and self.peer.peer is self:
            self.peer.peer_disk = state


class Drbd:
    """The devices of all machines. *call_handler* gets a device and a callback for the result."""

    def __init__(
        self, cluster: Cluster, call_handler: Callable[[Device, Callable[[bool], None]], None]
    ) -> None:
        self._cluster = cluster
        self._call_handler = call_handler
        self._chance = Random(f"drbd {cluster.random.random()}")
        self._generations: Iterator[int] = count(NEW + 1)
        self.devices: dict[int, Device] = {}
        self.is_link_cut = False
        """Whether the mirror's traffic is dropped, although the ring's is not."""
        self.split_brains: set[int] = set()
        self.full_resyncs = 0

    def attach(self, id: int, backing: BackingDisk) -> None:
        backing.changes += 1
        disk = backing.state
        if disk is DiskState.UP_TO_DATE and not backing.is_peer_outdated:
            disk = DiskState.CONSISTENT
        peer_disk = DiskState.OUTDATED if backing.is_peer_outdated else None
        self.devices[id] = Device(id, backing, disk, peer_disk)

    def remove(self, id: int) -> None:
        """Forget the device, whose peer notices that only later."""
        if device := self.devices.pop(id, None):
            device.peer = None

    def disconnect(self, device: Device) -> None:
        """Close the socket, which a peer that can be reached notices at once."""
        peer = device.peer
        is_noticed = self._is_link_up(device)
        device.wanted = None
        if peer is not None:
            self._lose_peer(device)
        if is_noticed:
            self._lose_peer(peer)

    def promote(self, device: Device, *, is_forced: bool, ask_handler: Callable[[], bool]) -> bool:
        """Make *device* the primary, and return whether DRBD allows that."""
        if device.peer is not None and device.peer.is_primary:
            return False

        is_alone = device.peer is None
        can_ask = device.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT)
        if is_alone and can_ask and device.peer_disk is None:
            if not ask_handler() and not is_forced:
                return False
            if device.peer is None:
                self._outdate_peer(device)
                device.set_disk(DiskState.UP_TO_DATE)

        if is_forced and device.disk is not DiskState.UP_TO_DATE:
            self._outdate_peer(device)
            device.set_disk(DiskState.UP_TO_DATE)
        if DiskState.UP_TO_DATE not in (device.disk, device.peer and device.peer_disk):
            return False

        device.is_primary = True
        device.backing.was_primary = True
        if device.peer is None:
            self._begin_generation(device)
        return True

    def demote(self, device: Device) -> None:
        device.is_primary = False
        if device.disk is not DiskState.MISSING:
            device.backing.was_primary = False

    def resume(self, device: Device) -> None:
        if device.is_suspended:
            device.is_suspended = False
            if device.disk is not DiskState.MISSING:
                self._begin_generation(device)

    def fail_disk(self, device: Device) -> None:
        """Detach the disk after an I/O error. The peer goes on without calling its handler."""
        device.set_disk(DiskState.INCONSISTENT)
        device.set_disk(DiskState.MISSING)
        self._begin_generation(device.peer)

    def data_of(self, device: Device) -> set[int]:
        """Return the writes that a reader on the primary *device* sees."""
        is_local = device.disk is DiskState.UP_TO_DATE or device.peer is None
        return (device if is_local else device.peer).backing.writes

    def write(self, device: Device, number: int) -> bool:
        """Write on the primary *device*, and return whether the write is acknowledged."""
        disks = self._disks_for_write(device)
        for backing in disks:
            backing.writes.add(number)
            if len(disks) == 1:
                backing.marked.add(number)
        return bool(disks)

    def count(self, device: Device) -> int | None:
        """Increment the volume's counter on the primary *device*; return it if that succeeds."""
        disks = self._disks_for_write(device)
        if not disks:
            return None

        source = device if device.disk is DiskState.UP_TO_DATE else device.peer
        counter = source.backing.counter + 1
        for backing in disks:
            backing.counter = counter
        return counter

    def _disks_for_write(self, device: Device) -> list[BackingDisk]:
        if device.is_suspended or DiskState.UP_TO_DATE not in (device.disk, device.peer_disk):
            return []
        if device.peer is not None and not self._is_link_up(device):
            return []

        holders = filter(None, (device, device.peer))
        disks = [holder.backing for holder in holders if holder.disk is not DiskState.MISSING]
        for backing in disks:
            backing.changes += 1
        return disks

    def verify(self, device: Device, duration_ms: int = VERIFY_MS) -> None:
        """Begin a verification, or change when the one that is running ends."""
        for end in filter(None, (device, device.peer)):
            end.verification_ends_ms = self._cluster.now_ms + duration_ms

    def _continue_verification(self, device: Device) -> None:
        ends_ms = device.verification_ends_ms
        if ends_ms is None:
            return

        # The differences are in the middle of the volume.
        if self._cluster.now_ms >= ends_ms - VERIFY_MS // 2:
            device.backing.marked |= device.backing.writes ^ device.peer.backing.writes
        if self._cluster.now_ms >= ends_ms:
            device.verification_ends_ms = None

    def tick(self) -> None:
        now_ms = self._cluster.now_ms
        for device in list(self.devices.values()):
            if self._cluster.machines[device.id].paused_until_ms > now_ms:
                continue

            if device.peer is None:
                self._find_peer(device)
            elif self._is_link_up(device):
                device.notices_loss_ms = None
                self._continue_resync(device)
                self._continue_verification(device)
            elif device.notices_loss_ms is None:
                device.notices_loss_ms = now_ms + self._chance.randint(*DETECTION_MS)
            elif now_ms >= device.notices_loss_ms:
                self._lose_peer(device)

    def _can_talk(self, one: Device, other: Device) -> bool:
        cluster = self._cluster
        paused_until_ms = max(cluster.machines[id].paused_until_ms for id in (one.id, other.id))
        is_parted = self.is_link_cut or cluster.network.parts(one.id, other.id)
        return not is_parted and paused_until_ms <= cluster.now_ms

    def _is_link_up(self, device: Device) -> bool:
        peer = device.peer
        return peer is not None and peer.peer is device and self._can_talk(device, peer)

    def _lose_peer(self, device: Device) -> None:
        device.peer = None
        device.notices_loss_ms = None
        device.resync_ends_ms = None
        device.verification_ends_ms = None
        if device.peer_disk in _GOOD_OR_UNKNOWN or device.peer_disk is DiskState.MISSING:
            device.peer_disk = None

        if not device.is_primary or device.disk is not DiskState.UP_TO_DATE:
            return
        if device.peer_disk is not None:
            self._begin_generation(device)
            return

        device.is_suspended = True
        connections = device.connections

        def on_exit(is_outdated: bool) -> None:
            if is_outdated and device.peer is None and device.connections == connections:
                self._outdate_peer(device)
                self.resume(device)

        self._call_handler(device, on_exit)

    def _outdate_peer(self, device: Device) -> None:
        device.peer_disk = DiskState.OUTDATED
        device.backing.is_peer_outdated = True

    def _begin_generation(self, device: Device) -> None:
        backing = device.backing
        if backing.peers_generation is None:
            backing.peers_generation = backing.generation
            backing.generation = next(self._generations)

    def _find_peer(self, device: Device) -> None:
        for other in self.devices.values():
            is_waiting = other is not device and other.peer is None and other.wanted is not None
            if not is_waiting or device.wanted is None or not self._can_talk(device, other):
                continue
            if other.wanted.pairing == device.wanted.pairing:
                self._shake_hands(device, other)
                return

    def _shake_hands(self, one: Device, other: Device) -> None:
        pair = (one, other)
        if any(device.disk is DiskState.MISSING for device in pair):
            return
        sources = [first for first, second in (pair, pair[::-1]) if _is_newer(first, second)]
        is_same = one.backing.generation == other.backing.generation
        would_overwrite_primary = any(
            device.is_primary and device.disk is DiskState.UP_TO_DATE and device not in sources
            for device in pair
        )
        if (not sources and not is_same) or (sources and would_overwrite_primary):
            self.split_brains |= {one.id, other.id}
            one.wanted = other.wanted = None
            return

        for device, peer in (pair, pair[::-1]):
            device.peer = peer
            device.peer_disk = peer.disk
            device.connections += 1
            device.is_suspended = False

        ends_ms = self._cluster.now_ms + self._chance.choice(RESYNC_MS)
        for device in pair:
            device.resync_ends_ms = ends_ms if sources else None
            is_target = bool(sources) and device is not sources[0]
            if is_target:
                device.set_disk(DiskState.INCONSISTENT)
            elif device.disk is not DiskState.INCONSISTENT:
                device.set_disk(DiskState.UP_TO_DATE)
            device.backing.is_peer_outdated = bool(sources) and not is_target

    def _continue_resync(self, device: Device) -> None:
        target = device.peer
        is_due = device.resync_ends_ms is not None and device.resync_ends_ms <= self._cluster.now_ms
        if not is_due or device.disk is not DiskState.UP_TO_DATE:
            return

        marked = device.backing.marked | target.backing.marked
        common_generations = {device.backing.generation, device.backing.peers_generation} - {NEW}
        if target.backing.generation not in common_generations:
            marked = device.backing.writes | target.backing.writes
            self.full_resyncs += 1

        target.backing.writes = (target.backing.writes - marked) | (device.backing.writes & marked)
        target.backing.counter = device.backing.counter
        target.backing.changes += 1
        target.backing.generation = device.backing.generation
        target.set_disk(DiskState.UP_TO_DATE)
        for end in (device, target):
            end.resync_ends_ms = None
            end.backing.marked = set()
            end.backing.peers_generation = None
            end.backing.is_peer_outdated = False
            end.backing.was_primary = end.is_primary


def _is_newer(one: Device, other: Device) -> bool:
    """Return whether DRBD would copy from *one* to *other*."""
    if one.disk is DiskState.INCONSISTENT:
        return False
    if other.disk is DiskState.INCONSISTENT:
        return True
    if one.backing.generation != other.backing.generation:
        return one.backing.peers_generation == other.backing.generation

    # A primary that has crashed may have written blocks that never reached its peer.
    has_crashed = one.backing.was_primary and not one.is_primary
    return has_crashed and not other.is_primary
