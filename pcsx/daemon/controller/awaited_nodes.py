"""Delays scheduling while the state of a node is about to become clear.

The DC waits briefly for a node that is about to drop out of the membership (*view*), has not been
seen since startup, was just fenced, or is restarting its daemon. A transition computed earlier
would be wasted, or would fence the node needlessly.
"""

from collections.abc import Callable
from typing import Final

from pcsx.cib.state.status import LEASE
from pcsx.common.lease_model import LeaseStatus
from pcsx.daemon.controller.unfenced_takeover import UnfencedTakeover
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import NodeStatusTable
from pcsx.ring.config import RingNode
from pcsx.ring.transport.frames import Reach, ReachReason
from pcsx.values import Now

FOREVER_MS: Final = 1 << 40
REJOIN_MS: Final = 20_000
"""How long a daemon that is sending heartbeats again may take to rejoin."""


class AwaitedNodes:
    """Computes until when scheduling must wait, and for which node."""

    def __init__(
        self,
        cluster_state: ClusterState,
        waits: UnfencedTakeover,
        lease_expiry_ms: Callable[[int], int | None],
    ) -> None:
        self._lease_expiry_ms = lease_expiry_ms
        self._requested_since_ms: dict[int, int] = {}
        """Since when each member has been waiting for the record of its lease."""
        self._cluster_state = cluster_state
        self._takeover_waits = waits
        self._fenced_since_ms: dict[int, int] = {}
        """Since when each fenced node has stayed in the view. If it stays too long, it is fenced
        again.
        """

    def clear(self) -> None:
        """Clear all state, because this node is no longer the DC."""
        self._fenced_since_ms.clear()
        self._requested_since_ms.clear()

    def scheduling_delay(self, now: Now, *, is_first: bool) -> tuple[int, str]:
        """Return until when scheduling must wait, and why; `(0, "")` if it need not.

        *is_first*: this node has just become the DC, and has not scheduled yet.
        """
        self._track_fenced_nodes(now)

        waits = [
            wait
            for node in self._cluster_state.config.nodes
            for wait in (
                self._wait_for_silent(node, is_first=is_first),
                self._wait_for_absent(node),
                self._wait_for_first_contact(node),
                self._wait_for_lease(node, now),
            )
            if wait is not None
        ]
        until_ms, reason = max(waits, key=lambda wait: wait[0], default=(0, ""))
        if until_ms <= now.ms:
            return 0, ""
        return until_ms, reason

    def _track_fenced_nodes(self, now: Now) -> None:
        """Record since when each fenced node has stayed in the view, and forget the others."""
        for node in self._cluster_state.config.nodes:
            if self._cluster_state.is_ghost(node.id):
                self._fenced_since_ms.setdefault(node.id, now.ms)
            else:
                self._fenced_since_ms.pop(node.id, None)

    def _wait_for_silent(self, node: RingNode, *, is_first: bool) -> tuple[int, str] | None:
        """Return the wait for a member that is about to drop out of the view.

        A new DC often finds its predecessor only *suspect*, not yet down.
        """
        cluster_state = self._cluster_state
        peer = cluster_state.reach.get(node.id)
        if peer is None or node.id not in cluster_state.members:
            return None
        if peer.reach is Reach.DOWN or (is_first and peer.reach is Reach.SUSPECT):
            until_ms = peer.since_ms + cluster_state.config.timers.down_ms
            return until_ms, f"waiting until all nodes agree that {node.name} is lost"
        return None

    def _wait_for_lease(self, node: RingNode, now: Now) -> tuple[int, str] | None:
        """Return the wait for a lease that is about to expire, or to be granted.

        A node whose lease expires need not be fenced, and one without a lease could not be taken
        over from.
        """
        state = self._cluster_state
        if (expiry_ms := self._lease_expiry_ms(node.id)) is not None:
            return expiry_ms, f"waiting for the lease of {node.name} to expire"

        status = state.node_table.nodes.get(node.id)
        lease = status.attributes.get(LEASE) if status is not None and status.present else None
        if not state.quorum.quorate or lease not in (LeaseStatus.REQUESTED, LeaseStatus.PAUSED):
            self._requested_since_ms.pop(node.id, None)
            return None

        since_ms = self._requested_since_ms.setdefault(node.id, now.ms)
        return since_ms + state.config.timers.down_ms, f"waiting for {node.name} to get its lease"

    def _wait_for_first_contact(self, node: RingNode) -> tuple[int, str] | None:
        """Return how long a daemon that has just started listens for *node*.

        Duplicable resources need no quorum, so every reboot would otherwise start a second copy.
        """
        state = self._cluster_state
        if node.id in state.members or node.id in state.lost_ms:
            return None
        declarations = state.declarations
        if not declarations.duplicable or (state.quorum.quorate and not state.is_unseen(node.id)):
            return None
        wait_ms = REJOIN_MS if state.reaches(node.id) is Reach.UP else state.config.timers.down_ms
        return (
            self._dc_since_ms + wait_ms,
            f"waiting for {node.name}, which has not come online yet",
        )

    def _wait_for_absent(self, node: RingNode) -> tuple[int, str] | None:
        """Return the wait for a node that is not a working member, by what is known about it."""
        state = self._cluster_state
        if state.is_unseen(node.id) and state.quorum.quorate:
            return self._wait_for_unseen(node)
        if node.id in self._fenced_since_ms:
            return self._wait_for_fenced(node)

        status = state.node_table.nodes.get(node.id)
        if status is None or status.present:
            return None

        is_known_only_from_log = status.recalled
        if status.left_running and is_known_only_from_log:
            return self._wait_for_startup(node)
        return self._wait_for_restart(node, status)

    def _wait_for_unseen(self, node: RingNode) -> tuple[int, str] | None:
        """Return the wait for a node that has sent no status, and is not known to be down."""
        state = self._cluster_state
        if not state.fencing and state.declarations.covers_all_services:
            return None

        until_ms, reason = self._wait_for_startup(node)
        takeover_wait = self._takeover_waits.wait_and_end(node.id)
        if takeover_wait is None:
            return until_ms, reason

        # Without fencing, also wait until a takeover is safe, which may be never.
        _, takeover_ms = takeover_wait
        if takeover_ms is None:
            return self._dc_since_ms + FOREVER_MS, reason
        return max(until_ms, takeover_ms), reason

    def _wait_for_startup(self, node: RingNode) -> tuple[int, str]:
        """Return the wait of `dc-deadtime` that a new DC grants a node to come online."""
        until_ms = self._dc_since_ms + self._cluster_state.options.dc_deadtime_ms
        return until_ms, f"waiting for {node.name}, which has not come online yet"

    def _wait_for_fenced(self, node: RingNode) -> tuple[int, str]:
        """Return the wait for a node that was fenced, but is still in the view."""
        down_ms = self._cluster_state.config.timers.down_ms
        until_ms = self._fenced_since_ms[node.id] + 2 * down_ms
        return until_ms, f"waiting for the fenced node {node.name} to stop sending heartbeats"

    def _wait_for_restart(self, node: RingNode, status: NodeStatusTable) -> tuple[int, str] | None:
        """Return the wait for a daemon that has crashed, or has exited and left resources running.

        Either may be back at once.
        """
        state = self._cluster_state
        peer = state.reach.get(node.id)
        if peer is None:
            return None

        down_ms = state.config.timers.down_ms
        has_crashed = status.why is ReachReason.DIED and not state.is_clean_down(node.id)
        if has_crashed:
            until_ms = peer.since_ms + down_ms
            return until_ms, f"waiting for {node.name} to rejoin after its daemon crashed"

        if status.left_running:
            until_ms = peer.since_ms + (REJOIN_MS if peer.reach is Reach.UP else down_ms)
            return until_ms, f"waiting for {node.name} to rejoin after its daemon was stopped"
        return None

    @property
    def _dc_since_ms(self) -> int:
        """When this node became the DC."""
        began_ms = self._takeover_waits.began_ms
        assert began_ms is not None
        return began_ms
