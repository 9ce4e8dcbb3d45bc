"""The effects that the daemon's state machines return instead of doing I/O themselves.

Most are carried out by `daemon/io`, which reports the result as an event (`events.py`) with the
same request number (*ticket*, *job*, *child* or *stream*). The last group is handled internally.

The *brain* is the daemon's main process and the *heart* its heartbeat process. The *ring* is the
membership and messaging layer, and the *ledger* is the replicated state that the Raft log builds. A
*boot* is one incarnation of a node in its cluster.
"""

from collections.abc import Callable, Mapping
from dataclasses import field
from datetime import datetime

from pcsx.agents.invoke import Host
from pcsx.agents.types import Invocation
from pcsx.catalog.model import AgentKey
from pcsx.cib.document import Cib
from pcsx.cib.state.status import Situation
from pcsx.common.lean import dataclass
from pcsx.common.status_model import DaemonFacts
from pcsx.daemon.state.ledger import LedgerSnapshot
from pcsx.daemon.state.messages import DirectRequest, Forward
from pcsx.group_wire import Arrived, Placed
from pcsx.readiness.partial_forecast import ForecastResult
from pcsx.readiness.round_model import Activity, CheckCache, WatchedProgram
from pcsx.ring.port import (
    DiskReturned,
    FetchSnapshot,
    Note,
    Persist,
    SendFrame,
    Snapshot,
    ToWitness,
)


@dataclass(frozen=True, slots=True)
class Spawn:
    """Start a child in its own process group; `ChildExited` reports its exit.

    *kind* is `operation` or `fence`. The child is killed when this boot ends.
    """

    child: int
    invocation: Invocation
    kind: str = "operation"
    follows_failure: bool = False
    """Whether its resource has failed since it was last started or stopped."""


@dataclass(frozen=True, slots=True)
class LoadAgent:
    """Start the fence agent *argv* with *env* in advance, so that it is ready when needed.

    The agent does not fence anything until a `Spawn` of the same *child* supplies its options. A
    bundled agent logs in meanwhile, if *login* has the expected options. `Kill` terminates the
    agent. `ChildExited` follows only after a `Spawn`.
    """

    child: int
    argv: tuple[str, ...]
    env: tuple[tuple[str, str], ...]
    login: bytes = b""


@dataclass(frozen=True, slots=True)
class Kill:
    """Kill the child's process group at once; `ChildExited` follows if there was a `Spawn`."""

    child: int


@dataclass(frozen=True, slots=True)
class LeasedResource:
    """A primitive whose processes or address the lease must cover on this node."""

    id: str
    agent: AgentKey
    params: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class CoverResources:
    """Put the lease's filter on *resources*, and on no others, now and at each of their starts.

    `CoverageChecked` answers, and follows again whenever its content changes.
    """

    resources: tuple[LeasedResource, ...]


@dataclass(frozen=True, slots=True)
class FreezeServices:
    """Freeze the processes of the covered resources, because the lease has ended."""


@dataclass(frozen=True, slots=True)
class ThawServices:
    """Let the frozen processes go on, because the lease is back and nobody has taken over."""


@dataclass(frozen=True, slots=True)
class DiscardServices:
    """Silence the covered resources that are running now for good, and kill their processes.

    `ServicesDiscarded` answers once no later lease can let a packet of theirs out.
    """


@dataclass(frozen=True, slots=True)
class PlanTransition:
    """Run the scheduler in a worker on the CIB as of *wall*; `Planned` answers.

    The transition leaves out actions that may depend on *busy*: (resource, node) of operations that
    are still running.
    """

    job: int
    situation: Situation
    wall: datetime
    busy: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class PrepareLoss:
    """Precompute, in a worker, the plan for the loss of the node with the id *node*.

    There is no answer. The next `PlanTransition` uses the plan if *situation* has not changed
    otherwise. *urgent*: the node is already missing heartbeats.
    """

    situation: Situation
    node: str
    urgent: bool


