"""Keeps the stop orders that a change has dropped in force until the cluster is idle again.

If `ip` had to stop before `fs` and one change deletes both, the new configuration no longer says
so. The change's *removal* (`cib/resources/removals.py`) does, so it is added to the scheduler's
input.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from pcsx.cib.state.status import Situation
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.removal_log import LoggedRemoval
from pcsx.values import Now

RECENT: Final = timedelta(hours=1)
"""A new DC assumes that an older change has been carried out, unless a history shows otherwise."""


class PendingRemovals:
    """Selects the removals for each plan."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self._settled_index = 0
        """The last log entry that had been applied when the cluster was idle under this DC."""
        self._planned_index = 0
        """The last log entry that had been applied when the newest plan was requested."""

    def annotate(self, situation: Situation, now: Now) -> Situation:
        """Return the scheduler's input *situation* with the removals since the cluster was idle."""
        self._planned_index = self._cluster_state.ledger.index

        def is_recent(entry: LoggedRemoval) -> bool:
            is_settled = entry.index_in_log <= self._settled_index
            return not is_settled and now.wall - datetime.fromisoformat(entry.wall) < RECENT

        removals = self._cluster_state.unfinished_removals(is_recent)
        return replace(situation, removals="".join(entry.text for entry in removals))

    def record_idle(self) -> None:
        """Record that the last plan has been carried out completely."""
        self._settled_index = self._planned_index
