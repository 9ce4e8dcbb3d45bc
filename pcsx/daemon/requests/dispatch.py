"""Routes each request to its handler, after parsing it and checking the caller's permissions.

Requests come from local clients, from other members that forward them, from remote nodes, and from
the node itself. The *subject* of a request is the user whose permissions apply. Messages to process
groups (`GroupSend`) take a faster path.

Permissions are checked in two steps. `_right_for` rejects what a remote node or an observer may
never ask, and looks up the required right in `TABLE`. `_if_allowed` then checks the ACLs, in a
child process if the subject's roles use XPath, which can be slow. The right `OPEN` means that
everybody may ask, or that the handler checks for itself. `safeguards.py` has the exceptions.
"""

import json
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from pcsx.cib.security.access import uses_xpath
from pcsx.cib.security.subject import DAEMON, AskingNode, Subject
from pcsx.daemon import events
from pcsx.daemon.border import reading_input
from pcsx.daemon.contacts.contacts import Contacts
from pcsx.daemon.contacts.formation import Formation
from pcsx.daemon.effects import Effect, RemoteRequest, Reply, ServeForward
from pcsx.daemon.joining.start_stop import StartStop
from pcsx.daemon.life_cycle import LifeCycle
from pcsx.daemon.member.member import Member
from pcsx.daemon.ports.member import AGAIN, NotLeading, ReplyCallback
from pcsx.daemon.requests.context import NodePort, RequestContext
from pcsx.daemon.requests.event_history import record_when_done
from pcsx.daemon.requests.observer_rights import check_observer_request
from pcsx.daemon.requests.refusals import note
from pcsx.daemon.requests.remote_rights import (
    check_remote_request,
    container_node,
    is_for_own_resource,
    remote_node,
)
from pcsx.daemon.requests.rights_queue import RightsQueue, UncheckedRequest
from pcsx.daemon.requests.safeguards import as_safeguard, may_be_safeguard
from pcsx.daemon.requests.table import TABLE
from pcsx.daemon.requests.tool_rights import ReadableParts
from pcsx.daemon.rights import OPEN, Right, require_right
from pcsx.daemon.services.interface import ServiceReplyCallback
from pcsx.daemon.services.services import REQUESTS
from pcsx.errors import Failed, NoCluster, NotAuthorised, PcsxError
from pcsx.group_wire import NO_ANSWER, Arrived, Placed
from pcsx.protocol import (
    Accept,
    ClusterDiscover,
    ClusterJoin,
    ClusterRejoin,
    ClusterSetup,
    Destroy,
    GroupSend,
    NodeStart,
    NodeStop,
    Request,
    parse,
)
from pcsx.ring.port import Note
from pcsx.values import Now

OPEN_MAX: Final = 4096
"""Limit of one user's unanswered requests, such as waits, watches and locks."""
_UNPARSED: Final = Request()
"""The placeholder for a client's request until it is parsed."""
_SEND_RIGHT: Final = REQUESTS[GroupSend]

_SURVIVE_LEAVING: Final = (
    Accept,
    ClusterDiscover,
    ClusterJoin,
    ClusterRejoin,
    ClusterSetup,
    Destroy,
    NodeStart,
    NodeStop,
)
"""Requests that continue when this node leaves its cluster."""


def group_reply_callback(sent: events.Requested) -> ServiceReplyCallback:
    """Return the reply callback for the process group message *sent*."""

    def answer(reply: PcsxError | Placed, _last: bool) -> list[Effect]:
        if isinstance(reply, Placed):
            return [Reply(sent.client, sent.id, reply)] if sent.id != NO_ANSWER else []
        assert isinstance(sent.request, GroupSend)
        error = reply.to_json()
        notes = note(sent.request, sent.caller.user, error)
        return [*notes, Reply(sent.client, sent.id, {"error": error})]

    return answer


def surely_may_send(member: Member, caller: events.Caller) -> bool:
    """Return whether *caller* may send to process groups; False if that depends on an XPath."""
    cib = member.ledger.replica.cib
    subject = Subject.of_account(caller.user, caller.groups)
    if uses_xpath(cib, subject):
        return False
    try:
        require_right(cib, member.cluster_state.document, _SEND_RIGHT, GroupSend.do, subject)
    except NotAuthorised:
        return False
    return True


