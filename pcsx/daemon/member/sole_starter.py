"""Keeps everybody but the cluster from starting a service on this member.

`executor/outside_starts.py` has the decisions, which apply to remote nodes too.
"""

from collections.abc import Mapping

from pcsx.daemon.effects import Effect, GuardUnits
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.executor.outside_starts import REPAIR_INTERVAL_MS, choose_guards, is_extra_copy
from pcsx.daemon.ports.part import CibApplied, MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Admitted
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import RUNS_PACEMAKER
from pcsx.values import Now


class SoleStarter(MemberPart):
    """Decides which units are guarded here, and which copies are extra, during the run *boot*."""

    def __init__(self, cluster_state: ClusterState, local: LocalNode, boot: int) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._boot = boot
        self._guards: GuardUnits | None = None
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when the guards are restored."""
        return self._due_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of this node's admission."""
        return dict.fromkeys((CibApplied, Admitted), lambda _news, now: self._update_guards(now))

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the attributes that suspend the cluster's control."""
        return {AttributesChanged: self._on_attributes}

    def _on_attributes(self, _sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        if any(name in ("maintenance", RUNS_PACEMAKER) for name, _ in change.attributes):
            return self._update_guards(now)
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Have all guards written again."""
        self._guards = None
        self._due_ms = None
        return self._update_guards(now)

    def _update_guards(self, now: Now) -> list[Effect]:
        # Until then, the log is being replayed. An old configuration may lack a unit or be in
        # maintenance, and the booting machine would start a second copy.
        state = self._cluster_state
        if not state.ledger.boots.is_admitted(state.me, self._boot):
            return []

        choice = choose_guards(state, state.me, self._local.attributes, now)
        guards = choice.to_effect(self._local.executor.host)
        if guards == self._guards:
            return []

        self._guards = guards
        self._due_ms = now.ms + REPAIR_INTERVAL_MS if guards.units else None
        return [guards]

    def is_extra_copy(self, resource: str) -> bool:
        """Return whether *resource* belongs to another node, if it is found running here."""
        state = self._cluster_state

        # An administrator may have moved it here, and the other node's history is then outdated.
        if self._local.unmanaged(state.effective_cib, [resource]):
            return False
        return is_extra_copy(state, state.me, resource)
