"""Aborts the retry of a failed start when an administrator has corrected or disabled the resource.

Such a start often hangs until its timeout, and the correction would have to wait for that.
"""

from collections.abc import Mapping

from pcsx.cib.document import Cib
from pcsx.cib.resources.left_alone import meta_values
from pcsx.cib.state.start_failures import START_FAILURES
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.port import AbortStart
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import CibApplied, MemberPart, NewsHandler
from pcsx.daemon.remote.cluster_side.member_remotes import MemberRemotes
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.open_orders import OpenOrder
from pcsx.values import Now


class OutdatedRetries(MemberPart):
    """Compares each configuration with the last, for the retries here and on remote nodes."""

    def __init__(
        self, cluster_state: ClusterState, remotes: MemberRemotes, member_port: MemberPort
    ) -> None:
        self._cluster_state = cluster_state
        self._remotes = remotes
        self._member_port = member_port
        self._cib = cluster_state.ledger.replica.cib

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of a new configuration."""
        return {CibApplied: self._on_configuration}

    def _on_configuration(self, _news: CibApplied, now: Now) -> list[Effect]:
        state = self._cluster_state
        effects = list[Effect]()
        old = self._cib
        self._cib = state.ledger.replica.cib
        for sent in list(filter(self._is_retry, state.open_orders.orders)):
            id = sent.order.resource
            wanted = _wanted_parameters(self._cib, id)
            if wanted == _wanted_parameters(old, id):
                continue
            # The DC may have applied the change first, so that this start has the new values.
            if wanted is not None and wanted == sorted(sent.order.params):
                continue
            if sent.node == state.me:
                effects += self._member_port.run(AbortStart(sent.order.id), now)
            else:
                effects += self._remotes.abort_start(sent.node, sent.order.id, now)
        return effects

    def _is_retry(self, sent: OpenOrder) -> bool:
        node = self._cluster_state.node_table.nodes.get(sent.node)
        order = sent.order
        if order.task != "start" or node is None:
            return False
        # An aborted start has failed, which must not get the node fenced or the resource blocked.
        is_harmless = dict(order.meta).get("on_fail", "restart") == "restart"
        return is_harmless and START_FAILURES + order.resource in node.attributes


def _wanted_parameters(cib: Cib, instance: str) -> list[tuple[str, str]] | None:
    """Return the own parameters of the primitive of *instance*; None if it is not to run."""
    for element, roles in meta_values(cib, "target-role"):
        if element.get("id") == instance.partition(":")[0] and "stopped" not in map(
            str.lower, roles
        ):
            pairs = element.iterfind("instance_attributes/nvpair")
            return sorted((pair.get("name", ""), pair.get("value", "")) for pair in pairs)
    return None
