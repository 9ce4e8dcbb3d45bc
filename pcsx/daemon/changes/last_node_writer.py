"""Keeps the record of each resource's last node up to date (`state/last_nodes.py`)."""

from collections.abc import Mapping
from typing import Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.part import (
    BecameLeader,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.last_nodes import find_changes
from pcsx.daemon.state.messages import OperationFinished
from pcsx.values import Now

DELAY_MS: Final = 1000
"""The delay from an operation to the entry, which keeps the write out of a failover."""


class LastNodeWriter(MemberPart):
    """Acts on the leader. No action ever waits for its entries."""

    def __init__(self, cluster_state: ClusterState, proposals: Proposals) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when the record is compared with the members' histories."""
        return self._due_ms

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of all nodes' operations."""
        return {OperationFinished: lambda _sender, finished, now: self._schedule(finished, now)}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of the news after which the record may be behind."""
        return dict.fromkeys((BecameLeader, StatusStored), self._schedule)

    def _schedule(self, _cause: object, now: Now) -> list[Effect]:
        if self._due_ms is None and self._cluster_state.leading:
            self._due_ms = now.ms + DELAY_MS
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Propose what has changed."""
        self._due_ms = None
        state = self._cluster_state
        if not state.leading:
            return []

        online = {id: state.node_table.nodes[id] for id in state.members if state.is_online(id)}
        change = find_changes(state.ledger.last_nodes, state.ledger.replica.cib, online)
        return [] if change is None else self._proposals.propose(change, now, awaited=False)
