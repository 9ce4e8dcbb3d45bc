"""Delivers incident alerts (mail, webhooks) from whichever member can reach the recipient.

The DC tries first, and then asks the other members in turn. A recipient gets its messages in order,
except that a message which it rejects or defers does not hold up the next. A *pass* is one attempt
at all pending messages of a recipient; after a failure, the next pass begins with a backoff.

The result of an attempt decides what follows (`_record_result`):

- `DELIVERED` and `REJECTED` finish the message, and `DEFERRED` leaves it for the next pass.
- After `UNREACHABLE` or `REFUSED`, the next member tries. If all were refused, the message is given
  up. If none could reach the recipient, the pass ends. Otherwise the message is deferred.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import field
from functools import partial
from typing import Final

from pcsx.cib.alerting.alerts import AlertRecipient
from pcsx.common.lean import dataclass
from pcsx.daemon.alerts.alert_events import AlertEvents
from pcsx.daemon.effects import Effect, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.alerts import (
    DEFERRED,
    DELIVERED,
    REFUSED,
    REJECTED,
    UNREACHABLE,
    delivery_result,
    message_invocation,
)
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.incidents import IncidentComposed, IncidentDelivered
from pcsx.daemon.state.messages import DeliveryOrder, DeliveryResult
from pcsx.ring.port import Proposed
from pcsx.values import Now

RETRY_MS: Final = (10_000, 30_000, 60_000, 300_000)
"""The delays after a failed delivery. The last one repeats."""
EXPIRY_S: Final = 24 * 3600
"""Age after which an undelivered message is dropped."""
RESULT_WAIT_MS: Final = 10_000
"""How long to wait for another member's result, in addition to the alert's timeout."""


@dataclass(slots=True)
class _Progress:
    """The delivery of one message to one recipient."""

    is_finished: bool = False
    """Whether it was delivered or permanently rejected. That may not be committed yet."""
    is_deferred: bool = False
    """Whether it waits for the next pass over the recipient's messages."""
    addresses_done: tuple[str, ...] = ()
    """The mail addresses that need no further attempt."""
    results: dict[int, int] = field(default_factory=dict)
    """The result from each member that has tried it in this pass."""


@dataclass(slots=True)
class _Recipient:
    """The deliveries to one recipient, one at a time."""

    sender: int
    """The member that makes the next attempt."""
    progress: dict[str, _Progress] = field(default_factory=dict)
    attempt: tuple[DeliveryOrder, int] | None = None
    """The attempt under way, and the time at which it counts as failed."""
    is_committing: bool = False
    is_unreachable: bool = False
    failures: int = 0
    retry_ms: int | None = None
    """When the next pass begins."""


