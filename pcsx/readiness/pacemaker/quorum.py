"""Count votes as Corosync does; see votequorum(5)."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple


class CorosyncVotes(NamedTuple):
    """The *votes* of each node, and how many are *expected*, including a quorum device's."""

    votes: Mapping[str, int]
    expected: int
    is_two_node: bool = False
    has_device: bool = False
    device_votes: int = 0
    """The votes that the quorum device is casting."""
    tie_breakers: Sequence[str] = ()
    """With `auto_tie_breaker`, the first of these nodes that is online decides a tie."""

    @property
    def needed(self) -> int:
        """The number of votes that give quorum."""
        return 1 if self.is_two_node else self.expected // 2 + 1

    def count(self, nodes: Collection[str]) -> int:
        """Return the votes of a partition of *nodes*."""
        return sum(self.votes.get(node, 1) for node in nodes) + self.device_votes

    def has_quorum_without(self, lost: Collection[str], online: Collection[str]) -> bool:
        """Return whether the nodes *online* keep quorum if the nodes *lost* fail."""
        remaining = self.count({*online}.difference(lost))
        tie_breaker = next((node for node in self.tie_breakers if node in online), None)
        wins_tie = tie_breaker is not None and tie_breaker not in lost
        return remaining >= self.needed or (2 * remaining == self.expected and wins_tie)


def assumed_votes(members: Collection[str]) -> CorosyncVotes:
    """Return what pcs and crmsh set up for *members*, in place of a missing corosync.conf."""
    return CorosyncVotes(dict.fromkeys(members, 1), len(members), is_two_node=len(members) == 2)
