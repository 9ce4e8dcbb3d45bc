"""Decides which resources to stop next, while this node stops all of them without a DC.

Each resource gets one ordinary stop, in the order that `StopAll` specifies. If there is a time to
kill, the virtual IPs go first, and a *killable* resource that has not stopped by then gets a second
stop that kills it, whatever the order.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from pcsx.agents.invoke import is_killable
from pcsx.catalog.tables import ADDRESS_AGENTS, VOLUME_AGENTS
from pcsx.daemon.executor.port import StopAll
from pcsx.daemon.state.lease_times import GRACE_MS
from pcsx.daemon.state.records import ActionOrder
from pcsx.values import earlier


class Stopping:
    """The progress of one `StopAll`."""

    def __init__(self, event: StopAll, now_ms: int) -> None:
        self.event = event
        self._forced_ms = now_ms
        """Since when there is a time to kill, if there is one."""
        self.probed: set[str] = set()
        """The resources whose probe has been queued."""
        self.tried: set[str] = set()
        """The resources whose stop has been queued."""
        self.killed: set[str] = set()
        """The resources whose killing stop has been queued."""
        self.is_finished = False

    def extend(self, event: StopAll, now_ms: int) -> None:
        """Add a later `StopAll`, which can spare less and kill sooner."""
        first = self.event
        if first.kill_at_ms is None:
            self._forced_ms = now_ms

        self.event = replace(
            first,
            before=event.before if first.before is None else first.before,
            spared=first.spared & event.spared,
            kill_at_ms=earlier(first.kill_at_ms, event.kill_at_ms),
        )
        self.is_finished = False

    def timeout_ms(self, name: str) -> int:
        """Return how long the stop of *name* may take."""
        return dict(self.event.limits).get(_primitive_id(name), self.event.timeout_ms)

    def kill_time_ms(self, order: ActionOrder) -> int | None:
        """Return when the resource of *order* is killed; None if it never is, or has been."""
        kill_at_ms = self.event.kill_at_ms
        name = order.resource
        if kill_at_ms is None or name in self.killed or name in self.event.spared:
            return None

        # A volume's kill takes the longest, and must end before the watchdog fires. Its users gain
        # nothing from a wait, because a primary that is cut off has suspended its writes.
        if order.agent in VOLUME_AGENTS:
            return min(kill_at_ms, self._forced_ms + GRACE_MS)
        return kill_at_ms if is_killable(order.agent) else None

    def ready_to_stop(
        self,
        active: Mapping[str, ActionOrder],
        *,
        being_stopped: Collection[str],
        is_busy: Callable[[str], bool],
        is_idle: bool,
    ) -> list[str]:
        """Return those of the *active* resources whose ordinary stop can be queued now."""
        to_stop = [name for name in active if name not in self.event.spared]
        untried = [name for name in to_stop if name not in self.tried]
        if self.event.before is None:
            return untried[-1:] if is_idle else []  # one at a time, the last started first

        unfinished = [name for name in to_stop if name not in self.tried or is_busy(name)]
        # A second stop would run beside the stops of the resources that this one depends on.
        candidates = [name for name in untried if name not in being_stopped]

        # Clients must not reach a service that is about to be killed, or to be taken over.
        if self.event.kill_at_ms is not None:
            addresses = {name for name in unfinished if active[name].agent[2] in ADDRESS_AGENTS}
            if addresses:
                return [name for name in candidates if name in addresses]

        blocking = {_primitive_id(name) for name in unfinished}
        blocked = {second for first, second in self.event.before if first in blocking}
        ready = [name for name in candidates if _primitive_id(name) not in blocked]
        if not ready and is_idle:
            return untried  # they wait for each other in a cycle
        return ready


def _primitive_id(name: str) -> str:
    """Return the primitive of the instance *name*."""
    return name.partition(":")[0]
