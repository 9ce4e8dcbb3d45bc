"""Runs a resource's monitor early when one of its instances on another node asks for that.

The instances of a replicated service take turns: one returns, the primary admits it, and it reports
that it is ready. With recurring monitors alone, each turn would wait for up to a whole interval.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.state.transient import PRIVATE
from pcsx.common.health import WAKE_PREFIX
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.values import Now

_PREFIX: Final = PRIVATE + WAKE_PREFIX
_RETRY_MS: Final = 100


class WokenMonitors(MemberPart):
    """Follows the other nodes' `WAKE_PREFIX` attributes."""

    def __init__(self, cluster_state: ClusterState, local: LocalNode) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._woken: set[str] = set()
        self._due_ms = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when to try the monitors that have yet to be run."""
        return self._due_ms if self._woken else None

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the nodes' attributes."""
        return {AttributesChanged: self._on_attributes}

    def _on_attributes(self, _sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        for name, value in change.attributes:
            if value and name.startswith(_PREFIX) and change.node != self._cluster_state.me:
                self._woken.add(name.removeprefix(_PREFIX))
                self._due_ms = now.ms
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Make the monitors due."""
        executor = self._local.executor
        for resource in sorted(self._woken):
            # A monitor that is running may have looked too early, so another one must follow it.
            if not executor.hurry_monitors([resource], now, only_asks=True):
                executor.hurry_monitors([resource], now, only_asks=False)
                self._woken.remove(resource)

        self._due_ms = now.ms + _RETRY_MS
        return []
