"""The daemon of a remote node as a state machine: it runs resources as a cluster node directs.

Cluster nodes connect over TCP. The remote node accepts operations (*orders*) from the connection
with the highest *claim* (the id of the order that started it), and closes the others. Operations
continue without a connection, and the next cluster node that connects gets the full status. A
*boot* is one run of its daemon.

Starts and promotions begin only while the remote node sees the leader's lease over the connection,
so that a cluster node that is cut off from quorum cannot start anything here. Without fencing, the
cluster starts the resources elsewhere after a timeout. This node therefore stops them itself when
leases stop arriving (`_self_stop_ms`), and takes orders again at the next lease. With or without
fencing, it keeps to the deadlines of tickets and of `no-quorum-policy` (`executor/own_stops.py`).

A boot ends by a shutdown (`_terminate`), because the cluster has recorded it as down
(`_restart_after_fencing`), or by leaving the cluster (`_release`, `_destroy`).
`remote/wire_format.py` describes the messages.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import count
from typing import Final

from pcsx.agents.invoke import Host
from pcsx.agents.metadata import AgentDescription
from pcsx.cib.resources.left_alone import instances_of
from pcsx.cib.security.subject import Subject
from pcsx.common.lean import dataclass
from pcsx.daemon import events
from pcsx.daemon.effects import (
    CloseStream,
    Effect,
    ExitDaemon,
    Kill,
    NotifyServiceManager,
    Reply,
    ResetMachine,
    SendStream,
    Spawn,
    StoreRemote,
    TrustStream,
)
from pcsx.daemon.executor.agent_metadata import MetadataReader
from pcsx.daemon.executor.executor import Executor
from pcsx.daemon.executor.local_node import LocalEffect, LocalNode, MulticastStatus
from pcsx.daemon.executor.outside_starts import REPAIR_INTERVAL_MS, GuardChoice
from pcsx.daemon.executor.own_stops import OwnStops, StopDeadline
from pcsx.daemon.executor.port import (
    AbortStart,
    AllStopped,
    DropPendingOrders,
    ExecuteOrder,
    ExecutorEvent,
    Resume,
    StopAll,
)
from pcsx.daemon.executor.reprobes import is_unverified
from pcsx.daemon.executor.throttle import THRESHOLD, jobs_at_once
from pcsx.daemon.executor.unprobed import left_running
from pcsx.daemon.owners import Owners
from pcsx.daemon.ports.dialogue import LocalEndpoint, channel_suites
from pcsx.daemon.ports.suite_report import encode_report
from pcsx.daemon.remote.client_limits import check_request_limits
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.daemon.remote.node_side.hosted_containers import ContainerHost, RemoteContainers
from pcsx.daemon.remote.wire_format import (
    Claim,
    FromRemote,
    RemoteClientRequest,
    RemoteRules,
    ToRemote,
    decode_message,
    encode_message,
    orders_of,
)
from pcsx.daemon.state.messages import AttributesChanged, CleanupRequested, NodeStatus, ViewMessage
from pcsx.errors import Failed, NoCluster, NotAuthorised, PcsxError
from pcsx.ring.codec import Malformed
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Note, Priority
from pcsx.ring.quorum import keep_ms
from pcsx.ring.transport.first_trust import TrustChannel, TrustMethod, cluster_of
from pcsx.ring.transport.frames import Boot
from pcsx.text.json_input import json_object
from pcsx.text.typed_json import decode
from pcsx.values import Now, Tick, earlier

EXIT_RESTART: Final = 10
"""The exit status on which the supervisor restarts the daemon."""
EXIT_RESTART_AT_ONCE: Final = 11
"""Likewise, but without the pause that follows repeated exits."""
SHUTDOWN_WAIT_MS: Final = 10_000
"""How long a stopping daemon waits for a cluster node before it stops its resources, in ms."""
RECONNECT_MS: Final = 10_000
"""How long a partition with quorum has to take over the connection from one that has lost it."""
TOOL_TIMEOUT_MS: Final = 20_000
"""How long a tool that an agent calls waits for an answer of a cluster node, in ms."""
REQUEST_TIMEOUT_MS: Final = 3_600_000
_DELETE_CREDENTIALS_TICKET: Final = 1
"""The ticket of the write that deletes the credentials, after which this daemon restarts.

