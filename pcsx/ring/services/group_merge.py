"""Merges the process groups (CPG) of several partitions at the same point on every member.

In each new *view* (agreed membership), a node reports its processes in a `ServiceState`. Before
that, it resends the messages that its previous view did not order. The other partitions do not know
the senders of these yet, so they are delivered only in their own partition, before the merge.
Messages sent after the report are held back until all nodes have reported, and are then delivered
everywhere.
"""

from collections.abc import Collection
from typing import NamedTuple

from pcsx.common.lean import dataclass
from pcsx.ring.services.service_messages import Entered, Exited, Sent, ServiceState

GroupMessage = Entered | Exited | Sent | ServiceState


class Heard(NamedTuple):
    """A *message* from the node *sender*, with the sequence number *place* in the view."""

    sender: int
    message: GroupMessage
    place: int


@dataclass(frozen=True, slots=True)
class Merged:
    """All nodes have reported: *reports* has the state of each node."""

    reports: dict[int, ServiceState]


class GroupMerge:
    """Decides which group messages the node *me* applies, and when."""

    def __init__(self, me: int) -> None:
        self.partition = frozenset((me,))
        """The nodes whose processes are in this node's groups."""
        self._unreported: set[int] = set()
        self._reports: dict[int, ServiceState] = {}
        self._held: list[Heard] = []

    @property
    def is_under_way(self) -> bool:
        """Whether a merge is still waiting for the report of some node."""
        return bool(self._unreported)

    def view_ends(self) -> list[Heard]:
        """Abandon an incomplete merge, and return the held messages of this partition."""
        held = self._held
        self._held = []
        self._reports = {}
        self._unreported = set()
        return [message for message in held if message.sender in self.partition]

    def view_begins(self, nodes: Collection[int], together: Collection[int]) -> None:
        """Start a view of *nodes*. Those in *together* have received the same messages so far."""
        self.partition = self.partition.intersection(nodes, together)
        self._unreported = set(nodes) if self.partition != set(nodes) else set()

    def hear(self, heard: Heard) -> list[Heard | Merged]:
        """Return what must be applied after the ordered message *heard*, in order."""
        if not self._unreported:
            return [heard]
        if heard.sender not in self._unreported:
            self._held.append(heard)
            return []
        if not isinstance(heard.message, ServiceState):
            return [heard] if heard.sender in self.partition else []
        self._reports[heard.sender] = heard.message
        self._unreported.remove(heard.sender)
        if self._unreported:
            return []
        self.partition = frozenset(self._reports)
        reports = self._reports
        held = self._held
        self._reports = {}
        self._held = []
        return [Merged(reports), *held]
