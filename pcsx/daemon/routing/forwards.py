"""Forwards client requests to the member that must serve them, and routes the replies back.

A request travels either as an ordered message to all members (`Forward`), or straight to one member
(`DirectRequest`). The client gets a reply only after this node has applied the log as far as the
serving member had, so that it can read its own writes.

A *ticket* is the id of a request. Each boot has its own range, so a late reply to an earlier boot
matches nothing. Only direct requests can be lost within a view, so only they are retransmitted.
`Forward.leader` is the member that must serve the request, which need not be the leader.
"""

import json
from collections.abc import Collection, Mapping
from dataclasses import replace

from pcsx.daemon.effects import Effect, ServeForward
from pcsx.daemon.ports.member import (
    AGAIN,
    MemberLost,
    MemberPort,
    NotLeading,
    ReplyCallback,
    require_sendable,
)
from pcsx.daemon.ports.part import (
    MemberPart,
    MessageHandler,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.routing.direct_requests import DirectRequests
from pcsx.daemon.routing.leader_requests import LeaderRequests
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import ErrorJson, Failed, PcsxError, from_json
from pcsx.ring import port
from pcsx.ring.transport.frames import Boot
from pcsx.text.typed_json import decode
from pcsx.values import Now, earlier


class Forwards(MemberPart):
    """Forwards requests of this node's clients, and answers requests that others forward."""

    def __init__(
        self, boot: Boot, cluster_state: ClusterState, proposals: Proposals, member_port: MemberPort
    ) -> None:
        self._boot = boot
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._ticket = boot.first_request
        self._waiting: dict[int, tuple[ReplyCallback, int, Boot | None]] = {}
        """By ticket: the reply callback, the serving member, and its boot."""
        self._direct_requests = DirectRequests()
        self.to_leader = LeaderRequests(cluster_state, self.send)

    @property
    def waiting(self) -> int:
        """Return the number of forwarded requests without an answer."""
        return len(self._waiting)

    @property
    def deadline_ms(self) -> int | None:
        """Return when to repeat a request, or to check again for a leader."""
        return earlier(self._direct_requests.deadline_ms, self.to_leader.deadline_ms)

    def tick(self, now: Now) -> list[Effect]:
        """Repeat the unanswered requests, and send those that were waiting for a leader."""
        effects: list[Effect] = self.to_leader.tick(now)
        for to, direct in self._direct_requests.due_retries(now):
            effects += self._member_port.step_ring(port.SendTo(to, messages.encode(direct)), now)
        return effects

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of forwarded requests and of their answers."""
        return {
            messages.Forward: self._on_forward,
            messages.ForwardReply: self._on_forward_reply,
            messages.DirectRequest: self._on_direct_request,
            messages.DirectReply: self._on_direct_reply,
        }

    def _on_forward(self, sender: int, forward: messages.Forward, _now: Now) -> list[Effect]:
        return [ServeForward(sender, forward)] if forward.leader == self._cluster_state.me else []

    def _on_forward_reply(
        self, _sender: int, reply: messages.ForwardReply, _now: Now
    ) -> list[Effect]:
        if reply.node != self._cluster_state.me:
            return []
        return self._pass_reply(reply.ticket, reply.reply, reply.index, last=reply.last)

    def _on_direct_reply(
        self, _sender: int, reply: messages.DirectReply, _now: Now
    ) -> list[Effect]:
        if reply.boot != self._boot.counter:
            return []
        return self._pass_reply(reply.ticket, reply.reply, reply.index, last=True)

    def _on_direct_request(
        self, sender: int, direct: messages.DirectRequest, now: Now
    ) -> list[Effect]:
        """Serve a direct request of *sender* once. Answer a repeated one with the first answer."""
        if self._direct_requests.begin(sender, direct):
            return [ServeForward(sender, direct)]
        if (cached := self._direct_requests.cached_reply(sender, direct)) is not None:
            return self._member_port.step_ring(port.SendTo(sender, messages.encode(cached)), now)
        return []

    def send(
        self,
        to: int,
        request: bytes,
        caller: str,
        answer: ReplyCallback,
        now: Now,
        *,
        straight: bool = False,
    ) -> list[Effect]:
        """Forward a client's request to the member *to*, and pass its replies to *answer*.

        If *straight* is set, the request is sent as a `DirectRequest`. It then has only one reply,
        and bypasses the total order of messages.
        """
        self._ticket += 1
        if straight:
            direct = messages.DirectRequest(self._boot.counter, self._ticket, request, caller)
            payload = require_sendable(messages.encode(direct))
            self._direct_requests.send(to, direct, now)
            effects = self._member_port.step_ring(port.SendTo(to, payload), now)
        else:
            effects = self._member_port.multicast(
                messages.Forward(to, self._ticket, request, caller), now
            )
        self._waiting[self._ticket] = (answer, to, self._boot_of(to))
        return effects

    def answer(
        self,
        node: int,
        request: messages.Forward | messages.DirectRequest,
        reply: Mapping[str, object],
        now: Now,
        *,
        last: bool,
    ) -> list[Effect]:
        """Send *reply* to the node whose client asked."""
        text = json.dumps(reply).encode()
        if isinstance(request, messages.DirectRequest):
            assert last, "a direct request has one answer"
            direct_reply = messages.DirectReply(
                request.boot, request.ticket, text, self._cluster_state.ledger.index
            )
            try:
                payload = require_sendable(messages.encode(direct_reply))
            except Failed as error:
                direct_reply = replace(
                    direct_reply, reply=json.dumps({"error": error.to_json()}).encode()
                )
                payload = messages.encode(direct_reply)

            self._direct_requests.cache_reply(node, direct_reply)
            return self._member_port.step_ring(port.SendTo(node, payload), now)

        answer = messages.ForwardReply(
            node, request.ticket, text, self._cluster_state.ledger.index, last
        )
        try:
            return self._member_port.multicast(answer, now)
        except Failed as error:
            error_json = json.dumps({"error": error.to_json()}).encode()
            return self._member_port.multicast(replace(answer, reply=error_json), now)

    def _pass_reply(self, ticket: int, text: bytes, index: int, *, last: bool) -> list[Effect]:
        """Pass a reply to the client with *ticket*, once the log is applied here up to *index*."""
        waiter = self._waiting.get(ticket)
        if waiter is None:
            return []
        if last:
            del self._waiting[ticket]
            self._direct_requests.end(ticket)
        reply = _decode_reply(text)
        answer, _to, _boot = waiter
        return list(self._proposals.after(index, lambda: answer(reply, last)))

    def end(self) -> list[Effect]:
        """Fail all pending requests, because this node is leaving the cluster."""
        effects = [*self._proposals.release(), *self.to_leader.end()]
        pending = self._waiting
        self._waiting = {}
        for answer, to, _ in pending.values():
            name = self._cluster_state.name_of(to)
            error = Failed(f"this node left the cluster before {name} could respond")
            effects += answer(error, True)
        return effects

    def fail_lost_requests(self, now: Now, apart: Collection[int] = ()) -> list[Effect]:
        """Fail the requests to members that have left the view or restarted.

        The members in *apart* came from another view, so ordered messages of this node's last view
        never reached them. Direct requests to them are retransmitted instead.
        """
        effects: list[Effect] = []
        for ticket, (answer, to, boot) in list(self._waiting.items()):
            missed = to in apart and not self._direct_requests.has(ticket)
            if missed or self._boot_of(to) != boot:
                del self._waiting[ticket]
                self._direct_requests.end(ticket)
                text = f"{self._cluster_state.name_of(to)} left the cluster before it could respond"
                effects += answer(MemberLost(text), True)
        return effects

    def _boot_of(self, node: int) -> Boot | None:
        """Return the boot of *node* in the current membership view, or None."""
        view = self._cluster_state.view
        members = view.members if view is not None else ()
        return next((member.boot for member in members if member.node == node), None)


def _decode_reply(text: bytes) -> Mapping[str, object] | PcsxError:
    """Decode another member's reply. An error becomes a `PcsxError`, like a local one."""
    reply: Mapping[str, object] = json.loads(text)
    if not isinstance(reply.get("error"), dict):
        return reply
    error = from_json(decode(ErrorJson, reply["error"]))
    return NotLeading(str(error)) if reply.get(AGAIN) is True else error
