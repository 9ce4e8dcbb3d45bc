"""Decides when the DC runs the scheduler, and whether its result is still worth running.

A *change* outdates the plan that is being computed. A *follow-up* does not: it only asks for the
actions that an earlier plan had to leave out.
"""

from typing import Final

from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.pe.transition import Transition
from pcsx.values import TIMER_MS_MAX, Now, earlier

PLAN_GAP_MS: Final = 50
"""Minimum time between the starts of two plans, in ms, while the CIB keeps changing.

After a plan, the next one also waits for as long as that plan took, so that the changes themselves
are not held up. After a short plan it waits three times as long, up to `PLAN_PAUSE_MAX_MS`. The
first change is planned at once, and so is every change of a node.
"""
PLAN_PAUSE_MAX_MS: Final = 500
"""Upper limit in ms of the threefold wait after a short plan."""
STALE_PLANS_MAX: Final = 3
"""How many outdated plans in a row are discarded. The next one is carried out in any case."""


class PlanRequests:
    """Collects the requests for the next plan, and tracks the one that is being computed."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self.is_needed = self.is_planning = False
        self.job = 0
        """The number of the scheduler's current or last job."""
        self.began_ms = 0
        self.recheck_ms: int | None = None
        """When to plan again without an event: the regular recheck, or a retry after a failure."""
        self.has_view_changed = False
        """Whether the view has changed since the last plan began."""
        self.is_outdated = False
        """Whether the cluster has changed since the last plan began."""
        self._stale_plans = 0
        self._is_paced = False
        """Whether the next plan may wait for `_next_plan_ms`, as all requests for it allow that."""
        self._next_plan_ms = 0
        self._paused_until_ms = 0
        """The end of `transition-delay`, or of the pause after a node has refused an order."""

    def clear(self) -> None:
        """Forget all requests, because this node is no longer the DC."""
        self.is_needed = self.is_planning = self.is_outdated = False
        self.recheck_ms = None

    def follow_up(self, *, paced: bool = False) -> None:
        """Request another plan. *paced* allows it to wait (see `PLAN_GAP_MS`)."""
        self._is_paced = paced and (self._is_paced or not self.is_needed)
        self.is_needed = True

    def record_change(self, now: Now, *, paced: bool = False, is_delayed: bool = True) -> None:
        """Request a plan in place of the present one; if *is_delayed*, after `transition-delay`."""
        if is_delayed and not self.is_outdated:
            self.pause(now, self._cluster_state.options.transition_delay_ms)
        self.is_outdated = True
        self.follow_up(paced=paced)

    def pause(self, now: Now, for_ms: int) -> None:
        """Begin no plan for so long."""
        self._paused_until_ms = max(self._paused_until_ms, now.ms + for_ms)

    def earliest_ms(self, now: Now) -> int:
        """Return when the next plan may begin."""
        state = self._cluster_state
        # The option may have been lowered since the pause began.
        longest_ms = max(state.options.transition_delay_ms, state.config.timers.beat_ms)
        self._paused_until_ms = min(self._paused_until_ms, now.ms + longest_ms)
        return max(self._paused_until_ms, self._next_plan_ms if self._is_paced else 0)

    def begin(self, now: Now) -> None:
        """Record that the scheduler begins a job, which serves all requests so far."""
        self.is_needed = self.is_outdated = self.has_view_changed = self._is_paced = False
        self.is_planning = True
        self.job = self.job + 1
        self.began_ms = now.ms
        self._next_plan_ms = now.ms + PLAN_GAP_MS

    def record_failure(self, now: Now, retry_ms: int) -> None:
        """Record that the job has failed. A change is then planned at once."""
        self.is_planning = False
        self.recheck_ms = now.ms + retry_ms
        self._next_plan_ms = now.ms

    def accept(self, transition: Transition, now: Now) -> bool:
        """Record that the job has produced *transition*; return whether that may run."""
        self.is_planning = False
        took_ms = now.ms - self.began_ms
        pause_ms = max(took_ms, min(3 * took_ms, PLAN_PAUSE_MAX_MS))
        self._next_plan_ms = max(self._next_plan_ms, now.ms + pause_ms)
        # A plan for an old view is never run, because it may start resources that a lost node is
        # still running.
        if self.is_outdated and (self.has_view_changed or self._stale_plans < STALE_PLANS_MAX):
            self._stale_plans += 1
            return False
        self._stale_plans = 0
        interval_ms = self._cluster_state.options.recheck_interval_ms
        self.recheck_ms = _recheck_ms(transition, now, interval_ms)
        return True


def _recheck_ms(transition: Transition, now: Now, interval_ms: int) -> int | None:
    """Return when to plan again without an event; None: never."""
    regular_ms = now.ms + max(1000, interval_ms) if interval_ms else None
    if transition.recheck_at_s is None:
        return regular_ms
    wait_ms = int(transition.recheck_at_s * 1000 - now.wall.timestamp() * 1000)
    return earlier(regular_ms, now.ms + min(TIMER_MS_MAX, max(1000, wait_ms + 500)))
