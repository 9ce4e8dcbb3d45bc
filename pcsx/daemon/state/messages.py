"""The messages that members exchange outside the replicated log, and their encoding.

Most are delivered to all members of a *view* (the current agreed membership) in the same order, so
every member builds the same cluster state. Each node first sends its full status in a new view, and
then only changes. The other messages are the DC's orders, fencing requests and results, and the
requests that a node forwards for its clients.

A *boot* is one run of a node's daemon, a *case* is a fencing request in the log, and a *ticket*
here is the id of a request.

An *order* is one action that the DC sends to a node, and (term, transition, action) identifies it.
The node answers with `OperationFinished`, `Acknowledged`, `HistoryDeleted` or `Declined`.
"""

from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.state.compression import packed, unpacked
from pcsx.daemon.state.event_history import HistoryEvent
from pcsx.daemon.state.lease_records import LeaseRecord
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.ring.codec import Codec, Malformed
from pcsx.ring.port import ViewId
from pcsx.ring.services.service_messages import is_sent
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.text.released_texts import UNRECORDED_PROBE

Pairs = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class LostNode:
    """A node outside the view, with its last known state. *since_s* is wall time."""

    node: int
    boot: Boot
    why: ReachReason
    since_s: int
    attributes: Pairs
    records: tuple[OpRecord, ...]


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node's full status, sent when it enters a view, with what it knows about lost nodes."""

    boot: Boot
    wall_s: int
    attributes: Pairs
    records: tuple[OpRecord, ...]
    lost: tuple[LostNode, ...]
    fencing: tuple[int, ...]
    """Fencing cases that the node is carrying out."""
    fenced: tuple[FenceResult, ...]
    """Results of cases that are still open in the log."""
    devices: tuple[str, ...]
    """Ids of the fence devices that run on the node, which has verified access to them."""
    applied: int
    """The last log index that the node has applied."""
    term: int
    """The highest term whose orders the node has seen. It refuses lower ones."""
    transition: int
    """The highest transition number whose orders the node has seen.

    The next DC continues the numbers from there.
    """


@dataclass(frozen=True, slots=True)
class ShortStatus:
    """A node's *status* in *view*, without the records and lost nodes that all members have.

    It replaces `NodeStatus` if all members come from the same view and had sent their status there.
    """

    view: ViewId
    status: NodeStatus


@dataclass(frozen=True, slots=True)
class OperationFinished:
    """The result of an operation on the sender, with the attributes that it changed."""

    record: OpRecord
    attributes: Pairs = ()
    """(name, value) pairs. An empty value deletes the attribute."""


@dataclass(frozen=True, slots=True)
class AttributesChanged:
    """Changed transient attributes of *node*. An empty value deletes an attribute."""

    node: int
    attributes: Pairs


@dataclass(frozen=True, slots=True)
class HistoryDeleted:
    """The sender has deleted its history of *resource*, or of all resources if that is empty.

    The other fields identify the DC's order, and are 0 if there was none.
    """

    resource: str
    term: int = 0
    transition: int = 0
    action: int = 0


@dataclass(frozen=True, slots=True)
class Orders:
    """The DC's orders to *node* in *term*. Members ignore them outside of *view*.

    The ring resends an undelivered message in the next view, but by then the DC has abandoned these
    orders.
    """

    term: int
    view: ViewId
    node: int
    orders: tuple[ActionOrder, ...]


@dataclass(frozen=True, slots=True)
class NotifiedOperation:
    """An operation that a notification reports: *action* of a transition, on *node*."""

    node: int
    resource: str
    action: int


@dataclass(frozen=True, slots=True)
class OwedNotification:
    """A post-notification *order* for node *target*, due once all operations in *after* succeed.

    *member* is the cluster node that must receive the order.
    """

    member: int
    target: int
    order: ActionOrder
    after: tuple[NotifiedOperation, ...]


