"""Feature levels: the protocol versions that a release supports.

A cluster has one active level, stored in its committed configuration. The leader raises it one step
at a time once all voters and members support the next level (`log/reconfiguration.py`), and never
lowers it. Consecutive releases can therefore run in one cluster, and a new feature becomes active
on all nodes at once. Each constant below is the level that introduced a feature.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

Range = tuple[int, int]
"""The lowest and the highest level that a release supports."""

FEATURES: Final[Range] = (1, 6)
"""The levels that this release supports. Release 0.N supports the levels 1 to N."""

REMOTE_NODES: Final = 2
"""From this level on, log entries and messages about remote nodes are sent."""

SHORT_STATUS: Final = 2
"""Releases that support this level can read a `ShortStatus`, whichever level is active."""

NOISE: Final = 3
"""From this level on, the handshakes of release 0.2 are neither initiated nor answered."""

FENCING_CAUSES: Final = 3
"""From this level on, the log counts how often each resource's failures have caused fencing."""

ANNOUNCEMENTS: Final = 4
"""From this level on, a node that was down can learn of new nodes and addresses.

The leader issues admission proofs (`admission_proofs.py`), and members contact absent nodes over
TCP.
"""

HIDDEN_TOKENS: Final = 3
"""From this level on, only the issuer of a join token can read its key in the log."""

OWED_NOTIFICATIONS: Final = 3
"""From this level on, the DC reports the notifications of a transition to all members first."""

EVENT_HISTORY: Final = 3
"""From this level on, the log keeps an event history: failures, moves, fencing and incidents."""

FENCE_TURNS: Final = 4
"""Releases that support this level take turns in a fence race, whichever level is active."""

REPROBES: Final = 4
"""From this level on, nodes can answer a repeated probe without recording it in their history."""

CHECK_OPTIONS: Final = 4
"""From this level on, health checks may have the options `host`, `sni` and `on-fail`."""

ALERTS_FROM_STATUS: Final = 4
"""From this level on, status problems are incidents, and any member can deliver their alerts."""

CIPHER_SUITES: Final = 4
"""From this level on, a cluster can use the cipher suite `fips`, and change its suite."""

MIGRATION_PROBES: Final = 4
"""From this level on, nodes record which failed live migration a probe belongs to."""

LEASES: Final = 5
"""From this level on, the leader ends a temporary change when its command is gone, and the deadline
of an unconfirmed change can be moved.
"""

BROKEN_STANDBYS: Final = 5
"""From this level on, the log records when a node is fenced for a resource that it never ran, and
a node whose readiness checks have failed is tried last.
"""

REPLICA_STATES: Final = 5
"""From this level on, the scheduler knows which copies of a replicated service are current."""

STOP_DETAILS: Final = 5
"""From this level on, a forecast has `idle_details`."""

UNPROVEN_CHECKS: Final = 5
"""From this level on, the log records the health checks that have never passed."""

PROBLEM_KINDS: Final = 6
"""From this level on, the event history identifies a problem by its code and subject."""

ON_DEMAND: Final[dict[int, str]] = {REMOTE_NODES: "remote_nodes"}
"""Levels that are activated only if the given quorum option is on, or to reach the next level.

A cluster that does not need such a level remains open to nodes on older releases, until all its
nodes support the level after it.
"""


def speaks(features: Range, level: int) -> bool:
    """Return whether *level* is within the range *features*."""
    return features[0] <= level <= features[1]


def first_level(founder: Range, others: Iterable[Range]) -> int:
    """Return the initial level of a new cluster: the highest that all its nodes support."""
    level = min(highest for _, highest in (founder, *others))
    return max(founder[0], level - 1 if level in ON_DEMAND else level)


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
            f"{level}; install an intermediate release, or upgrade the other nodes first"
        )
    return ""
