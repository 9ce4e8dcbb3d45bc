"""Keeps the CIB's `nodes` section in step with the ring's node list.

Adding, removing or renaming a node takes two log entries, one for the ring and one for the CIB. If
the leader is lost between them, the next leader completes the change here. A member with a wrong id
in the CIB would never get resources.
"""

from collections.abc import Callable

from pcsx.cib.changes.replica import Change, propose
from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import CibChange
from pcsx.daemon.state.ring_nodes import with_ring_nodes
from pcsx.errors import PcsxError
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Note
from pcsx.values import Now


class CibMembers:
    """Compares the CIB's nodes with the ring's, on the leader.

    *boot* identifies this run of the daemon, and *next_change_number* returns a sequence number
    that is unique within it.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        boot: int,
        next_change_number: Callable[[], int],
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._boot = boot
        self._next_change_number = next_change_number
        self._last_compared: tuple[RingConfig | None, object] = (None, None)
        """The ring's configuration and the `nodes` section that `reconcile` last saw."""

    def reconcile(self, now: Now) -> list[Effect]:
        """Propose a change if the CIB's members differ from those of the ring."""
        config = self._cluster_state.config
        tip = self._cluster_state.ledger.replica.tip
        nodes = tip.sections.get("nodes")
        if self._last_compared[0] is config and self._last_compared[1] is nodes:
            return []
        self._last_compared = (config, nodes)
        ring_ids = {str(node.name): str(node.id) for node in config.nodes}
        boots = self._cluster_state.ledger.boots
        # A node with a boot in the log was once a member. Any other may still be about to join.
        removed_ids = {str(id) for id in (*boots.admitted, *boots.over)} - {*ring_ids.values()}
        wanted = with_ring_nodes(tip, ring_ids, removed_ids)
        if members_of(tip) == members_of(wanted):
            return []
        return self.change(lambda _: wanted, now)

    def change(self, edit: Callable[[Cib], Cib], now: Now) -> list[Effect]:
        """Propose a CIB change on behalf of the cluster itself, after a change of the ring.

        Only a leader that has applied all entries of earlier terms may validate a change. If this
        node is no longer the leader, `reconcile` makes the change later.
        """
        if not self._cluster_state.leading:
            return []

        replica = self._cluster_state.ledger.replica
        client = f"node-{self._cluster_state.me}-{self._boot}-{self._next_change_number()}"
        proposal = propose(
            replica.tip,
            edit(replica.tip),
            user="pcsx",
            command="pcsx cluster node",
            wall=now.wall.isoformat(timespec="seconds"),
            client_id=client,
            seq=1,
            origin=str(self._cluster_state.name),
            force=("*",),
        )

        try:
            validated = replica.judge(proposal)
        except PcsxError as error:  # `reconcile` tries again with the next configuration
            return [Note("node", f"cannot update the node list in the CIB: {error}")]
        if not isinstance(validated, Change):
            return []
        return self._proposals.propose(CibChange(validated.to_bytes()), now)
