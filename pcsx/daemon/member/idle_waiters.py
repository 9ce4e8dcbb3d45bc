"""Clients that wait until the cluster is idle (*at rest*), as commands do with `--wait`.

Clients that wait for any change of the status are in `change_waiters.py`, which is driven from
here.
"""

from pcsx.common.lean import dataclass
from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.leader_wait import LeaderWait
from pcsx.daemon.ports.member import ReplyCallback
from pcsx.daemon.ports.part import (
    MemberPart,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.status.answers import idle_reply
from pcsx.daemon.status.change_waiters import ChangeWaiters
from pcsx.values import Now, earlier


@dataclass(slots=True)
class IdleWaiter:
    """A client that waits until the cluster is idle, or until *until_ms*."""

    answer: ReplyCallback
    until_ms: int
    settled_ms: int
    """Earliest time to reply, because the client's own change may not have arrived yet."""


class IdleWaiters(MemberPart):
    """Replies to the clients that wait until the cluster is idle."""

    def __init__(
        self, cluster_state: ClusterState, controller: Controller, leader_wait: LeaderWait
    ) -> None:
        self._cluster_state = cluster_state
        self._controller = controller
        self._leader_wait = leader_wait
        self._waiters: list[IdleWaiter] = []
        self.changes = ChangeWaiters(cluster_state, controller)

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next wait ends without another event."""
        due_ms = self.changes.deadline_ms
        for waiter in self._waiters:
            last_ms = max(waiter.until_ms, waiter.settled_ms)
            due_ms = earlier(due_ms, earlier(self._idle_answer_ms(waiter), last_ms))
        return due_ms

    def _idle_answer_ms(self, waiter: IdleWaiter) -> int | None:
        """Return the earliest time to reply that the cluster is idle; None while it is busy."""
        if not self._controller.at_rest:
            return None
        return max(waiter.settled_ms, self._leader_wait.quorum_expected_ms)

    def add(self, waiter: IdleWaiter) -> None:
        """Reply to *waiter* once the cluster is idle or its timeout has expired."""
        self._waiters.append(waiter)

    def send_progress(self, text: str, done: int, total: int) -> list[Effect]:
        """Tell all waiting clients that *done* of *total* actions are complete."""
        line = {"progress": {"action": text, "done": done, "of": total}}
        effects: list[Effect] = []
        for waiter in self._waiters:
            effects += waiter.answer(line, False)
        return effects

    def serve(self, now: Now) -> list[Effect]:
        """Reply to all waiting clients if the cluster is idle, and else to those that timed out."""
        effects = self.changes.serve(now)
        if not self._waiters:
            return effects
        still_waiting: list[IdleWaiter] = []
        for waiter in self._waiters:
            answer_ms = self._idle_answer_ms(waiter)
            is_idle = answer_ms is not None and now.ms >= answer_ms
            if not self._cluster_state.in_charge or is_idle or now.ms >= waiter.until_ms:
                reply = idle_reply(self._cluster_state, self._controller, rested=is_idle)
                if now.ms < self._leader_wait.quorum_expected_ms and not reply["waits_for"]:
                    reply["waits_for"] = "waiting for quorum"
                effects += waiter.answer(reply, True)
            else:
                still_waiting.append(waiter)
        self._waiters = still_waiting
        return effects
