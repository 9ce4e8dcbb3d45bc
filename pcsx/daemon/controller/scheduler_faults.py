"""Publishes failures of the scheduler, so that every node's status shows them, and paces retries.

The DC stores the cause in a private attribute of its node, which nodes of every release replicate.
"""

from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.state.transient import PRIVATE
from pcsx.daemon.ports.controller import MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.pe.actions.removals import REMOVAL_STUCK
from pcsx.pe.output.status_reading import SCHEDULER_CRASHED
from pcsx.pe.transition import IN_A_LOOP, NEVER_RUNS, Transition
from pcsx.ring.port import Note, Priority

HANG_MS: Final = 10_000
"""A scheduler job counts as hung after this time, in ms. A large cluster gets more time."""
RETRY_MS: Final = (1000, 2000, 5000, 10_000, 30_000)
"""Backoff after consecutive failures. A change is scheduled at once."""
_ATTRIBUTE: Final = f"{PRIVATE}scheduler-fault"
_CAUSE_MAX: Final = 300
_NAMES_MAX: Final = 6


def scheduler_fault_of(cluster_state: ClusterState) -> str:
    """Return the DC's current fault as a sentence without its full stop, or ""."""
    dc = cluster_state.node_table.nodes.get(cluster_state.dc)
    return "" if dc is None else dc.attributes.get(_ATTRIBUTE, "")


class SchedulerFaults:
    """Records whether the last scheduler run failed, or produced actions that can never run."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self.failure = ""
        """Why the last scheduler run failed; empty if it did not."""
        self._failures = 0
        self._planned_for: Cib | None = None
        self._reported = ""

    def clear(self) -> None:
        """Forget the failures, because another node is in charge."""
        self.failure = ""
        self._failures = 0

    def record_start(self) -> None:
        """Record that a scheduler run for the current configuration begins."""
        self._planned_for = self._cluster_state.ledger.replica.cib

    @property
    def is_plan_obsolete(self) -> bool:
        """Return whether the scheduler may be hanging on an outdated configuration."""
        cib = self._cluster_state.ledger.replica.cib
        return bool(self.failure) and cib is not self._planned_for

    @property
    def retry_ms(self) -> int:
        """Return the delay before the next scheduler run after a failure."""
        return RETRY_MS[min(self._failures, len(RETRY_MS)) - 1]

    def record_failure(self, failure: str) -> list[MulticastOrder | Note]:
        """Record that a scheduler run failed."""
        self.failure = failure
        self._failures = self._failures + 1
        return self._report(SCHEDULER_CRASHED + failure)

    def record_success(self, transition: Transition) -> list[MulticastOrder | Note]:
        """Record that a scheduler run produced *transition*."""
        self.clear()
        for reason in (IN_A_LOOP, NEVER_RUNS, REMOVAL_STUCK):
            if names := [name for name, why in transition.blocked if why == reason]:
                listed = ", ".join(names[:_NAMES_MAX]) + (", …" if len(names) > _NAMES_MAX else "")
                return self._report(f"The actions for {listed} are blocked: {reason}")
        return self._report("")

    def _report(self, text: str) -> list[MulticastOrder | Note]:
        """Send *text* to all nodes, unless they have it. A new view may have lost the message."""
        text = "".join(char if char.isprintable() else " " for char in text[:_CAUSE_MAX])
        me = self._cluster_state.me
        node_state = self._cluster_state.node_table.nodes.get(me)
        published = "" if node_state is None else node_state.attributes.get(_ATTRIBUTE, "")
        if text == published == self._reported:
            return []
        effects: list[MulticastOrder | Note] = [
            MulticastOrder(AttributesChanged(me, ((_ATTRIBUTE, text),)))
        ]
        if text != self._reported:
            priority = Priority.ERROR if text else Priority.NOTICE
            effects.append(Note("controller", text or "the scheduler has recovered", priority))
        self._reported = text
        return effects
