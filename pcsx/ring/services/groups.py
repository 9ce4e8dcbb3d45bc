"""Closed process groups, as in Corosync's CPG: every node sees the same membership changes.

Joining, leaving and the death of a process are totally ordered messages. A lost node causes one
change for each of its groups at the end of the view, which all members reach after the same
message.
"""

from collections.abc import Collection, Mapping
from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.services.service_messages import Entered, Exited, Process, ServiceState

NAME_MAX: Final = 128
"""Largest size of a group's name in bytes."""
JOINED_MAX: Final = 1024
"""Maximum group memberships per node. They must all fit into one `ServiceState`."""


class GroupChangeReason(IntEnum):
    """Why the members of a group changed; the numbers are those of CPG."""

    JOIN = 1
    LEAVE = 2
    NODEDOWN = 3
    NODEUP = 4
    PROCDOWN = 5


@dataclass(frozen=True, slots=True)
class GroupChanged:
    """*group* has the members *members* now; *joined* and *left* changed for *reason*."""

    group: str
    members: tuple[Process, ...]
    joined: tuple[Process, ...]
    left: tuple[Process, ...]
    reason: GroupChangeReason


class Groups:
    """The members of all groups, which every node of the view stores."""

    def __init__(self) -> None:
        self._members: dict[str, dict[tuple[int, int], Process]] = {}
        """Members by group, then by node and key."""
        self._nodes: dict[str, frozenset[int]] = {}
        """Cache of the nodes on which each group has members."""

    @property
    def names(self) -> list[str]:
        """Return the groups that have members, sorted."""
        return sorted(self._members)

    @property
    def is_empty(self) -> bool:
        """Return whether no group has a member."""
        return not self._members

    def members(self, group: str) -> tuple[Process, ...]:
        """Return the members of *group*, sorted."""
        return tuple(sorted(self._members.get(group, {}).values()))

    def member(self, group: str, node: int, key: int) -> Process | None:
        """Return the process of *node* with this *key* if it is a member of *group*, else None."""
        members = self._members.get(group)
        return members.get((node, key)) if members is not None else None

    def nodes(self, group: str) -> frozenset[int]:
        """Return the nodes with members of *group*."""
        nodes = self._nodes.get(group)
        if nodes is None:
            nodes = frozenset(node for node, _ in self._members.get(group, ()))
            if nodes:
                self._nodes[group] = nodes
        return nodes

    def _has(self, group: str, process: Process) -> bool:
        return self.member(group, process.node, process.key) == process

    def of_node(self, node: int) -> tuple[tuple[str, Process], ...]:
        """Return the memberships of the processes of *node*, for its `ServiceState`."""
        return tuple(
            (group, process)
            for group in self.names
            for process in self.members(group)
            if process.node == node
        )

    def view_changed(self, nodes: Collection[int]) -> list[GroupChanged]:
        """Drop the processes of nodes outside *nodes*: one change for each group that lost some."""
        effects: list[GroupChanged] = []
        for group in self.names:
            lost = [process for process in self.members(group) if process.node not in nodes]
            if lost:
                effects.append(self._change(group, (), lost, GroupChangeReason.NODEDOWN))
        return effects

    def hear(self, sender: int, message: Entered | Exited | ServiceState) -> list[GroupChanged]:
        """Handle an ordered message. A node can speak only for its own processes."""
        match message:
            case ServiceState():
                return self.take_reports({sender: message})
            case Entered(group, process):
                if process.node != sender or self._has(group, process):
                    return []
                return [self._change(group, (process,), (), GroupChangeReason.JOIN)]
            case Exited(group, process, died):
                if process.node != sender or not self._has(group, process):
                    return []
                reason = GroupChangeReason.PROCDOWN if died else GroupChangeReason.LEAVE
                return [self._change(group, (), (process,), reason)]

    def take_reports(self, reports: Mapping[int, ServiceState]) -> list[GroupChanged]:
        """Replace the processes of each node in *reports* by those that it reports."""
        effects: list[GroupChanged] = []
        reported = {
            (group, process)
            for node, state in reports.items()
            for group, process in state.groups
            if process.node == node
        }
        known = {membership for node in reports for membership in self.of_node(node)}
        for group in sorted({group for group, _ in reported ^ known}):
            departed = sorted(process for name, process in known - reported if name == group)
            joined = sorted(process for name, process in reported - known if name == group)
            if departed:
                effects.append(self._change(group, (), departed, GroupChangeReason.PROCDOWN))
            if joined:
                effects.append(self._change(group, joined, (), GroupChangeReason.NODEUP))
        return effects

    def _change(
        self,
        group: str,
        joined: Collection[Process],
        left: Collection[Process],
        reason: GroupChangeReason,
    ) -> GroupChanged:
        self._nodes.pop(group, None)
        members = self._members.setdefault(group, {})
        for process in left:
            del members[process.node, process.key]
        for process in joined:
            members[process.node, process.key] = process
        if not members:
            del self._members[group]
        return GroupChanged(group, self.members(group), tuple(joined), tuple(left), reason)
