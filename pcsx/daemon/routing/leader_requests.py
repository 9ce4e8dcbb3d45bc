"""Routes client requests that only the leader can serve, and retries them across elections.

A request waits while no leader is known, for example while a node joins. It is sent again if the
addressee was no longer the leader. If the leader was lost with the request, the outcome is unknown,
so only an idempotent request is repeated: a read, or a change that the next leader recognises.
"""

import json
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import MemberLost, NotLeading, ReplyCallback
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import NoQuorum, PcsxError
from pcsx.protocol import Request
from pcsx.values import Now

LEADER_WAIT_MS: Final = 10_000
"""Longest time in ms for which a request waits for a leader."""
CHECK_MS: Final = 50
"""How often to check for a leader while a request waits, in ms."""


@dataclass(slots=True, eq=False)
class LeaderRequest:
    """A client's request for the leader; *answer* gets the replies."""

    request: Request
    caller: str
    answer: ReplyCallback
    in_charge: bool = False
    """Whether the DC serves it, which is the local DC if there is no quorum."""
    straight: bool = False
    """Whether it has a single reply and may overtake earlier messages."""
    repeatable: bool = False
    """Whether it is idempotent."""
    lookup: str = "pcsx status"
    """The command that shows whether it was done."""
    refusal: PcsxError | None = None
    """The last error from a leader that did not serve it."""
    until_ms: int = 0
    """When to stop waiting for a leader; 0: the wait has not begun."""


class LeaderRequests:
    """Routes requests to the leader, and passes its replies back."""

    def __init__(self, cluster_state: ClusterState, send: Callable[..., list[Effect]]) -> None:
        """*send* is `Forwards.send`."""
        self._cluster_state = cluster_state
        self._forward = send
        self._waiting: list[LeaderRequest] = []
        self._check_ms = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when to look for a leader again; None if no request waits for one."""
        return self._check_ms if self._waiting else None

    def ask(self, request: LeaderRequest, now: Now) -> list[Effect]:
        """Send *request* to the leader, at once or when there is one."""
        leader = self._leader(request)
        if leader:
            return self._send(leader, request, now)
        if not self._can_expect_leader:
            return request.answer(self._refusal(request), True)
        request.until_ms = request.until_ms or now.ms + LEADER_WAIT_MS
        self._check_ms = now.ms + CHECK_MS
        self._waiting.append(request)
        return []

    def retrying(self, request: LeaderRequest) -> ReplyCallback:
        """Return the reply callback for *request*, which this node serves as the leader.

        If this node loses leadership before the change is committed, the request goes to the next
        leader.
        """
        return partial(self._on_reply, request)

    def tick(self, now: Now) -> list[Effect]:
        """Send the waiting requests if there is a leader, and fail those that have timed out."""
        if not self._waiting or now.ms < self._check_ms:
            return []
        self._check_ms = now.ms + CHECK_MS
        waiting = self._waiting
        self._waiting = []
        effects: list[Effect] = []
        for request in waiting:
            request.until_ms = request.until_ms or now.ms + LEADER_WAIT_MS
            if now.ms < request.until_ms:
                effects += self.ask(request, now)
            else:
                effects += request.answer(self._refusal(request), True)
        return effects

    def end(self) -> list[Effect]:
        """Fail all waiting requests, because this node is leaving the cluster."""
        waiting = self._waiting
        self._waiting = []
        error = NoQuorum(
            "this node left the cluster before a leader was elected; nothing was changed"
        )
        return [
            effect
            for request in waiting
            for effect in request.answer(request.refusal or error, True)
        ]

    # --- one request ------------------------------------------------------------------------------

    @property
    def _can_expect_leader(self) -> bool:
        """Return whether a leader can be expected, because the votes are enough to elect one."""
        quorum = self._cluster_state.quorum
        has_enough_votes = quorum.needed > 0 and quorum.votes >= quorum.needed
        return has_enough_votes and "blocked" not in quorum.flags

    def _leader(self, request: LeaderRequest) -> int:
        """Return the member that can serve *request*, or 0."""
        cluster_state = self._cluster_state
        if cluster_state.leading or (request.in_charge and cluster_state.in_charge):
            return cluster_state.me
        # A node that has just joined learns of the leader before it has quorum.
        leader = cluster_state.leader
        if request.in_charge and leader not in cluster_state.members:
            leader = cluster_state.dc
        return leader if leader in cluster_state.members and leader != cluster_state.me else 0

    def _send(self, leader: int, request: LeaderRequest, now: Now) -> list[Effect]:
        text = json.dumps(request.request.to_json()).encode()
        answer = partial(self._on_reply, request)
        return self._forward(leader, text, request.caller, answer, now, straight=request.straight)

    def _on_reply(
        self, request: LeaderRequest, reply: Mapping[str, object] | PcsxError, last: bool
    ) -> list[Effect]:
        error = reply if isinstance(reply, PcsxError) else None
        was_not_served = isinstance(reply, NotLeading)
        if not last or error is None:
            return request.answer(reply, last)

        if was_not_served or (request.repeatable and isinstance(error, NoQuorum | MemberLost)):
            # A lost leader may have made the change, whatever a later attempt is told.
            if not isinstance(request.refusal, MemberLost):
                request.refusal = None if was_not_served else error
            if isinstance(error, MemberLost):
                request.until_ms = 0  # the wait for a leader starts afresh
            self._waiting.append(request)
            self._check_ms = 0  # the next `tick` sends it again
            return []

        if isinstance(error, MemberLost):
            text = f"{error}, so the outcome is unknown; check {request.lookup}"
            return request.answer(NoQuorum(text), True)
        return request.answer(reply, True)

    def _refusal(self, request: LeaderRequest) -> PcsxError:
        """Return why *request* was not served."""
        if isinstance(request.refusal, MemberLost):
            return NoQuorum(f"{request.refusal}, so the outcome is unknown; check {request.lookup}")
        reason = self._cluster_state.quorum.reason or "a leader election is in progress"
        text = f"this partition has no leader, so nothing can be changed: {reason}"
        return request.refusal or NoQuorum(text)
