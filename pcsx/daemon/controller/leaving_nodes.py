"""Carries out `do_shutdown`: releases a node whose resources have stopped, and sees it leave."""

from collections.abc import Callable, Iterator

from pcsx.daemon.controller.admissions import Admissions
from pcsx.daemon.ports.controller import (
    CommitFact,
    ControllerEffect,
    MulticastOrder,
    ReleaseNode,
    RunStep,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import TicketDecided
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.pe.transitions.run import ActionConfirmed, TransitionRun
from pcsx.values import Now


class LeavingNodes:
    """The nodes that are *released* (allowed to leave), or are about to be."""

    def __init__(self, cluster_state: ClusterState, admissions: Admissions) -> None:
        self._cluster_state = cluster_state
        self._admissions = admissions
        self._leaving: dict[int, tuple[TransitionRun, int, int]] = {}
        """For each node, the run and the action of its shutdown, and its boot."""
        self._unreleased: dict[int, TicketDecided | None] = {}
        """The nodes that may not leave yet, each with the log entry that must be committed first.

        That entry records the resources that the node leaves running; None if there are none.
        """

    def begin(self, run: TransitionRun, action: int, node: int, now: Now) -> list[ControllerEffect]:
        """Begin the shutdown *action* of *node*."""
        node_state = self._cluster_state.node_table.nodes[node]
        self._leaving[node] = (run, action, node_state.boot.counter)
        if not node_state.history.left_running:
            if not (self._is_stopping_with_remotes or self._is_lease_needed):
                return [ReleaseNode(node)]
            self._unreleased[node] = None
            return []
        if self._cluster_state.quorum.quorate:
            self._unreleased[node] = fact = self._admissions.left_running(node, now)
            return [CommitFact(fact)]
        # Without quorum nothing can be recorded, so clear the `shutdown` attribute, from which the
        # others would conclude that nothing runs there.
        return [MulticastOrder(AttributesChanged(node, ((SHUTDOWN, ""),))), ReleaseNode(node)]

    def release_recorded(self, may_disconnect: Callable[[], bool]) -> Iterator[ReleaseNode]:
        """Release the nodes whose votes are no longer needed to record what is running.

        *may_disconnect* returns whether the connection to a remote node may be about to stop.
        """
        # If quorum ended before the boot of a drained remote node, the restarted cluster would not
        # know that it is empty, and would start nothing until that node is back or fenced.
        is_quorum_needed = bool(self._unreleased) and self._is_stopping_with_remotes
        if is_quorum_needed and (self._admissions.is_unsettled or may_disconnect()):
            return
        if self._unreleased and self._is_lease_needed:
            return

        tickets = self._cluster_state.ledger.tickets
        for node, fact in list(self._unreleased.items()):
            if fact is None or tickets.get(fact.ticket) == dict(fact.put):
                del self._unreleased[node]
                yield ReleaseNode(node)

    @property
    def _is_lease_needed(self) -> bool:
        """Return whether a leaving member is still stopping services under a watchdog's lease.

        If the idle nodes left first, it could lose quorum, and would have to kill those services.
        """
        state = self._cluster_state
        return state.quorum.quorate and any(
            (node := state.node_table.nodes.get(id)) is not None
            and SHUTDOWN in node.attributes
            and id not in self._leaving
            and state.watchdog_of(id).is_promise
            and node.history.left_running
            for id in state.members
        )

    @property
    def _is_stopping_with_remotes(self) -> bool:
        """Return whether all members are leaving, and the boot of a remote node has yet to end."""
        state = self._cluster_state
        nodes = self._cluster_state.node_table.nodes
        if not all(SHUTDOWN in nodes[id].attributes for id in state.members if id in nodes):
            return False
        return any(
            state.is_standalone_remote(remote.name) and not state.is_clean_down(remote.id)
            for remote in state.remotes
        )

    def confirm_departures(self) -> Iterator[RunStep]:
        """Confirm the shutdown of released nodes that have left the view."""
        state = self._cluster_state
        for node, (run, action, boot) in sorted(self._leaving.items()):
            if node not in state.members or state.node_table.nodes[node].boot.counter != boot:
                yield RunStep(run, ActionConfirmed(action))

    def forget(self, run: TransitionRun) -> None:
        """Forget the shutdowns of *run* that have ended, or all of them if the run has."""
        for node, (owner, action, _) in list(self._leaving.items()):
            if owner is run and (run.over or action not in run.in_flight):
                del self._leaving[node]
                self._unreleased.pop(node, None)
