"""Precomputes the transition for the loss of a node, to shorten failover in larger clusters.

In a medium-sized cluster, the plan is computed while the node is missing heartbeats but not yet
declared lost. A large cluster needs more time than that. There the DC plans the loss of the other
nodes whenever it is idle (`pe/incremental/loss_plans.py`), and the other nodes plan the loss of the
DC: while nothing changes, and again when it starts missing heartbeats.
"""

from dataclasses import replace
from typing import Final

from pcsx.cib.state.status import Situation
from pcsx.daemon.effects import PrepareLoss
from pcsx.daemon.ports.part import (
    MemberPart,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.transport.frames import Reach
from pcsx.values import Now

MIN_RESOURCES: Final = 100
"""With fewer resources, scheduling is so fast that nothing is precomputed."""
LARGE_FROM_PAIRS: Final = 3000
"""If resources times nodes is at least this, scheduling takes a quarter of a second or more."""
CHECK_INTERVAL_MS: Final = 5000
"""How often to check whether the cluster state has changed."""


class LossPlanner(MemberPart):
    """Requests the plan when a node misses heartbeats, or when the state has been stable."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self._last_input: tuple[int, Situation] | None = None
        """The node and the scheduler's input at the last check."""
        self._is_prepared = self._was_silent = False
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to check again; None if there is nothing to precompute."""
        return self._due_ms

    def plan_if_due(self, now: Now) -> list[PrepareLoss]:
        """Request the plan if a node has gone silent, or the state is the same as last time."""
        cluster_state = self._cluster_state
        if not (node := self._node_to_plan()):
            self._last_input = None
            self._due_ms = None
            self._was_silent = False
            return []

        is_silent = cluster_state.reaches(node) is not Reach.UP
        fell_silent = is_silent and not self._was_silent
        self._was_silent = is_silent

        if self._due_ms is None:
            self._due_ms = now.ms + CHECK_INTERVAL_MS
        if now.ms < self._due_ms and not fell_silent:
            return []
        if cluster_state.encode_some_histories():
            self._due_ms = now.ms  # encode the remaining histories without delay
            return []

        self._due_ms = now.ms + CHECK_INTERVAL_MS
        situation = cluster_state.situation()
        attributes = {**dict(situation.attributes), "dc_uuid": str(cluster_state.me)}
        situation = replace(situation, attributes=tuple(attributes.items()))

        # An input is planned once: when two checks in a row find it, or if the node is silent.
        is_same = self._last_input == (node, situation)
        self._last_input = (node, situation)
        if is_same and self._is_prepared:
            return []
        self._is_prepared = is_same or is_silent
        return [PrepareLoss(situation, str(node), urgent=is_silent)] if self._is_prepared else []

    def _node_to_plan(self) -> int:
        """Return the node whose loss this node should plan now, or 0."""
        cluster_state = self._cluster_state
        dc = cluster_state.dc
        dc_state = cluster_state.node_table.nodes.get(dc)
        if dc_state is None or (resources := dc_state.history.count()) < MIN_RESOURCES:
            return 0
        if not (cluster_state.quorum.quorate and cluster_state.all_heard):
            return 0
        if resources * len(cluster_state.members) >= LARGE_FROM_PAIRS:
            return 0 if cluster_state.in_charge else dc
        watched = cluster_state.members if cluster_state.in_charge else (dc,)
        return next((id for id in watched if cluster_state.reaches(id) is not Reach.UP), 0)
