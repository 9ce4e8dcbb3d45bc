"""Requests of the tools that agents call: answers from this node's state, and changes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from pcsx.cib import Cib
from pcsx.cib.attributes import is_promotable, lasting_attributes
from pcsx.cib.authors import AGENT, is_agent
from pcsx.cib.patch import diff
from pcsx.cib.secrets import with_secrets
from pcsx.cib.status import placed
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Effect, Search
from pcsx.daemon.events import Searched
from pcsx.daemon.executor.attributes import Update, merged
from pcsx.daemon.executor.running import running_on
from pcsx.daemon.fencing.case_json import fencing_of
from pcsx.daemon.member.member import Member
from pcsx.daemon.member.message_size import check_attributes
from pcsx.daemon.requests.cib import commit
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.newest import when_newest
from pcsx.daemon.requests.tool_rights import require_attributes, visible
from pcsx.daemon.state.node_states import PRIVATE
from pcsx.daemon.state.records import OpRecord
from pcsx.daemon.state.remote_registry import RemoteEntry
from pcsx.daemon.tools.port import ERROR, NodeFacts, Running, ToolFacts, ToolResult
from pcsx.daemon.tools.table import answer, searches
from pcsx.errors import NoCluster, PcsxError
from pcsx.plain_text import command_line
from pcsx.protocol import Commit, Request, Tool
from pcsx.redact import redacted_words
from pcsx.ring.config import RingNode
from pcsx.values import Now, parse_bool


def tool(
    context: RequestContext, request: Tool, now: Now, *, is_newest: bool = False
) -> list[Effect]:
    """Make the requested changes, then answer with `status`, `stdout` and `stderr`.

    A write that changes nothing is tried again on the newest configuration, so it needs quorum. An
    agent's is not: agents repeat their writes, and a stop must not fail for the lack of quorum.
    """
    member, subject = context.member, context.subject
    whole = replace(facts_of(member), wall=now.wall)
    if context.origin:  # a remote node, whose tools speak of that node
        whole = replace(whole, me=context.origin)
    facts = visible(whole, request.tool, subject, context.node.readable_parts)

    def call() -> ToolResult:
        with reading_input():
            said = answer(request.tool, request.words, dict(request.env), facts)
            if said.cib is None:
                return said
            return replace(said, cib=with_secrets(said.cib, facts.cib, _private(context)))

    then = partial(_carry_out, context, request, whole, facts.cib, is_newest=is_newest)
    if searches(request.tool, request.words):
        return _in_a_child(context, call, then)
    return then(call(), now)


def _in_a_child(
    context: RequestContext,
    call: Callable[[], ToolResult],
    then: Callable[[ToolResult, Now], list[Effect]],
) -> list[Effect]:
    """Have a child process make the *call*, which may take long; pass its result to *then*."""
    member = context.member

    def work() -> tuple[ToolResult, bytes]:
        said = call()
        return replace(said, cib=None), b"" if said.cib is None else said.cib.packed()

    def searched(event: Searched, now: Now) -> list[Effect]:
        try:
            if isinstance(event.result, PcsxError):
                raise event.result
            if context.life_cycle.member is not member:
                raise NoCluster("this node left the cluster before it answered")
            said, text = event.result
            return then(replace(said, cib=Cib.from_bytes(text) if text else None), now)
        except PcsxError as error:
            return context.fail(error)

    return [Search(context.life_cycle.owners.number(searched), context.user, work)]


def _carry_out(
    context: RequestContext, request: Tool, whole: ToolFacts, base: Cib, said: ToolResult, now: Now,
    *, is_newest: bool,
) -> list[Effect]:  # fmt: skip
    """Make the changes in *said*, which the tool has made from *base*, and answer."""
    member, subject = context.member, context.subject
    with reading_input():
        is_unchanged = said.cib is not None and said.cib == base
    if is_unchanged:
        if not (is_newest or is_agent(dict(request.env))):
            return when_newest(context, partial(tool, context, request, is_newest=True), now)
        said = replace(said, cib=None)
    require_attributes(whole, said.transient, subject)
    if said.then is not None:
        context.node.check(said.then, subject)
    for node in (*whole.nodes, *whole.remotes) if said.transient else ():
        # All changes are checked before the first one is sent, because none can be undone.
        updates = (e for e in said.transient if isinstance(e, Update) and e.node == node.id)
        check_attributes(node.name, node.attributes, updates)
    effects: list[Effect] = []
    for event in said.transient:
        effects += member.set_attributes(event, now)
    if said.then is not None:
        return [*effects, *_after(context, request, said, said.then, now)]
    if said.cib is None:
        return [*effects, *context.ok(_told(said))]
    return [*effects, *_commit(context, request, base, said, now)]


def facts_of(member: Member) -> ToolFacts:
    """Return this node's state in the form that the tools read."""
    cluster_state = member.cluster_state
    return ToolFacts(
        me=cluster_state.name,
        nodes=tuple(_node(member, node) for node in cluster_state.config.nodes),
        remotes=tuple(_node(member, remote) for remote in cluster_state.ledger.remotes.entries),
        quorate=cluster_state.quorum.quorate,
        cib=cluster_state.ledger.replica.cib,
        document=cluster_state.document,
        running=lambda: _running(member),
        records=lambda: _records(member),
        fencings=lambda: tuple(
            fencing_of(case, cluster_state)
            for _, case in sorted(cluster_state.ledger.fencings.items())
        ),
        devices=lambda target: _devices(member, target),
    )