Writes whose completion nothing waits for have ticket 0.
"""


@dataclass(slots=True)
class _Caller:
    """The machine at the other end of a stream."""

    peer: str
    channel: TrustChannel | None = None


@dataclass(frozen=True, slots=True)
class _PendingRequest:
    """A request of a local client that a cluster node must answer."""

    client: int
    id: int
    forwarded: RemoteClientRequest
    until_ms: int
    """When to tell the client that no cluster node answers, in ms."""
    caller: events.Caller
    size: int

    @property
    def is_tool(self) -> bool:
        """Return whether an agent's tool sent the request, which is then resent on reconnect."""
        return self.forwarded["request"].get("do") == "tool"


class RemoteNode:
    """The daemon of a remote node. Call `begin` once, then `step` for each event."""

    member = None
    """A remote node is not a member of the ring."""

    def __init__(
        self,
        me: LocalEndpoint,
        credentials: RemoteCredentials,
        nonce: int,
        *,
        host: Host,
        entropy: Callable[[int], bytes],
    ) -> None:
        self.me = me
        self.credentials = credentials
        self.boot = Boot(credentials.boot, nonce)
        self._entropy = entropy
        host = replace(host, node=credentials.name)
        self._owners = Owners()

        metadata: dict[tuple[str, str, str], AgentDescription] = {}
        self.rules = RemoteRules(fencing=credentials.fencing)
        self.metadata_reader = MetadataReader(
            host,
            metadata=metadata,
            children=self._owners.numbers(
                lambda event, now: [*self.metadata_reader.step(event, now)]
            ),
        )
        self.local = LocalNode(
            0,
            Executor(
                host,
                children=self._owners.numbers(self._run),
                sees_lease=self._sees_lease,
                metadata=metadata,
                is_extra_copy=self._is_extra_copy,
            ),
            lambda: self.rules.start_failure_is_fatal,
        )
        self.inside = RemoteContainers(
            ContainerHost(
                local=self.local,
                boot=self.boot,
                rules=lambda: self.rules,
                sees_lease=self._sees_lease,
                numbers=self._owners.numbers,
                run=self._run,
                fail=lambda id, now: self._apply_local_effects(self.local.fail(id, now), now),
                send=self._send,
                encode_report=encode_message,
            )
        )

        self._own_stops = OwnStops(self.local, lambda: self.rules)
        self._guards: GuardChoice | None = None
        """The start guards. Until a member sends them, those of an earlier boot stay in force."""
        self._repair_guards_ms: int | None = None

        self.claim: Claim = (0, 0, 0)
        self._active_stream = 0
        """The stream of the cluster node that gives orders; 0: none."""
        self._callers: dict[int, _Caller] = {}

        self._lease = (0, 0)
        """The term of the leader whose lease is seen, and the end of the lease in ms."""
        self._confirmed_ms = 0
        """The `stamp` of the last lease, or the start of this boot, by this node's clock."""
        self._has_self_stopped = False
        """Whether resources were stopped because no cluster node with quorum was responding."""

        self._pending_requests: dict[int, _PendingRequest] = {}
        """Requests of local clients that wait for the answer of a cluster node."""
        self._tickets = count(1)

        self._quitting = False
        self._quit_ms: int | None = None
        """When a daemon that is shutting down stops its resources without the cluster, in ms."""
        self._after_stop: Callable[[tuple[str, ...]], list[Effect]] | None = None
        """Called after all resources are stopped, with those that may still run.

        It is never cleared, so it also shows that this daemon is about to exit or restart.
        """

    # --- event handling ---

    @property
    def deadline_ms(self) -> int | None:
        """Return when this machine needs its next `Tick`; None: never."""
        due_ms = earlier(self.local.executor.deadline_ms, self.metadata_reader.deadline_ms)
        due_ms = earlier(
            due_ms, min((item.until_ms for item in self._pending_requests.values()), default=None)
        )
        due_ms = earlier(due_ms, self.inside.containers.deadline_ms)
        due_ms = earlier(due_ms, self._own_stops.deadline_ms)
        due_ms = earlier(due_ms, self._repair_guards_ms)
        return earlier(earlier(due_ms, self._self_stop_ms), self._quit_ms)

    @property
    def has_access_lists(self) -> bool:
        """Return whether access lists may be enabled, so that the groups of a client matter."""
        return self.rules.access_lists

    @property
    def _self_stop_ms(self) -> int | None:
        """Return when the resources must stop. Without fencing, the cluster relies on that."""
        if self.rules.fencing or self._has_self_stopped or self.credentials.left_running:
            return None
        return self._confirmed_ms + keep_ms(self.credentials.config.timers)

    def begin(self, now: Now) -> list[Effect]:
        """Report that the remote node is running."""
        self._confirmed_ms = now.ms
        text = (
            f"remote node {self.credentials.name} of cluster {self.credentials.config.name} "
            f"(daemon run ID {self.boot.counter})"
        )
        saved = self.local.executor.host.saved_attributes
        cluster = self.credentials.config.cluster
        inherited = self.local.inherit(saved, cluster, self.boot.counter, now)
        return [inherited, Note("remote", text), NotifyServiceManager(text, ready=True)]

    def step(self, event: events.Event, now: Now, *, more: bool = False) -> list[Effect]:
        """Handle *event*; return the effects for the outside world."""
        effects = self._handle_event(event, now)

        carryover = self.local.carryover
        is_exiting = ExitDaemon(0) in effects
        if is_exiting or carryover.is_due(now):
            is_drained = is_exiting and not self.local.history.left_running
            effects.insert(0, carryover.save(self.local.attributes, now, is_drained=is_drained))
        return effects

    def _handle_event(self, event: events.Event, now: Now) -> list[Effect]:
        match event:
            case events.StreamOpened(stream, peer):
                self._callers[stream] = _Caller(peer)
            case events.StreamClosed(stream):
                self._callers.pop(stream, None)
                return self._on_connection_lost(now) if stream == self._active_stream else []
            case events.StreamData(stream, data) if stream in self._callers:
                return self._on_data(stream, self._callers[stream], data, now)
            case events.ChildExited():
                callback = self._owners.find(event)
                return callback(event, now) if callback is not None else []
            case events.UnitChanged():
                return self._run(event, now)
            case events.Load(percent, cores):
                self.local.executor.parallel = jobs_at_once(
                    cores=cores, limit=0, load=percent, threshold=THRESHOLD
                )
            case events.Requested():
                return self._on_client_request(event, now)
            case events.ClientGone(client):
                pending = self._pending_requests.items()
                self._pending_requests = {
                    ticket: item for ticket, item in pending if item.client != client
                }
            case events.Stored(ticket, failure=failure):
                if (callback := self._owners.find(event)) is not None:
                    return callback(event, now)
                if failure:
                    return [Note("remote", f"the disk failed: {failure}", Priority.ERROR)]
                return [ExitDaemon(EXIT_RESTART)] if ticket == _DELETE_CREDENTIALS_TICKET else []
            case events.Terminate():
                return self._terminate(now)
            case Tick():
                return self._tick(now)
        return []

    def _tick(self, now: Now) -> list[Effect]:
        effects: list[Effect] = [*self.metadata_reader.step(Tick(), now)]
        effects += self._fail_requests(lambda pending: pending.until_ms <= now.ms)

        if self._self_stop_ms is not None and self._self_stop_ms <= now.ms:
            self._has_self_stopped = True
            why = (
                "no cluster node with quorum is responding, and no fence device can fence this node"
            )
            effects += self._run(self._stop_all_event(why), now)

        if self._own_stops.deadline_ms is not None and self._own_stops.deadline_ms <= now.ms:
            effects += self._apply_local_effects(self._own_stops.tick(now), now)

        if self._repair_guards_ms is not None and self._repair_guards_ms <= now.ms:
            effects.append(self._install_guards(self.rules.guards, now))

        if self._quit_ms is not None and self._quit_ms <= now.ms:
            self._quit_ms = None
            effects += self._exit_without_cluster(now)

        return [*effects, *self._run(Tick(), now), *self.inside.tick(now)]

    def _run(self, event: ExecutorEvent, now: Now) -> list[Effect]:
        return self._apply_local_effects(self.local.step(event, now), now)

    def _apply_local_effects(self, local_effects: list[LocalEffect], now: Now) -> list[Effect]:
        effects: list[Effect] = []
        reports: list[str] = []
        calls: list[Spawn | Kill] = []
        for effect in local_effects:
            match effect:
                case MulticastStatus(message):
                    reports.append(encode_message(message))
                case AllStopped(failed):
                    text = "stopped all resources"
                    if failed:
                        text += f" except {' '.join(failed)}"
                    effects.append(Note("remote", text))
                    if self._after_stop is not None:
                        effects += self._after_stop(failed)
                case Spawn() | Kill():
                    calls.append(effect)
                case _:
                    effects.append(effect)

        if reports:
            effects += self._report({"told": reports})
        # Do this after the reports, because a call for a container may report its result at once.
        return effects + [effect for call in calls for effect in self.inside.run(call, now)]

    # --- connections ---

    def _on_data(self, stream: int, caller: _Caller, data: bytes, now: Now) -> list[Effect]:
        is_first = caller.channel is None
        channel = caller.channel = caller.channel or TrustChannel(
            opener=False,
            identity=self.me.identity,
            shared=None,
            entropy=self._entropy,
            suites=channel_suites(self.credentials.config, self.me.suites),
        )
        replies, payload = channel.take(data)
        if is_first and cluster_of(data) != bytes.fromhex(self.credentials.config.cluster):
            text = f"{self.me.name} is the remote node {self.credentials.name} of the cluster "
            replies = [channel.refuse(text + self.credentials.config.name)]

        effects: list[Effect] = [SendStream(stream, reply) for reply in replies]
        if channel.failure or (channel.open and channel.way is not TrustMethod.NODE):
            return [*effects, CloseStream(stream)]

        is_known = (
            channel.open and self.credentials.config.node_with_key(channel.peer_key) is not None
        )
        if payload is None:
            return [*effects, TrustStream(stream)] if is_known else effects
        if not is_known:
            return self._send(stream, {"error": "this node does not recognize the caller's key"})

        try:
            return [
                *effects,
                *self._on_message(stream, decode(ToRemote, json_object(payload)), now),
            ]
        except (ValueError, KeyError, TypeError, Malformed) as error:
            text = f"received an invalid message from {caller.peer}: {error!r}"
            return [*effects, Note("remote", text, Priority.WARNING), CloseStream(stream)]

    def _on_message(self, stream: int, received: ToRemote, now: Now) -> list[Effect]:
        request_type = received["ask"]
        if "inside" in received:
            return self.inside.attend(stream, received, now)
        if name := self.inside.name_of(stream):
            return self.inside.on_message(name, received, now)

        effects = self._update_config(received)
        if received.get("over", 0) >= self.boot.counter:  # the cluster has recorded it as down
            return [
                *effects,
                *self._send(stream, {"over": True}),
                *self._restart_after_fencing(now),
            ]

        match request_type:
            case "present":
                return [*effects, *self._send(stream, {"present": self.boot.counter})]
            # The report stores the credentials. While leaving, that would undo their deletion.
            case "cipher" if self._after_stop is None:
                return [*effects, self._report_suite(stream)]
            case "attend":
                return [*effects, *self._accept_connection(stream, received, now)]
            case "deadlines":
                is_accepted = self._accept_deadlines(received["deadlines"], now)
                return [*effects, *self._send(stream, {"accepted": is_accepted})]
            case "release":
                return [*effects, *self._release(stream, now)]

        if stream != self._active_stream:
            return [*effects, *self._send(stream, {"stale": True})]
        return effects + self._on_order(received, now)

    def _on_order(self, received: ToRemote, now: Now) -> list[Effect]:
        """Handle a message that only the cluster node that gives orders may send."""
        effects: list[Effect] = []
        match received["ask"]:
            case "ping":
                effects += self._update_rules(received, now)
                effects += self._report({"pong": now.ms})
            case "lease":
                effects += self._update_lease(received, now)
            case "orders":
                effects += self._update_rules(received, now)
                for order in orders_of(received["orders"]):
                    effects += self._run(ExecuteOrder(order), now)
            case "abort":
                effects += self._run(AbortStart(received["order"]), now)
            case "tell":
                effects += self._handle_message(decode_message(received["message"]), now)
                if received.get("status"):
                    effects += self._report({"told": [encode_message(self._status(now))]})
            case "anew":
                effects += self._run(DropPendingOrders(), now)
                effects += self._report({"told": [encode_message(self._status(now))]})
            case "answer":
                effects += self._on_answer(received)
            case "bye":
                effects += self._on_dismissed(is_recorded=received.get("recorded") is True)
        return effects

    def _update_config(self, received: ToRemote) -> list[Effect]:
        """Store a newer ring configuration from a member that this node trusts."""
        if "config" not in received or received["index"] <= self.credentials.index:
            return []
        config = RingConfig.from_bytes(received["config"].encode())
        if config.cluster != self.credentials.config.cluster:
            return []

        self.credentials = replace(self.credentials, index=received["index"], config=config)
        # While this node is leaving, storing the credentials would undo their deletion.
        return [] if self._after_stop else [StoreRemote(0, self.credentials.to_bytes())]

    def _report_suite(self, stream: int) -> Effect:
        """Tell the leader how far this node is in a change of the cipher suite."""
        config = self.credentials.config

        def send(stored: events.Stored, _now: Now) -> list[Effect]:
            has_old_sessions = any(
                caller.channel is not None and caller.channel.suite is not config.suite
                for number, caller in self._callers.items()
                if number == self._active_stream or self.inside.name_of(number)
            )
            report = encode_report(
                self.me.identity,
                self.me.suites,
                None if stored.failure else config,
                has_old_sessions=has_old_sessions,
            )
            return self._send(stream, report)

        # If the report preceded the write, a crash could leave this node two stages behind.
        return StoreRemote(self._owners.number(send), self.credentials.to_bytes())

    def _accept_connection(self, stream: int, received: ToRemote, now: Now) -> list[Effect]:
        """Take orders from *stream*, unless its claim is lower, and send the status."""
        claim = received["claim"]
        if claim < self.claim:
            return self._send(stream, {"stale": True})

        effects: list[Effect] = []
        if self._active_stream and self._active_stream != stream:
            # With the same claim, this stream may be the older one, so its member must reconnect.
            if claim > self.claim:
                effects += self._send(self._active_stream, {"stale": True})
            effects.append(CloseStream(self._active_stream))
        self.claim = claim
        self._active_stream = stream

        # Only a member knows whether the boot whose attributes were inherited has been fenced.
        if (carryover := self.local.carryover).origin:
            is_fenced = carryover.is_recovered(received.get("over", 0))
            self.local.set(carryover.settle(is_fenced=is_fenced))

        effects += self._update_rules(received, now)
        effects += self._run(DropPendingOrders(), now)
        if received.get("boot") == self.boot.counter:  # messages for an earlier boot are obsolete
            for text in received["repeated"]:
                effects += self._handle_message(decode_message(text), now)

        self._quit_ms = None

        status: FromRemote = {
            "attending": claim,
            "status": encode_message(self._status(now)),
            "stamp": now.ms,
            "running": self.local.executor.running,
        }
        effects += self._send(stream, status)
        if self._quitting:
            effects += self._report({"leaving": True})

        effects += self._fail_requests(lambda pending: not pending.is_tool)
        for pending in self._pending_requests.values():
            effects += self._report({"asks": pending.forwarded})
        return effects

    def _status(self, now: Now) -> NodeStatus:
        return self.local.status(self.boot, now)

    def _update_rules(self, received: ToRemote, now: Now) -> list[Effect]:
        if "rules" not in received:
            return []
        self.rules = RemoteRules.from_json(received["rules"])
        self.local.executor.traced = frozenset(self.rules.traced)
        effects: list[Effect] = [*self.metadata_reader.set_wanted(self.rules.agents, now)]

        # While this node is leaving, that would bring back the guards that it has removed.
        if self.rules.guards != self._guards and self._after_stop is None:
            effects.append(self._install_guards(self.rules.guards, now))

        credentials = replace(self.credentials, fencing=self.rules.fencing, left_running=False)
        if credentials != self.credentials and self._after_stop is None:
            self.credentials = credentials
            effects.append(StoreRemote(0, self.credentials.to_bytes()))
        return effects

    def _install_guards(self, guards: GuardChoice, now: Now) -> Effect:
        self._guards = guards
        self._repair_guards_ms = now.ms + REPAIR_INTERVAL_MS if guards.units else None
        return guards.to_effect(self.local.executor.host)

    def _is_extra_copy(self, resource: str) -> bool:
        # An administrator may have moved it here, and the other node's history is then outdated.
        if is_unverified(self.local.attributes, self.credentials.name, resource):
            return False
        return resource in self.rules.foreign_copies

    def _update_lease(self, received: ToRemote, now: Now) -> list[Effect]:
        """Store the end of the leader's lease, counted from a timestamp of this node."""
        self._confirmed_ms = received["stamp"]
        self._lease = (received["term"], self._confirmed_ms + received["left_ms"])
        self._own_stops.set_deadlines(received.get("deadlines", ()), self._confirmed_ms)

        if not self._has_self_stopped or self._after_stop is not None:
            return []
        self._has_self_stopped = False
        return self._run(Resume(), now)

    def _accept_deadlines(self, deadlines: list[StopDeadline], now: Now) -> bool:
        """Adopt the *deadlines* of a partition without quorum, unless another may have quorum."""
        # Otherwise one cut-off cluster node would stop the services that the others manage here.
        if now.ms < self._confirmed_ms + keep_ms(self.credentials.config.timers) + RECONNECT_MS:
            return False
        # The caller may have been cut off before the maintenance began.
        if self.credentials.name in self.rules.in_maintenance:
            return False
        self._own_stops.set_deadlines(deadlines, now.ms)
        return True

    def _sees_lease(self, term: int, now: Now) -> bool:
        lease_term, lease_end_ms = self._lease
        return term == lease_term and now.ms < lease_end_ms

    def _handle_message(self, message: ViewMessage, now: Now) -> list[Effect]:
        """Handle a message about this node: changed attributes or a cleanup."""
        match message:
            case AttributesChanged(_, pairs):
                self.local.set(pairs)
            case CleanupRequested(_, resource, refresh, operation, interval_ms):
                cleaned = self.local.clean(
                    resource, refresh=refresh, operation=operation, interval_ms=interval_ms
                )
                return self._apply_local_effects(cleaned, now)
        return []

    def _on_connection_lost(self, now: Now) -> list[Effect]:
        self._active_stream = 0
        if self._quitting and self._after_stop is None:
            self._quit_ms = now.ms + SHUTDOWN_WAIT_MS
        return self._fail_requests(lambda pending: not pending.is_tool)

    def _fail_requests(self, matches: Callable[[_PendingRequest], bool]) -> list[Effect]:
        """Fail the requests that *matches* selects, because no cluster node is responding."""
        tickets = [ticket for ticket, pending in self._pending_requests.items() if matches(pending)]
        error = NoCluster("no cluster node is responding to this remote node", "Try again.")
        requests = [self._pending_requests.pop(ticket) for ticket in tickets]
        return [Reply(item.client, item.id, {"error": error.to_json()}, True) for item in requests]

    def _send(self, stream: int, message: Mapping[str, object]) -> list[Effect]:
        caller = self._callers.get(stream)
        if caller is None or caller.channel is None or not caller.channel.open:
            return []
        return [SendStream(stream, caller.channel.seal(json.dumps(message).encode()))]

    def _report(self, message: FromRemote) -> list[Effect]:
        """Send *message* to the cluster node that gives orders, if one is connected."""
        return self._send(self._active_stream, message) if self._active_stream else []

    # --- shutdown ---

    def _terminate(self, now: Now) -> list[Effect]:
        """Ask the cluster to move the resources away; without a cluster, stop them here."""
        if self._quitting:
            return []
        self._quitting = True
        effects: list[Effect] = [NotifyServiceManager("stopping")]
        if self._active_stream:
            return [*effects, *self._report({"leaving": True})]
        self._quit_ms = now.ms + (SHUTDOWN_WAIT_MS if self.local.history.left_running else 0)
        return effects

    def _on_dismissed(self, *, is_recorded: bool) -> list[Effect]:
        """Exit if a shutdown is in progress, because the cluster has moved all that it can.

        *is_recorded*: the cluster's log records the resources that keep running.
        """
        if not self._quitting:
            return []
        return self._exit(()) if is_recorded or self.rules.fencing else [ExitDaemon(0)]

    def _exit_without_cluster(self, now: Now) -> list[Effect]:
        """Exit without the cluster, after stopping the resources that are managed.

        Without fencing all must stop, because the cluster relies on that.
        """
        if self.credentials.left_running:
            return [ExitDaemon(0)]

        stop = self._stop_all_event("this daemon is exiting")
        rules = self.rules

        # With fencing, the resources that are left alone keep running; in maintenance, all do.
        spared_resources = frozenset(
            (*self.local.history.resources, *(order.resource for order in stop.unprobed))
        )
        if self.credentials.name not in rules.in_maintenance:
            spared_resources = instances_of(rules.left_alone, spared_resources)

        self._after_stop = self._exit
        return self._run(replace(stop, spared=spared_resources) if rules.fencing else stop, now)

    def _exit(self, failed: tuple[str, ...]) -> list[Effect]:
        """Exit, once the disk records whether resources keep running."""
        if failed or not self.local.history.left_running:
            return [ExitDaemon(0)]

        self._after_stop = self._exit
        self.credentials = replace(self.credentials, left_running=True)
        ticket = self._owners.number(lambda _stored, _now: [ExitDaemon(0)])
        return [StoreRemote(ticket, self.credentials.to_bytes())]

    def _stop_all(
        self, why: str, then: Callable[[tuple[str, ...]], list[Effect]], now: Now
    ) -> list[Effect]:
        self._after_stop = then
        return self._run(self._stop_all_event(why), now)

    def _stop_all_event(self, why: str) -> StopAll:
        probes = left_running(self.local.executor.host.started, self.local.history.resources)
        return StopAll(why, limits=self.rules.limits, before=self.rules.before, unprobed=probes)

    def _restart_after_fencing(self, now: Now) -> list[Effect]:
        """Stop all resources and begin a new boot, because this one is recorded as fenced."""
        if self._after_stop is not None:
            return []

        # The cluster also ends the boot of a node that it has drained, which is routine.
        status = EXIT_RESTART if self.local.history.active else EXIT_RESTART_AT_ONCE

        def then(failed: tuple[str, ...]) -> list[Effect]:
            if failed:
                return [
                    ResetMachine(f"this node was fenced, but could not stop {' '.join(failed)}")
                ]
            return [ExitDaemon(status)]

        text = "the cluster has recorded this node as down; stopping all resources"
        note = Note("remote", text, Priority.WARNING)
        return [note, *self._stop_all("the cluster has recorded this node as down", then, now)]

    def _release(self, stream: int, now: Now) -> list[Effect]:
        """Stop all resources, delete the cluster's state, and wait to join a cluster again."""
        if self._after_stop is not None:
            return []

        def then(failed: tuple[str, ...]) -> list[Effect]:
            cluster = self.credentials.config.name
            return [
                Note("remote", f"removed from cluster {cluster}; waiting to join a cluster"),
                *self._send(stream, {"released": list(failed)}),
                StoreRemote(_DELETE_CREDENTIALS_TICKET, b""),
            ]

        return self._leave("this node is leaving the cluster", then, now)

    def _leave(
        self, why: str, then: Callable[[tuple[str, ...]], list[Effect]], now: Now
    ) -> list[Effect]:
        """Stop all resources, and give their units back to the administrator."""
        guards = self.rules.guards._replace(units=(), lifted=(), indirect=())
        return [self._install_guards(guards, now), *self._stop_all(why, then, now)]

    # --- local clients ---

    def _on_client_request(self, event: events.Requested, now: Now) -> list[Effect]:
        """Forward a local client's request to the connected cluster node."""
        request = event.request
        caller = event.caller
        if not isinstance(request, dict):
            return self._refuse(event, Failed("process groups are not available on a remote node"))
        if request.get("do") == "destroy":
            return self._destroy(event, now)

        is_tool = request.get("do") == "tool"
        if not self._active_stream and not is_tool:
            text = f"no cluster node is connected to the remote node {self.credentials.name}"
            return self._refuse(event, NoCluster(text, "On a cluster node, run: pcsx status"))

        open_sizes = (
            item.size
            for item in self._pending_requests.values()
            if (item.caller.uid, item.caller.container) == (caller.uid, caller.container)
        )
        if refusal := check_request_limits(request, event.size, open_sizes):
            return self._refuse(event, refusal)

        ticket = next(self._tickets)
        forwarded = RemoteClientRequest(
            ticket=ticket,
            request=request,
            user=caller.user,
            groups=tuple(caller.groups),
            container=caller.container,
        )
        until_ms = now.ms + (TOOL_TIMEOUT_MS if is_tool else REQUEST_TIMEOUT_MS)
        self._pending_requests[ticket] = _PendingRequest(
            client=event.client,
            id=event.id,
            forwarded=forwarded,
            until_ms=until_ms,
            caller=caller,
            size=event.size,
        )
        return self._report({"asks": forwarded})

    def _on_answer(self, received: ToRemote) -> list[Effect]:
        ticket = received["ticket"]
        reply = received["reply"]
        last = received["last"]

        pending = self._pending_requests.get(ticket)
        if pending is None:
            return []
        if last:
            del self._pending_requests[ticket]
        return [Reply(pending.client, pending.id, reply, last)]

    def _refuse(self, event: events.Requested, error: PcsxError) -> list[Effect]:
        return [Reply(event.client, event.id, {"error": error.to_json()}, True)]

    def _destroy(self, event: events.Requested, now: Now) -> list[Effect]:
        subject = Subject.of_account(event.caller.user)
        if self.has_access_lists and not subject.is_privileged:  # the lists are not known here
            return self._refuse(
                event, NotAuthorised(subject.name, "destroy this node's cluster state")
            )

        if self._active_stream:
            hint = (
                f"On a cluster node, run: pcsx cluster node delete-remote {self.credentials.name}"
            )
            return self._refuse(
                event, Failed("this remote node is still in use by the cluster", hint)
            )

        if self._after_stop is not None:
            return self._refuse(event, Failed("this daemon is already shutting down"))

        def then(failed: tuple[str, ...]) -> list[Effect]:
            done = [
                Reply(event.client, event.id, {"ok": {"destroyed": self.credentials.name}}, True)
            ]
            error = Failed(f"this node has left its cluster, but could not stop {' '.join(failed)}")
            return [
                *(self._refuse(event, error) if failed else done),
                StoreRemote(_DELETE_CREDENTIALS_TICKET, b""),
            ]

        return self._leave("this node is leaving its cluster", then, now)
