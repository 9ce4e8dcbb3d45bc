"""Registers the nodes inside bundle containers in the replicated log, on the leader.

Such a node has no key, because no daemon runs there. Its entry is removed once its bundle is
deleted from the configuration and its container is not in use.
"""

from typing import Final

from pcsx.cib.nodes.remote import ImpliedNode, NodeKind
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.controller import ReplanNeeded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.remote_registry import RemoteAdded, RemoteRemoved
from pcsx.ring.port import Proposed
from pcsx.values import Now

AUTHOR: Final = "the cluster"
RETRY_MS: Final = 2_000
"""Time in ms after which a proposal without an answer is repeated."""


class BundleNodes:
    """Adds and removes the log's entries for the nodes of bundles, as the leader."""

    def __init__(
        self, cluster_state: ClusterState, proposals: Proposals, member_port: MemberPort
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._retry_ms = 0
        self._wanted: tuple[dict[str, ImpliedNode], list[str]] = ({}, [])
        """A cache of the nodes that the CIB implies, and the names of those in containers."""

    def follow(self, now: Now, *, at_rest: bool) -> list[Effect]:
        """Propose the next missing entry, or if *at_rest*, the removal of an unneeded one."""
        cluster_state = self._cluster_state
        remotes = self._cluster_state.ledger.remotes
        if (not cluster_state.implied and not remotes) or now.ms < self._retry_ms:
            return []
        implied = cluster_state.implied
        cached_for, wanted = self._wanted
        if cached_for is not implied:
            wanted = [name for name, node in implied.items() if node.kind is NodeKind.BUNDLE]
            self._wanted = implied, wanted
        missing = next((name for name in wanted if remotes.named(name) is None), None)

        def on_result(answer: Proposed, later: Now) -> list[Effect]:
            self._retry_ms = 0
            are_all_added = all(remotes.named(name) is not None for name in wanted)
            if not answer.is_committed or not are_all_added:
                return []
            return self._member_port.control(
                ReplanNeeded("the bundle nodes were registered"), later
            )

        if missing is not None:
            self._retry_ms = now.ms + RETRY_MS
            return self._proposals.propose(RemoteAdded(missing, b"", AUTHOR), now, on_result)
        if not at_rest:
            return []
        for remote in remotes.inside:
            node_state = cluster_state.node_table.nodes.get(remote.id)
            is_used = node_state is not None and node_state.present
            if remote.name not in wanted and not is_used:
                self._retry_ms = now.ms + RETRY_MS
                return self._proposals.propose(RemoteRemoved(remote.id, AUTHOR), now, on_result)
        return []
