"""Serves the cluster's connections to the bundle nodes in containers on a remote node.

A cluster node opens a separate connection to this machine's daemon for each such node, with an
`attend` request, and uses it like that of a guest node. If several cluster nodes connect, the
highest *claim* (the id of the connection's start operation) wins. The node keeps its incarnation
(*boot*) and its history when the connection moves to another cluster node.

`remote/containers.py` does the work, and `remote/wire_format.py` describes the messages. No
executor here runs the connection's start, so it gets a negative child id, which tells its result
apart from those of the host's own operations.
"""

from collections.abc import Callable, Iterator, Mapping
from itertools import count

from pcsx.cib.nodes.remote import containers_of
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import CloseStream, Effect, Kill, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.remote.containers import ContainerFacts, Containers, node_of
from pcsx.daemon.remote.port import ConnectionEffect, ConnectionEnded, ConnectionFailed, Report
from pcsx.daemon.remote.wire_format import (
    Claim,
    FromRemote,
    RemoteRules,
    ToRemote,
    decode_message,
    orders_of,
)
from pcsx.daemon.state import messages
from pcsx.daemon.state.messages import ForwardedReports, NodeStatus, Pairs, ViewMessage
from pcsx.daemon.state.remote_registry import RemoteEntry
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now


@dataclass(frozen=True, slots=True)
class ContainerHost:
    """The parts of a remote node that its containers use."""

    local: LocalNode
    boot: Boot
    rules: Callable[[], RemoteRules]
    sees_lease: Callable[[int, Now], bool]
    numbers: Callable[[EventHandler], Iterator[int]]
    run: Callable[[ChildExited, Now], list[Effect]]
    """Passes the end of an operation to the node's own executor."""
    fail: Callable[[str, Now], list[Effect]]
    """Reports one of the node's own resources as failed."""
    send: Callable[[int, Mapping[str, object]], list[Effect]]
    """Sends a message on a stream."""
    encode_report: Callable[[ViewMessage], str]
    """Encodes a report for the cluster."""


@dataclass(slots=True)
class _Connection:
    """The connection to the node in one container."""

    node: int
    claim: Claim = (0, 0, 0)
    stream: int = 0
    start: int = 0
    """The negative child id of the connection's pending start; 0 if there is none."""
    last: tuple[int, Pairs] = (0, ())
    """The node's newest boot and its attributes, as the member has them."""


