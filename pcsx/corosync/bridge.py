"""The bridge: a process that serves Corosync's libraries on one node, as a client of the daemon.

It keeps running while the daemon restarts, because programs such as `dlm_controld` end when their
connections do. If it ends while the kernel holds locks, the machine must be reset. So it ends only
if another node requests that, or if it has neither programs to serve nor a daemon.
"""

from __future__ import annotations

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
from pcsx.corosync.service import CallDaemon, CorosyncService, SendAnswer, SendEvent, ServiceEffect
from pcsx.corosync.wire import HEAD, CsError, Invalid, answer, number
from pcsx.errors import PcsxError
from pcsx.group_wire import NO_ANSWER, read_arrived, send_head
from pcsx.priority import be_prompt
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

GROUP: Final = "corosync"
"""The group of all bridges."""
DATA_GROUP: Final = "corosync.data"
"""The group of bridges with programs in process groups. Most messages are only for them."""
UNDER_WAY_MAX: Final = 256
"""Most messages of this node that may be under way; the daemon refuses more than 512."""
ALONE_S: Final = 60.0
"""How long a bridge without programs waits for its daemon, in seconds."""
RETRY_S: Final = 1.0
SLOW_S: Final = 0.002
"""Seconds until events are sent again to a program whose buffer was full."""
EXIT_KILLED: Final = 3
_TO_ALL: Final = send_head(NO_ANSWER, GROUP)
_TO_MEMBERS: Final = send_head(NO_ANSWER, DATA_GROUP)


class Ended(Exception):
    """Ends the bridge; the argument is its exit status."""


class Members(Stream):
    """The groups of the bridges, with one order for their messages; it also reports each view."""

    def __init__(self) -> None:
        """Join the group."""
        super().__init__(GroupJoin(GROUP, views=True))
        self.under_way = 0
        """How many of our messages were sent but have not come back yet."""
        self.gets_data = False
        """Whether this bridge is in `DATA_GROUP`."""

    def get_data(self, *, on: bool) -> None:
        """Join or leave `DATA_GROUP`, but do not leave before our own messages are back."""
        if on or not self.under_way:
            self.gets_data = on
            self.client.send(GroupJoin(DATA_GROUP) if on else GroupLeave(DATA_GROUP))

    def line_in(self, body: bytes) -> dict[str, Any] | None:
        """Return the members of `GROUP` or the view in the daemon's message *body*, or None."""
        message = decoded(body)
        if message["id"] == self._id and "progress" in message:
            line: dict[str, Any] = message["progress"]
            return line
        self.other(message)
        return None

    def send_all(self, messages: Sequence[bytes]) -> None:
        """Send *messages* in one write, because each write wakes the daemon.

        No answers are requested, because the messages themselves come back.
        """
        self.under_way += len(messages)
        parts: list[bytes] = []
        for text in messages:
            head = _TO_MEMBERS if is_for_members(text) else _TO_ALL
            parts += (HEADER.pack(len(head) + len(text)), head, text)
        self.client.write(b"".join(parts))


