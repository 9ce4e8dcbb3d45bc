"""The bridge: a process that serves Corosync's C libraries on one node, as a client of pcsx.

Local programs such as `dlm_controld` connect to it as they would to Corosync. The bridges of all
nodes exchange totally ordered messages through their daemons. A *view* is one membership of the
cluster, which Corosync calls a ring.

The bridge keeps running while the daemon restarts, because these programs exit when they lose their
connections. If it exits while the kernel holds locks, the machine must be reset. So it exits only
at another node's request, or if it has neither programs to serve nor a daemon.
"""

import contextlib
import errno
import gc
import grp
import os
import pwd
import signal
import sys
import time
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from pcsx.client import Client, Stream, decoded, watch_quorum
from pcsx.corosync import libqb, state_file
from pcsx.corosync.cfg import CfgService
from pcsx.corosync.cmap import CmapService
from pcsx.corosync.cpg import CpgService
from pcsx.corosync.facts import ClusterFacts, read_facts
from pcsx.corosync.lockspaces import holds_locks
from pcsx.corosync.processes import (
    Activated,
    Configuration,
    Delivered,
    KillNode,
    ProcessEffect,
    ProcessGroups,
    SendToBridges,
    is_for_members,
)
from pcsx.corosync.quorum import QuorumService, VotequorumService
from pcsx.corosync.service import (
    CallDaemon,
    CorosyncService,
    SendEvent,
    SendResponse,
    ServiceEffect,
)
from pcsx.corosync.wire import (
    REQUEST_HEADER_SIZE,
    CsError,
    MalformedRequest,
    pack_response,
    read_number,
)
from pcsx.errors import PcsxError
from pcsx.group_wire import NO_ANSWER, read_arrived, send_head
from pcsx.protocol import (
    HEADER,
    FenceHistory,
    GetStatus,
    GroupJoin,
    GroupLeave,
    NodeStop,
    QuorumExpect,
    QuorumInfo,
    QuorumUpdate,
)
from pcsx.system.priority import raise_priority

GROUP: Final = "corosync"
"""The group of all bridges."""
DATA_GROUP: Final = "corosync.data"
"""The group of bridges with programs in process groups. Most messages are only for them."""
IN_FLIGHT_MAX: Final = 256
"""The limit on this node's undelivered messages; the daemon rejects more than 512."""
IDLE_EXIT_S: Final = 60.0
"""How long a bridge without programs waits for its daemon, in seconds."""
RETRY_S: Final = 1.0
RESEND_S: Final = 0.002
"""Seconds until events are sent again to a program whose buffer was full."""
EXIT_KILLED: Final = 3
_HEADER_TO_ALL: Final = send_head(NO_ANSWER, GROUP)
_HEADER_TO_DATA_GROUP: Final = send_head(NO_ANSWER, DATA_GROUP)


class BridgeExit(Exception):
    """Stops the bridge; the argument is its exit status."""


class BridgeGroups(Stream):
    """The stream of the bridges' totally ordered messages, and of membership changes."""

    def __init__(self) -> None:
        """Join the group."""
        super().__init__(GroupJoin(GROUP, views=True))
        self.in_flight = 0
        """How many of our messages have been sent but not yet delivered back to us."""
        self.is_subscribed_to_data = False
        """Whether this bridge is in `DATA_GROUP`."""

    def subscribe_data(self, *, on: bool) -> None:
        """Join or leave `DATA_GROUP`, but leave only after our own messages are delivered."""
        if on or not self.in_flight:
            self.is_subscribed_to_data = on
            self.client.send(GroupJoin(DATA_GROUP) if on else GroupLeave(DATA_GROUP))

    def decode_update(self, body: bytes) -> dict[str, Any] | None:
        """Return the members of `GROUP` or the view in the daemon's message *body*, or None."""
        message = decoded(body)
        if message["id"] == self._id and "progress" in message:
            update: dict[str, Any] = message["progress"]
            return update
        self.other(message)
        return None

    def send_all(self, messages: Sequence[bytes]) -> None:
        """Send *messages* in one write, because each write wakes the daemon.

        No replies are requested, because the messages themselves are delivered back to us.
        """
        self.in_flight += len(messages)
        parts: list[bytes] = []
        for message in messages:
            header = _HEADER_TO_DATA_GROUP if is_for_members(message) else _HEADER_TO_ALL
            parts += (HEADER.pack(len(header) + len(message)), header, message)
        self.client.write(b"".join(parts))