class RemoteContainers:
    """Serves the connections to the nodes in the containers of *host*."""

    def __init__(self, host: ContainerHost) -> None:
        self._host = host
        self._connections: dict[str, _Connection] = {}
        self._start_ids = count(-1, -1)
        self.containers = Containers(
            ContainerFacts(
                self._find_node,
                lambda node: self._connections[node.name].last,
                lambda: host.rules().start_failure_is_fatal,
            ),
            host.local,
            host.sees_lease,
            lambda handle: host.numbers(lambda event, now: self._apply(handle(event, now), now)),
            host.boot,
        )

    def _find_node(self, name: str) -> RemoteEntry | None:
        id = dict(self._host.rules().inside).get(name)
        return RemoteEntry(id, name, b"") if id is not None else None

    def tick(self, now: Now) -> list[Effect]:
        """Do what is due in the containers."""
        return self._apply(self.containers.poll(now), now)

    def run(self, effect: Spawn | Kill, now: Now) -> list[Effect]:
        """Return the effects that carry out *effect* of the node's own executor."""
        if isinstance(effect, Kill):
            connection_effects = self.containers.kill(effect.child)
        else:
            order = self._host.local.executor.order_of(effect.child)
            connection_effects = (
                self.containers.intercept_spawn(order, effect, now) if order is not None else None
            )
            if connection_effects is not None and order is not None and order.task == "stop":
                connection_effects = [
                    *self.containers.drop(node_of(order.resource, order.agent)),
                    *connection_effects,
                ]
        return [effect] if connection_effects is None else self._apply(connection_effects, now)

    def name_of(self, stream: int) -> str:
        """Return the node whose connection is *stream*; empty if there is none."""
        return next(
            (name for name, connection in self._connections.items() if connection.stream == stream),
            "",
        )

    def attend(self, stream: int, received: ToRemote, now: Now) -> list[Effect]:
        """Accept *stream* as the connection to a container, unless another has a higher claim."""
        inside = received["inside"]
        send = self._host.send
        (order,) = orders_of(inside["start"])
        claim = received["claim"]
        node = self._find_node(order.resource)
        if node is None:
            return send(
                stream,
                {"error": (f"its host has not received the configuration of {order.resource} yet")},
            )

        connection = self._connections.setdefault(node.name, _Connection(node.id))
        if claim < connection.claim:
            return send(stream, {"stale": True})

        effects = send(connection.stream, {"stale": True}) if claim > connection.claim else []
        if connection.stream:
            effects.append(CloseStream(connection.stream))
        connection.node = node.id
        connection.claim = claim
        connection.stream = stream
        connection.last = (inside["boot"], inside["attributes"])

        status = self.containers.status(node.name, now)
        # Offline, or recorded as down: begin a new boot. `_on_start_result` then sends the reply.
        if status is None or status.boot.counter <= received["over"]:
            if connection.start:
                return effects
            connection.start = next(self._start_ids)
            return effects + self._apply(self.containers.run(connection.start, order, now), now)

        connection_effects = self.containers.drop_pending_orders(node.name, now)
        if received["boot"] == status.boot.counter:  # messages for an earlier boot are obsolete
            for text in received["repeated"]:
                connection_effects += self.containers.forward(node.id, decode_message(text), now)
        return [
            *effects,
            *self._apply(connection_effects, now),
            *self._confirm_connection(node.name, now),
        ]

    def _confirm_connection(self, name: str, now: Now) -> list[Effect]:
        connection = self._connections[name]
        status = self.containers.status(name, now)
        assert status is not None
        answer: FromRemote = {
            "attending": connection.claim,
            "status": self._host.encode_report(status),
            "stamp": now.ms,
            "running": self.containers.running(name),
        }
        return self._host.send(connection.stream, answer)

    def on_message(self, name: str, received: ToRemote, now: Now) -> list[Effect]:
        """Handle a message on the connection to *name*. Only the host's own carries leases."""
        connection = self._connections[name]
        connection_effects = list[ConnectionEffect]()
        match received["ask"]:
            case "ping":
                answer = {"pong": now.ms} if self.containers.is_up(name) else {"ended": True}
                return self._host.send(connection.stream, answer)
            case "orders":
                connection_effects = self.containers.order(
                    name, list(orders_of(received["orders"])), now
                )
            case "tell":
                connection_effects = self.containers.forward(
                    connection.node, decode_message(received["message"]), now
                )
            case "anew":
                connection_effects = self.containers.drop_pending_orders(name, now)

        effects = self._apply(connection_effects, now)
        wants_status = received["ask"] == "anew" or received.get("status")
        if wants_status and (status := self.containers.status(name, now)) is not None:
            effects += self._host.send(
                connection.stream, {"told": [self._host.encode_report(status)]}
            )
        return effects

    def _apply(self, connection_effects: list[ConnectionEffect], now: Now) -> list[Effect]:
        effects: list[Effect] = []
        for effect in connection_effects:
            match effect:
                case ConnectionEnded(child, exit) if child > 0:  # one of the host's own operations
                    effects += self._host.run(ChildExited(child, exit), now)
                case ConnectionEnded():
                    effects += self._on_start_result(effect, now)
                case Report(ForwardedReports() as report):
                    effects += self._send_reports(report)
                case ConnectionFailed(container) if container not in self._connections:
                    effects += self._host.fail(container, now)
                case ConnectionFailed(name):
                    effects += self._host.send(self._connections[name].stream, {"ended": True})
                case Report():
                    pass  # the member itself reports a lost node, which ends its orders
                case _:
                    effects.append(effect)
        return effects

    def _on_start_result(self, ended: ConnectionEnded, now: Now) -> list[Effect]:
        name, connection = next(
            item for item in self._connections.items() if item[1].start == ended.child
        )
        connection.start = 0
        if ended.exit.code == 0:
            return self._confirm_connection(name, now)
        reason = ended.exit.stderr.decode(errors="replace").strip()
        # After a restart of this daemon, the member keeps reconnecting until the container is
        # probed.
        is_probed = any(id in self._host.local.history.resources for id in containers_of(name))
        return self._host.send(connection.stream, {"ended" if is_probed else "error": reason})

    def _send_reports(self, report: ForwardedReports) -> list[Effect]:
        """Send reports to the member. The first status is sent with the reply to `attend`."""
        stream = next(
            (item.stream for item in self._connections.values() if item.node == report.node), 0
        )
        decoded = map(messages.decode, report.messages)
        reports = [
            self._host.encode_report(item) for item in decoded if not isinstance(item, NodeStatus)
        ]
        return self._host.send(stream, {"told": reports}) if reports else []
