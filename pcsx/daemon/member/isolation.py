"""Tracks whether this node is cut off from the others, and tidies up when it returns.

A node without a network still tries to start the duplicable services, and a virtual IP then fails
for lack of a subnet. That says nothing about the node once it is back, so the failure is forgotten.
The node also reports how badly it was cut off, which decides whose copy of a service stays
(`pe/recovery/surplus_copies.py`).
"""

from collections.abc import Collection, Mapping
from ipaddress import ip_address, ip_interface

from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.duplicates import ISOLATION
from pcsx.daemon.state.messages import OperationFinished
from pcsx.ring import port
from pcsx.values import Now


class Isolation(MemberPart):
    """This node is *isolated* while it has no quorum, or none of its links has a carrier."""

    def __init__(
        self, cluster_state: ClusterState, local: LocalNode, member_port: MemberPort
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._member_port = member_port

        self._dead_links = 0
        self._most_dead_links = 0
        """The highest number of links without a carrier since this node last lost a member."""
        self._had_quorum = False
        self._isolated_starts: dict[str, int] = {}
        """By resource, the call number of its last start, if that began or ended in isolation."""
        self._is_check_due = False

    @property
    def _is_isolated(self) -> bool:
        state = self._cluster_state
        links = state.config.node(state.me).addresses
        return not state.quorum.quorate or self._dead_links == len(links)

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of changes of the membership and of quorum."""
        return {port.Regular: self._on_view, port.Quorum: self._on_quorum}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of this node's operations."""
        return {OperationFinished: self._on_operation}

    def record_carriers(self, connected: Collection[str]) -> None:
        """Record that only the addresses in *connected* are on an interface with a carrier."""
        state = self._cluster_state
        alive = {ip_interface(address).ip for address in connected}
        links = (ip_address(link.host) for link in state.config.node(state.me).addresses)

        # Loopback and link-local IPv6 addresses never count as dead, because *connected* omits
        # them even if they work.
        self._dead_links = sum(
            address not in alive
            for address in links
            if not address.is_loopback and not (address.version == 6 and address.is_link_local)
        )
        self._most_dead_links = max(self._most_dead_links, self._dead_links)
        self._is_check_due = bool(self._isolated_starts)

    def _on_view(self, regular: port.Regular, _now: Now) -> list[Effect]:
        if regular.left:
            self._most_dead_links = self._dead_links

        if regular.joined:
            # Report how badly this node was cut off: two points for each dead link, and one for
            # lost quorum. Quorum weighs less, because it does not show that clients got through.
            isolation = 2 * self._most_dead_links + (0 if self._had_quorum else 1)
            if self._cluster_state.declarations.duplicable:
                # The status for this view is sent next, so the DC has this before it plans.
                self._local.set(((ISOLATION, str(isolation)),))

            # Once a node has joined, assume that all links work again. Only a change of carrier
            # updates the count, so a link that got its address after its carrier had returned
            # would otherwise stay dead, and this node might count as isolated for good.
            self._dead_links = 0

        self._is_check_due = bool(self._isolated_starts)
        return []

    def _on_quorum(self, quorum: port.Quorum, _now: Now) -> list[Effect]:
        self._had_quorum = quorum.quorate
        self._is_check_due = bool(self._isolated_starts)
        return []

    def _on_operation(self, sender: int, finished: OperationFinished, _now: Now) -> list[Effect]:
        state = self._cluster_state
        record = finished.record
        if sender != state.me:
            return []

        # With fencing, the `on-fail` of an exclusive resource must still take effect.
        is_excusable = not state.fencing or state.is_duplicable(record.resource)
        if record.task == "start" and is_excusable and self._is_isolated:
            self._isolated_starts[record.resource] = record.call

        self._is_check_due = bool(self._isolated_starts)
        return []

    @property
    def deadline_ms(self) -> int | None:
        """Return 0 (at once) if a failed start may have to be forgotten."""
        return 0 if self._is_check_due else None

    def tick(self, now: Now) -> list[Effect]:
        """Forget the starts that failed in isolation, once it has ended."""
        self._is_check_due = False
        if self._is_isolated:
            return []

        history = self._local.history
        effects: list[Effect] = []
        for resource, call in list(self._isolated_starts.items()):
            failure = history.last_failure(resource)
            has_failed = failure is not None and failure.call == call

            if history.may_run(resource):
                if has_failed:
                    continue  # what the failed start has left behind must be stopped first
                if not history.is_running(resource):
                    continue  # the start has not ended, or a later operation has failed

            del self._isolated_starts[resource]
            if has_failed:
                text = f"forgetting the start of {resource} that failed while this node was cut off"
                effects.append(port.Note("node", text))
                cleaned = self._local.forget_failed_start(resource)
                effects += self._member_port.apply_local_effects(cleaned, now)
        return effects
