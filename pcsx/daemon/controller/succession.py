"""The plan for the loss of the DC, prepared by the nodes that may follow it.

The DC prepares plans for the loss of the other nodes (`pe/loss_plans.py`). They plan its own loss:
while nothing changes, and again when it falls silent.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from pcsx.cib.status import Situation
from pcsx.daemon.effects import PrepareLoss
from pcsx.daemon.ports.part import (
    Part,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.transport.frames import Reach
from pcsx.values import Now

FROM_RESOURCES: Final = 100
"""With fewer resources, a plan takes so little time that it is not prepared."""
LOOK_MS: Final = 5000
"""How often to look whether anything has changed."""


class Succession(Part):
    """Has the loss of the DC planned when nothing has changed for `LOOK_MS`, or it is silent."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self._seen: tuple[int, Situation] | None = None
        """The DC and the situation when this part last looked."""
        self._is_prepared = self._was_silent = False
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to `look` again; None: there is nothing to prepare."""
        return self._due_ms

    def look(self, now: Now) -> list[PrepareLoss]:
        """Order the plan if it is due."""
        cluster_state = self._cluster_state
        dc = cluster_state.dc
        if not dc or cluster_state.in_charge or not self._is_worth_it(dc):
            self._seen, self._due_ms = None, None
            return []
        is_silent = cluster_state.reaches(dc) is not Reach.UP
        fell_silent, self._was_silent = is_silent and not self._was_silent, is_silent
        if self._due_ms is None:
            self._due_ms = now.ms + LOOK_MS
        if now.ms < self._due_ms and not fell_silent:
            return []
        if cluster_state.gather():
            self._due_ms = now.ms  # the rest of it in turns of their own, at once
            return []
        self._due_ms = now.ms + LOOK_MS
        situation = cluster_state.situation()
        attributes = {**dict(situation.attributes), "dc_uuid": str(cluster_state.me)}
        situation = replace(situation, attributes=tuple(attributes.items()))
        is_same, self._seen = self._seen == (dc, situation), (dc, situation)
        if is_same and self._is_prepared:
            return []
        self._is_prepared = is_same or is_silent
        return [PrepareLoss(situation, str(dc), urgent=is_silent)] if self._is_prepared else []

    def _is_worth_it(self, dc: int) -> bool:
        cluster_state = self._cluster_state
        known = cluster_state.node_table.nodes.get(dc)
        is_quorate = cluster_state.quorum.quorate and cluster_state.all_heard
        return is_quorate and known is not None and known.history.count() >= FROM_RESOURCES
