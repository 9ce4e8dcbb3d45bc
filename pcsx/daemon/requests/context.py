"""`RequestContext`: what a handler needs to serve a request, reply to it, or forward it.

The *subject* of a request is the user whose permissions apply. Its *roles* are ACL roles. Before a
handler runs, `dispatch.py` has checked the right that `table.py` lists for the request.

A handler returns effects, and may reply later from a callback. If it raises a `PcsxError`, that is
the reply. `in_child` catches errors too, but other callbacks that run later must use `fail`.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from pcsx.cib.document import Cib
from pcsx.cib.security.access import readable, uses_xpath
from pcsx.cib.security.subject import Subject
from pcsx.common.lean import dataclass
from pcsx.daemon.border import reading_input
from pcsx.daemon.contacts.contacts import Contacts
from pcsx.daemon.contacts.formation import Formation
from pcsx.daemon.effects import Effect, Search
from pcsx.daemon.events import Searched
from pcsx.daemon.joining.original import CLONE_HINT
from pcsx.daemon.joining.start_stop import StartStop
from pcsx.daemon.life_cycle import LifeCycle
from pcsx.daemon.member.member import Member
from pcsx.daemon.ports.member import NotLeading, ReplyCallback
from pcsx.daemon.requests.reading import node_named
from pcsx.daemon.requests.tool_rights import ReadableParts
from pcsx.daemon.routing.leader_requests import LeaderRequest
from pcsx.errors import Failed, NoCluster, PcsxError
from pcsx.protocol import Request
from pcsx.values import Now

type Handler = Callable[["RequestContext", Any, Now], "list[Effect]"]


@dataclass(frozen=True, slots=True)
class NodePort:
    """The parts of a node that handlers of requests may use."""

    life_cycle: LifeCycle
    formation: Formation
    contacts: Contacts
    start_stop: StartStop
    readable_parts: ReadableParts
    check: Callable[[Request, Subject], None]
    """Raises `NotAuthorised` if the subject lacks the permission for a request. See `with_rights`.
    """
    serve: Callable[[dict[str, object] | Request, RequestContext, Now], list[Effect]]
    """Serves a follow-up request."""


@dataclass(slots=True)
class RequestContext:
    """A request that is being served. *answer* sends a reply, and says whether it is the last."""

    node: NodePort
    request: Request
    subject: Subject
    answer: ReplyCallback
    was_forwarded: bool = False
    """Whether another member forwarded the request. Then it must not be forwarded again."""
    client: int = 0
    """The number of the client's connection, if it is a client of this node."""
    pid: int = 0
    """The client's process id, as the kernel reports it."""
    origin: str = ""
    """The node on which the request was made; empty: this one."""

    @property
    def user(self) -> str:
        """Return the name under which the request is recorded: its user's, or its remote node's."""
        return self.subject.name

    @property
    def life_cycle(self) -> LifeCycle:
        """Return the node's life cycle, which also has its key and its host's properties."""
        return self.node.life_cycle

    @property
    def member(self) -> Member:
        """Return this node's `Member`; raise `NoCluster` if it is not running in a cluster."""
        member = self.life_cycle.member
        if member is None:
            if stopped := self.life_cycle.stopped_cluster_name:
                reason = f"the cluster {stopped} is not running on this node"
                advice = "pcsx cluster start"
            else:
                reason = "this node is not in a cluster"
                advice = "To create one, run: pcsx cluster setup NAME NODE..."

            if self.life_cycle.superseded_reason:
                reason = self.life_cycle.superseded_reason
                advice = (
                    "To discard this node's state and join that cluster, run: pcsx cluster rejoin"
                )
            elif self.life_cycle.is_clone:
                reason = self.life_cycle.rejection_reason
                advice = CLONE_HINT
            elif self.life_cycle.rejection_reason:
                reason = self.life_cycle.rejection_reason
                advice = (
                    "The node's state has been kept. Install a compatible release, and the node "
                    "will rejoin."
                )
            raise NoCluster(reason, advice)
        return member

    @property
    def private_parameters(self) -> frozenset[str]:
        """Return the parameters that the agents of this cluster declare private."""
        agents = self.life_cycle.metadata.values()
        return frozenset(name for agent in agents for name in agent.secrets)

    def followed_by(self, request: Request, answer: ReplyCallback) -> RequestContext:
        """Return the context of a follow-up *request*, for the same user."""
        return RequestContext(
            self.node, request, self.subject, answer, self.was_forwarded, origin=self.origin
        )

    def ok(self, answer: Mapping[str, object]) -> list[Effect]:
        """Send *answer* as the last reply."""
        return list(self.answer(dict(answer), True))

    def report(self, read: Callable[[], Mapping[str, object]]) -> list[Effect]:
        """Send the result of *read*, which changes no state. A bug fails only this request."""
        try:
            with reading_input():
                answer = read()
        except PcsxError as error:
            return self.fail(error)
        return self.ok(answer)

    def fail(self, error: PcsxError) -> list[Effect]:
        """Send *error* as the last reply."""
        return list(self.answer(error, True))

    def on_leader(
        self,
        serve: Callable[[Member], list[Effect]],
        now: Now,
        *,
        dc: bool = False,
        straight: bool = False,
        repeatable: bool = False,
        lookup: str = "pcsx status",
    ) -> list[Effect]:
        """Call *serve* if this node is the leader (with *dc*: the DC), else forward the request.

        Set *straight* if the request has a single reply and may overtake other requests, and
        *repeatable* if it is idempotent. *lookup* is the command that shows the user whether the
        request took effect.
        """
        member = self.member
        is_leader = member.cluster_state.leading or (dc and member.cluster_state.in_charge)
        if self.was_forwarded and not is_leader:
            raise NotLeading(f"{member.cluster_state.name} is not the leader")
        if self.was_forwarded or (is_leader and not repeatable):
            return serve(member)

        caller = self.subject.to_text()
        leader_request = LeaderRequest(
            request=self.request,
            caller=caller,
            answer=self.answer,
            in_charge=dc,
            straight=straight,
            repeatable=repeatable,
            lookup=lookup,
        )
        if not is_leader:
            return list(member.forwards.to_leader.ask(leader_request, now))

        # If this node loses the leadership before the commit, the next leader gets the request.
        self.answer = member.forwards.to_leader.retrying(leader_request)
        return serve(member)

    def in_child[T](
        self, work: Callable[[], T], callback: Callable[[T, Now], list[Effect]]
    ) -> list[Effect]:
        """Run the possibly slow *work* in a child process, and pass its result to *callback*."""
        member = self.member

        def on_done(event: Searched, now: Now) -> list[Effect]:
            try:
                if isinstance(event.result, PcsxError):
                    raise event.result
                if self.life_cycle.member is not member:
                    raise NoCluster("this node left the cluster before it could respond")
                return callback(event.result, now)
            except PcsxError as error:
                return self.fail(error)

        return [Search(self.life_cycle.owners.number(on_done), self.user, work)]

    @property
    def uses_xpath(self) -> bool:
        """Return whether the subject's roles use XPath, which only a child process may evaluate."""
        return uses_xpath(self.member.ledger.replica.cib, self.subject)

    def with_rights[T](
        self, work: Callable[[], T], callback: Callable[[T, Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Run *work*, which evaluates the subject's roles, and pass its result to *callback*.

        *work* changes no state. It runs in a child process if the roles have an XPath.
        """
        if self.uses_xpath:
            return self.in_child(work, callback)
        with reading_input():
            result = work()
        return callback(result, now)

    def with_readable(
        self, document: Callable[[], Cib], callback: Callable[[Cib, Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Pass the part of *document* that the user may read to *callback*, or fail if none."""
        return self.with_rights(
            lambda: readable(document(), self.subject, self.private_parameters), callback, now
        )

    def on_node(self, name: str, serve: Callable[[Member], list[Effect]], now: Now) -> list[Effect]:
        """Call *serve* if *name* is this node or empty; else forward the request to that node.

        Raise `Refused` if the node does not exist, and `Failed` if it is offline.
        """
        member = self.member
        if not name or name == member.cluster_state.name or self.was_forwarded:
            return serve(member)
        node = node_named(member.cluster_state.config, name)
        if node.id not in member.cluster_state.members:
            raise Failed(f"{name} is not online, so it cannot handle the request")
        caller = self.subject.to_text()
        payload = json.dumps(self.request.to_json()).encode()
        return list(member.forwards.send(node.id, payload, caller, self.answer, now))


def reporting(read: Callable[[RequestContext, Any, Now], Mapping[str, object]]) -> Handler:
    """Return a handler that replies with the result of *read*; see `RequestContext.report`."""
    return lambda context, request, now: context.report(lambda: read(context, request, now))
