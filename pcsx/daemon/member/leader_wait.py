"""Delays `no-quorum-policy` while quorum is only waiting for a confirmed leader.

A view may have enough votes but no quorum yet: a busy machine confirms its leader late, and a
joining node learns of the leader a little later than of the view. Stopping all services then would
be needless, so the policy `freeze` applies for a while. Without fencing, a node that had quorum
does not wait, because another partition may take over its services.

The policy is also delayed by the failure timeout (the timer *down*) after a daemon's first view. A
restarted daemon may be alone at first, because the others accept it only once its previous run has
timed out. Without fencing, that delay ends no later than the others expect the node to stop its
services (docs/internals/ring.md 7.29).
"""

from typing import Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    MemberPart,
)
from pcsx.ring.port import Quorum
from pcsx.ring.quorum import longest_keep_ms
from pcsx.values import Now

LEADER_WAIT_MS: Final = 30_000
"""How long the policy waits for a leader, in ms, unless an election can take longer."""
FIRST_QUORUM_MS: Final = 10_000
"""How long after a daemon's first view quorum is still expected."""


class LeaderWait(MemberPart):
    """Sets `ClusterState.awaits_leader`, and clears it when the wait expires."""

    def __init__(self, state_writer: StateWriter, member_port: MemberPort) -> None:
        self._state_writer = state_writer
        self._cluster_state = state_writer.cluster_state
        self._member_port = member_port
        self._due_ms: int | None = None
        self._grace_until_ms: int | None = None
        """Until when a daemon that has just started may lack votes; None before its first view."""
        self._first_quorum_ms = 0
        """Until when the first quorum is expected. It and the grace are 0 once there was quorum."""
        self.quorum_expected_ms = 0
        """Until when quorum is expected soon, so that the cluster does not count as idle."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the policy takes effect if there is still no leader."""
        return self._due_ms

    def quorum_changed(self, before: Quorum, now: Now, *, stop_at_ms: int | None) -> None:
        """Start the wait if only a leader is missing; end it if votes are missing.

        If the daemon still lacks votes at *stop_at_ms*, it must stop the resources that its
        previous run left running.
        """
        quorum = self._cluster_state.quorum
        has_votes = _lacks_only_leader(quorum)
        had_votes = _lacks_only_leader(before)
        wait_ms = max(LEADER_WAIT_MS, longest_keep_ms(self._cluster_state.config))
        may_wait = self._cluster_state.fencing or not before.quorate

        if self._grace_until_ms is None:
            self._first_quorum_ms = now.ms + FIRST_QUORUM_MS
            self._grace_until_ms = now.ms + self._cluster_state.config.timers.down_ms
        # Without fencing, the others start this node's resources after a fixed time.
        if not self._cluster_state.fencing:
            self._grace_until_ms = min(self._grace_until_ms, stop_at_ms or 0)
        if quorum.quorate:
            self._grace_until_ms = self._first_quorum_ms = 0

        if not has_votes:
            self.quorum_expected_ms = self._first_quorum_ms
        elif not had_votes:
            self.quorum_expected_ms = now.ms + wait_ms

        if has_votes and not had_votes and may_wait:
            self._due_ms = now.ms + wait_ms
        elif not has_votes:
            self._due_ms = self._grace_until_ms if now.ms < self._grace_until_ms else None
        self._state_writer.set_awaits_leader(self._due_ms is not None)

    def tick(self, now: Now) -> list[Effect]:
        """End the wait, so that the policy takes effect."""
        self._due_ms = None
        self._state_writer.set_awaits_leader(False)
        return self._member_port.control(
            ReplanNeeded("timed out waiting for a leader to be confirmed"), now
        )


def _lacks_only_leader(quorum: Quorum) -> bool:
    return not quorum.quorate and quorum.votes >= quorum.needed > 0
