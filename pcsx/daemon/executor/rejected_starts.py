"""Tracks the stopped resources whose agent has refused to start them on this node.

An agent that rejects a parameter in its start often fails its stop for the same reason. A typo in a
new resource would then have one node after another fenced. So after such a start, and only then, a
failed stop is followed by a probe, and counts as successful if that finds nothing running.
"""

from typing import Final

from pcsx.agents.outcome import ARGS, CONFIGURED, INSTALLED, PERM
from pcsx.agents.types import OperationStatus, Outcome
from pcsx.daemon.state.records import ActionOrder

_REJECTIONS: Final = (ARGS, PERM, INSTALLED, CONFIGURED)


class RejectedStarts:
    """Derives the resources from the results of operations. After a restart, it knows none."""

    def __init__(self) -> None:
        self._resources: set[str] = set()

    def __contains__(self, resource: str) -> bool:
        return resource in self._resources

    def update(self, order: ActionOrder, outcome: Outcome, *, was_active: bool) -> None:
        """Note the *outcome* of *order*. *was_active*: the resource may have run before it."""
        if order.task == "notify":
            return
        is_rejection = outcome.status == OperationStatus.DONE and outcome.rc in _REJECTIONS
        if order.task == "start" and is_rejection and not was_active:
            self._resources.add(order.resource)
        else:
            self._resources.discard(order.resource)
