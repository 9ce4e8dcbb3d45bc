"""The events that the daemon's state machines receive from the I/O layer.

Many are the result of an effect in `effects.py`, and carry its *ticket*, *job*, *child* or *stream*
number. The *heart* is the daemon's heartbeat process, and the *ledger* is the replicated state that
the Raft log builds.
"""

from typing import Any

from pcsx.agents.types import Exit
from pcsx.common.fencing_hardware import FencingHardware
from pcsx.common.lean import dataclass
from pcsx.common.lease_model import LeaseGap, StoredDeadline
from pcsx.common.readiness_model import DiskFault
from pcsx.common.status_model import StateReply
from pcsx.daemon.state.ledger import Ledger
from pcsx.errors import PcsxError
from pcsx.pe.transition import Transition
from pcsx.protocol import GroupSend
from pcsx.readiness.partial_forecast import ForecastResult
from pcsx.readiness.round_model import RoundResult
from pcsx.ring.port import FromHeart, MachineEffect, Recovered
from pcsx.ring.transport.frames import Boot
from pcsx.values import Tick


@dataclass(frozen=True, slots=True)
class Caller:
    """The client process at the other end of the local socket, as the kernel reports it."""

    uid: int
    gid: int
    pid: int
    user: str
    groups: tuple[str, ...] = ()
    container: str = ""
    """The bundle node, if the client is a tool in its container that connects through pipes."""


@dataclass(frozen=True, slots=True)
class DiskPersisted:
    """The disk has stored the data of the `Persist` with *ticket*."""

    ticket: int


@dataclass(frozen=True, slots=True)
class DiskFailed:
    """The disk could not store the data of the `Persist` with *ticket*."""

    ticket: int
    reason: str


@dataclass(frozen=True, slots=True)
class BootRecord:
    """What a node reads from disk to start a boot (one run of its daemon) in its cluster.

    The new boot's counter is already stored.
    """

    me: int
    boot: Boot
    recovered: Recovered
    psks: tuple[bytes, ...]
    decisions: tuple[tuple[bytes, bytes], ...] = ()
    """The decisions that `WriteDecision` stored: head and body of each, the oldest first."""
    former: bytes = b""
    """The node's previous private key; empty if there was none."""
    coming: bytes = b""
    """The private key that will replace the node's present one; empty if none will."""
    ledger: Ledger | None = None
    """The ledger in the snapshot, if it was decoded beforehand."""
    fence_evidence: str = ""
    """The text that `WriteFenceEvidence` last stored."""


@dataclass(frozen=True, slots=True)
class Stored:
    """A change of the stored state is done, or has failed with *failure*.

    `StartNewBoot` returns the new boot in *boot_record*.
    """

    ticket: int
    boot_record: BootRecord | None = None
    failure: str = ""


@dataclass(frozen=True, slots=True)
class ChildExited:
    """A child process that `Spawn` started has ended."""

    child: int
    exit: Exit


@dataclass(frozen=True, slots=True)
class UnitChanged:
    """A unit of the service manager changed to *state* without a request by this daemon."""

    unit: str
    state: str


@dataclass(frozen=True, slots=True)
class CoverageChecked:
    """The answer to `CoverResources`: what the end of the lease would not silence here.

    *deadline* is what the filters had before this run of the daemon changed it, or None if this
    machine cannot have filters. *gaps* has the ids of primitives, sorted, each with its reason.
    """

    deadline: StoredDeadline | None
    gaps: tuple[tuple[str, LeaseGap], ...] = ()


@dataclass(frozen=True, slots=True)
class ServicesDiscarded:
    """The answer to `DiscardServices`."""


@dataclass(frozen=True, slots=True)
class Crashed:
    """This daemon crashed *times* times in the hour before it started; *cause* is the latest."""

    times: int
    cause: str


@dataclass(frozen=True, slots=True)
class Load:
    """The processor load of this machine over the last minute, in *percent* of one core."""

    percent: int
    cores: int


@dataclass(frozen=True, slots=True)
class Planned:
    """A worker has finished *job*, with a transition or the *failure* that prevented it.

    *read* is the input CIB and *decided* is the full decision. Both are compressed (`packed`), and
    both are empty if there is nothing to do. The *transition* itself may lack its reasons.
    """

    job: int
    transition: Transition | None
    failure: str = ""
    read: bytes = b""
    decided: bytes = b""
    unmanaged: frozenset[str] = frozenset()
    """The scopes that the plan leaves alone (`pe/probing/reprobe_scopes.py`)."""


@dataclass(frozen=True, slots=True)
class LossesSimulated:
    """The *result* of a `Forecast`, or the error that ended it."""

    job: int
    result: ForecastResult | PcsxError


@dataclass(frozen=True, slots=True)
class StartsChecked:
    """The *result* of `CheckStarts`, or the error that ended it."""

    job: int
    result: RoundResult | PcsxError


@dataclass(frozen=True, slots=True)
class DiskChecked:
    """The state directory is `full` or `gone`; *fault* is empty if it is neither."""

    fault: DiskFault


@dataclass(frozen=True, slots=True)
class DiskHasRoom:
    """The disk on which the log ran out of space has had enough free space for a while."""


