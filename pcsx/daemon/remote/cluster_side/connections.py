"""A member's connections to remote nodes: the resources of the agent `ocf:pacemaker:remote`.

The executor starts, monitors and stops a connection like any resource; `Connections` takes the
place of the agent. A broken TCP stream is reopened at once, through another member if necessary. If
the node does not respond for `GONE_MS`, the resource fails, and the scheduler recovers it.

A connection begins with an `attend` request, which carries a *claim*: the id of the operation
(*order*) that started it. The remote node takes orders only from the highest claim. A *boot* is one
run of the remote node's daemon.

A *connection* is the resource, and outlives its TCP *streams*. Its `dialer` looks for a new stream,
which becomes its `dialogue` once authenticated. It is *attached* when `attend` has been answered on
that stream. `remote/wire_format.py` describes all messages.

Without fencing, reporting a node as lost lets its resources start elsewhere. `_loss_timeout_ms`
therefore waits until the node, whose lease is no longer renewed, must have stopped them itself.
"""

from collections.abc import Iterator, Mapping
from dataclasses import field, replace
from functools import partial
from typing import Final

from pcsx.agents.types import Exit
from pcsx.cib.nodes.remote import CONNECTION, NodeKind
from pcsx.cib.resources.agents import agents_of, traced_of
from pcsx.cib.resources.left_alone import left_alone, nodes_left_alone
from pcsx.cib.resources.stop_time import stop_rules_of
from pcsx.cib.security.access import is_enabled
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect, RemoteRequest
from pcsx.daemon.executor.outside_starts import (
    NO_GUARDS,
    GuardChoice,
    choose_guards,
    list_foreign_copies,
)
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.daemon.remote.client_limits import limit_reply_size
from pcsx.daemon.remote.cluster_side.dialing import Dialer
from pcsx.daemon.remote.cluster_side.relay import Relays
from pcsx.daemon.remote.cluster_side.unconfirmed_orders import UnconfirmedOrders
from pcsx.daemon.remote.port import (
    ConnectionEffect,
    ConnectionEnded,
    ConnectionFailed,
    DeadlineSource,
    Numbers,
    Report,
)
from pcsx.daemon.remote.wire_format import (
    PING_MS,
    Claim,
    FromRemote,
    RemoteRules,
    encode_message,
    report_of,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import (
    AttributesChanged,
    Declined,
    ForwardedReports,
    NodeStatus,
    Orders,
    RemoteGone,
    ViewMessage,
    encode,
)
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.daemon.state.records import STARTS, ActionOrder
from pcsx.daemon.state.remote_registry import RemoteEntry
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.pe.probing.reprobe_scopes import RECONNECTS
from pcsx.ring.codec import Malformed
from pcsx.ring.config import Address
from pcsx.ring.port import Note, Priority, ViewId
from pcsx.ring.quorum import keep_ms
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.text.typed_json import decode
from pcsx.values import Now, count_of

START_MS: Final = 3_000
"""How long the start of a connection waits for a response, in ms."""
GONE_MS: Final = 10_000
"""How long without a response until a remote node counts as lost, at least, in ms."""
SILENT_MS: Final = 5_000
"""How long without a response until the stream is closed and reopened, in ms."""
REDIAL_MS: Final = 10_000
"""Interval in ms of attempts to replace a stream after a change of the cipher suite."""
RELAY_MS: Final = 1_000
"""How long only the direct path is tried, in ms, unless it has stopped responding."""
PORT: Final = 5450


@dataclass(slots=True, eq=False)
class _Connection:
    """The connection to one remote node."""

    remote: RemoteEntry
    dialer: Dialer = field(init=False)
    claim: Claim
    last_reply_ms: int
    """When the remote node answered last, or the connection was started."""
    child: int = 0
    """The child id of the pending start operation; 0 if there is none."""
    start_ms: int = START_MS
    """Time in ms after which a start without an answer fails."""
    is_probe: bool = False
    """Whether a probe opened the connection. Without a response, the probe reports it as stopped.
    """
    is_guest: bool = False
    """Whether the cluster runs the node's machine, so that it can stop the machine."""
    machine: str = ""
    """The resource that is the machine or container of the node, for which a start waits."""
    inside: ActionOrder | None = None
    """The start order of the connection, if the node is in a container on a remote node."""
    dialogue: Dialogue | None = None
    is_attached: bool = False
    """Whether the remote node accepts orders over this connection now."""
    boot: Boot = field(default_factory=lambda: Boot(0, 0))
    """The boot that last answered `attend`; its counter is 0 if none has."""
    due_ms: int = 0
    """When to ping, or to check the silence, in ms. Set by `_schedule_check`."""
    opened_ms: int = 0
    """When *dialogue* was authenticated."""
    relay: str = ""
    """The member that relayed the last stream; empty if that was direct."""
    unconfirmed: UnconfirmedOrders = field(default_factory=UnconfirmedOrders)
    rules: RemoteRules | None = None
    guards: GuardChoice = NO_GUARDS
    guards_input: object = None
    """What *guards* were chosen from. Choosing them for each ping would be too slow."""
    has_exited: bool = False
    """Whether the daemon was allowed to exit in maintenance, and has left its resources running."""
    redial_ms: int = 0
    """When a stream in the old cipher suite may next be replaced."""
    index: int = -1
    """Log index of the ring configuration that was sent on this stream; -1: none."""
    uses_former_key: bool = False
    """Whether to call with this member's former key, because the present one was refused."""


class Connections:
    """The connections from this member to remote nodes."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        takeover: Takeover,
        own: Credentials,
        numbers: Numbers,
        relays: Relays,
        deadlines: DeadlineSource,
        left_running: frozenset[str] = frozenset(),
    ) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._takeover = takeover
        self._deadlines = deadlines
        self._left_running = left_running
        """Resources that an earlier boot of this daemon left running, guests' machines included."""
        self._credentials = own
        self._numbers = numbers
        self._relays = relays

        self._connections: dict[str, _Connection] = {}
        """The connections by id, which is also the name of the remote node."""

        self._next_ms = 0
        """Lower bound of all `due_ms`."""
        self._rules: tuple[object, RemoteRules] = (None, RemoteRules())
        """A cache: the CIB, and the rules that were read from it."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when to ping, reconnect, or declare a remote node lost."""
        return self._next_ms if self._connections else None

    def is_up(self, name: str) -> bool:
        """Return whether this member is connected to the remote node *name* and may give orders."""
        connection = self._connections.get(name)
        return connection is not None and connection.is_attached

    def has(self, name: str) -> bool:
        """Return whether the connection to *name* runs here, or is starting."""
        return name in self._connections

    def _schedule_check(self, connection: _Connection, until_ms: int) -> None:
        """Check *connection* again at *until_ms*, or earlier if a reconnect is due."""
        call_ms = connection.dialer.due_ms
        connection.due_ms = until_ms if call_ms is None else min(until_ms, call_ms)
        self._next_ms = min(self._next_ms, connection.due_ms)

    # --- operations of the executor ---

    def run(self, child: int, order: ActionOrder, now: Now) -> list[ConnectionEffect]:
        """Carry out an operation of a connection instead of its agent, with OCF exit codes.

        0 is success, 1 a generic error, 6 "not configured", and 7 "not running".
        """
        connection = self._connections.get(order.resource)
        match order.task:
            case "start" | "migrate_from":
                return self._start(child, order, now)
            case "stop":
                return [*self._stop(order.resource), ConnectionEnded(child, Exit(code=0))]
            case "monitor" if connection is None and self._is_reconnecting_probe(order):
                return self._start(child, order, now)
            case "monitor":
                is_running = connection is not None and not connection.child
                return [ConnectionEnded(child, Exit(code=0 if is_running else 7))]
        return [ConnectionEnded(child, Exit(code=0))]

    def serves(self, order: ActionOrder) -> bool:
        """Return whether *order* is for a connection over the network, not to a container here."""
        remote = self._cluster_state.ledger.remotes.named(order.resource)
        if remote is None or remote.key or order.resource in self._connections:
            return True
        return order.task in STARTS and remote.name in self._cluster_state.remote_hosts()

    def _is_reconnecting_probe(self, order: ActionOrder) -> bool:
        """Return whether the probe *order* connects to its node.

        That spares a guest whose machine outlived this daemon's last run a restart. And it lets the
        DC drain a node that is no longer configured (`controller/hold_probes.py`).
        """
        if order.resource in self._cluster_state.ledger.remotes.deleted:
            return RECONNECTS in dict(order.meta)

        implied = self._cluster_state.implied.get(order.resource)
        if implied is None or implied.kind is not NodeKind.GUEST or order.interval_ms:
            return False
        return implied.resource in self._left_running

    def kill(self, child: int) -> list[ConnectionEffect] | None:
        """End the operation *child*; return None if it does not belong to a connection."""
        connection = next(
            (connection for connection in self._connections.values() if connection.child == child),
            None,
        )
        if connection is None:
            return None
        return [*self._drop(connection), ConnectionEnded(child, Exit(signal=9))]

    def _start(self, child: int, order: ActionOrder, now: Now) -> list[ConnectionEffect]:
        remote = self._cluster_state.ledger.remotes.named(order.resource)
        if remote is None:
            text = (
                f"{order.resource} is not a registered remote node; add it with pcsx cluster node "
                "add-remote"
            ).encode()
            return [ConnectionEnded(child, Exit(code=6, stderr=text))]

        old = self._connections.get(order.resource)
        effects = self._drop(old) if old is not None else []
        connection = _Connection(remote, order.id, last_reply_ms=now.ms, child=child)

        machine = remote
        params = dict(order.params)
        # A node without a key is in a container, and is reached through the daemon of its host.
        if not remote.key and (host := self._cluster_state.remote_hosts().get(remote.name)):
            connection.inside = order
            machine = host
            params = self._cluster_state.implied[host.name].params

        call = partial(self._new_dialogue, connection, address_of(machine.name, params), machine)
        connection.dialer = Dialer(
            call, self._numbers, self._relays, partial(self._on_stream_event, connection)
        )
        connection.dialer.begin(now, relays_ms=now.ms + RELAY_MS)

        connection.is_probe = order.task == "monitor"
        connection.is_guest = bool(dict(order.meta).get("container"))
        if connection.is_probe:
            machines = self._cluster_state.ledger.remotes.machines
            connection.is_guest = self._is_guest(remote.name) or remote.name in machines
        if connection.is_guest and not connection.is_probe:
            # Its machine was just started, and is booting.
            connection.start_ms = max(START_MS, order.timeout_ms)
            connection.machine = dict(order.meta)["container"]

        self._connections[order.resource] = connection
        return [*effects, *self._check_connection(connection, now)]

    def _stop(self, name: str) -> list[ConnectionEffect]:
        connection = self._connections.get(name)
        if connection is None:
            return []

        effects: list[ConnectionEffect] = []
        # `HEARD` says that only the connection ends, while the node itself may still be running.
        id = connection.remote.id
        why = ReachReason.HEARD
        if self._is_leaving(connection):
            assert connection.dialogue is not None
            effects += connection.dialogue.ask({"ask": "bye", "recorded": True})
            why = ReachReason.LEFT
            if self._cluster_state.node_table.nodes[id].history.left_running:
                # Withdraw `shutdown`, which would tell the others that nothing runs there.
                effects.append(Report(AttributesChanged(id, ((SHUTDOWN, ""),))))
                if self._is_guest(name):  # an absent guest is not scheduled at all
                    why = ReachReason.HEARD

        if connection.boot.counter:
            effects.append(Report(RemoteGone(connection.remote.id, connection.boot, why)))
        return [*effects, *self._drop(connection)]

    def _is_guest(self, name: str) -> bool:
        implied = self._cluster_state.implied.get(name)
        return implied is not None and implied.kind is NodeKind.GUEST

    def _is_leaving(self, connection: _Connection) -> bool:
        """Return whether the remote node's daemon is waiting for permission to exit."""
        state = self._cluster_state.node_table.nodes.get(connection.remote.id)
        return connection.is_attached and state is not None and SHUTDOWN in state.attributes

    def _is_in_maintenance(self, connection: _Connection) -> bool:
        return bool(
            nodes_left_alone(self._cluster_state.ledger.replica.cib, (connection.remote.name,))
        )

    def _allow_exit(self, connection: _Connection) -> list[ConnectionEffect]:
        """Let the daemon of a node in maintenance exit, and keep trying to reach its next run.

        The DC does not evacuate such a node, and would not start its connection again.
        """
        assert connection.dialogue is not None
        id = connection.remote.id
        connection.has_exited = True
        return [
            *connection.dialogue.ask({"ask": "bye"}),
            Report(AttributesChanged(id, ((SHUTDOWN, ""),))),
            Report(RemoteGone(id, connection.boot, ReachReason.HEARD)),
        ]

    def _drop(self, connection: _Connection) -> list[ConnectionEffect]:
        self._connections.pop(connection.remote.name, None)
        return [*self._close(connection), *connection.dialer.end()]

    def _close(self, connection: _Connection) -> list[ConnectionEffect]:
        dialogue = connection.dialogue
        connection.dialogue = None
        connection.is_attached = False
        return list(dialogue.close()) if dialogue is not None else []

    # --- timers ---

    def poll(self, now: Now) -> list[ConnectionEffect]:
        """Ping, reconnect, or declare an unresponsive remote node lost, as far as that is due."""
        effects: list[ConnectionEffect] = []
        for connection in list(self._connections.values()):
            if connection.due_ms <= now.ms:
                effects += self._check_connection(connection, now)
        self._next_ms = min(
            [connection.due_ms for connection in self._connections.values()], default=0
        )
        return effects

    def _check_connection(self, connection: _Connection, now: Now) -> list[ConnectionEffect]:
        """Declare the node lost, or replace a silent or outdated stream; ping it if attached."""
        silent_ms = now.ms - connection.last_reply_ms
        last_ended_boot = self._cluster_state.ledger.boots.over.get(connection.remote.id, 0)
        limit_ms = self._loss_timeout_ms(connection)

        if limit_ms is not None and silent_ms >= limit_ms:
            return self._declare_lost(connection, now)
        is_waiting_for_machine = connection.child and connection.machine and silent_ms >= START_MS
        if is_waiting_for_machine and self._is_machine_stopped(connection.machine):
            connection.dialer.fault = f"{connection.machine} is not running"
            return self._declare_lost(connection, now)
        # The log records as ended the boot that this connection has reached.
        if connection.boot.counter and last_ended_boot >= connection.boot.counter:
            return self._declare_lost(connection, now)

        effects: list[ConnectionEffect] = []
        if (
            self._is_leaving(connection)
            and not connection.has_exited
            and self._is_in_maintenance(connection)
        ):
            effects += self._allow_exit(connection)

        if (
            connection.dialogue is not None
            and now.ms - max(connection.last_reply_ms, connection.opened_ms) >= self._silent_ms
        ):
            effects += self._close(connection)
            connection.dialer.begin(now, relays_ms=now.ms)
        elif (
            connection.dialogue is not None
            and self._is_in_old_suite(connection.dialogue)
            and now.ms >= connection.redial_ms
        ):
            # The old stream stays in use until the new one is authenticated.
            connection.redial_ms = now.ms + REDIAL_MS
            connection.dialer.begin(now, relays_ms=now.ms + (0 if connection.relay else RELAY_MS))
        effects += connection.dialer.poll(now)

        if connection.is_attached:
            return [*effects, *self._ping(connection, now)]
        left_ms = PING_MS if limit_ms is None else limit_ms - silent_ms
        self._schedule_check(connection, now.ms + min(PING_MS, left_ms))
        return effects

    def _is_in_old_suite(self, dialogue: Dialogue) -> bool:
        return dialogue.suite is not self._credentials.suites[0]

    def _is_machine_stopped(self, machine: str) -> bool:
        nodes = self._cluster_state.node_table.nodes.values()
        return not any(node.history.may_run(machine) for node in nodes)

    @property
    def _silent_ms(self) -> int:
        """Return after how much silence, in ms, other paths are tried.

        Without fencing, one must be found before the remote node stops its resources.
        """
        if self._cluster_state.fencing:
            return SILENT_MS
        return min(SILENT_MS, keep_ms(self._cluster_state.config.timers) - 2 * PING_MS)

    def _loss_timeout_ms(self, connection: _Connection) -> int | None:
        """Return after how much silence, in ms, the remote node counts as lost; None: never.

        Without fencing, its resources may start elsewhere only once it must have stopped them
        itself.
        """
        established_ms = max(GONE_MS, self._cluster_state.config.timers.down_ms)
        default_ms = connection.start_ms if connection.child else established_ms

        id = connection.remote.id
        # A daemon that was allowed to exit has left its resources running.
        if connection.has_exited and (
            not self._cluster_state.fencing or self._is_in_maintenance(connection)
        ):
            return None
        # In these cases, no wait is needed for the node to stop its own resources.
        if (
            self._cluster_state.fencing
            or connection.is_guest
            or (connection.child and connection.is_probe)
            or self._cluster_state.is_clean_down(id)
        ):
            return default_ms
        if connection.dialer.is_refused:
            # The machine is up without its daemon, so nothing there would stop its resources.
            return None

        state = self._cluster_state.node_table.nodes.get(id)
        beat_ms = self._cluster_state.config.timers.beat_ms
        wait_ms = self._takeover.wait_for(id, state, beat_ms=beat_ms).wait_ms
        return None if wait_ms is None else max(default_ms, wait_ms)

    def _declare_lost(self, connection: _Connection, now: Now) -> list[ConnectionEffect]:
        """Report an unresponsive remote node as lost, and fail its connection resource."""
        remote = connection.remote
        if connection.child and connection.is_probe:
            return [*self._drop(connection), ConnectionEnded(connection.child, Exit(code=7))]

        loss = Report(RemoteGone(remote.id, connection.boot, ReachReason.SILENCE))
        effects = [*self._drop(connection), loss]
        text = f"lost the connection to remote node {remote.name}: {connection.dialer.fault}"
        effects.append(Note("remote", text, Priority.WARNING))

        if connection.child:
            exit = Exit(
                code=1, stderr=connection.dialer.fault.encode(), took_ms=connection.start_ms
            )
            return [*effects, ConnectionEnded(connection.child, exit)]
        return [*effects, ConnectionFailed(remote.name)]

    def _new_dialogue(
        self,
        connection: _Connection,
        address: Address,
        machine: RemoteEntry,
        numbers: Iterator[int],
    ) -> Dialogue:
        identity = self._credentials.former_identity() if connection.uses_former_key else b""
        channel = self._credentials.by_node_key(self._cluster_state.config.cluster, identity)
        has_key = partial(self._cluster_state.ledger.remotes.has_key, machine)
        return Dialogue(numbers, [address], channel, accepts_key=has_key)

    def _ping(self, connection: _Connection, now: Now) -> list[ConnectionEffect]:
        """Ping the remote node. Its reply carries a timestamp, from which a lease is counted."""
        assert connection.dialogue is not None
        # A lease lasts 80 % of `down_ms` at most, and must be renewed before it ends.
        self._schedule_check(
            connection, now.ms + min(PING_MS, self._cluster_state.config.timers.down_ms // 4)
        )
        connection.unconfirmed.pinged()
        return list(
            connection.dialogue.ask({"ask": "ping", **self._pending_updates(connection, now)})
        )

    def _send_lease(self, connection: _Connection, stamp: int, now: Now) -> list[ConnectionEffect]:
        """Send the remaining time of the leader's lease, counted from the remote node's *stamp*."""

        status = self._ring.log.status(now)
        if (
            connection.dialogue is None
            or not self._cluster_state.quorum.quorate
            or not status.lease_ms
        ):
            return []

        lease = {"ask": "lease", "term": status.term, "left_ms": status.lease_ms, "stamp": stamp}
        if deadlines := self._deadlines(connection.remote.id, now):
            lease["deadlines"] = deadlines
        return list(connection.dialogue.ask(lease))

    def _pending_updates(self, connection: _Connection, now: Now) -> dict[str, object]:
        """Return the rules and the ring configuration, if the remote node has older ones."""
        updates: dict[str, object] = {}
        if connection.inside is not None:
            return updates

        if (rules := self._choose_rules(connection, now)) != connection.rules:
            updates["rules"] = rules.to_json()
            connection.rules = rules

        index = self._ring.log.entries.voters_index
        if connection.index != index and (fields := config_fields(self._ring)):
            connection.index = index
            updates |= fields
        return updates

    def _choose_rules(self, connection: _Connection, now: Now) -> RemoteRules:
        """Return the rules of all remote nodes, with those that are only for this one."""
        state = self._cluster_state
        id = connection.remote.id
        node = state.node_table.nodes.get(id)
        attributes = dict(node.attributes) if node is not None else {}

        guards_input = (state.ledger.replica.cib.version, state.beside_pacemaker, attributes)
        if connection.guards_input != guards_input:
            connection.guards_input = guards_input
            connection.guards = choose_guards(state, id, attributes, now)

        copies = list_foreign_copies(state, id, attributes)
        return replace(self._current_rules, guards=connection.guards, foreign_copies=copies)

    @property
    def _current_rules(self) -> RemoteRules:
        cib = self._cluster_state.ledger.replica.cib
        if self._rules[0] is not cib:
            fatal = self._cluster_state.options.start_failure_is_fatal
            agents = tuple(sorted(key for key in agents_of(cib) if key[0] != "stonith"))
            traced = tuple(sorted(traced_of(cib)))
            stops = stop_rules_of(cib)
            self._rules = (
                cib,
                RemoteRules(
                    fencing=self._cluster_state.fencing,
                    start_failure_is_fatal=fatal,
                    agents=agents,
                    traced=traced,
                    limits=stops.limits,
                    before=stops.before,
                    left_alone=left_alone(cib),
                    in_maintenance=nodes_left_alone(cib, sorted(self._cluster_state.implied)),
                    access_lists=is_enabled(cib),
                ),
            )

        inside = tuple((node.name, node.id) for node in self._cluster_state.ledger.remotes.inside)
        if inside != self._rules[1].inside:
            self._rules = (cib, replace(self._rules[1], inside=inside))
        return self._rules[1]

    # --- streams ----------------------------------------------------------------------------------

    def _on_stream_event(
        self, connection: _Connection, event: StreamEvent, now: Now
    ) -> list[ConnectionEffect]:
        """Handle an event of the stream of *connection*, or of one of its calls."""
        if connection.dialogue is None or event.stream != connection.dialogue.stream:
            call_effects, dialogue = connection.dialer.step(event, now)
            self._schedule_check(connection, connection.due_ms)
            effects: list[ConnectionEffect] = list(call_effects)
            if dialogue is not None:
                effects += self._adopt_stream(connection, dialogue, now)
            return effects

        result = connection.dialogue.step(event)
        effects = list(result.effects)
        if result.end is not None:
            effects += self._reconnect(connection, result.reason, now)
        if result.message is not None:
            effects += self._on_message(connection, result.message, now)
        return effects

    def _adopt_stream(
        self, connection: _Connection, dialogue: Dialogue, now: Now
    ) -> list[ConnectionEffect]:
        """Continue on the stream of *dialogue*, and claim the remote node over it."""
        effects = self._close(connection)
        relay = self._relays.relay_of(dialogue.stream)
        if relay != connection.relay:
            path = f"through {relay}" if relay else "directly again"
            priority = Priority.WARNING if relay else Priority.NOTICE
            effects.append(
                Note("remote", f"{connection.remote.name} is reachable {path}", priority)
            )

        connection.dialogue = dialogue
        connection.relay = relay
        connection.opened_ms = now.ms
        return [*effects, *dialogue.ask(self._build_attend_request(connection, now))]

    def _reconnect(self, connection: _Connection, fault: str, now: Now) -> list[ConnectionEffect]:
        connection.dialer.begin(
            now, relays_ms=now.ms + (0 if connection.relay else RELAY_MS), fault=fault
        )
        self._schedule_check(connection, connection.due_ms)
        return self._close(connection)

    def _build_attend_request(self, connection: _Connection, now: Now) -> dict[str, object]:
        connection.rules = None
        connection.index = -1

        last_ended_boot = self._cluster_state.ledger.boots.over.get(connection.remote.id, 0)
        repeated = [encode_message(message) for message in connection.unconfirmed.new_stream()]
        return {
            "ask": "attend",
            "claim": connection.claim,
            "over": last_ended_boot,
            "boot": connection.boot.counter,
            "repeated": repeated,
            **self._pending_updates(connection, now),
            **self._container_fields(connection),
        }

    def _container_fields(self, connection: _Connection) -> dict[str, object]:
        """Return the part of the `attend` request that the host of a container needs."""
        if connection.inside is None:
            return {}
        start = Orders(
            connection.inside.term, ViewId(0, 0), connection.remote.id, (connection.inside,)
        )
        boot, attributes = self._cluster_state.last_known(connection.remote)
        return {"inside": {"start": encode_message(start), "boot": boot, "attributes": attributes}}

    def _on_message(
        self, connection: _Connection, message: Mapping[str, object], now: Now
    ) -> list[ConnectionEffect]:
        if "stale" in message:
            return self._yield_to_higher_claim(connection)
        if "ended" in message:
            connection.dialer.fault = "its container has exited"
            return self._declare_lost(connection, now)

        if "error" in message:
            # A node that has missed a key rotation knows only the former key. It learns the new
            # one from `attend`, and from then on refuses the former.
            connection.uses_former_key = not connection.uses_former_key
        if "over" in message or "error" in message:
            fault = str(message.get("error", "it was fenced, and is restarting"))
            return self._reconnect(connection, fault, now)

        connection.last_reply_ms = now.ms
        try:
            received = decode(FromRemote, message)
            if "attending" in received:
                return self._on_attending(connection, received, now)
            if "pong" in received:
                connection.unconfirmed.ping_answered()
                return self._send_lease(connection, received["pong"], now)
            if "told" in received:
                reports = [report_of(text, connection.remote.id) for text in received["told"]]
                for report in reports:
                    connection.unconfirmed.reported(report)
                return [Report(self._wrap_reports(connection, reports))]
            if "leaving" in received and self._is_in_maintenance(connection):
                return self._allow_exit(connection)
            if "leaving" in received:
                stamp = str(now.wall_s)
                return [Report(AttributesChanged(connection.remote.id, ((SHUTDOWN, stamp),)))]
            if "asks" in received:
                asks = received["asks"]
                request = RemoteRequest(
                    node=connection.remote.id,
                    ticket=asks["ticket"],
                    request=asks["request"],
                    user=asks["user"],
                    groups=asks["groups"],
                    container=asks.get("container", ""),
                )
                return [request]
        except (KeyError, TypeError, ValueError, Malformed) as error:
            return self._reconnect(connection, f"it sent an invalid message: {error!r}", now)
        return []

    def _yield_to_higher_claim(self, connection: _Connection) -> list[ConnectionEffect]:
        """Close the connection, without a failure, because another member has a higher claim."""
        effects = self._drop(connection)
        if connection.child:
            exit = Exit(code=1, stderr=b"another cluster node is connected")
            effects.append(ConnectionEnded(connection.child, exit))
        return effects

    def _on_attending(
        self, connection: _Connection, received: FromRemote, now: Now
    ) -> list[ConnectionEffect]:
        """Report the full status of a remote node that has just accepted this connection."""
        status = report_of(received["status"], connection.remote.id)
        if not isinstance(status, NodeStatus):
            raise TypeError("it did not send its status")

        if status.boot != connection.boot:
            connection.unconfirmed = UnconfirmedOrders()
        lost = connection.unconfirmed.lost_orders(received.get("running", ()))

        connection.is_attached = True
        connection.boot = status.boot
        connection.dialer.failures = 0
        connection.has_exited = False

        effects: list[ConnectionEffect] = [Report(self._wrap_reports(connection, [status, *lost]))]
        effects += self._send_lease(connection, received["stamp"], now)
        effects += self._ping(connection, now)

        unsent = connection.unconfirmed.unsent
        connection.unconfirmed.unsent = []
        if unsent:
            effects += self._send(connection, unsent, now)

        if connection.child:
            child = connection.child
            connection.child = 0
            effects.append(ConnectionEnded(child, Exit(code=0)))
        return effects

    def _wrap_reports(
        self, connection: _Connection, reports: list[ViewMessage]
    ) -> ForwardedReports:
        return ForwardedReports(connection.remote.id, tuple(encode(message) for message in reports))

    # --- messages to remote nodes ---

    def order(self, name: str, orders: list[ActionOrder], now: Now) -> list[ConnectionEffect]:
        """Send *orders* to the remote node *name*, or decline them if it is not connected here."""
        connection = self._connections.get(name)
        if connection is None or connection.child:
            why = f"{self._cluster_state.name} is not connected to {name}"
            return [
                Report(Declined(order.term, order.transition, order.action, why))
                for order in orders
            ]
        if not connection.is_attached:
            connection.unconfirmed.unsent += orders
            return []
        return self._send(connection, orders, now)

    def _send(
        self, connection: _Connection, orders: list[ActionOrder], now: Now
    ) -> list[ConnectionEffect]:
        view = self._cluster_state.view
        if view is None or connection.dialogue is None:
            return []
        connection.unconfirmed.ordered(orders)
        message = Orders(orders[0].term, view.id, connection.remote.id, tuple(orders))
        outgoing = {
            "ask": "orders",
            "orders": encode_message(message),
            **self._pending_updates(connection, now),
        }
        return list(connection.dialogue.ask(outgoing))

    def abort_start(self, name: str, order: Claim) -> list[ConnectionEffect]:
        """Abort the start *order* on the remote node *name*. If this is lost, it times out."""
        connection = self._connections.get(name)
        if connection is None or connection.dialogue is None or not connection.is_attached:
            return []
        return list(connection.dialogue.ask({"ask": "abort", "order": order}))

    def forward(self, node: int, message: ViewMessage) -> list[ConnectionEffect]:
        """Forward a message about the remote node *node*, if it is connected here."""
        remote = self._cluster_state.ledger.remotes.by_id.get(node)
        connection = self._connections.get(remote.name) if remote is not None else None
        if connection is None or connection.remote.id != node or connection.child:
            return []
        connection.unconfirmed.add(message)
        if connection.dialogue is None:
            return []
        # The status in the reply to `attend` predates this message, so request a new one.
        outgoing = {
            "ask": "tell",
            "message": encode_message(message),
            "status": not connection.is_attached,
        }
        return list(connection.dialogue.ask(outgoing))

    def answer(
        self, node: int, ticket: int, reply: Mapping[str, object], *, last: bool
    ) -> list[Effect]:
        """Answer a client on the remote node *node*, if it is still connected here."""
        connections = self._connections.values()
        connection = next((item for item in connections if item.remote.id == node), None)
        if connection is None or connection.dialogue is None:
            return []
        fitted = limit_reply_size(reply)
        last = last or fitted is not reply
        return connection.dialogue.ask(
            {"ask": "answer", "ticket": ticket, "reply": fitted, "last": last}
        )

    def view_changed(self, now: Now) -> list[ConnectionEffect]:
        """Report the state of the connected remote nodes again, as new members do not have it."""
        effects: list[ConnectionEffect] = []
        for _, connection in sorted(self._connections.items()):
            connection.unconfirmed.forget_orders()
            state = self._cluster_state.node_table.nodes.get(connection.remote.id)
            if connection.child or state is None:
                continue

            if connection.is_attached and connection.dialogue is not None:
                # The reply is the newest status.
                effects += connection.dialogue.ask({"ask": "anew"})
            elif self._cluster_state.attended.get(connection.remote.id) != self._cluster_state.me:
                continue

            status = NodeStatus(
                state.boot,
                now.wall_s,
                tuple(sorted(state.attributes.items())),
                state.history.records(),
                lost=(),
                fencing=(),
                fenced=(),
                devices=(),
                applied=0,
                term=0,
                transition=0,
            )
            effects.append(Report(self._wrap_reports(connection, [status])))
        return effects


def config_fields(ring: Ring) -> dict[str, object]:
    """Return the fields of a request that carry the ring's configuration, once it is committed."""
    index = ring.log.entries.voters_index
    if index > ring.log.commit_index:
        return {}
    return {"index": index, "config": ring.log.committed_config.to_bytes().decode()}


def is_connection(order: ActionOrder) -> bool:
    """Return whether *order* is for the connection to a remote node."""
    return order.agent == CONNECTION


def address_of(name: str, params: dict[str, str]) -> Address:
    """Return the address of the remote node *name*, from the parameters of its connection."""
    port = params.get("port", "")
    host = params.get("server") or params.get("addr") or name
    return Address(host, count_of(port, PORT))
