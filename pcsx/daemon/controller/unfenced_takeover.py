"""Takeover without fencing: the DC declares a lost node down once a safe wait has expired.

`state/takeover_wait.py` computes the wait. The DC then commits to the log that the node's *boot*
(the last run of its daemon) has ended, and only that lets its resources start elsewhere. So a
partition without quorum never takes over.
"""

from pcsx.daemon.ports.controller import CommitFact
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import BootEnded
from pcsx.daemon.state.node_states import PENDING, NodeStatusTable
from pcsx.daemon.state.takeover_wait import Takeover, Wait
from pcsx.ring.log.reconfiguration import owed_votes
from pcsx.ring.port import Note
from pcsx.ring.quorum import weights
from pcsx.values import Now


class UnfencedTakeover:
    """Declares lost nodes down once their takeover wait has expired."""

    def __init__(self, cluster_state: ClusterState, takeover: Takeover) -> None:
        self._cluster_state = cluster_state
        self._takeover = takeover
        self.began_ms: int | None = None
        """When this node became the DC, in ms; None if it is not the DC."""
        self._cached_waits: dict[int, tuple[tuple[object, ...], Wait]] = {}
        """For each lost node, the inputs of its wait and the wait itself."""
        self._proposed_ends: set[tuple[int, int]] = set()
        """Nodes and boots whose end was already proposed to the log."""

    def clear(self) -> None:
        """Clear all state, because another node is in charge now."""
        self.began_ms = None
        self._cached_waits.clear()
        self._proposed_ends.clear()

    def wait_and_end(self, id: int) -> tuple[Wait, int | None] | None:
        """Return the wait for the lost node *id*, and when it ends (None: never).

        Return None if there is no wait: the node is a member, known to be down, or must be fenced.
        """
        cluster_state = self._cluster_state
        if self.began_ms is None or id == cluster_state.me or id in cluster_state.members:
            return None  # a member reports its own resources
        if (wait := self.wait_of(id)) is None:
            return None
        if wait.wait_ms is None:
            return wait, None
        since_ms = max(self.began_ms, cluster_state.lost_ms.get(id, 0))
        if cluster_state.is_unseen(id):
            since_ms = self.began_ms + cluster_state.options.dc_deadtime_ms
        return wait, since_ms + wait.wait_ms

    def _wait_for(self, id: int, node_state: NodeStatusTable | None, beat_ms: int) -> Wait:
        """Return the wait for *id*. It is computed once for each view and configuration.

        Within a view nothing new is learnt about a lost node after all members have sent their
        status.
        """
        cluster_state = self._cluster_state
        config = cluster_state.config
        if id in cluster_state.beside_pacemaker:
            why = "Pacemaker was running on it, so it keeps its services running without quorum"
            return Wait("never", None, "", why)
        if id in owed_votes(config) and len(weights(config)) == 1:
            why = (
                "it might still believe that it is in a two-node cluster, and keep its services "
                "running without quorum"
            )
            return Wait("never", None, "", why)
        view = cluster_state.view.id if cluster_state.view is not None else None
        boot_state = (node_state.boot, node_state.why) if node_state is not None else None
        key = (view, cluster_state.all_heard, boot_state, self._takeover.changes, beat_ms)
        cached = self._cached_waits.get(id)
        if cached is None or cached[0] != key:
            cached = key, self._takeover.wait_for(id, node_state, beat_ms=beat_ms)
            self._cached_waits[id] = cached
        return cached[1]

    def wait_of(self, id: int) -> Wait | None:
        """Return the wait for the lost or unseen node *id*, even if another node is the DC."""
        state = self._cluster_state
        if state.fencing or not state.quorum.quorate:
            return None
        is_unseen_outsider = state.is_unseen(id) and id not in state.members
        if not (state.is_held(id) or is_unseen_outsider):
            return None
        return self._wait_for(id, state.node_table.nodes.get(id), state.config.timers.beat_ms)

    def may_run_unprobed(self, id: int, resource: str | None) -> bool:
        """Return whether *resource*, which was not probed on the lost node *id*, must wait for it.

        An earlier daemon may have left it running there. If the wait never ends, it waits only for
        a node that has reported no result at all; otherwise no new resource could ever start. A
        connection never waits, because its remote node would stop its services meanwhile.
        """
        state = self._cluster_state
        wait = self.wait_of(id)
        if wait is None or state.is_unseen(id) or resource in state.implied:
            return False
        if state.is_duplicable(resource or ""):
            return False
        records = state.node_table.nodes[id].history.records()
        return wait.wait_ms is not None or all(record.status == PENDING for record in records)

    def end_times_ms(self) -> list[int | None]:
        """Return when each wait ends (None: never)."""
        if (
            self._cluster_state.fencing
            or not self._cluster_state.quorum.quorate
            or not self._cluster_state.all_heard
        ):
            return []
        waits = [
            (node.id, self.wait_and_end(node.id))
            for node in self._cluster_state.config.nodes
            if not self._is_end_proposed(node.id)
        ]
        return [wait[1] for _, wait in waits if wait is not None]

    def _is_end_proposed(self, id: int) -> bool:
        return (id, self._cluster_state.newest_boot(id)) in self._proposed_ends

    def take_over(self, now: Now) -> list[CommitFact | Note]:
        """Declare the lost nodes down whose wait has expired."""
        effects: list[CommitFact | Note] = []
        if (
            self._cluster_state.fencing
            or not self._cluster_state.quorum.quorate
            or not self._cluster_state.all_heard
        ):
            return effects

        for node in self._cluster_state.config.nodes:
            if (entry := self.wait_and_end(node.id)) is None:
                continue
            wait, end_ms = entry
            if end_ms is None or now.ms < end_ms or self._is_end_proposed(node.id):
                continue

            boot = self._cluster_state.newest_boot(node.id)
            self._proposed_ends.add((node.id, boot))
            seconds = (wait.wait_ms or 0) / 1000
            text = (
                f"waited {seconds:.1f} s (unfenced-takeover={wait.kind}; basis: {wait.why}; "
                f"the node has {wait.row})"
            )
            effects.append(CommitFact(BootEnded(node.id, boot, text)))
            effects.append(Note("controller", f"{node.name} is considered down: {text}"))
        return effects
