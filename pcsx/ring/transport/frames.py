"""The frames that the daemon's two processes exchange over a local SOCK_SEQPACKET socket.

The *heart* handles sessions, heartbeats and the watchdog, and the *brain* does everything else. The
heart never waits for the brain: a frame that does not fit into the socket is dropped and counted.
Frames are not encrypted. `codec.py` encodes and decodes them.
"""

from enum import IntEnum

from pcsx.common.fencing_hardware import WatchdogFault, WatchdogSearch
from pcsx.common.lean import dataclass
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite


@dataclass(frozen=True, slots=True, order=True)
class Boot:
    """One incarnation of the daemon: a persistent counter, and a nonce that tells clones apart."""

    counter: int
    nonce: int

    @property
    def first_request(self) -> int:
        """The base for this boot's request ids.

        Each boot has its own range, so a late response to an earlier boot cannot match a request.
        """
        return self.counter << 32


class Reach(IntEnum):
    """The state of a peer according to the failure detector."""

    UNKNOWN = 0
    """Not heard from since the ring was configured."""
    UP = 1
    SUSPECT = 2
    """Silent for `suspect_ms`, but still a member."""
    DOWN = 3
    """Silent for `down_ms` to all members, or known to be dead."""


class ReachReason(IntEnum):
    """The reason for a peer's state."""

    HEARD = 0
    SILENCE = 1
    DIED = 2
    """Its supervisor reported that the daemon has crashed. Its services may still be running."""
    LEFT = 3
    """It stopped its services and left cleanly."""
    REBOOTED = 4
    """The peer is up in a later boot, so the earlier boot has exited."""
    BRAIN = 5
    """Its heart is alive, but its brain has been silent for 30 s."""
    REMOVED = 6
    PANIC = 7
    """Its crash kernel reported a kernel panic, so none of its processes is still running."""


class Watch(IntEnum):
    """What the heart should do with the watchdog."""

    PET = 0
    """Arm it, and pet it while the brain is alive."""
    BITE = 1
    """Stop petting it: this machine must reset."""
    DISARM = 2
    """Disarm it, because no resource that would have to be stopped is running here."""
    TEST = 3
    """Pet it one last time. The machine is not reset in any other way if it does not fire."""


# --- to the brain ---------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class PeerState:
    """A peer's state changed at *since_ms*. *boot* is the boot that it concerns."""

    node: int
    reach: Reach
    why: ReachReason
    boot: Boot
    since_ms: int


@dataclass(frozen=True, slots=True)
class PeerMessage:
    """A complete, authenticated message from a peer."""

    node: int
    boot: Boot
    payload: bytes


@dataclass(frozen=True, slots=True)
class Reachability:
    """A row of the reachability matrix: the peers that *node* has heard within the *down* timeout.

    *hears* is a bit mask, indexed by node id. The row with the highest *seq* is current. *doubtful*
    means that the node's heart has stalled, so the row is treated as unknown for now.
    """

    node: int
    boot: Boot
    seq: int
    hears: int
    doubtful: bool


@dataclass(frozen=True, slots=True)
class Rows:
    """All known rows, sorted by node; sent when one has changed."""

    rows: tuple[Reachability, ...]


@dataclass(frozen=True, slots=True)
class Doubt:
    """This node's self-doubt score (0 to 7), which rises when its own heartbeats are late.

    After a stall, the node suspects no peer before *silent_until_ms*, which is otherwise 0.
    """

    score: int
    silent_until_ms: int


@dataclass(frozen=True, slots=True)
class RefusedByPeer:
    """A peer has refused this node. *verdict* is one of these:

    - `EXCLUDED`, `FENCED` or `REMOVED`
    - `CLONED`: this node's disk is an old copy
    - `COPY`: another machine is running as this node
    - `SUPERSEDED`: the cluster was restarted with force-new without this node
    - `LINEAGE`: both sides were restarted with force-new, and neither takes precedence
    - `VERSION`: this release is too old or too new for the cluster's feature level
    """

    node: int
    verdict: str
    reason: str


@dataclass(frozen=True, slots=True)
class FeatureOffer:
    """The lowest and highest feature level that the incarnation *boot* of *node* supports.

    The offer is reported even if the node is refused because of it.
    """

    node: int
    boot: Boot
    features: tuple[int, int]


@dataclass(frozen=True, slots=True)
class HeartStats:
    """The heart's counters and link states as JSON, in response to `AskStats`."""

    text: bytes


@dataclass(frozen=True, slots=True)
class UnknownCaller:
    """A node that has the cluster key, but is not in the configuration, has started a handshake."""

    node: int
    host: str
    port: int


@dataclass(frozen=True, slots=True)
class Armed:
    """The watchdog resets the machine *timeout_ms* after the last pet. 0 means no watchdog."""

    timeout_ms: int
    is_discovered: bool = False
    """Whether it was found by a search, as opposed to being named in `pcsx.toml`."""
    fault: WatchdogFault = WatchdogFault.NONE
    driver: str = ""


@dataclass(frozen=True, slots=True, repr=False)
class DirectKeys:
    """The cipher and the keys of a session's direct path."""

    cipher: int
    sending: bytes
    receiving: bytes


