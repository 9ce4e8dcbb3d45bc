"""One simulated machine: its disk, its services and its daemon, which may die without it."""

import hashlib
from collections import deque
from dataclasses import dataclass, field, replace
from pathlib import PurePath

from pcsx.agents.types import Exit, Invocation, RecordedOperation, StartRecord
from pcsx.daemon.effects import PrepareLoss
from pcsx.daemon.events import BootRecord
from pcsx.daemon.member.member import Member
from pcsx.daemon.node import Brain
from pcsx.ring.config import RingConfig
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.log.entries import Entries
from pcsx.ring.port import Damage, HardState, LogEntry, Persist, Recovered, Snapshot, SoloIntent
from pcsx.ring.transport.direct import DirectPath
from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.heart import Heart
from pcsx.ring.transport.heart_port import StoreDeathNotices
from tests.sim.clock import Clock


def identity_of(id: int) -> bytes:
    """Return the private key of node *id*."""
    return hashlib.sha256(b"sim%d" % id).digest()


@dataclass
class Disk:
    """The contents of a disk: everything that was synced, and so survives a power cut."""

    snapshot: Snapshot
    hard: HardState = field(default_factory=HardState)
    entries: list[LogEntry] = field(default_factory=list)
    intents: list[SoloIntent] = field(default_factory=list)
    decided: tuple[tuple[int, int], tuple[int, int]] = ((0, 0), (0, 0))
    """What the hard state and the log say was decided last, by index and term."""
    keys: tuple[bytes, ...] = ()
    """The cluster's keys; empty: the first one."""
    identity: bytes = b""
    """The node's own key; empty: the first one."""
    former: bytes = b""
    coming: bytes = b""
    damage: Damage = Damage.CLEAN
    """The damage that the next start finds."""
    blank: bool = False
    """It holds no cluster's state."""
    failing: str = ""
    """The error of all writes, such as `no space left on device`. No daemon can start then."""
    failed: bool = False
    """It failed in this boot, and is not written to again before the next."""
    slow_ms: int = 0
    """How much longer each sync takes."""
    decisions: dict[int, tuple[bytes, bytes]] = field(default_factory=dict)
    fence_evidence: str = ""

    @property
    def newest_config(self) -> RingConfig:
        """Return the newest configuration on it, decided or not."""
        entries = Entries(self.snapshot.index, self.snapshot.term, self.snapshot.config)
        entries.append(self.entries)
        return entries.voters.newest

    def copy(self) -> Disk:
        """Return a backup."""
        return replace(
            self,
            entries=list(self.entries),
            intents=list(self.intents),
            decisions=dict(self.decisions),
        )

    def rot(self) -> None:
        """Corrupt the log, so that the next start finds bad checksums."""
        self.entries = []
        self.damage = Damage.AMNESIAC

    def write_hard(self, order: Persist) -> None:
        """Write only the first part of a `Persist`, as before a power cut."""
        if order.hard is not None:
            self.hard = order.hard
            self.decided = (max(self.decided[0], order.decided), self.decided[1])

    def write(self, order: Persist) -> None:
        """Write all of a `Persist`."""
        self.write_hard(order)
        if order.snapshot is not None:
            self.snapshot = order.snapshot
            self.entries = [each for each in self.entries if each.index > order.snapshot.index]
            if order.truncate_from == 1:
                self.damage = Damage.CLEAN
                self.decided = ((0, 0), (0, 0))
        if order.truncate_from:
            self.entries = [each for each in self.entries if each.index < order.truncate_from]
        self.entries += order.entries
        self.intents += order.intents
        if order.entries:
            self.decided = (self.decided[0], max(self.decided[1], order.decided))

    def disown(self, boot: int) -> None:
        """Do what `DistrustLog` asks."""
        self.rot()
        self.hard = replace(self.hard, boot_counter=max(boot, self.hard.boot_counter))

    def open(self, me: int, psk: bytes, nonce: int) -> BootRecord:
        """Begin a boot: the boot counter rises first."""
        self.hard = replace(self.hard, boot_counter=self.hard.boot_counter + 1)
        recovered = Recovered(
            self.hard,
            self.snapshot,
            tuple(self.entries),
            self.damage,
            tuple(self.intents),
            self.decided,
        )
        boot = Boot(self.hard.boot_counter, nonce)
        kept = tuple(self.decisions.values())
        return BootRecord(
            me,
            boot,
            recovered,
            self.keys or (psk,),
            kept,
            self.former,
            self.coming,
            fence_evidence=self.fence_evidence,
        )


