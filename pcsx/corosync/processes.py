"""Closed process groups (CPG), with the same order of messages and members on all nodes.

Each node runs a *bridge*, the process that stands in for Corosync. The bridges exchange totally
ordered messages, and each builds the process groups from them. A *configuration* is one cluster
membership (view) together with the bridges that are running in it.

A message belongs to the configuration in which it was sent. When the configuration changes, each
bridge sends `SYNC`. Once all bridges have sent `SYNC` for the same configuration, they activate it
at the same position in the message order. If a bridge was absent in between, its processes are
reported as lost and then as new, so that programs on all nodes see the same changes.
"""

import struct
from collections.abc import Iterable
from enum import IntEnum
from hashlib import blake2b
from typing import Final

from pcsx.common.lean import dataclass

PART_MAX: Final = 512 << 10
"""Longest payload of one message, in bytes; pcsx accepts up to 900 KiB."""

_HEADER: Final = struct.Struct("<B8s")
_PROCESS: Final = struct.Struct("<IBB")
"""The pid, a detail byte (leave reason, or "more fragments"), and the group name's length."""
_PROCESS_HEADER: Final = struct.Struct("<B8sIBB")
"""`_HEADER` and `_PROCESS` combined: the start of every message about a process."""


class ProcessChange(IntEnum):
    """The reason for a membership change, as reported to programs."""

    JOIN = 1
    LEAVE = 2
    NODE_DOWN = 3
    NODE_UP = 4
    PROCESS_DIED = 5


# The message types. These are plain integers because access to enum members is slow.
_SYNC, _JOINED, _LEFT, _DATA, _KILL, _FRAGMENT = range(1, 7)


def is_for_members(message: bytes) -> bool:
    """Return whether *message* is needed only by bridges that have local group members.

    Fragments of a long message go to all bridges, because a process may join between two of them.
    """
    return message[0] == _DATA


BridgeId = tuple[int, int]
"""The id of a bridge's node, and the number of its connection to the daemon."""
Member = tuple[int, int]
"""A node's id and a process id."""


@dataclass(frozen=True, slots=True)
class Configuration:
    """A view, identified by number and coordinator, with its *nodes* and their *bridges*."""

    epoch: int
    coordinator: int
    nodes: tuple[int, ...]
    bridges: frozenset[BridgeId]

    @property
    def digest(self) -> bytes:
        """Return the identifier of this configuration in messages."""
        text = repr((self.epoch, self.coordinator, self.nodes, sorted(self.bridges)))
        return blake2b(text.encode(), digest_size=8, usedforsecurity=False).digest()


@dataclass(frozen=True, slots=True)
class SendToBridges:
    """Send *message* to all bridges, including this one."""

    message: bytes


@dataclass(frozen=True, slots=True)
class MembersChanged:
    """Processes *joined* or *left* the *group*; *members* are those in it now."""

    group: bytes
    members: tuple[Member, ...]
    joined: tuple[Member, ...]
    left: tuple[Member, ...]
    reason: ProcessChange


@dataclass(frozen=True, slots=True)
class Delivered:
    """A message from *sender* to *group*."""

    group: bytes
    sender: Member
    payload: bytes


@dataclass(frozen=True, slots=True)
class Activated:
    """All following messages belong to *configuration*."""

    configuration: Configuration


@dataclass(frozen=True, slots=True)
class KillNode:
    """A program on another node wants to remove this node from the cluster, for *reason*."""

    reason: str


type ProcessEffect = SendToBridges | MembersChanged | Delivered | Activated | KillNode