@dataclass(frozen=True, slots=True)
class Declined:
    """An order has left no operation record: it was not carried out, or is an unrecorded probe.

    *why* is the reason, such as `STALE` for an old term or no lease.
    """

    term: int
    transition: int
    action: int
    why: str

    @property
    def is_unrecorded_probe(self) -> bool:
        """Whether the order was a probe that did run, but is not in the operation history."""
        return self.why == UNRECORDED_PROBE


@dataclass(frozen=True, slots=True)
class Acknowledged:
    """An order without an operation record is done: a notify, or the end of a recurring operation.

    *key* names the recurring operation of *resource* that has ended.
    """

    term: int
    transition: int
    action: int
    resource: str = ""
    key: str = ""


@dataclass(frozen=True, slots=True)
class CleanupRequested:
    """An administrator's cleanup of *resource* on *node*: failures, or with *refresh* all history.

    An empty *resource* means all resources. With *operation*, only its failures are deleted, and
    only those at *interval_ms* unless that is below zero.
    """

    node: int
    resource: str
    refresh: bool
    operation: str = ""
    interval_ms: int = -1


@dataclass(frozen=True, slots=True)
class FenceOrder:
    """The DC orders *executor* to carry out the committed fencing *case*."""

    term: int
    case: int
    executor: int
    target: str
    action: str
    timeout_ms: int
    delay_ms: int = 0


CEDED: Final = "ceded"
"""The reason of a result that says nothing about the target: the case was handed over."""


@dataclass(frozen=True, slots=True)
class FenceResult:
    """The result of fencing *case*, repeated until the log has closed the case."""

    case: int
    ok: bool
    reason: str
    device: str
    took_ms: int


@dataclass(frozen=True, slots=True)
class NodeReleased:
    """The DC allows *node* to leave, because its resources are stopped."""

    node: int


@dataclass(frozen=True, slots=True)
class UnblockQuorum:
    """The administrator *by* cancels `wait_for_all` for the members of this view."""

    by: str


@dataclass(frozen=True, slots=True)
class Forward:
    """A request of the sender's client to the leader: JSON, with the sender's *ticket*."""

    leader: int
    ticket: int
    request: bytes
    caller: str


@dataclass(frozen=True, slots=True)
class ForwardReply:
    """The leader's reply (JSON) to the `Forward` (*node*, *ticket*).

    The receiver first applies the log up to *index*.
    """

    node: int
    ticket: int
    reply: bytes
    index: int
    last: bool


@dataclass(frozen=True, slots=True)
class DirectRequest:
    """A request of the sender's client to the receiver alone, as JSON.

    *boot* and *ticket* are the sender's. The sender repeats the request until it is answered.
    """

    boot: int
    ticket: int
    request: bytes
    caller: str


@dataclass(frozen=True, slots=True)
class DirectReply:
    """The reply (JSON) to a `DirectRequest`. The receiver first applies the log up to *index*."""

    boot: int
    ticket: int
    reply: bytes
    index: int


@dataclass(frozen=True, slots=True)
class Served:
    """A message of the services for applications. `daemon.services` encodes its payload, *word*."""

    word: bytes


@dataclass(frozen=True, slots=True)
class KeyHeld:
    """The sender has stored the cluster key with this *sha256*; *used* if it is active there."""

    sha256: bytes
    used: bool


@dataclass(frozen=True, slots=True)
class KeyOffer:
    """The leader sends the cluster's next *key* to the receiver alone."""

    key: bytes


@dataclass(frozen=True, slots=True)
class KeyChangeRequest:
    """The sender asks the leader to put *public* into the configuration as the sender's key."""

    public: bytes


@dataclass(frozen=True, slots=True)
class ForwardedReports:
    """Reports of the remote node *node*: messages encoded by `encode`."""

    node: int
    messages: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class RemoteGone:
    """The remote node *node* has stopped responding in this *boot*, or has left cleanly."""

    node: int
    boot: Boot
    why: ReachReason


@dataclass(frozen=True, slots=True)
class RemoteBack:
    """The lost remote node *node* is responding again, so its connection may be started."""

    node: int


