"""`no-quorum-policy` waits while quorum lacks only the confirmation of a leader.

A view may have enough votes, but no quorum yet: a busy machine confirms its leader late, and a node
that joins learns of the leader a little later than of the view. So the services run on for a while
under the policy `freeze`, which starts and stops nothing. Without fencing, a node that had quorum
does not wait, because another partition may take over its services.

With fencing, the policy also waits for one *down* after a boot's first view. A restarted daemon
may be alone at first, because the others accept it only once its last boot is silent.
"""

from __future__ import annotations

from typing import Final

from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.port import Quorum
from pcsx.values import Now

LEADER_WAIT_MS: Final = 30_000
"""Longest time in ms for which the policy waits for a leader."""


class LeaderWait:
    """Sets `ClusterState.awaits_leader`, and clears it in time."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self.deadline_ms: int | None = None
        """When the policy takes effect if there is still no leader."""
        self._young_ms: int | None = None
        """Until when this boot may lack votes; None before its first view."""

    def quorum_changed(self, before: Quorum, now: Now) -> None:
        """Start the wait if only a leader is missing; end it if votes are missing."""
        quorum = self._cluster_state.quorum
        has_votes, had_votes = _has_only_votes(quorum), _has_only_votes(before)
        may_wait = self._cluster_state.fencing or not before.quorate
        if self._young_ms is None:
            self._young_ms = now.ms + self._cluster_state.config.timers.down_ms
        if quorum.quorate or not self._cluster_state.fencing:
            self._young_ms = 0
        if has_votes and not had_votes and may_wait:
            self.deadline_ms = now.ms + LEADER_WAIT_MS
        elif not has_votes:
            self.deadline_ms = self._young_ms if now.ms < self._young_ms else None
        self._cluster_state.awaits_leader = self.deadline_ms is not None

    def is_over(self, now: Now) -> bool:
        """Return whether the wait has just ended without a leader."""
        if self.deadline_ms is None or now.ms < self.deadline_ms:
            return False
        self.deadline_ms, self._cluster_state.awaits_leader = None, False
        return True


def _has_only_votes(quorum: Quorum) -> bool:
    return not quorum.quorate and quorum.votes >= quorum.needed > 0