def _nodes(member: Member) -> tuple[RingNode | RemoteEntry, ...]:
    """Return all cluster nodes and remote nodes."""
    return (*member.cluster_state.config.nodes, *member.ledger.remotes.entries)


def _node(member: Member, node: RingNode | RemoteEntry) -> NodeFacts:
    cluster_state = member.cluster_state
    node_state = cluster_state.node_table.nodes.get(node.id)
    told = node_state.attributes if node_state is not None else {}
    if node.id == member.me:
        told = member.local.attributes
    attributes: dict[str, str] = {}
    keys: dict[str, str] = {}
    for kept, value in merged(told, member.attributes, node.id).items():
        name = placed(kept.removeprefix(PRIVATE))[1]
        attributes[name] = value
        if name != kept:
            keys[name] = kept
    lasting = lasting_attributes(
        cluster_state.ledger.replica.cib, str(node.name), "instance_attributes"
    )
    is_on = {
        name: parse_bool(attributes.get(name, lasting.get(name, ""))) is True
        for name in ("standby", "maintenance")
    }
    online = node.id in cluster_state.members
    if isinstance(node, RemoteEntry):
        online = node_state is not None and node_state.present
    return NodeFacts(
        node.id, str(node.name), online, attributes, keys,
        clean=online or cluster_state.is_clean_down(node.id), dc=node.id == cluster_state.dc,
        **is_on,
    )  # fmt: skip


def _devices(member: Member, target: str) -> tuple[str, ...]:
    if target:
        return (
            member.fences.fencer.known.candidates(target)
            if member.cluster_state.config.named(target)
            else ()
        )
    return tuple(device.id for device in member.fences.fencer.known.devices.devices)


def _records(member: Member) -> tuple[tuple[str, OpRecord], ...]:
    found: list[tuple[str, OpRecord]] = []
    for node in _nodes(member):
        node_state = member.cluster_state.node_table.nodes.get(node.id)
        if node_state is not None:
            history = member.local.history if node.id == member.me else node_state.history
            found += [(str(node.name), record) for record in history.records()]
    return tuple(sorted(found, key=lambda each: (each[1].resource, each[0], each[1].call)))


def _named(entry: Running, cib: Cib) -> Running:
    """Return *entry* with the role `Unpromoted` if it is started and can be promoted."""
    base, _, number = entry.resource.rpartition(":")
    name = base if number.isdigit() else entry.resource
    if entry.role == "Started" and is_promotable(cib, name):
        return replace(entry, role="Unpromoted")
    return entry


def _running(member: Member) -> tuple[Running, ...]:
    cib = member.cluster_state.ledger.replica.cib
    found: list[Running] = []
    for node in _nodes(member):
        node_state = member.cluster_state.node_table.nodes.get(node.id)
        if node_state is not None and node_state.present:
            history = member.local.history if node.id == member.me else node_state.history
            found += [_named(entry, cib) for entry in running_on(str(node.name), history.records())]
    return tuple(sorted(found, key=lambda entry: (entry.resource, entry.node)))


def _after(
    context: RequestContext, request: Tool, said: ToolResult, wish: Request, now: Now
) -> list[Effect]:
    """Carry out *wish*, then answer with the tool's result, or with the error if it failed."""

    def answer(told: dict[str, Any] | PcsxError, last: bool) -> list[Effect]:
        if isinstance(told, PcsxError):
            told = {"ok": False, "reason": str(told)}
        if not last:
            return []
        if told.get("ok") is False:
            text = f"{request.tool}: {told.get('reason') or 'it was not done'}\n"
            return context.answer(_told(replace(said, status=ERROR, stdout="", stderr=text)), True)
        return context.answer(_told(said), True)

    return context.node.serve(wish, context.followed_by(wish, answer), now)


def _commit(
    context: RequestContext, request: Tool, base: Cib, said: ToolResult, now: Now
) -> list[Effect]:
    """Commit the change of *base* like a client's change, and answer as the tool does."""
    member = context.member
    assert said.cib is not None

    def answer(told: dict[str, Any] | PcsxError, last: bool) -> list[Effect]:
        if isinstance(told, PcsxError) or not last:
            return context.answer(told, last)
        return context.answer(_told(said), True)

    with reading_input():
        patch = diff(base, said.cib).to_bytes().decode()
    version = base.version
    author = AGENT if is_agent(dict(request.env)) else "tool-"
    wish = Commit(
        base=(version.admin_epoch, version.epoch, version.num_updates),
        base_digest=base.digest,
        patch=patch,
        command=command_line(redacted_words((request.tool, *request.words), _private(context))),
        client=f"{author}{member.me}-{member.boot.counter}-{member.next_wish()}",
        seq=1,
    )
    return commit(context.followed_by(wish, answer), wish, now)


def _private(context: RequestContext) -> set[str]:
    """Return the parameters that the agents of this cluster declare private."""
    return {name for agent in context.life_cycle.metadata.values() for name in agent.secrets}


def _told(said: ToolResult) -> dict[str, Any]:
    return {"status": said.status, "stdout": said.stdout, "stderr": said.stderr}