class ProcessGroups:
    """The process groups, which are the same in all bridges of the active configuration."""

    def __init__(self, me: int) -> None:
        self.me = me
        self.active: Configuration | None = None
        self.groups: dict[bytes, set[Member]] = {}
        self._digest = b""
        """The identifier of the active configuration."""
        self._target: Configuration | None = None
        self._continuous_bridges: frozenset[BridgeId] = frozenset()
        """Bridges that have been present without interruption since the last activation."""
        self._syncs: dict[BridgeId, tuple[bytes, tuple[tuple[bytes, int], ...]]] = {}
        """The last `SYNC` of each bridge: the configuration's digest, and the bridge's processes.
        """
        self._announced: set[tuple[bytes, int]] = set()
        """Processes of this node for which `JOINED` was sent, but no `LEFT` yet."""
        self._queued: list[tuple[int, bytes]] = []
        """Messages that are queued until the next configuration is active."""
        self._fragments: dict[tuple[BridgeId, bytes, int], bytearray] = {}

    @property
    def settled(self) -> bool:
        """Return whether no configuration change is in progress, so that messages can be sent."""
        return self.active is not None and self.active is self._target

    # --- requests of this node's programs ---------------------------------------------------------

    def join(self, group: bytes, pid: int) -> list[ProcessEffect]:
        """Add the local process *pid* to *group*."""
        return self._send(_JOINED, _pack_process(group, pid))

    def leave(self, group: bytes, pid: int, *, died: bool) -> list[ProcessEffect]:
        """Remove the local process *pid* from *group*; *died* if it exited without leaving."""
        reason = ProcessChange.PROCESS_DIED if died else ProcessChange.LEAVE
        return self._send(_LEFT, _pack_process(group, pid, reason))

    def send(self, group: bytes, pid: int, payload: bytes) -> list[ProcessEffect]:
        """Send *payload* from the process *pid* to all members of *group*."""
        if len(payload) <= PART_MAX:
            if self.settled:  # fast path; equivalent to the call below
                header = _PROCESS_HEADER.pack(_DATA, self._digest, pid, 0, len(group))
                return [SendToBridges(header + group + payload)]
            return self._send(_DATA, _pack_process(group, pid) + payload)
        effects: list[ProcessEffect] = []
        fragments = [
            payload[offset : offset + PART_MAX] for offset in range(0, len(payload), PART_MAX)
        ]
        for index, fragment in enumerate(fragments, 1):
            effects += self._send(
                _FRAGMENT, _pack_process(group, pid, index < len(fragments)) + fragment
            )
        return effects

    def kill(self, node: int, reason: str) -> list[ProcessEffect]:
        """Ask the bridge of *node* to remove that node from the cluster, for *reason*."""
        text = struct.pack("<I", node) + reason.encode()[:200]
        return [SendToBridges(_HEADER.pack(_KILL, bytes(8)) + text)]

    def _send(self, kind: int, body: bytes) -> list[ProcessEffect]:
        if not self.settled:
            self._queued.append((kind, body))
            return []
        if kind in (_JOINED, _LEFT):
            group, pid, _, _ = _read_process(body)
            change = self._announced.add if kind == _JOINED else self._announced.discard
            change((group, pid))
        return [SendToBridges(_HEADER.pack(kind, self._digest) + body)]

    # --- configuration changes, and messages from other bridges ---

    def configure(
        self, configuration: Configuration, together: Iterable[int] | None = None
    ) -> list[ProcessEffect]:
        """Begin the change to *configuration*; *together* are the nodes from the last view."""
        if self.me not in {node for node, _ in configuration.bridges}:
            return []
        if self.active is not None and configuration == self.active:
            configuration = self.active  # keep the same object: `settled` compares by identity
        present = configuration.bridges
        continuous = self._continuous_bridges & present
        if together is not None:
            continuous_nodes = {self.me, *together}
            continuous = frozenset(bridge for bridge in continuous if bridge[0] in continuous_nodes)
        self._continuous_bridges = continuous
        self._target = configuration
        for bridge in self._syncs.keys() - present:
            del self._syncs[bridge]
        local_processes = b"".join(
            _pack_process(group, pid) for group, pid in sorted(self._announced)
        )
        return [SendToBridges(_HEADER.pack(_SYNC, configuration.digest) + local_processes)]

    def disconnect(self) -> None:
        """Forget the other bridges. Messages may have been missed, so all of them count as new."""
        self._continuous_bridges = frozenset()
        self._target = None
        self._syncs.clear()

    def receive(self, bridge: BridgeId, message: bytes) -> list[ProcessEffect]:
        """Handle a *message* of *bridge*; all nodes handle the messages in the same order."""
        kind = message[0]
        if kind == _SYNC:
            _, digest = _HEADER.unpack_from(message)
            self._syncs[bridge] = digest, tuple(_read_processes(message[_HEADER.size :]))
            return self._activate()
        if kind == _KILL:
            (node,) = struct.unpack_from("<I", message, _HEADER.size)
            reason = message[_HEADER.size + 4 :].decode(errors="replace")
            return [KillNode(reason)] if node == self.me else []

        _, digest, pid, detail, length = _PROCESS_HEADER.unpack_from(message)
        if digest != self._digest or bridge not in self._continuous_bridges:
            return []  # sent in another configuration, whose members have handled it

        end = _PROCESS_HEADER.size + length
        group = message[_PROCESS_HEADER.size : end]
        member = (bridge[0], pid)
        is_member = member in self.groups.get(group, ())

        if kind == _JOINED:
            is_new = not is_member
            return (
                [self._change_members(group, {member}, set(), ProcessChange.JOIN)] if is_new else []
            )
        if not is_member:
            return []
        if kind == _LEFT:
            return [self._change_members(group, set(), {member}, ProcessChange(detail))]

        payload = message[end:]
        if kind == _FRAGMENT:
            fragments = self._fragments.pop((bridge, group, pid), bytearray())
            fragments += payload
            if detail:  # more fragments follow
                self._fragments[bridge, group, pid] = fragments
                return []
            payload = bytes(fragments)
        return [Delivered(group, member, payload)]

    def _activate(self) -> list[ProcessEffect]:
        new = self._target
        if new is None or self.settled:
            return []

        digest = new.digest
        # Wait for every bridge's SYNC, or the nodes would activate at different positions.
        if any(self._syncs.get(bridge, (b"",))[0] != digest for bridge in new.bridges):
            return []

        continuous_nodes = {self.me, *(node for node, _ in self._continuous_bridges)}
        effects: list[ProcessEffect] = []
        for group in sorted(self.groups):
            if lost := {
                member for member in self.groups[group] if member[0] not in continuous_nodes
            }:
                effects.append(self._change_members(group, set(), lost, ProcessChange.NODE_DOWN))

        new_members: dict[bytes, set[Member]] = {}
        for bridge in new.bridges - self._continuous_bridges:
            # Keep the processes of this node, even if its bridge reconnected to the daemon.
            if bridge[0] != self.me:
                for group, pid in self._syncs[bridge][1]:
                    new_members.setdefault(group, set()).add((bridge[0], pid))
        for group, joined in sorted(new_members.items()):
            effects.append(self._change_members(group, joined, set(), ProcessChange.NODE_UP))

        self._fragments = {
            key: fragment
            for key, fragment in self._fragments.items()
            if key[0] in self._continuous_bridges
        }

        self.active = new
        self._digest = digest
        self._continuous_bridges = new.bridges
        effects.append(Activated(new))

        queued = self._queued
        self._queued = []
        for kind, body in queued:
            effects += self._send(kind, body)
        return effects

    def _change_members(
        self, group: bytes, joined: set[Member], left: set[Member], reason: ProcessChange
    ) -> MembersChanged:
        members = (self.groups.get(group, set()) - left) | joined
        if members:
            self.groups[group] = members
        else:
            self.groups.pop(group, None)
        member_lists = tuple(sorted(members)), tuple(sorted(joined)), tuple(sorted(left))
        return MembersChanged(group, *member_lists, reason)


def _pack_process(group: bytes, pid: int, detail: int = 0) -> bytes:
    return _PROCESS.pack(pid, detail, len(group)) + group


def _read_process(body: bytes) -> tuple[bytes, int, int, bytes]:
    pid, detail, length = _PROCESS.unpack_from(body)
    end = _PROCESS.size + length
    return body[_PROCESS.size : end], pid, detail, body[end:]


def _read_processes(body: bytes) -> Iterable[tuple[bytes, int]]:
    while body:
        group, pid, _, body = _read_process(body)
        yield group, pid