@dataclass(frozen=True, slots=True)
class DirectSession:
    """The session with *node*, and its best *link* with that link's address and packet *size*.

    *mine* and *theirs* are the session ids in incoming and outgoing packets. *is_read* is true if
    the peer's brain is reading the direct path.
    """

    node: int
    boot: Boot
    mine: int
    theirs: int
    keys: DirectKeys
    is_read: bool
    link: int
    host: str
    port: int
    size: int


@dataclass(frozen=True, slots=True)
class DirectSessions:
    """All current sessions. A socket for each of *links* is passed along with the frame."""

    sessions: tuple[DirectSession, ...]
    links: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class LeaseReport:
    """The state of the lease that the heart holds for *boot*; sent when it changes.

    *current* and *proposed* are the serials of its tenures (`leaseholder.py`). Without a current
    one, the services are silenced.
    """

    boot: int
    owner: int
    """The last boot under which the services were allowed to send."""
    is_limited: bool
    """Whether the filters have a deadline."""
    current: int | None
    proposed: int | None
    duration_ms: int
    """That of the proposed tenure."""


@dataclass(frozen=True, slots=True)
class AskGrantAges:
    """Request `GrantAges` for *nodes*, on behalf of the DC *asker*."""

    asker: int
    term: int
    asked_ms: int
    nodes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class GrantAges:
    """For how many ms the heart has not renewed the lease of each node in *question*."""

    question: AskGrantAges
    ages: tuple[tuple[int, int], ...]


ToBrain = (
    PeerState
    | PeerMessage
    | Rows
    | Doubt
    | RefusedByPeer
    | FeatureOffer
    | HeartStats
    | Armed
    | UnknownCaller
    | DirectSessions
    | LeaseReport
    | GrantAges
)


# --- to the heart ---------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ConfigureHeart:
    """Join the ring described by *config* (`RingConfig.to_bytes`) as node *me*, or reconfigure it.

    *identity* is the secret behind this node's key in *config*. *others* are the node's other
    secrets during a key rotation. *psks* are the cluster keys, starting with the active one.
    *behind* means that *config* is stale: a node that it lacks may have rejoined, and is not told
    that it was removed. *usable_suites* are the cipher suites that work on this machine.
    """

    me: int
    boot: Boot
    config: bytes
    identity: bytes
    psks: tuple[bytes, ...]
    others: tuple[bytes, ...] = ()
    behind: bool = False
    usable_suites: tuple[CipherSuite, ...] = ALL_SUITES


@dataclass(frozen=True, slots=True)
class Unconfigure:
    """Leave the ring, forget all peers, and wait to join a cluster."""


@dataclass(frozen=True, slots=True)
class Transmit:
    """Send *payload* (up to 1 MB) to each of *nodes*, without retransmission.

    If *direct* is true, it may take the direct path (`direct.py`) and overtake earlier messages.
    """

    nodes: tuple[int, ...]
    payload: bytes
    direct: bool = False


@dataclass(frozen=True, slots=True)
class AskDirect:
    """Request `DirectSessions` from now on, whenever they change."""


@dataclass(frozen=True, slots=True)
class Pulse:
    """The brain is alive. Every frame shows that; this one is sent if there is no other."""


@dataclass(frozen=True, slots=True)
class Farewell:
    """Notify all peers that this node has stopped its services and is leaving."""


@dataclass(frozen=True, slots=True)
class NoPower:
    """A fence device reports that *node*, in its incarnation *boot*, is powered off.

    If no node hears it, it is declared down without waiting for `down_ms`.
    """

    node: int
    boot: Boot


@dataclass(frozen=True, slots=True)
class AskStats:
    """Request `HeartStats`."""


@dataclass(frozen=True, slots=True)
class Guard:
    """Set how the heart uses the watchdog."""

    watch: Watch
    search: WatchdogSearch = WatchdogSearch.NONE
    timeout_s: int = 0
    """The cluster's timeout for the next arming, or 0. One in `pcsx.toml` overrides it."""
    feed_until_ms: int = 0
    """When the node's lease allows no more feeds; 0: there is no such time."""


@dataclass(frozen=True, slots=True)
class GrantLeases:
    """Renew the leases of *nodes* from now on, and of no others."""

    nodes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class RelayGrant:
    """The witness, which has no heart, has echoed this node's *stamp_ms* to the brain."""

    stamp_ms: int


@dataclass(frozen=True, slots=True)
class InheritLease:
    """Take charge of the filters for the *boot* of *node*. They have *until_ms* and *owner*."""

    node: int
    boot: int
    until_ms: int
    owner: int


@dataclass(frozen=True, slots=True)
class ProposeTenure:
    """Begin a tenure that a quorum of *weights* renews. One without voters never ends."""

    serial: int
    weights: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class ConfirmTenure:
    """The log has the record of the tenure *serial*, which now replaces the current one."""

    serial: int


@dataclass(frozen=True, slots=True)
class EndLease:
    """End all tenures at once."""


@dataclass(frozen=True, slots=True)
class ReleaseLease:
    """Lift the deadline without a record, because nothing that it covers is running."""


LeaseCommand = InheritLease | ProposeTenure | ConfirmTenure | EndLease | ReleaseLease

ToHeart = (
    ConfigureHeart
    | Unconfigure
    | Transmit
    | Pulse
    | Farewell
    | NoPower
    | AskStats
    | Guard
    | AskDirect
    | GrantLeases
    | RelayGrant
    | AskGrantAges
    | LeaseCommand
)