class RelayStep(IntEnum):
    """The events of a relayed stream. A PIECE is joined with the next DATA."""

    OPEN = 1
    PIECE = 2
    DATA = 3
    CLOSE = 4


@dataclass(frozen=True, slots=True)
class Relayed:
    """One *step* of a TCP *stream* to a remote node that another member relays.

    The receiver *node* is the relay, or, if *back* is set, the member that owns the stream. *data*
    is the address, the encrypted bytes, or the reason for closing.
    """

    node: int
    stream: int
    back: bool
    step: RelayStep
    data: bytes


@dataclass(frozen=True, slots=True)
class HistoryShared:
    """History *events* that are not committed yet, and that other members may lack."""

    events: tuple[HistoryEvent, ...]


@dataclass(frozen=True, slots=True)
class DeliveryOrder:
    """Asks the member *node* to deliver *message* (JSON) to the *recipient* of an alert."""

    node: int
    ticket: int
    recipient: str
    message: str
    addresses_done: tuple[str, ...]
    """The mail addresses that need no further attempt."""


@dataclass(frozen=True, slots=True)
class DeliveryResult:
    """The alert agent for the `DeliveryOrder` *ticket* of *node* has exited with *status*."""

    node: int
    ticket: int
    recipient: str
    status: int
    addresses_done: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class LeaseRequest:
    """The sender asks the leader to commit this *record* of its lease."""

    record: LeaseRecord


@dataclass(frozen=True, slots=True)
class GrantQuery:
    """The DC *asker* wants to know for how long the members have granted *nodes* no lease."""

    asker: int
    term: int
    asked_ms: int
    nodes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class GrantReport:
    """The sender's answer to *query*: each node, with that time in ms."""

    query: GrantQuery
    ages: tuple[tuple[int, int], ...]


ViewMessage = (
    NodeStatus
    | ShortStatus
    | OperationFinished
    | AttributesChanged
    | HistoryDeleted
    | Orders
    | OwedNotification
    | Declined
    | Acknowledged
    | CleanupRequested
    | FenceOrder
    | FenceResult
    | NodeReleased
    | UnblockQuorum
    | Forward
    | ForwardReply
    | DirectRequest
    | DirectReply
    | Served
    | KeyHeld
    | KeyOffer
    | KeyChangeRequest
    | ForwardedReports
    | RemoteGone
    | RemoteBack
    | Relayed
    | HistoryShared
    | DeliveryOrder
    | DeliveryResult
    | LeaseRequest
    | GrantQuery
    | GrantReport
)

_CODEC: Final[Codec[ViewMessage]] = Codec(
    1,
    {
        1: NodeStatus,
        2: OperationFinished,
        3: AttributesChanged,
        4: HistoryDeleted,
        5: Orders,
        6: Declined,
        7: CleanupRequested,
        8: FenceOrder,
        9: FenceResult,
        10: NodeReleased,
        12: Forward,
        13: ForwardReply,
        14: Acknowledged,
        15: Served,
        16: UnblockQuorum,
        17: DirectRequest,
        18: DirectReply,
        30: KeyHeld,
        31: KeyOffer,
        32: KeyChangeRequest,
        40: ForwardedReports,
        41: RemoteGone,
        42: RemoteBack,
        43: Relayed,
        44: ShortStatus,
        50: OwedNotification,
        60: HistoryShared,
        61: DeliveryOrder,
        62: DeliveryResult,
        # From level 9 on:
        70: LeaseRequest,
        71: GrantQuery,
        72: GrantReport,
    },
)


def encode(message: ViewMessage) -> bytes:
    """Return *message* as bytes. A process group message is sent without an envelope."""
    if message.__class__ is Served and is_sent(message.word):
        return packed(message.word)
    return packed(_CODEC.encode(message))


def decode(data: bytes) -> ViewMessage:
    """Return the message in *data*, or raise `Malformed`."""
    data = unpacked(data)
    if is_sent(data):
        return Served(data)
    message = _CODEC.decode(data)
    if message.__class__ is Served and is_sent(message.word):
        raise Malformed("a process group message must not be wrapped in an envelope")
    return message
