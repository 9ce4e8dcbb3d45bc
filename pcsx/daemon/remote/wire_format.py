"""The messages between a cluster node and a remote node, as JSON.

*Orders* (operations to run) and reports are the same messages as between members, in base64. If
several members connect, the remote node obeys the highest `Claim`. The requests, by their `ask`:

    attend   take orders from this stream; answered with `attending`
    ping     answered with `pong`, which a member with quorum follows with a `lease`
    lease    the leader's lease, without which nothing is started or promoted
    orders   run operations; their results follow as `told`
    abort    kill a start that is running
    tell     apply an attribute change or a cleanup
    anew     the view has changed: drop the orders that have not begun, and send the full status
    answer   the reply to `asks`
    bye      the daemon, which has sent `leaving`, may exit

Four need no `attend`: `deadlines` (the stops that a partition without quorum asks for), `present`
(answered with the boot's number), `release` (leave the cluster; answered with `released`, the
resources that failed to stop) and `cipher` (`ports/suite_report.py`).
"""

import base64
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, NotRequired, Required, TypedDict

from pcsx.common.lean import dataclass
from pcsx.daemon.executor.outside_starts import NO_GUARDS, GuardChoice
from pcsx.daemon.executor.own_stops import StopDeadline
from pcsx.daemon.state import messages
from pcsx.daemon.state.messages import ViewMessage
from pcsx.daemon.state.records import ActionOrder
from pcsx.ring.codec import Malformed
from pcsx.text.typed_json import decode

PING_MS: Final = 1_000
"""Interval in ms at which a member pings its remote nodes."""

Claim = tuple[int, int, int]
"""Term, transition and action of the order that started or moved a connection."""


class ContainerClaim(TypedDict):
    """What the host of a container needs to connect to the node in it."""

    start: str  # the encoded order that starts the connection
    boot: int  # the node's newest boot, as the member knows it
    attributes: messages.Pairs  # its transient attributes, kept if the container was not restarted


class ToRemote(TypedDict, total=False):
    """A cluster node's request to a remote node. `ask` determines which other keys it has."""

    ask: Required[str]
    over: int  # the remote node's last boot that the cluster has recorded as down; 0: none
    # attend; also ping and orders, if they have changed
    rules: dict[str, object]  # `RemoteRules`
    index: int  # the log index of `config`
    config: str  # the committed `RingConfig`, which has the members' keys
    # attend
    claim: Claim
    boot: int  # the boot that this connection last reached; 0: none
    repeated: list[str]  # unconfirmed `tell` messages, applied only if `boot` is still running
    inside: ContainerClaim  # present if the connection is for a container on the remote node
    # lease
    term: int  # the leader's Raft term
    left_ms: int  # the lease ends at `stamp + left_ms`, so a delay in transit cannot extend it
    stamp: int  # the remote node's own time, echoed from `pong` or from the reply to `attend`
    # lease, deadlines
    deadlines: list[StopDeadline]  # they replace all earlier ones
    # orders, tell
    orders: str  # an encoded `Orders`
    message: str  # the encoded message of a `tell`
    status: bool  # whether to send the full status after applying `message`
    # abort
    order: Claim  # the id of the start
    # answer
    ticket: int  # that of the `RemoteClientRequest`
    reply: dict[str, object]
    last: bool  # whether this is the request's final reply
    # bye
    recorded: bool  # whether the cluster's log records the resources that keep running


class RemoteClientRequest(TypedDict):
    """The request of a client on a remote node, sent as `asks` for a cluster node to answer."""

    ticket: int  # chosen by the remote node, to match the `answer`
    request: dict[str, object]
    user: str
    groups: tuple[str, ...]
    container: NotRequired[str]  # the bundle node in which the client runs; empty: none


class FromRemote(TypedDict, total=False):
    """A remote node's message. The first four keys come together, and each other one alone.

    Refusals are handled before this type is decoded: `stale` (another stream has the claim), `over`
    (this boot is recorded as down), `ended` (the container is not running) and `error` (a text).
    """

    attending: Claim  # the accepted claim
    status: str  # the encoded `NodeStatus`
    stamp: int  # the remote node's monotonic time, in ms
    running: list[Claim]  # the ids of the orders in progress; the member declines the rest
    pong: int  # like `stamp`
    told: list[str]  # encoded reports; see `report_of`
    leaving: bool  # the daemon is shutting down, and waits for `bye`
    asks: RemoteClientRequest


