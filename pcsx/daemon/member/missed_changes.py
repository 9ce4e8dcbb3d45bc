"""Repeats the attribute changes and cleanups that a member missed while its daemon was restarting.

Its new run inherits the old values (`executor/carryover.py`). Some agents lower a replica's
promotion score from the primary's node, and the old score could get a stale replica promoted.
"""

from collections.abc import Mapping
from dataclasses import field, replace

from pcsx.cib.changes.running_state import TransientKind, kind_of
from pcsx.cib.state.saved_attributes import is_carried
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler, StatusStored
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged, CleanupRequested
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now


@dataclass(slots=True)
class _Missed:
    """What was sent to a node after its *boot* had left the membership."""

    boot: Boot
    attributes: dict[str, str] = field(default_factory=dict)
    cleanups: list[CleanupRequested] = field(default_factory=list)


class MissedChanges(MemberPart):
    """Remembers what this node has sent to absent members, until their next status."""

    def __init__(self, cluster_state: ClusterState, member_port: MemberPort) -> None:
        self._cluster_state = cluster_state
        self._member_port = member_port
        self._missed: dict[int, _Missed] = {}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of the messages that change a node's attributes."""
        return {AttributesChanged: self._on_attributes, CleanupRequested: self._on_cleanup}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of a member's status."""
        return {StatusStored: self._on_status}

    def _missed_by(self, id: int, sender: int) -> _Missed | None:
        """Return where to remember a message of *sender* to *id*; None if that is not needed."""
        state = self._cluster_state
        node = state.node_table.nodes.get(id)
        if sender != state.me or id in state.members or node is None or not state.config.has(id):
            return None
        return self._missed.setdefault(id, _Missed(node.boot))

    def _on_attributes(self, sender: int, changed: AttributesChanged, _now: Now) -> list[Effect]:
        if (missed := self._missed_by(changed.node, sender)) is not None:
            missed.attributes.update(pair for pair in changed.attributes if is_carried(pair[0]))
        return []

    def _on_cleanup(self, sender: int, cleanup: CleanupRequested, _now: Now) -> list[Effect]:
        for node in self._cluster_state.config.nodes:
            # A cleanup for node 0 is for all nodes.
            missed = self._missed_by(node.id, sender) if cleanup.node in (0, node.id) else None
            repeated = replace(cleanup, node=node.id, refresh=False)
            if missed is not None and repeated not in missed.cleanups:
                missed.cleanups.append(repeated)
        return []

    def _on_status(self, status: StatusStored, now: Now) -> list[Effect]:
        missed = self._missed.pop(status.node, None)
        # A daemon that was only cut off has kept its attributes up to date itself.
        if missed is None or missed.boot == self._cluster_state.node_table.nodes[status.node].boot:
            return []
        # Only inherited values are corrected, so a node that has rebooted gets nothing.
        pairs = tuple(
            (name, missed.attributes[name])
            for name, value in status.attributes
            if missed.attributes.get(name, value) != value
        )
        has_failures = any(kind_of(name) is TransientKind.FAILURE for name, _ in status.attributes)
        effects: list[Effect] = []
        if pairs:
            effects += self._member_port.multicast(AttributesChanged(status.node, pairs), now)
        if has_failures:
            for cleanup in missed.cleanups:
                effects += self._member_port.multicast(cleanup, now)
        return effects
