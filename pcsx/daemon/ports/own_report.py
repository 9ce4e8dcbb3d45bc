"""Publishes this node's own private attributes to all members."""

from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.values import Now


class OwnReport:
    """Sends changed attributes at once, and includes them in this node's status in later views."""

    def __init__(
        self, cluster_state: ClusterState, local: LocalNode, member_port: MemberPort
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._member_port = member_port

    def send(self, values: dict[str, str], now: Now) -> list[Effect]:
        """Report those of *values* that have changed. An empty value deletes its attribute."""
        current = self._local.attributes
        pairs = tuple(pair for pair in values.items() if current.get(pair[0], "") != pair[1])
        self._local.set(pairs)
        if not pairs or self._cluster_state.view is None:
            return []
        return self._member_port.multicast(AttributesChanged(self._cluster_state.me, pairs), now)

    def has_arrived(self, name: str) -> bool:
        """Return whether the last value of the attribute *name* has been delivered in the view."""
        node = self._cluster_state.node_table.nodes.get(self._cluster_state.me)
        return node is None or node.attributes.get(name, "") == self._local.attributes.get(name, "")
