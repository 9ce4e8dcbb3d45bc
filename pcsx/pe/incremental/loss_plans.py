"""A cache of transitions for the loss of each node, computed in advance while the cluster is idle.

When a node is lost, the transition that fences it and starts its resources elsewhere is then ready
at once; with 1,000 resources, computing it would take seconds. `LossPlans` does not schedule. It
tracks which plans are missing, and whether the only change since the cluster was idle is the loss
of one node. A plan can expire, because some decisions depend on the time.

A node that has lost power may be confirmed as fenced before it leaves the membership. Its plan
still applies if it includes the fencing, which the controller then finds already done.
"""

from dataclasses import replace
from datetime import datetime

from pcsx.cib.changes.planning_updates import NodeChanged, Part
from pcsx.cib.state.status import NodeStateRecord


class LossPlans[PlanT]:
    """The precomputed plans of one cluster."""

    def __init__(self) -> None:
        self._states: dict[str, NodeStateRecord] = {}
        """The last known state of each node, without histories."""
        self._only_node = ""
        """The id of the only node whose loss is planned; empty means all nodes."""
        self._fenced_by_plan: set[str] = set()
        """The ids of the nodes whose plan includes fencing them."""
        self._changes: list[Part] | None = None
        """The CIB changes since the cluster became idle; None while it is busy."""
        self._plans: dict[str, tuple[NodeChanged, datetime, float | None, PlanT]] = {}

    def record_change(self, part: Part) -> None:
        """Record that *part* of the CIB has changed."""
        if isinstance(part, NodeChanged):
            self._states[part.state.id] = part.state
        if self._changes is not None:
            self._changes.append(part)

    def mark_idle(self, only: str = "") -> None:
        """Discard all plans, and make the current state the baseline for new ones.

        If *only* is a node id, only the loss of that node is planned.
        """
        self._changes = []
        self._only_node = only
        self._plans.clear()

    def mark_busy(self) -> None:
        """Discard all plans, because the cluster is no longer idle."""
        self._changes = None
        self._plans.clear()

    def next_unplanned_loss(self) -> NodeChanged | None:
        """Return the next node loss that needs a plan, or None."""
        if self._changes != []:
            return None
        for id, state in self._states.items():
            if self._only_node not in ("", id) or id in self._plans:
                continue
            if state.online and not state.remote:
                return NodeChanged(_state_after_loss(state))
        return None

    def is_only_change(self, loss: NodeChanged) -> bool:
        """Return whether *loss* is the only change since the cluster became idle."""
        return self._changes == [loss]

    def _is_only_fenced_loss(self, loss: NodeChanged) -> bool:
        """Return whether the only change is that the node of *loss* was lost and already fenced."""
        if (
            loss.state.id not in self._fenced_by_plan
            or self._changes is None
            or len(self._changes) != 1
        ):
            return False
        (change,) = self._changes
        fenced = replace(loss.state, expected="down", attributes=())
        return (
            isinstance(change, NodeChanged) and change.state == fenced and bool(change.deleted_ids)
        )

    def store_plan(
        self,
        loss: NodeChanged,
        wall: datetime,
        until_s: float | None,
        plan: PlanT,
        *,
        fences: bool = False,
    ) -> None:
        """Store the *plan* for *loss*, valid from *wall* until *until_s* (None: indefinitely).

        *fences* says whether the plan fences the lost node.
        """
        self._plans[loss.state.id] = loss, wall, until_s, plan
        (self._fenced_by_plan.add if fences else self._fenced_by_plan.discard)(loss.state.id)

    def find_plan(self, wall: datetime) -> PlanT | None:
        """Return the plan for a node's loss, if that is the only change and the plan has not
        expired.
        """
        for loss, since, until_s, plan in self._plans.values():
            if self.is_only_change(loss) or self._is_only_fenced_loss(loss):
                is_valid = since <= wall and (until_s is None or wall.timestamp() < until_s)
                return plan if is_valid else None
        return None


def _state_after_loss(state: NodeStateRecord) -> NodeStateRecord:
    """Return *state* as it is after the loss of the node, before the node is fenced."""
    return replace(state, in_ccm=False, online=False, join="down")