class Bridge:
    """The services, the connection to the daemon, and the messages between them."""

    def __init__(self, users: Iterable[str] = ()) -> None:
        """Serve root, and the users and groups named *users*."""
        self._library = libqb.load()
        self._loop = libqb.Loop()
        self._uids, self._gids = _ids_of(users)
        self._facts: ClusterFacts | None = None
        self._line: dict[str, Any] = {}
        """The newest line of `QuorumWatch`."""
        self._members: Members | None = None
        self._quorum: Stream | None = None
        self._view: tuple[int, int, tuple[int, ...]] = (0, 0, ())
        self._ids: dict[str, int] = {}
        self._bridges: frozenset[tuple[int, int]] = frozenset()
        self._joined: set[int] = set()
        self._left: set[int] = set()
        self._fenced: dict[int, int] = {}
        """The last fencing case of each node at the time when it joined the view."""
        self._outgoing: list[bytes] = []
        self._servers: dict[str, libqb.Server] = {}
        self._slow: list[set[int]] = []
        """`Server.slow` of each."""
        self._retry_at = 0.0
        self._alone_at = time.monotonic() + ALONE_S
        self._must_end = False

    # --- start and end ----------------------------------------------------------------------------

    def run(self) -> int:
        """Serve until the bridge ends; return the exit status."""
        signal.signal(signal.SIGTERM, self._terminated)
        try:
            while True:
                self.turn()
        except Ended as end:
            return int(end.args[0])
        finally:
            for server in self._servers.values():
                server.close()

    def _terminated(self, _signal: int, _frame: object) -> None:
        """End at the next turn, unless file systems need this process."""
        self._must_end = not holds_locks()
        if not self._must_end:
            print("corosync: file systems use the lock manager: unmount them first",
                  file=sys.stderr)  # fmt: skip

    def turn(self) -> None:
        """Handle the available input, or wait for some."""
        if self._must_end:
            raise Ended(0)
        if self._members is None:
            self._find_daemon()
        members = self._members
        if self._outgoing or (members is not None and members.gets_data != self._cpg.is_used):
            self._send_on()
        wait_s = RETRY_S
        if any(self._slow):
            for server in self._servers.values():
                if server.flush_all():
                    wait_s = SLOW_S
        self._loop.turn(wait_s)

    def _find_daemon(self) -> None:
        now = time.monotonic()
        if now >= self._retry_at:
            self._retry_at = now + RETRY_S
            self._connect()
        if self._members is None and now >= self._alone_at and not self._has_programs:
            raise Ended(0)

    @property
    def _has_programs(self) -> bool:
        return any(server.connections for server in self._servers.values())

    def _connect(self) -> None:
        """Join the other bridges, if this node's daemon is in a cluster."""
        try:
            self._learn()
            self._quorum = watch_quorum()
            self._members = Members()
        except PcsxError:
            self._disconnect()
            return
        assert self._facts is not None
        if not self._servers:
            self._serve(self._facts.me)
        self._loop.watch(self._quorum.fileno(), self._read_quorum)
        self._loop.watch(self._members.fileno(), self._read_members)

    def _disconnect(self) -> None:
        for stream in (self._members, self._quorum):
            if stream is not None:
                self._loop.forget(stream.fileno())
                stream.close()
        self._members = self._quorum = None
        self._outgoing.clear()
        if self._servers:
            self._groups.disconnect()
            self._cpg.forget_routes()
            self._servers["cpg"].pause(on=False)
        self._alone_at = time.monotonic() + ALONE_S

    def _serve(self, me: int) -> None:
        """Open the five services; raises `Unavailable` if a real Corosync is running."""
        self._groups = ProcessGroups(me)
        self._cpg = CpgService(self._groups)
        self._cmap = CmapService(me)
        self._cfg = CfgService(me, self._groups)
        self._verdicts = QuorumService(me)
        self._votes = VotequorumService(me)
        services: dict[str, CorosyncService] = {
            "cmap": self._cmap, "cfg": self._cfg, "cpg": self._cpg,
            "quorum": self._verdicts, "votequorum": self._votes,
        }  # fmt: skip
        for name, service in services.items():
            self._servers[name] = libqb.Server(
                self._library, self._loop, name, self._handlers(name, service)
            )
        self._slow = [server.slow for server in self._servers.values()]

    def _handlers(self, name: str, service: CorosyncService) -> libqb.Handlers:
        def accept(uid: int, gid: int) -> int:
            if uid and gid and uid not in self._uids and gid not in self._gids:
                return -errno.EACCES
            return 0 if self._groups.active is not None else -errno.EAGAIN

        def take(connection: int, message: bytes) -> None:
            try:
                effects = service.request(connection, message)
            except Invalid:
                id = number(message, 0, "i") if len(message) >= HEAD else 0
                effects = [SendAnswer(connection, answer(id, CsError.INVALID))]
            self._perform(name, effects)

        return libqb.Handlers(
            accept=accept,
            opened=lambda connection, pid: self._perform(name, service.opened(connection, pid)),
            message=take,
            closed=lambda connection: self._perform(name, service.closed(connection)),
        )

    # --- the daemon -------------------------------------------------------------------------------

    def _learn(self) -> None:
        """Get nodes, addresses and votes from the daemon."""
        with Client() as client:
            status, quorum = client.call(GetStatus()), client.call(QuorumInfo())
        cluster = status["cluster"]
        line = self._line or {
            "view": cluster["view"], "quorate": False, "members": [], "votes": 0,
            "expected_votes": 0, "needed_votes": 0, "flags": [],
        }  # fmt: skip
        self._facts = read_facts(status, quorum, line)

    def _read_quorum(self) -> None:
        assert self._quorum is not None
        try:
            for line in self._quorum.here():
                self._line = line
            self._learn()
        except PcsxError:
            self._disconnect()
            return
        self._report_quorum()

    def _read_members(self) -> None:
        members, send = self._members, self._servers["cpg"].event
        assert members is not None
        deliver_routed, me = self._cpg.deliver_routed, self._groups.me
        try:
            for body in members.client.arrived():
                node = deliver_routed(body, send)
                if node is None:
                    self._read_body(members, body)
                elif node == me:
                    members.under_way -= 1
        except PcsxError:
            self._disconnect()

    def _read_body(self, members: Members, body: bytes) -> None:
        """Handle any message of the daemon. All but programs' own may change the groups."""
        if (arrived := read_arrived(body)) is None:
            self._cpg.forget_routes()
            if (line := members.line_in(body)) is not None:
                self._take(line)
            return
        name, key, payload = arrived
        node = self._ids.get(name, 0)
        members.under_way -= node == self._groups.me
        if not is_for_members(payload):
            self._cpg.forget_routes()
        for effect in self._groups.receive((node, key), payload):
            if isinstance(effect, Delivered):
                if is_for_members(payload):
                    self._cpg.learn_route(body, effect)
                self._cpg.deliver(effect, self._servers["cpg"].event)
            else:
                self._carry_out([effect])

    def _take(self, line: dict[str, Any]) -> None:
        if "view" in line:
            epoch, coordinator = line["view"]
            self._ids = {name: int(id) for name, id in line["nodes"].items()}
            together, before = set(line["together"]), set(self._view[2])
            self._view = int(epoch), int(coordinator), tuple(sorted(self._ids.values()))
            self._left |= before - together
            self._joined |= set(self._view[2]) - together
            self._bridges = frozenset(b for b in self._bridges if b[0] in self._view[2])
            self._carry_out(self._groups.configure(self._configuration, together))
            return
        people = line["members"]
        self._bridges = frozenset((self._ids[each["node"]], int(each["key"])) for each in people)
        self._carry_out(self._groups.configure(self._configuration))

    @property
    def _configuration(self) -> Configuration:
        return Configuration(*self._view, self._bridges)

    # --- effects ----------------------------------------------------------------------------------

    def _carry_out(self, effects: Iterable[ProcessEffect]) -> None:
        """Carry out the effects of the process groups, and send events to programs."""
        for effect in effects:
            match effect:
                case SendToBridges(message):
                    self._outgoing.append(message)
                case KillNode(reason):
                    print(f"corosync: this node must leave the cluster: {reason}", file=sys.stderr)
                    raise Ended(EXIT_KILLED)
                case _:
                    self._perform("cpg", self._cpg.events_of(effect))
                    if isinstance(effect, Activated):
                        self._report_quorum()

    def _send_on(self) -> None:
        """Send waiting messages while the ring has room; pause the programs if too many wait."""
        members, outgoing = self._members, self._outgoing
        if members is not None:
            if members.gets_data != self._cpg.is_used:
                members.get_data(on=self._cpg.is_used)
            if now := outgoing[: max(0, UNDER_WAY_MAX - members.under_way)]:
                del outgoing[: len(now)]
                members.send_all(now)
        self._servers["cpg"].pause(on=len(outgoing) > UNDER_WAY_MAX)

    def _perform(self, name: str, effects: Iterable[ServiceEffect]) -> None:
        for effect in effects:
            if effect.__class__ is SendToBridges:
                self._outgoing.append(effect.message)
                continue
            match effect:
                case SendAnswer(connection, message):
                    self._servers[name].answer(connection, message)
                case SendEvent(connection, message):
                    self._servers[name].event(connection, message)
                case CallDaemon():
                    self._call(effect)
                case _:
                    self._carry_out([effect])

    def _call(self, call: CallDaemon) -> None:
        """Request a change from the daemon for a program."""
        try:
            with Client() as client:
                match call.what:
                    case "expected-votes":
                        client.call(QuorumExpect(call.value))
                    case "votes":
                        pairs = ((f"votes.{call.node}", str(call.value)),)
                        client.call(QuorumUpdate(pairs))
                    case "stop" | "leave":
                        client.call(NodeStop())
        except PcsxError as error:
            print(f"corosync: {call.what}: {error}", file=sys.stderr)

    def _report_quorum(self) -> None:
        """Report the quorum state to programs, once quorum and groups belong to the same view."""
        facts, active = self._facts, self._groups.active
        if facts is None or active is None or self._line.get("view") != list(self._view[:2]):
            return
        if (active.epoch, active.coordinator) != self._view[:2]:
            return
        joined, left = tuple(sorted(self._joined)), tuple(sorted(self._left))
        self._joined.clear()
        self._left.clear()
        facts = replace(facts, members=self._view[2])
        self._remember_fencing(facts, joined)
        self._cfg.facts = facts
        self._perform("cmap", self._cmap.changed(facts))
        self._perform("votequorum", self._votes.changed(facts))
        self._perform("quorum", self._verdicts.changed(facts, joined, left))

    def _remember_fencing(self, facts: ClusterFacts, joined: Iterable[int]) -> None:
        """Store the last fencing of the nodes that joined, and that this bridge is running."""
        with contextlib.suppress(PcsxError), Client() as client:
            cases = client.call(FenceHistory())["history"]
            for node in facts.nodes:
                if node.id in joined:
                    own = [int(case["case"]) for case in cases if case["target"] == node.name]
                    self._fenced[node.id] = max(own, default=0)
        stored = state_file.BridgeState(os.getpid(), tuple(sorted(self._fenced.items())))
        with contextlib.suppress(OSError):  # a full disk must not end this process
            state_file.write(stored)


def _ids_of(names: Iterable[str]) -> tuple[frozenset[int], frozenset[int]]:
    """Return the ids of the users and groups with these names."""
    wanted = frozenset(names)
    uids = frozenset(user.pw_uid for user in pwd.getpwall() if user.pw_name in wanted)
    return uids, frozenset(group.gr_gid for group in grp.getgrall() if group.gr_name in wanted)


def serve(users: Iterable[str] = ()) -> int:
    """Run the bridge and return its exit status."""
    if holds_locks():
        print("corosync: the kernel holds locks of an earlier bridge: reset this machine",
              file=sys.stderr)  # fmt: skip
        return EXIT_KILLED
    with contextlib.suppress(OSError):  # its end may cause the node to be fenced
        Path("/proc/self/oom_score_adj").write_text("-1000")
    be_prompt()
    try:
        bridge = Bridge(users)
        gc.collect()
        gc.freeze()  # a garbage collection of all loaded modules would delay messages
        return bridge.run()
    except libqb.Unavailable as error:
        print(f"corosync: {error}", file=sys.stderr)
        return 1
