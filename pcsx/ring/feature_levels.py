"""Feature levels: the protocol versions that a release supports.

A cluster has one active level, stored in its committed configuration. The leader raises it one step
at a time once all voters and members support the next level (`log/reconfiguration.py`), and never
lowers it. Consecutive releases can therefore run in one cluster, and a new feature becomes active
on all nodes at once. Each constant below is the level that introduced a feature.

A release *speaks* only its own level and the one before, but it opens a cluster that was *stored*
at any earlier level. Such a cluster behaves as if it were at `OLDEST_LEVEL`, and its first leader
records that. So no code asks whether a level up to `OLDEST_LEVEL` is active.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.common.releases import OLDEST_LEVEL

Range = tuple[int, int]
"""The lowest and the highest level that a release supports."""


FEATURES: Final[Range] = (OLDEST_LEVEL, 9)
"""The levels that this release speaks."""

NODE_LEASES: Final = 9
"""From this level on, the nodes grant each other leases, and the log records them."""


def speaks(features: Range, level: int) -> bool:
    """Return whether *level* is within the range *features*."""
    return features[0] <= level <= features[1]


def offered_levels(features: Range, level: int) -> Range:
    """Return the levels that a node with *features* offers to its peers if it has stored *level*.

    A peer refuses a node whose offer lacks the level that the peer has stored.
    """
    # The cluster may still be running an older release. Its nodes must refuse this one, because
    # they would misread its messages.
    if level < features[0]:
        return features
    # A peer that has stored a lower level is merely behind. Its refusal would stop this node.
    return 1, features[1]


def first_level(founder: Range, others: Iterable[Range]) -> int:
    """Return the initial level of a new cluster: the highest that all its nodes support."""
    return min(highest for _, highest in (founder, *others))


def level_mismatch(features: Range, level: int) -> str:
    """Return why a node that supports *features* cannot join at *level*, or "" if it can."""
    if features[1] < level:
        return (
            f"it only supports feature levels up to {features[1]}, but the cluster is at level "
            f"{level}; upgrade pcsx on that node"
        )
    if features[0] > level:
        return (
            f"it requires feature level {features[0]} or higher, but the cluster is at level "
            f"{level}; upgrade all nodes to pcsx 0.{features[0]} first"
        )
    return ""
