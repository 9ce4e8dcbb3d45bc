"""Tracks which instances on this node are certainly promoted, and which are certainly not.

The operation history cannot tell, because the record of a failed stop replaces the one that showed
the role.
"""

from typing import Final

from pcsx.agents.outcome import FAILED_PROMOTED, NOT_RUNNING, OK, RUNNING_PROMOTED, plain
from pcsx.agents.types import OperationStatus, Outcome
from pcsx.daemon.state.records import ActionOrder

_UNPROMOTED: Final = frozenset(
    (("monitor", OK), ("monitor", NOT_RUNNING), ("start", OK), ("demote", OK), ("stop", OK))
)
"""The tasks and results after which an instance is not promoted."""
_PROMOTED: Final = frozenset((("promote", OK), ("monitor", RUNNING_PROMOTED)))


class KnownRoles:
    """Derives the roles from the results of operations. After a restart, no role is known."""

    def __init__(self) -> None:
        self._unpromoted: set[str] = set()
        self._promoted: set[str] = set()
        self._ever_promoted: set[str] = set()

    def may_be_promoted(self, resource: str) -> bool:
        """Return whether *resource* was promoted, and nothing has shown since that it is not."""
        return resource in self._ever_promoted and resource not in self._unpromoted

    def is_promoted(self, resource: str) -> bool:
        """Return whether the last operation that shows the role of *resource* left it promoted."""
        return resource in self._promoted

    def forget(self, resource: str) -> None:
        """Forget *resource*, whose history was deleted, unless it may still be promoted."""
        if resource in self._unpromoted:
            self._unpromoted.remove(resource)
            self._ever_promoted.discard(resource)

    def is_in_doubt(self, order: ActionOrder) -> bool:
        """Return whether *order* was the stop of an instance that may still be promoted."""
        is_promotable = "promoted_max" in dict(order.meta)
        return order.task == "stop" and is_promotable and order.resource not in self._unpromoted

    def update(self, order: ActionOrder, outcome: Outcome) -> None:
        """Update the role from the *outcome* of *order*."""
        name = order.resource
        task = order.task
        code = plain(outcome.rc)
        if outcome.status == OperationStatus.DONE and (task, code) in _PROMOTED:
            self._promoted.add(name)
        elif task in ("start", "stop", "promote", "demote", "monitor"):
            self._promoted.discard(name)
        if task == "promote" or code in (RUNNING_PROMOTED, FAILED_PROMOTED):
            self._unpromoted.discard(name)
            self._ever_promoted.add(name)
        elif outcome.status == OperationStatus.DONE and (task, code) in _UNPROMOTED:
            self._unpromoted.add(name)
