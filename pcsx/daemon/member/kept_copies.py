"""Wins the clients back for the duplicable services that keep running here after a split.

Another node's copy has announced the same address, or has pointed a route at itself. Once that copy
has stopped, this node announces its virtual IPs again, and runs the services' monitors at once. It
also has a virtual IP restored that another program has removed.
"""

from collections.abc import Callable, Iterator, Mapping

from pcsx.agents.invoke import Call, invocation_of
from pcsx.agents.types import Invocation
from pcsx.catalog.tables import ADDRESS_AGENTS, ANNOUNCING_AGENT
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.daemon.effects import Effect, Spawn
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler, StatusStored
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import HistoryDeleted, OperationFinished
from pcsx.ring import port
from pcsx.values import Now


class KeptCopies(MemberPart):
    """Watches the services that ran here when a node joined. *job_ids* returns ids for children."""

    def __init__(
        self,
        cluster_state: ClusterState,
        local: LocalNode,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        # The result does not matter: a missing address is for the resource's monitor to find.
        self._children = job_ids(lambda _exited, _now: [])
        self._contested: set[str] = set()
        """The resources here of which a node that has joined may have run a copy."""

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new view, and of the members' reports about it."""
        return {port.Regular: self._on_view, StatusStored: lambda _, now: self._announce_due(now)}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of the reports that can show the end of another copy."""
        return dict.fromkeys(
            (OperationFinished, HistoryDeleted), lambda _sender, _, now: self._announce_due(now)
        )

    def check_virtual_ips(self, now: Now) -> None:
        """Monitor the virtual IPs now. That restores a removed one before a health check fails."""
        executor = self._local.executor
        ids = [id for id, order in executor.active.items() if order.agent == ANNOUNCING_AGENT]
        executor.hurry_monitors(ids, now, only_asks=False)

    def _on_view(self, regular: port.Regular, _now: Now) -> list[Effect]:
        if regular.joined:
            duplicable = self._cluster_state.declarations.duplicable
            self._contested |= duplicable.intersection(self._local.executor.active)
        return []

    def _announce_due(self, now: Now) -> list[Effect]:
        state = self._cluster_state
        if not self._contested or not state.all_heard:
            return []

        # The copy that is about to stop must not attract the clients.
        others = [state.node_table.nodes[id].history for id in state.members if id != state.me]
        settled = {
            resource
            for resource in self._contested
            if not any(history.may_run(resource) for history in others)
        }
        self._contested -= settled

        kept = sorted(filter(self._local.history.is_running, settled))
        self._local.executor.hurry_monitors(kept, now, only_asks=False)
        return [effect for resource in kept for effect in self._announce(resource)]

    def _announce(self, resource: str) -> list[Effect]:
        """Announce the address of *resource*, if it has one. Stock agents cannot be asked to."""
        executor = self._local.executor
        order = executor.active.get(resource)
        if order is None or order.agent[2] not in ADDRESS_AGENTS:
            return []

        address = virtual_ip_in(dict(order.params))
        params = ((ADDRESS_AGENTS[ANNOUNCING_AGENT[2]], address),)
        call = Call(ANNOUNCING_AGENT, "announce", resource, params)
        invocation = invocation_of(call, executor.host)
        if not isinstance(invocation, Invocation):
            return []
        note = port.Note("node", f"announcing {address} again, because a node has rejoined")
        return [note, Spawn(next(self._children), invocation)]