class RequestDispatch:
    """Serves requests, and sends each reply to its client."""

    def __init__(
        self, life_cycle: LifeCycle, formation: Formation, contacts: Contacts, start_stop: StartStop
    ) -> None:
        self._life_cycle = life_cycle
        self.node_port = NodePort(
            life_cycle,
            formation,
            contacts,
            start_stop,
            readable_parts=ReadableParts(),
            check=self.check,
            serve=self.serve,
        )
        self._open: dict[tuple[int, int], RequestContext] = {}
        """The requests of local clients that have no final reply yet, by client and request id."""
        self.unchecked = RightsQueue(life_cycle.owners, self._require)

    def requested(self, event: events.Requested, now: Now) -> list[Effect]:
        """Serve a request of a local client."""
        client = event.client
        id = event.id
        caller = event.caller
        if event.request.__class__ is GroupSend and self._life_cycle.member is not None:
            return self._send_to_group(event, event.request, self._life_cycle.member, now)

        def answer(
            reply: Mapping[str, object] | PcsxError | Arrived | Placed, last: bool
        ) -> list[Effect]:
            """Wrap a final reply in `ok` or `error`, pass others on as is, and log a refusal."""
            if reply.__class__ is Arrived:
                return [Reply(client, id, reply, last)] if (client, id) in self._open else []
            error = reply.to_json() if isinstance(reply, PcsxError) else None
            refused = error is not None and last and context.request is not _UNPARSED
            notes = note(context.request, context.user, error) if refused and error else []

            if (client, id) not in self._open:
                return list(notes)
            if last:
                del self._open[client, id]
            if isinstance(reply, PcsxError):
                return [*notes, Reply(client, id, {"error": error}, True)]
            if last and isinstance(reply, dict):
                return [Reply(client, id, {"ok": reply}, True)]
            return [*notes, Reply(client, id, reply, last)]

        subject = self._subject_of(caller)
        context = RequestContext(
            self.node_port, _UNPARSED, subject, answer, client=client, pid=caller.pid
        )
        if refusal := self._refusal(client, id, context.user):
            return [Reply(client, id, {"error": refusal.to_json()}, True)]
        self._open[client, id] = context
        return self.serve(event.request, context, now)

    def _refusal(self, client: int, id: int, user: str) -> Failed | None:
        """Return why *user* may not have another open request, or None."""
        if (client, id) in self._open:
            return Failed(f"request id {id} is already in use on this connection")
        if len(self._open) >= OPEN_MAX and (
            sum(context.user == user for context in self._open.values()) >= OPEN_MAX
        ):
            text = f"this node is busy: {user} already has {OPEN_MAX} open requests"
            return Failed(text, "Stop the programs that have wait or watch requests open.")
        return None

    def _subject_of(self, caller: events.Caller) -> Subject:
        node = None
        member = self._life_cycle.member
        if caller.container:
            node = AskingNode(caller.container, is_container=True)
            if member is not None:
                node = container_node(member.cluster_state, caller.container)
        return Subject.of_account(caller.user, caller.groups, node)

    def _send_to_group(
        self, event: events.Requested, request: GroupSend, member: Member, now: Now
    ) -> list[Effect]:
        """Serve a process group message, which needs no `RequestContext`."""
        answer = group_reply_callback(event)
        effects = member.publish_cib_changes(now)
        subject = Subject.of_account(event.caller.user, event.caller.groups)

        def send(_: Now) -> list[Effect]:
            return member.services.handle_request(event.client, event.caller.pid, request, answer)

        unchecked = UncheckedRequest(
            event.client, _SEND_RIGHT, GroupSend.do, send, lambda error: answer(error, True)
        )
        return effects + self._if_allowed(subject, unchecked, now)

    def client_gone(self, event: events.ClientGone, _now: Now) -> list[Effect]:
        """Drop the requests of a client whose connection has closed."""
        effects: list[Effect] = []
        self.unchecked.client_gone(event.client)
        for key in [(client, id) for client, id in self._open if client == event.client]:
            effects += self.node_port.formation.client_gone(self._open.pop(key).request)
        member = self._life_cycle.member
        return effects + (member.client_gone(event.client) if member is not None else [])

    def member_gone(self) -> list[Effect]:
        """Fail the requests that wait for the cluster, because this node has left it."""
        error = NoCluster(
            "this node left the cluster before it could respond",
            "Run pcsx status and pcsx history on another node to see what was done.",
        )
        waiting = [
            context
            for context in self._open.values()
            if not isinstance(context.request, _SURVIVE_LEAVING)
        ]
        return [effect for context in waiting for effect in context.fail(error)]

    def forwarded(self, effect: ServeForward, now: Now) -> list[Effect]:
        """Serve a request that another member forwarded for its client."""
        node = effect.node
        forward = effect.forward
        member = self._life_cycle.member
        if member is None:
            return []

        def answer(reply: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
            if self._life_cycle.member is not member:
                return []
            text: dict[str, object] = (
                {"error": reply.to_json()} if isinstance(reply, PcsxError) else dict(reply)
            )
            if isinstance(reply, NotLeading):
                text[AGAIN] = True
            return member.forwards.answer(node, forward, text, self._life_cycle.now, last=last)

        subject = Subject.from_text(forward.caller)
        origin = member.cluster_state.name_of(node)
        context = RequestContext(
            self.node_port, _UNPARSED, subject, answer, was_forwarded=True, origin=origin
        )
        return self.serve(json.loads(forward.request), context, now)

    def on_remote_request(self, request: RemoteRequest, now: Now) -> list[Effect]:
        """Serve the request of a client of a remote node."""
        member = self._life_cycle.member
        if member is None:
            return []

        origin = member.cluster_state.name_of(request.node)
        context: RequestContext | None = None

        def answer(reply: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
            notes: list[Note] = []
            if isinstance(reply, PcsxError):
                error = reply.to_json()
                reply = {"error": error}
                if context is not None and context.request is not _UNPARSED:
                    notes = note(context.request, context.user, error)
            elif last:
                reply = {"ok": reply}
            now = self._life_cycle.now
            return [
                *notes,
                *member.remotes.answer(request.node, request.ticket, reply, now, last=last),
            ]

        try:
            node = remote_node(member.cluster_state, request.node, request.container)
        except NotAuthorised as error:
            return answer(error, True)
        subject = Subject.of_account(request.user, request.groups, node)
        context = RequestContext(self.node_port, _UNPARSED, subject, answer, origin=origin)
        return self.serve(request.request, context, now)

    def ask(self, request: Request, answer: ReplyCallback, now: Now) -> list[Effect]:
        """Serve a *request* of the node itself; *answer* gets the replies."""
        context = RequestContext(self.node_port, request, Subject(DAEMON), answer)
        return self.serve(request.to_json(), context, now)

    def serve(
        self, message: dict[str, object] | Request, context: RequestContext, now: Now
    ) -> list[Effect]:
        """Serve the request *message*. *context* has the user and the reply callback."""
        effects: list[Effect] = []
        try:
            with reading_input():
                request = parse(message) if isinstance(message, dict) else message
            if (member := self._life_cycle.member) is not None:
                effects += member.publish_cib_changes(now)
            context.request = request
            with reading_input():
                right = self._right_for(request, context.subject)
        except PcsxError as error:
            return effects + context.fail(error)

        def handle(later: Now, request: Request = request) -> list[Effect]:
            record_when_done(context)
            handler, _ = TABLE[type(request)]
            return handler(context, request, later)

        def refuse(error: PcsxError) -> list[Effect]:
            def on_checked(safeguard: Request | None, later: Now) -> list[Effect]:
                # A client that has gone meanwhile would never release its lock.
                is_gone = context.client and not any(c is context for c in self._open.values())
                if safeguard and not is_gone:
                    return handle(later, safeguard)
                return context.fail(error)

            if member and member is self._life_cycle.member and isinstance(error, NotAuthorised):
                state = member.cluster_state
                subject = context.subject
                if may_be_safeguard(request, state.ledger.replica.cib, subject):
                    private = context.private_parameters
                    check = partial(as_safeguard, request, state, subject, now.wall, private)
                    return context.in_child(check, on_checked)
            return context.fail(error)

        unchecked = UncheckedRequest(context.client, right, request.do, handle, refuse)
        return effects + self._if_allowed(context.subject, unchecked, now)

    def _if_allowed(self, subject: Subject, request: UncheckedRequest, now: Now) -> list[Effect]:
        """Serve *request* if *subject* is permitted: at once, or after a child has checked it."""
        cib = self._life_cycle.last_cib
        member = self._life_cycle.member

        def serve(later: Now, *, is_checked: bool = True) -> list[Effect]:
            try:
                if self._life_cycle.member is not member:
                    raise NoCluster("this node left or joined the cluster before it could respond")
                if not is_checked:
                    with reading_input():
                        self._require(request.right, request.do, subject)
                return request.serve(later)
            except PcsxError as error:
                return request.fail(error)

        needs_child = request.right is not OPEN and cib is not None and uses_xpath(cib, subject)
        # A request must not overtake those of the same subject that still wait for their check.
        if needs_child or self.unchecked.has(subject):
            return self.unchecked.add(subject, replace(request, serve=serve))
        return serve(now, is_checked=False)

    def check(self, request: Request, subject: Subject) -> None:
        """Raise `NotAuthorised` if *subject* lacks the right for *request*."""
        self._require(self._right_for(request, subject), request.do, subject)

    def _right_for(self, request: Request, subject: Subject) -> Right:
        """Return the permission that *request* needs; raise `NotAuthorised` if none would suffice.

        A stopped node uses its last configuration. A node without a cluster has no ACLs.
        """
        check_remote_request(request, subject)
        check_observer_request(request, subject)
        _, right = TABLE[type(request)]
        member = self._life_cycle.member
        cib = self._life_cycle.last_cib
        if member is None and not self._life_cycle.cluster:
            return OPEN
        return OPEN if cib is not None and is_for_own_resource(request, subject, cib) else right

    def _require(self, right: Right, request_name: str, subject: Subject) -> None:
        member = self._life_cycle.member
        document = member.cluster_state.document if member is not None else None
        require_right(self._life_cycle.last_cib, document, right, request_name, subject)