@dataclass(frozen=True, slots=True)
class AddressRemoved:
    """An address has been removed from a network interface of this machine."""


@dataclass(frozen=True, slots=True)
class CarrierChanged:
    """A network interface of this machine has lost or regained its carrier."""

    connected: tuple[str, ...]
    """The addresses of the interfaces that have a carrier now, such as `192.0.2.1/24`."""


@dataclass(frozen=True, slots=True)
class PacemakerChecked:
    """Pacemaker has started or stopped on this machine."""

    is_running: bool


@dataclass(frozen=True, slots=True)
class Searched:
    """The *result* of a `Search`, or the `PcsxError` that ended it."""

    job: int
    result: Any


@dataclass(frozen=True, slots=True)
class StatusComputed:
    """A worker has computed the state that `status.build.state_of` returns; None if it failed."""

    job: int
    state: StateReply | None


@dataclass(frozen=True, slots=True)
class PlanTried:
    """The answer to `TryPlan`: why the scheduler failed, or an empty string."""

    job: int
    failure: str
    is_busy: bool = False
    """Whether the change was not tried, because too many are waiting."""


@dataclass(frozen=True, slots=True)
class StateWritten:
    """The ledger as bytes, in answer to `EncodeSnapshot`."""

    job: int
    state: bytes


@dataclass(frozen=True, slots=True)
class StateRead:
    """The ledger of a snapshot, in answer to `ReadState`; None if the snapshot is invalid."""

    job: int
    ledger: Ledger | None


@dataclass(frozen=True, slots=True)
class Requested:
    """A client's *request*, as JSON of `protocol.py`; (*client*, *id*) identifies it.

    A message to a group is not JSON, and is already parsed.
    """

    client: int
    id: int
    request: dict[str, object] | GroupSend
    caller: Caller
    size: int = 0
    """The bytes of memory that the request takes."""


@dataclass(frozen=True, slots=True)
class ClientGone:
    """A client closed its connection."""

    client: int


@dataclass(frozen=True, slots=True)
class StreamOpened:
    """A TCP stream is open: `OpenStream` asked for it, or *peer* opened it (*incoming*)."""

    stream: int
    peer: str
    incoming: bool
    local: str = ""
    """This machine's address in the connection, if it is known."""


@dataclass(frozen=True, slots=True)
class StreamData:
    """A whole message (length-prefixed on the wire) arrived on *stream*."""

    stream: int
    data: bytes


@dataclass(frozen=True, slots=True)
class StreamClosed:
    """*stream* is closed, by the other end or by an error: *reason* is the name of the errno."""

    stream: int
    reason: str = ""


@dataclass(frozen=True, slots=True)
class IdentityWritten:
    """`WriteIdentity` has stored the node's keys, or has failed with *failure*.

    *coming* is the key that will replace the present one.
    """

    coming: bytes
    failure: str = ""


@dataclass(frozen=True, slots=True)
class KeysWritten:
    """`WriteKeys` has stored the cluster's *keys*, or has failed with *failure*."""

    keys: tuple[bytes, ...]
    failure: str = ""


@dataclass(frozen=True, slots=True)
class NodeDiscovered:
    """mDNS discovery found a node that waits to join a cluster. This is not authenticated."""

    name: str
    addresses: tuple[str, ...]
    port: int
    fingerprint: str


@dataclass(frozen=True, slots=True)
class HardwareInspected:
    """The result of `InspectHardware`."""

    ticket: int
    hardware: FencingHardware


@dataclass(frozen=True, slots=True)
class Resolved:
    """The result of `Resolve`: (name, addresses), without addresses for an unknown name."""

    ticket: int
    answers: tuple[tuple[str, tuple[str, ...]], ...]
    interfaces: tuple[str, ...] = ()
    """The addresses of this machine, such as `192.0.2.1/24`, the best first."""
    sources: tuple[tuple[str, str], ...] = ()
    """(address, source): from where this machine would send to each answer and to each route."""


@dataclass(frozen=True, slots=True)
class KeyRead:
    """The bootstrap key on this disk, or None and the *problem*."""

    ticket: int
    key: bytes | None
    problem: str = ""


@dataclass(frozen=True, slots=True)
class RingStepped:
    """The *effects* of a ring step that began on the fast path, for the member to apply."""

    effects: list[MachineEffect]


@dataclass(frozen=True, slots=True)
class Terminate:
    """SIGTERM: move or stop the local resources, leave the cluster, and exit with status 0."""


Event = (
    Tick
    | FromHeart
    | RingStepped
    | DiskPersisted
    | DiskFailed
    | Stored
    | IdentityWritten
    | KeysWritten
    | ChildExited
    | UnitChanged
    | CoverageChecked
    | ServicesDiscarded
    | Crashed
    | Load
    | Planned
    | StatusComputed
    | Searched
    | LossesSimulated
    | StartsChecked
    | DiskChecked
    | DiskHasRoom
    | AddressRemoved
    | CarrierChanged
    | PacemakerChecked
    | PlanTried
    | StateWritten
    | StateRead
    | Requested
    | ClientGone
    | StreamOpened
    | StreamData
    | StreamClosed
    | NodeDiscovered
    | HardwareInspected
    | Resolved
    | KeyRead
    | Terminate
)