def encode_message(message: ViewMessage) -> str:
    """Return *message* as text for JSON."""
    return base64.b64encode(messages.encode(message)).decode()


def decode_message(text: str) -> ViewMessage:
    """Return the message that `encode_message` encoded, or raise `Malformed`."""
    try:
        return messages.decode(base64.b64decode(text, validate=True))
    except ValueError as error:
        raise Malformed(f"not base64: {error}") from None


def orders_of(text: str) -> tuple[ActionOrder, ...]:
    """Return the orders that `encode_message` encoded; raise `Malformed` or TypeError."""
    message = decode_message(text)
    if not isinstance(message, messages.Orders):
        raise TypeError("expected a message with resource actions")
    return message.orders


def report_of(text: str, node: int) -> ViewMessage:
    """Decode a report of the remote node *node* about itself; raise `Malformed` or TypeError.

    Members trust a report like a member's message, so no other kind of message is accepted.
    """
    match message := decode_message(text):
        case messages.NodeStatus():
            return replace(message, lost=(), fencing=(), fenced=(), devices=())
        case messages.AttributesChanged():
            return replace(message, node=node)
        case (
            messages.OperationFinished()
            | messages.Declined()
            | messages.HistoryDeleted()
            | messages.Acknowledged()
        ):
            return message
    raise TypeError(f"{type(message).__name__} is not a valid message from a remote node")


@dataclass(frozen=True, slots=True)
class RemoteRules:
    """The part of the cluster's configuration that a remote node needs."""

    fencing: bool = True
    """Whether lost nodes are fenced. If not, a remote node that is cut off stops its resources."""
    start_failure_is_fatal: bool = True
    agents: tuple[tuple[str, str, str], ...] = ()
    """Agents of all resources: the remote node reads their metadata."""
    traced: tuple[tuple[str, str], ...] = ()
    """The resource and operation of each traced agent call."""
    limits: tuple[tuple[str, int], ...] = ()
    """Each primitive with its stop timeout, in ms."""
    before: tuple[tuple[str, str], ...] = ()
    """Pairs of primitives, of which the first must be stopped first."""
    inside: tuple[tuple[str, int], ...] = ()
    """The name and id of each node in a bundle container."""
    access_lists: bool = True
    """Whether access lists are enabled. A remote node assumes so until a member reports it."""
    left_alone: tuple[str, ...] = ()
    """The resources that the daemon leaves running when it exits."""
    in_maintenance: tuple[str, ...] = ()
    """The remote nodes whose daemon leaves all resources running when it exits."""
    guards: GuardChoice = NO_GUARDS
    """The start guards of the remote node that receives these rules."""
    foreign_copies: tuple[str, ...] = ()
    """The stacks and guests that are running on other nodes. A second copy here is killed."""

    def to_json(self) -> dict[str, object]:
        """Return the rules as plain JSON."""
        return {
            "fencing": self.fencing,
            "left_alone": list(self.left_alone),
            "in_maintenance": list(self.in_maintenance),
            "fatal": self.start_failure_is_fatal,
            "agents": [list(agent) for agent in self.agents],
            "traced": [list(pair) for pair in self.traced],
            "limits": [list(pair) for pair in self.limits],
            "before": [list(pair) for pair in self.before],
            "inside": [list(pair) for pair in self.inside],
            "access_lists": self.access_lists,
            "guards": list(self.guards),
            "foreign_copies": list(self.foreign_copies),
        }

    @classmethod
    def from_json(cls, plain: Mapping[str, object]) -> RemoteRules:
        """Return the rules that `to_json` wrote; raise KeyError or ValueError."""
        return cls(
            fencing=plain["fencing"] is not False,
            start_failure_is_fatal=plain["fatal"] is not False,
            agents=decode(tuple[tuple[str, str, str], ...], plain["agents"]),
            traced=decode(messages.Pairs, plain["traced"]),
            limits=decode(tuple[tuple[str, int], ...], plain["limits"]),
            before=decode(messages.Pairs, plain["before"]),
            inside=decode(tuple[tuple[str, int], ...], plain.get("inside", ())),
            access_lists=plain.get("access_lists") is not False,
            left_alone=decode(tuple[str, ...], plain.get("left_alone", ())),
            in_maintenance=decode(tuple[str, ...], plain.get("in_maintenance", ())),
            # A member with release 0.8.0 sends neither.
            guards=decode(GuardChoice, plain.get("guards", NO_GUARDS)),
            foreign_copies=decode(tuple[str, ...], plain.get("foreign_copies", ())),
        )
