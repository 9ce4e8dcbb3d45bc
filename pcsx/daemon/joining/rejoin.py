"""Moves this node into a cluster that was restarted with `force-new` while it was absent.

This happens only at an administrator's request (`pcsx cluster rejoin`). The node discards its own
log and receives the cluster's log, like a new node. `join.BaseJoiner` runs the steps, but instead
of a token, both ends authenticate with their node keys. `answers_to_nodes` is the other end.

The request carries this node's *lineage*, the id of its log. `force-new` starts a new lineage, so a
member can tell by it whether this node was left behind.
"""

from collections.abc import Iterator
from typing import Any

from pcsx.daemon.effects import DiscardClusterState, Effect, StoreNewCluster
from pcsx.daemon.events import Stored
from pcsx.daemon.joining.join import BaseJoiner
from pcsx.daemon.joining.outcomes import Outcome, ProgressLine
from pcsx.daemon.ports.dialogue import Credentials, Dialogue
from pcsx.errors import Failed
from pcsx.protocol import ClusterRejoin
from pcsx.ring.config import RingConfig
from pcsx.values import Now


class Rejoiner(BaseJoiner):
    """Rejoins the restarted cluster. *last_config* has the nodes to contact."""

    goal = "rejoining"

    def __init__(
        self,
        request: ClusterRejoin,
        own: Credentials,
        numbers: Iterator[int],
        last_config: RingConfig,
    ) -> None:
        super().__init__(own, numbers, request.timeout_ms)
        self._last_config = last_config
        self._pending_store: StoreNewCluster | None = None
        """The write of the new state, held back until the old state has been moved aside."""
        self._discard_ticket = 0

    def _start(self, now: Now) -> list[Effect | Outcome]:
        others = [  # this node recognises its own entry by its key
            node for node in self._last_config.nodes if not any(map(self.me.has_key, node.keys))
        ]
        addresses = [address for node in others for address in node.addresses]
        if not addresses:
            return self._end(self._unreachable_error("the cluster has no other nodes"))
        keys = {key for node in others for key in node.keys}
        channel = self._own.by_node_key(self._last_config.cluster)
        self._dialogue = Dialogue(self._numbers, addresses, channel, accepts_key=keys.__contains__)
        line = ProgressLine("find", f"looking for the nodes of {self._last_config.name}")
        return [line, *self._dialogue.connect()]

    def _build_question(self, now: Now) -> dict[str, object]:
        return {"ask": "rejoin", "lineage": self._last_config.lineage}

    def _unreachable_error(self, reason: str) -> Failed:
        text = f"no node of {self._last_config.name} can be reached: {reason}"
        return Failed(
            text, "Check that pcsx is running on those nodes, and that their TCP port is open."
        )

    def _refusal_error(self, reason: str) -> Failed:
        return Failed(f"the cluster rejected this node: {reason}")

    def _adopt(self, store: StoreNewCluster) -> list[Effect | Outcome]:
        # The disk holds one cluster at a time, so the old state is first moved aside, where users
        # can still find it.
        self._pending_store = store
        self._discard_ticket = next(self._numbers)
        return [DiscardClusterState(self._discard_ticket, store.cluster, keeps_copy=True)]

    def step(self, event: Any, now: Now) -> list[Effect | Outcome]:
        """Handle an event as `BaseJoiner` does, but first move the old state aside."""
        if self._pending_store is None:
            return super().step(event, now)
        if not isinstance(event, Stored) or event.ticket != self._discard_ticket:
            return []
        store = self._pending_store
        self._pending_store = None
        if event.failure:
            return self._on_stored(event.failure)  # fails the rejoin
        return [store]  # `BaseJoiner` continues when this write is confirmed