class AlertDelivery(MemberPart):
    """Coordinates deliveries while this member is the DC, and delivers on behalf of the DC.

    *job_ids* returns ids for child processes whose exits go to the given callback.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        member_port: MemberPort,
        alert_events: AlertEvents,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._alert_events = alert_events
        self._job_ids = job_ids
        self._recipients: dict[str, _Recipient] = {}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of another member's order, and of its result."""
        return {DeliveryOrder: self._run_agent, DeliveryResult: self._on_result}

    def deliver(self, messages: Sequence[IncidentComposed], now: Now) -> list[Effect]:
        """Advance the delivery to each recipient of *messages*, which are sorted oldest first."""
        targets = self._configured_recipients(now) if messages else {}
        effects: list[Effect] = []
        for key in sorted({key for composed in messages for key in composed.recipients}):
            pending = [composed for composed in messages if key in composed.recipients]
            effects += self._advance(key, targets.get(key), pending, now)
        return effects

    def _configured_recipients(self, now: Now) -> dict[str, AlertRecipient]:
        return {target.key: target for target in self._alert_events.incident_recipients(now)}

    @property
    def _senders(self) -> tuple[int, ...]:
        state = self._cluster_state
        return tuple(state.members) if state.view else (state.me,)

    def _advance(
        self, key: str, target: AlertRecipient | None, messages: list[IncidentComposed], now: Now
    ) -> list[Effect]:
        recipient = self._recipients.setdefault(key, _Recipient(self._cluster_state.me))
        if recipient.attempt is not None:
            order, until_ms = recipient.attempt
            if order.node in self._senders and now.ms < until_ms:
                return []
            self._record_result(recipient, UNREACHABLE, (), now)

        if recipient.is_committing:
            return []

        self._begin_pass_if_due(recipient, messages, now)
        for composed in messages:
            progress = recipient.progress[composed.message]
            is_expired = now.wall.timestamp() - composed.wall_s > EXPIRY_S
            if target is None or is_expired or progress.is_finished:
                return self._commit(key, composed, now)
            if not (progress.is_deferred or recipient.is_unreachable):
                return self._attempt(recipient, target, composed, now)
        return []

    @staticmethod
    def _begin_pass_if_due(
        recipient: _Recipient, messages: list[IncidentComposed], now: Now
    ) -> None:
        """Start a new pass over the messages when the retry is due, or a new message has come."""
        previous = recipient.progress
        has_new = any(composed.message not in previous for composed in messages)
        recipient.progress = {
            item.message: previous.get(item.message) or _Progress() for item in messages
        }
        if has_new or (recipient.retry_ms is not None and now.ms >= recipient.retry_ms):
            recipient.is_unreachable = False
            recipient.retry_ms = None
            for progress in recipient.progress.values():
                progress.is_deferred = False

    def _attempt(
        self, recipient: _Recipient, target: AlertRecipient, composed: IncidentComposed, now: Now
    ) -> list[Effect]:
        me = self._cluster_state.me
        node = recipient.sender if recipient.sender in self._senders else me
        addresses_done = recipient.progress[composed.message].addresses_done
        # The time serves as the ticket, which matches the result to this attempt.
        order = DeliveryOrder(node, now.ms, target.key, composed.message, addresses_done)
        recipient.attempt = (order, now.ms + target.timeout_ms + RESULT_WAIT_MS)
        return (
            self._run_agent(me, order, now)
            if node == me
            else self._member_port.multicast(order, now)
        )

    def _run_agent(self, requester: int, order: DeliveryOrder, now: Now) -> list[Effect]:
        if order.node != self._cluster_state.me:
            return []
        if (target := self._configured_recipients(now).get(order.recipient)) is None:
            return self._send_result(requester, order, UNREACHABLE, (), now)
        host = self._alert_events.alerts.host
        message = json.loads(order.message)
        child = next(self._job_ids(partial(self._agent_exited, requester, order, target)))
        return [Spawn(child, message_invocation(target, message, host, order.addresses_done))]

    def _agent_exited(
        self,
        requester: int,
        order: DeliveryOrder,
        target: AlertRecipient,
        exited: ChildExited,
        now: Now,
    ) -> list[Effect]:
        effects = self._alert_events.on_delivery_exit(target, exited.exit, now)
        return effects + self._send_result(requester, order, *delivery_result(exited.exit), now)

    def _send_result(
        self,
        requester: int,
        order: DeliveryOrder,
        status: int,
        addresses_done: tuple[str, ...],
        now: Now,
    ) -> list[Effect]:
        result = DeliveryResult(requester, order.ticket, order.recipient, status, addresses_done)
        if requester == self._cluster_state.me:
            return self._on_result(requester, result, now)
        return self._member_port.multicast(result, now) if requester in self._senders else []

    def _on_result(self, sender: int, result: DeliveryResult, now: Now) -> list[Effect]:
        recipient = self._recipients.get(result.recipient)
        if result.node != self._cluster_state.me or not recipient or recipient.attempt is None:
            return []
        order = recipient.attempt[0]
        if (order.node, order.ticket) != (sender, result.ticket):
            return []
        if not self._record_result(recipient, result.status, result.addresses_done, now):
            return []
        # Commit at once; if this leader died first, the next one would send the message again.
        waiting = self._cluster_state.ledger.incidents.outbox.values()
        composed = next((item for item in waiting if item.message == order.message), None)
        return self._commit(result.recipient, composed, now) if composed is not None else []

    def _record_result(
        self, recipient: _Recipient, status: int, addresses_done: tuple[str, ...], now: Now
    ) -> bool:
        """Record the result of the running attempt; return whether its message is finished."""
        assert recipient.attempt is not None
        order = recipient.attempt[0]
        recipient.attempt = None

        progress = recipient.progress[order.message]
        progress.addresses_done = tuple(sorted({*progress.addresses_done, *addresses_done}))
        progress.results[order.node] = status

        untried = [node for node in self._senders if node not in progress.results]
        if status in (UNREACHABLE, REFUSED) and untried:
            recipient.sender = untried[0]
            return False

        results = {*progress.results.values()}
        progress.results = {}
        if status in (DELIVERED, REJECTED) or results == {REFUSED}:
            progress.is_finished = True
            if not any(other.is_deferred for other in recipient.progress.values()):
                recipient.failures = 0
            return True

        progress.is_deferred = True
        recipient.is_unreachable = results == {UNREACHABLE}
        if status == DEFERRED:
            # A proxy may defer everything from one node, so the next pass begins elsewhere.
            later_senders = [node for node in self._senders if node > order.node] or self._senders
            recipient.sender = later_senders[0]
        else:
            recipient.sender = self._cluster_state.me

        if recipient.retry_ms is None:
            recipient.retry_ms = now.ms + RETRY_MS[min(recipient.failures, len(RETRY_MS) - 1)]
            recipient.failures += 1
        return False

    def _commit(self, key: str, composed: IncidentComposed, now: Now) -> list[Effect]:
        """Propose that *composed* needs no further attempt for the recipient *key*."""
        # A message about a loss of quorum has no number, because it is not in the log.
        if not composed.number or not self._cluster_state.leading:
            return []
        recipient = self._recipients[key]

        def on_proposed(_proposed: Proposed, _now: Now) -> list[Effect]:
            recipient.is_committing = False
            return []

        recipient.is_committing = True
        return self._proposals.propose(IncidentDelivered(composed.number, key), now, on_proposed)