class Bridge:
    """The services, the connection to the daemon, and the messages between them."""

    def __init__(self, users: Iterable[str] = ()) -> None:
        """Serve root, and the users and groups named *users*."""
        self._library = libqb.load()
        self._loop = libqb.Loop()
        self._uids, self._gids = _resolve_ids(users)

        self._facts: ClusterFacts | None = None
        self._quorum_update: dict[str, Any] = {}
        """The latest update from `QuorumWatch`."""
        self._group_stream: BridgeGroups | None = None
        self._quorum_stream: Stream | None = None

        self._view: tuple[int, int, tuple[int, ...]] = (0, 0, ())
        self._node_ids: dict[str, int] = {}
        self._bridges: frozenset[tuple[int, int]] = frozenset()
        self._joined: set[int] = set()
        self._left: set[int] = set()
        self._last_fencing_case: dict[int, int] = {}
        """By node, the number of its latest fencing operation at the time when it joined the view.
        """

        self._outgoing: list[bytes] = []
        self._servers: dict[str, libqb.Server] = {}
        self._slow_connections: list[set[int]] = []
        """For each server, the connections that have queued events."""

        self._retry_at = 0.0
        self._idle_exit_at = time.monotonic() + IDLE_EXIT_S
        self._must_exit = False

    # --- startup and shutdown ---------------------------------------------------------------------

    def run(self) -> int:
        """Serve until the bridge stops; return the exit status."""
        signal.signal(signal.SIGTERM, self._handle_sigterm)
        try:
            while True:
                self.run_once()
        except BridgeExit as exit_request:
            return int(exit_request.args[0])
        finally:
            for server in self._servers.values():
                server.close()

    def _handle_sigterm(self, _signal: int, _frame: object) -> None:
        """Exit at the next iteration, unless that would get the node fenced for its locks."""
        self._must_exit = not holds_locks()
        if not self._must_exit:
            print(
                "corosync: file systems are still using the lock manager (DLM); unmount them first",
                file=sys.stderr,
            )

    def run_once(self) -> None:
        """Handle the available input, or wait for some."""
        if self._must_exit:
            raise BridgeExit(0)
        if self._group_stream is None:
            self._reconnect()
        stream = self._group_stream
        if self._outgoing or (
            stream is not None and stream.is_subscribed_to_data != self._cpg.is_used
        ):
            self._flush_outgoing()
        wait_s = RETRY_S
        if any(self._slow_connections):
            for server in self._servers.values():
                if server.flush_all():
                    wait_s = RESEND_S
        self._loop.run_once(wait_s)

    def _reconnect(self) -> None:
        now = time.monotonic()
        if now >= self._retry_at:
            self._retry_at = now + RETRY_S
            self._connect()
        if self._group_stream is None and now >= self._idle_exit_at and not self._has_programs:
            raise BridgeExit(0)

    @property
    def _has_programs(self) -> bool:
        return any(server.connections for server in self._servers.values())

    def _connect(self) -> None:
        """Join the other bridges, if this node's daemon is in a cluster."""
        try:
            self._refresh_facts()
            self._quorum_stream = watch_quorum()
            self._group_stream = BridgeGroups()
        except PcsxError:
            self._disconnect()
            return
        assert self._facts is not None
        if not self._servers:
            self._open_services(self._facts.me)
        self._loop.watch(self._quorum_stream.fileno(), self._read_quorum)
        self._loop.watch(self._group_stream.fileno(), self._read_group_stream)

    def _disconnect(self) -> None:
        for stream in (self._group_stream, self._quorum_stream):
            if stream is not None:
                self._loop.forget(stream.fileno())
                stream.close()
        self._group_stream = self._quorum_stream = None
        self._outgoing.clear()
        if self._servers:
            self._groups.disconnect()
            self._cpg.forget_routes()
            self._servers["cpg"].pause(on=False)
        self._idle_exit_at = time.monotonic() + IDLE_EXIT_S

    def _open_services(self, me: int) -> None:
        """Open the five services; raises `Unavailable` if a real Corosync is running."""
        self._groups = ProcessGroups(me)
        self._cpg = CpgService(self._groups)
        self._cmap = CmapService(me)
        self._cfg = CfgService(me, self._groups)
        self._quorum_service = QuorumService(me)
        self._votequorum_service = VotequorumService(me)
        services: dict[str, CorosyncService] = {
            "cmap": self._cmap,
            "cfg": self._cfg,
            "cpg": self._cpg,
            "quorum": self._quorum_service,
            "votequorum": self._votequorum_service,
        }
        for name, service in services.items():
            self._servers[name] = libqb.Server(
                self._library, self._loop, name, self._build_handlers(name, service)
            )
        self._slow_connections = [server.slow for server in self._servers.values()]

    def _build_handlers(self, name: str, service: CorosyncService) -> libqb.Handlers:
        def accept(uid: int, gid: int) -> int:
            # Like Corosync, accept root (by user or group) and the configured users and groups.
            if uid and gid and uid not in self._uids and gid not in self._gids:
                return -errno.EACCES
            return 0 if self._groups.active is not None else -errno.EAGAIN

        def handle_request(connection: int, message: bytes) -> None:
            try:
                effects = service.request(connection, message)
            except MalformedRequest:
                id = read_number(message, 0, "i") if len(message) >= REQUEST_HEADER_SIZE else 0
                effects = [SendResponse(connection, pack_response(id, CsError.INVALID))]
            self._apply_service_effects(name, effects)

        return libqb.Handlers(
            accept=accept,
            opened=lambda connection, pid: self._apply_service_effects(
                name, service.opened(connection, pid)
            ),
            message=handle_request,
            closed=lambda connection: self._apply_service_effects(name, service.closed(connection)),
        )

    # --- the daemon -------------------------------------------------------------------------------

    def _refresh_facts(self) -> None:
        """Fetch the nodes, addresses and votes from the daemon."""
        with Client() as client:
            status = client.call(GetStatus())
            quorum = client.call(QuorumInfo())
        cluster = status["cluster"]
        update = self._quorum_update or {
            "view": cluster["view"],
            "quorate": False,
            "members": [],
            "votes": 0,
            "expected_votes": 0,
            "needed_votes": 0,
            "flags": [],
        }
        self._facts = read_facts(status, quorum, update)

    def _read_quorum(self) -> None:
        assert self._quorum_stream is not None
        try:
            for update in self._quorum_stream.here():
                self._quorum_update = update
            self._refresh_facts()
        except PcsxError:
            self._disconnect()
            return
        self._report_quorum()

    def _read_group_stream(self) -> None:
        stream = self._group_stream
        send = self._servers["cpg"].event
        assert stream is not None
        deliver_routed = self._cpg.deliver_routed
        me = self._groups.me
        try:
            for body in stream.client.arrived():
                node = deliver_routed(body, send)
                if node is None:
                    self._handle_daemon_message(stream, body)
                elif node == me:
                    stream.in_flight -= 1
        except PcsxError:
            self._disconnect()

    def _handle_daemon_message(self, stream: BridgeGroups, body: bytes) -> None:
        """Handle a message from the daemon. Anything but a program's data can change the groups."""
        if (arrived := read_arrived(body)) is None:
            self._cpg.forget_routes()
            if (update := stream.decode_update(body)) is not None:
                self._apply_update(update)
            return
        name, key, payload = arrived
        node = self._node_ids.get(name, 0)
        stream.in_flight -= node == self._groups.me
        if not is_for_members(payload):
            self._cpg.forget_routes()
        for effect in self._groups.receive((node, key), payload):
            if isinstance(effect, Delivered):
                if is_for_members(payload):
                    self._cpg.learn_route(body, effect)
                self._cpg.deliver(effect, self._servers["cpg"].event)
            else:
                self._apply_group_effects([effect])

    def _apply_update(self, update: dict[str, Any]) -> None:
        # An update has either a new view, or the new members of the bridges' group. In a view,
        # "together" lists the nodes that also shared the previous view with this one.
        if "view" in update:
            epoch, coordinator = update["view"]
            self._node_ids = {name: int(id) for name, id in update["nodes"].items()}
            stayed = set(update["together"])
            previous_nodes = set(self._view[2])
            self._view = int(epoch), int(coordinator), tuple(sorted(self._node_ids.values()))
            self._left |= previous_nodes - stayed
            self._joined |= set(self._view[2]) - stayed
            self._bridges = frozenset(
                bridge for bridge in self._bridges if bridge[0] in self._view[2]
            )
            self._apply_group_effects(self._groups.configure(self._configuration, stayed))
            return
        bridges = update["members"]
        self._bridges = frozenset(
            (self._node_ids[bridge["node"]], int(bridge["key"])) for bridge in bridges
        )
        self._apply_group_effects(self._groups.configure(self._configuration))

    @property
    def _configuration(self) -> Configuration:
        return Configuration(*self._view, self._bridges)

    # --- effects ----------------------------------------------------------------------------------

    def _apply_group_effects(self, effects: Iterable[ProcessEffect]) -> None:
        """Apply the effects of the process groups, and send events to programs."""
        for effect in effects:
            match effect:
                case SendToBridges(message):
                    self._outgoing.append(message)
                case KillNode(reason):
                    print(f"corosync: this node must leave the cluster: {reason}", file=sys.stderr)
                    raise BridgeExit(EXIT_KILLED)
                case _:
                    self._apply_service_effects("cpg", self._cpg.events_of(effect))
                    if isinstance(effect, Activated):
                        self._report_quorum()

    def _flush_outgoing(self) -> None:
        """Send queued messages while the ring has room; pause programs if the queue is long."""
        stream = self._group_stream
        outgoing = self._outgoing
        if stream is not None:
            if stream.is_subscribed_to_data != self._cpg.is_used:
                stream.subscribe_data(on=self._cpg.is_used)
            if batch := outgoing[: max(0, IN_FLIGHT_MAX - stream.in_flight)]:
                del outgoing[: len(batch)]
                stream.send_all(batch)
        self._servers["cpg"].pause(on=len(outgoing) > IN_FLIGHT_MAX)

    def _apply_service_effects(self, name: str, effects: Iterable[ServiceEffect]) -> None:
        for effect in effects:
            if effect.__class__ is SendToBridges:
                self._outgoing.append(effect.message)
                continue
            match effect:
                case SendResponse(connection, message):
                    self._servers[name].answer(connection, message)
                case SendEvent(connection, message):
                    self._servers[name].event(connection, message)
                case CallDaemon():
                    self._call_daemon(effect)
                case _:
                    self._apply_group_effects([effect])

    def _call_daemon(self, call: CallDaemon) -> None:
        """Request a change from the daemon for a program."""
        try:
            with Client() as client:
                match call.action:
                    case "expected-votes":
                        client.call(QuorumExpect(call.value))
                    case "votes":
                        pairs = ((f"votes.{call.node}", str(call.value)),)
                        client.call(QuorumUpdate(pairs))
                    case "stop" | "leave":
                        client.call(NodeStop())
        except PcsxError as error:
            print(f"corosync: {call.action}: {error}", file=sys.stderr)

    def _report_quorum(self) -> None:
        """Report the quorum state to programs, once quorum and groups belong to the same view."""
        facts = self._facts
        active = self._groups.active
        if (
            facts is None
            or active is None
            or self._quorum_update.get("view") != list(self._view[:2])
        ):
            return
        if (active.epoch, active.coordinator) != self._view[:2]:
            return

        joined = tuple(sorted(self._joined))
        left = tuple(sorted(self._left))
        self._joined.clear()
        self._left.clear()

        facts = replace(facts, members=self._view[2])
        self._save_state(facts, joined)
        self._cfg.facts = facts
        self._apply_service_effects("cmap", self._cmap.changed(facts))
        self._apply_service_effects("votequorum", self._votequorum_service.changed(facts))
        self._apply_service_effects("quorum", self._quorum_service.changed(facts, joined, left))

    def _save_state(self, facts: ClusterFacts, joined: Iterable[int]) -> None:
        """Write the state file, with this bridge's PID and each node's latest fencing operation."""
        with contextlib.suppress(PcsxError), Client() as client:
            cases = client.call(FenceHistory())["history"]
            for node in facts.nodes:
                if node.id in joined:
                    case_numbers = [
                        int(case["case"]) for case in cases if case["target"] == node.name
                    ]
                    self._last_fencing_case[node.id] = max(case_numbers, default=0)
        state = state_file.BridgeState(os.getpid(), tuple(sorted(self._last_fencing_case.items())))
        with contextlib.suppress(OSError):  # a full disk must not stop this process
            state_file.write(state)


def _resolve_ids(names: Iterable[str]) -> tuple[frozenset[int], frozenset[int]]:
    """Return the ids of the users and groups with these names."""
    wanted = frozenset(names)
    uids = frozenset(user.pw_uid for user in pwd.getpwall() if user.pw_name in wanted)
    return uids, frozenset(group.gr_gid for group in grp.getgrall() if group.gr_name in wanted)


def serve(users: Iterable[str] = ()) -> int:
    """Run the bridge and return its exit status."""
    if holds_locks():
        print(
            "corosync: the kernel still holds DLM locks from a previous run; reset this machine",
            file=sys.stderr,
        )
        return EXIT_KILLED
    with contextlib.suppress(OSError):  # an OOM kill could get the node fenced
        Path("/proc/self/oom_score_adj").write_text("-1000")
    raise_priority()
    try:
        bridge = Bridge(users)
        gc.collect()
        gc.freeze()  # a garbage collection of all loaded modules would delay messages
        return bridge.run()
    except libqb.Unavailable as error:
        print(f"corosync: {error}", file=sys.stderr)
        return 1