@dataclass(frozen=True, slots=True)
class Search:
    """Call *work*, which evaluates an XPath or a pattern from *user*, in a child with limits.

    *work* must not change any state, and its result must be picklable. `Searched` answers.
    """

    job: int
    user: str
    work: Callable[[], object]


@dataclass(frozen=True, slots=True)
class ComputeStatus:
    """Compute the cluster's state from *cib* as of *wall* in a worker; `StatusComputed` answers.

    *live* holds facts that only the daemon has; see `status.build.state_of`.
    """

    job: int
    cib: Cib
    live: DaemonFacts
    wall: datetime
    hide_inactive: bool = False


@dataclass(frozen=True, slots=True)
class Forecast:
    """Simulate the loss of each node in a child process; `LossesSimulated` answers.

    The child calls *read* for the CIB. *unfit* lists the (resource, node) of starts that would
    fail.
    """

    job: int
    read: Callable[[], Cib]
    wall: datetime
    unfit: tuple[tuple[str, str], ...]
    previous: ForecastResult | None
    """The last result, from which the child reuses what has not changed."""


@dataclass(frozen=True, slots=True)
class CheckStarts:
    """Check in a child process whether *host* could start the services; `StartsChecked` answers.

    The child calls *read* for the CIB. *cache* has the results of the last round.
    """

    job: int
    read: Callable[[], Cib]
    wall: datetime
    host: Host
    cache: CheckCache
    is_awaited: bool
    """Whether a client is waiting. If so, the child runs at normal priority."""
    activity: Activity
    config_key: bytes = field(repr=False)
    """The key for the digests of configuration files."""
    resources: tuple[str, ...] = ()
    read_committed: Callable[[], Cib] | None = None
    """Set with *resources* if *read* returns a CIB not yet committed (`readiness.prechecks`)."""
    is_round: bool = False
    """Whether *read* returns the committed CIB, so that the file service gets the result."""


@dataclass(frozen=True, slots=True)
class SearchLocalData:
    """Search in a child process for the local data of *programs*; `Searched` answers."""

    job: int
    host: Host
    programs: tuple[WatchedProgram, ...]


@dataclass(frozen=True, slots=True)
class TryPlan:
    """Check in a worker that the scheduler can plan the change from *before* to *cib*.

    `PlanTried` answers.
    """

    job: int
    cib: Cib
    before: Cib
    wall: datetime


@dataclass(frozen=True, slots=True)
class EncodeSnapshot:
    """Encode a snapshot of the ledger, in slices and in a thread; `StateWritten` answers."""

    job: int
    still: LedgerSnapshot


@dataclass(frozen=True, slots=True)
class ReadState:
    """Decode the ledger in a snapshot's *state*, in a thread; `StateRead` answers."""

    job: int
    state: bytes


@dataclass(frozen=True, slots=True)
class WriteFenceEvidence:
    """Store this node's report about fencing for the next `BootRecord`. There is no answer."""

    text: str


@dataclass(frozen=True, slots=True)
class WriteDecision:
    """Store a scheduler decision on disk for `transition show`, and delete those in *gone*.

    *body* is None if the stored body is still valid and only the *head* has changed.
    """

    number: int
    head: bytes
    body: bytes | None
    gone: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Reply:
    """Reply to a request with an object from `protocol.py`, or with a process group message.

    *last* completes the request. Earlier replies report progress.
    """

    client: int
    id: int
    reply: Mapping[str, object] | Arrived | Placed
    last: bool = True


@dataclass(frozen=True, slots=True)
class PackedReplies:
    """Replies to a process group client, already in the format of `group_wire.py`."""

    client: int
    data: bytes


@dataclass(frozen=True, slots=True)
class StoreNewCluster:
    """Store a new cluster's state (keys, first snapshot) on this disk, completely or not at all.

    *secrets* are (name, key) pairs, which are written to `member.json` with mode 0600. The next
    boot's counter will be above *boot*. `Stored` answers.
    """

    ticket: int
    cluster: str
    me: int
    secrets: tuple[tuple[str, bytes], ...]
    snapshot: Snapshot
    boot: int = 0


