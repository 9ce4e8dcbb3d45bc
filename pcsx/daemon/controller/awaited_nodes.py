"""Delays scheduling while the state of a node is about to become clear.

The DC waits briefly for a node that is about to drop out of the membership (*view*), has not been
seen since startup, was just fenced, or is restarting its daemon. A transition computed earlier
would be wasted, or would fence the node needlessly.
"""

from __future__ import annotations

from typing import Final

from pcsx.daemon.controller.unfenced_takeover import UnfencedTakeover
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.config import RingNode
from pcsx.ring.transport.frames import Reach, ReachReason
from pcsx.values import Now

FOREVER_MS: Final = 1 << 40
REJOIN_MS: Final = 20_000
"""How long a daemon that is sending heartbeats again may take to rejoin."""


class AwaitedNodes:
    """Computes until when scheduling must wait, and for which node."""

    def __init__(self, cluster_state: ClusterState, waits: UnfencedTakeover) -> None:
        self._cluster_state = cluster_state
        self._takeover_waits = waits
        self._fenced_since_ms: dict[int, int] = {}
        """Since when each fenced node has stayed in the view. If it stays too long, it is fenced
        again.
        """

    def clear(self) -> None:
        """Clear all state, because this node is no longer the DC."""
        self._fenced_since_ms.clear()

    def scheduling_delay(self, now: Now, *, is_first: bool) -> tuple[int, str]:
        """Return until when scheduling must wait, and why; `(0, "")` if it need not.

        *is_first*: this node has just become the DC, and has not scheduled yet.
        """
        waits = [
            wait
            for node in self._cluster_state.config.nodes
            for wait in (
                self._wait_for_silent(node, is_first=is_first),
                self._wait_for_absent(node, now),
                self._wait_for_first_contact(node),
            )
            if wait is not None
        ]
        until_ms = max((until_ms for until_ms, _ in waits), default=0)
        return (until_ms, waits[0][1]) if until_ms > now.ms else (0, "")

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

    def _wait_for_first_contact(self, node: RingNode) -> tuple[int, str] | None:
        """Return how long a daemon that has just started listens for *node*.

        Duplicable resources need no quorum, so every reboot would otherwise start a second copy.
        """
        state = self._cluster_state
        began_ms = self._takeover_waits.began_ms
        assert began_ms is not None
        if node.id in state.members or node.id in state.lost_ms:
            return None
        declarations = state.declarations
        if not declarations.duplicable or (state.quorum.quorate and not state.is_unseen(node.id)):
            return None
        wait_ms = REJOIN_MS if state.reaches(node.id) is Reach.UP else state.config.timers.down_ms
        return began_ms + wait_ms, f"waiting for {node.name}, which has not come online yet"

    def _wait_for_absent(self, node: RingNode, now: Now) -> tuple[int, str] | None:
        """Return the wait for a node that is unseen, was just fenced, or may rejoin at once."""
        cluster_state = self._cluster_state
        began_ms = self._takeover_waits.began_ms
        assert began_ms is not None
        node_state = cluster_state.node_table.nodes.get(node.id)
        down_ms = cluster_state.config.timers.down_ms
        if not cluster_state.is_ghost(node.id):
            self._fenced_since_ms.pop(node.id, None)

        if cluster_state.is_unseen(node.id) and cluster_state.quorum.quorate:
            if not cluster_state.fencing and cluster_state.declarations.covers_all_services:
                return None
            takeover_wait = self._takeover_waits.wait_and_end(node.id)
            until_ms = began_ms + cluster_state.options.dc_deadtime_ms
            if takeover_wait is not None:  # without fencing, also wait until a takeover is safe
                _, end_ms = takeover_wait
                until_ms = began_ms + FOREVER_MS if end_ms is None else max(until_ms, end_ms)
            return until_ms, f"waiting for {node.name}, which has not come online yet"

        # The node was fenced, but is still in the view.
        if cluster_state.is_ghost(node.id):
            since_ms = self._fenced_since_ms.setdefault(node.id, now.ms)
            why = f"waiting for the fenced node {node.name} to stop sending heartbeats"
            return since_ms + 2 * down_ms, why

        if node_state is None or node_state.present:
            return None
        # Only the log knows this node, which was stopped with its resources running.
        if node_state.left_running and node_state.recalled:
            until_ms = began_ms + cluster_state.options.dc_deadtime_ms
            return until_ms, f"waiting for {node.name}, which has not come online yet"

        reach = cluster_state.reach.get(node.id)
        died = node_state.why is ReachReason.DIED and not cluster_state.is_clean_down(node.id)
        if reach is None or not (died or node_state.left_running):
            return None
        is_back = reach.reach is Reach.UP and not died
        until_ms = reach.since_ms + (REJOIN_MS if is_back else down_ms)
        ended = "crashed" if died else "was stopped"
        return until_ms, f"waiting for {node.name} to rejoin after its daemon {ended}"