@dataclass
class Machine:
    """A machine: power, daemon, disk, and the services that run on it, which outlive the daemon."""

    id: int
    name: str
    disk: Disk
    copies: int = 0
    """The machine that this one is a copy of: it has that one's node, key and addresses."""
    host: str = ""
    """Its only address; empty: it has the addresses of its node, whichever these are."""
    number: int = 0
    """The node that the disk says it is, if that is not the system daemon number."""
    entered: int = 0
    """How often a daemon has joined a cluster without restarting."""
    out: str = ""
    """Whether it stays out of its cluster: until it `boots`, or for `ever`."""
    powered: bool = True
    heart: Heart | None = None
    direct: DirectPath = field(default_factory=DirectPath)
    node: Brain | None = None
    boots: int = 0
    """Increases with each start of the daemon. Events for an earlier run are dropped."""
    clock: Clock = field(default_factory=Clock)
    paused_until_ms: int = 0
    pauses_end_ms: set[int] = field(default_factory=set)
    """When its pauses end: what came meanwhile waits until one of these moments."""
    stood_until_ms: int = 0
    """Until when its clock stood still, if it ever did."""
    fence_metadata: bytes = b""
    """Metadata of the fence agent. With `on` and `off`, a reboot is these two orders."""
    hung_ms: dict[str, int] = field(default_factory=dict)
    """Until when the `heart` or the brain (`node`) hangs. A restart ends that."""
    services: dict[str, str] = field(default_factory=dict)
    """Resource -> `started` or `promoted`."""
    saved_attributes: str = ""
    """The file in /run with the transient attributes for the daemon's next run."""
    start_records: dict[str, StartRecord] = field(default_factory=dict)
    """The files in /run that `daemon/io/started.py` keeps."""
    is_outside_ring: bool = False
    """It never counts as a cluster node, even once it is no longer a remote node."""
    pending: deque[Persist] = field(default_factory=deque)
    """Writes that are not synced yet, and are lost in a power cut."""
    children: dict[int, Invocation] = field(default_factory=dict)
    spawn_fails_until_ms: int = 0
    """Until when every spawn fails, as without memory or descriptors."""
    watchdog_fires_ms: int | None = None
    """When the watchdog resets this machine unless it is fed; None if it is not armed."""
    notices: StoreDeathNotices | None = None
    """The death notices that the heart has stored for its supervisor and a crash kernel."""
    quits: list[int] = field(default_factory=list)
    prepared: PrepareLoss | None = None
    """The last loss of a leader that was planned in advance."""
    features: Range = FEATURES
    """The feature levels of the installed release, which apply from the next start."""

    @property
    def node_id(self) -> int:
        """Return which node of the cluster it is."""
        return self.number or self.copies or self.id

    @property
    def era(self) -> tuple[int, int]:
        """Return which boot as a member this is: a daemon may have several."""
        return (self.boots, self.entered)

    @property
    def is_up(self) -> bool:
        """Return whether its daemon is running."""
        return self.powered and self.node is not None

    @property
    def member(self) -> Member | None:
        """Return its daemon's cluster member, if it is running and has joined."""
        return self.node.member if self.node is not None else None

    def record_begin(self, operation: RecordedOperation | None) -> None:
        """Mark the start record of a resource that is about to start or stop."""
        if operation is not None and operation.task in ("start", "stop"):
            record = replace(operation.started, in_progress=True, tracked=True)
            self.start_records[PurePath(operation.file).stem] = record

    def record_result(self, operation: RecordedOperation | None, exit: Exit) -> None:
        """Update or delete the start record after a successful *operation*."""
        if operation is None or exit.code not in (0, 8):
            return
        if operation.task == "stop":
            self.forget_start(operation.file)
        else:
            record = replace(operation.started, in_progress=False, tracked=True)
            self.start_records[PurePath(operation.file).stem] = record

    def forget_start(self, file: str) -> None:
        """Delete the start record in *file*."""
        self.start_records.pop(PurePath(file).stem, None)

    def has(self, host: str) -> bool:
        """Return whether it has the address *host*."""
        return self.host in ("", host)

    def held_ms(self, who: str) -> int:
        """Return until when *who* (`heart`, `node` or `disk`) is paused or hung."""
        if not self.hung_ms:
            return self.paused_until_ms
        return max(self.paused_until_ms, self.hung_ms.get(who, 0))

    def run_agent(self, invocation: Invocation) -> Exit:
        """Do what a resource agent would do here, and return how it exits."""
        env = dict(invocation.env)
        action = invocation.argv[-1]
        resource = env.get("OCF_RESOURCE_INSTANCE", "")
        state = self.services.get(resource)
        match action:
            case "start":
                self.services[resource] = state or "started"
            case "stop":
                self.services.pop(resource, None)
            case "promote":
                self.services[resource] = "promoted"
            case "demote":
                self.services[resource] = "started"
            case "monitor":
                return Exit(code={None: 7, "started": 0, "promoted": 8}[state], took_ms=5)
            case "meta-data":
                return Exit(code=1, took_ms=5)
            case "metadata":
                return Exit(code=0, stdout=self.fence_metadata, took_ms=5)
        return Exit(code=0, took_ms=5)