@dataclass(frozen=True, slots=True)
class WriteKeys:
    """Store the cluster's *keys* on disk, the key for outgoing connections first.

    `KeysWritten` answers.
    """

    cluster: str
    keys: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class WriteIdentity:
    """Store this node's private keys: the current, previous (*former*) and next (*coming*) one.

    An empty *former* or *coming* means that no such key exists. `IdentityWritten` answers.
    """

    identity: bytes
    former: bytes
    coming: bytes = b""


@dataclass(frozen=True, slots=True)
class DiscardClusterState:
    """Erase the cluster's state on this disk, so that the node is no longer in a cluster.

    `Stored` answers.
    """

    ticket: int
    cluster: str
    keeps_copy: bool = False
    """Whether to move the state aside instead, because the node is rejoining the same cluster."""
    is_removed: bool = False
    """Whether the cluster goes on without this node, which then loses its bootstrap key too."""


@dataclass(frozen=True, slots=True)
class DistrustLog:
    """Mark the log on this disk as untrusted: other nodes have seen a later state of this node.

    The next boot's counter will be above *boot*, and the node does not vote until it has fetched
    the log again. `Stored` answers.
    """

    ticket: int
    cluster: str
    boot: int


@dataclass(frozen=True, slots=True)
class StartNewBoot:
    """Begin a new boot in the cluster on this disk, with a higher counter. `Stored` answers."""

    ticket: int
    cluster: str


@dataclass(frozen=True, slots=True)
class StoreRemote:
    """Store this machine's *credentials* as a remote node, or delete them if empty.

    `Stored` answers.
    """

    ticket: int
    credentials: bytes


@dataclass(frozen=True, slots=True)
class ServeContainer:
    """Provide the agents' tools inside *container*, which hosts the bundle node *node*.

    *fresh*: the container is about to start. `Stored` answers once its files are written.
    """

    ticket: int
    container: str
    node: str
    fresh: bool


@dataclass(frozen=True, slots=True)
class ForgetStart:
    """Delete the *file* that tells the next boot how a resource was started."""

    file: str


@dataclass(frozen=True, slots=True)
class GuardUnits:
    """Give exactly these systemd *units* a start guard. Anybody can still start the *lifted* ones.

    There is no answer.
    """

    units: frozenset[str]
    lifted: frozenset[str]
    start_records: frozenset[tuple[str, str]] = frozenset()
    """Each unit that an agent starts, with the file that exists while the agent may do so."""
    managed_units: frozenset[str] = frozenset()
    """The units that the daemon starts, guarded or not. A guard covers all units of the service."""
    resource_units: frozenset[str] = frozenset()
    """The units of all resources. None of them counts as a part of another's service."""


@dataclass(frozen=True, slots=True)
class SaveAttributes:
    """Store *text* for the daemon's next run, until the machine reboots. Empty: delete it."""

    text: str


@dataclass(frozen=True, slots=True)
class LeaveContainer:
    """Stop serving *container*, which is about to stop, and delete its files."""

    container: str


@dataclass(frozen=True, slots=True)
class RemoteRequest:
    """A request from a client on the remote node *node*; `MemberRemotes.answer` answers."""

    node: int
    ticket: int
    request: dict[str, object]
    user: str
    groups: tuple[str, ...]
    container: str = ""
    """The node of a bundle, if the client is a tool in its container."""


@dataclass(frozen=True, slots=True)
class ReadKey:
    """Read the bootstrap key; `KeyRead` answers. Used only while waiting to join a cluster."""

    ticket: int


@dataclass(frozen=True, slots=True)
class OpenStream:
    """Connect to (*host*, *port*) by TCP within *timeout_ms*.

    `StreamOpened` or `StreamClosed` answers. A probe only tests whether the port is open.
    """

    stream: int
    host: str
    port: int
    timeout_ms: int = 3000
    is_probe: bool = False


@dataclass(frozen=True, slots=True)
class SendStream:
    """Write one message (at most 64 MB, length-prefixed on the wire) to *stream*."""

    stream: int
    data: bytes


@dataclass(frozen=True, slots=True)
class TrustStream:
    """Lift the limits for unauthenticated peers from the incoming *stream*."""

    stream: int


@dataclass(frozen=True, slots=True)
class CloseStream:
    """Close *stream* once all sent data has left."""

    stream: int


@dataclass(frozen=True, slots=True)
class InspectHardware:
    """Find out what this machine has for fencing; `HardwareInspected` answers."""

    ticket: int


@dataclass(frozen=True, slots=True)
class Resolve:
    """Resolve host *names* in a thread with the system's resolver; `Resolved` answers."""

    ticket: int
    names: tuple[str, ...]
    routes: tuple[str, ...] = ()
    """Further addresses for which to look up the route."""


@dataclass(frozen=True, slots=True)
class Announce:
    """Advertise by mDNS that this node is waiting to join a cluster, or stop if *on* is false."""

    on: bool
    name: str = ""
    fingerprint: str = ""


@dataclass(frozen=True, slots=True)
class Discover:
    """Search for waiting nodes by mDNS for *for_ms*; `NodeDiscovered` reports each."""

    for_ms: int


@dataclass(frozen=True, slots=True)
class RememberStopped:
    """Store whether this node stays out of its cluster when the daemon restarts.

    A reboot of the machine clears this marker, unless it is *lasting*.
    """

    on: bool
    lasting: bool = False


@dataclass(frozen=True, slots=True)
class NotifyServiceManager:
    """Report this daemon's state to the service manager in one line (sd_notify STATUS)."""

    text: str
    ready: bool = False


@dataclass(frozen=True, slots=True)
class ResetMachine:
    """Reset this machine at once, as its reset button would, or power it off."""

    why: str
    powers_off: bool = False


@dataclass(frozen=True, slots=True)
class ExitDaemon:
    """Exit with *status*, after all earlier effects have been carried out."""

    status: int


@dataclass(frozen=True, slots=True)
class BeginRemote(ExitDaemon):
    """Restart as the remote node whose credentials `StoreRemote` has stored.

    This happens in the same process if possible. Otherwise the daemon exits with *status*, and the
    supervisor restarts it.
    """


# --- effects that the brain handles itself ---


@dataclass(frozen=True, slots=True)
class LeftRing:
    """This node has left the ring and runs no resources. *refused*: why the others reject it."""

    refused: str = ""


@dataclass(frozen=True, slots=True)
class AskWitnessAboutLease:
    """Have the witness withhold the lease of the lost *node*; `WitnessGrantAge` answers."""

    asked_ms: int
    node: int


@dataclass(frozen=True, slots=True)
class ServeForward:
    """Serve the request of a client on *node*; `Forwards.answer` sends the answer."""

    node: int
    forward: Forward | DirectRequest


@dataclass(frozen=True, slots=True)
class UseIdentity:
    """Authenticate with the private key *identity* from now on."""

    identity: bytes


Effect = (
    SendFrame
    | Persist
    | Spawn
    | LoadAgent
    | Kill
    | CoverResources
    | FreezeServices
    | ThawServices
    | DiscardServices
    | PlanTransition
    | PrepareLoss
    | ComputeStatus
    | Forecast
    | CheckStarts
    | SearchLocalData
    | Search
    | TryPlan
    | EncodeSnapshot
    | ReadState
    | WriteDecision
    | WriteFenceEvidence
    | Reply
    | PackedReplies
    | StoreNewCluster
    | WriteKeys
    | DiscardClusterState
    | DistrustLog
    | WriteIdentity
    | StartNewBoot
    | StoreRemote
    | ServeContainer
    | ForgetStart
    | GuardUnits
    | SaveAttributes
    | LeaveContainer
    | RemoteRequest
    | ReadKey
    | OpenStream
    | SendStream
    | TrustStream
    | CloseStream
    | InspectHardware
    | Resolve
    | Announce
    | Discover
    | RememberStopped
    | NotifyServiceManager
    | ResetMachine
    | ExitDaemon
    | Note
    | LeftRing
    | ServeForward
    | UseIdentity
    | ToWitness
    | AskWitnessAboutLease
    | FetchSnapshot
    | DiskReturned
)
