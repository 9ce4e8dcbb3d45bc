"""Runs Pacemaker's command-line tools, such as `crm_attribute`, inside the daemon.

Agents call these tools often. The tool's code (`pcsx.tools`) computes a result from this node's
state without changing anything; this module checks the rights for it and applies it.

A `ToolResult` can ask for three changes: `transient` attributes, checked by `tool_rights.py`; a
follow-up request (`then`), checked like a client's; and a new `cib`. The tool sees only what the
user may read, so its `cib` is committed as a patch against that view, and the leader checks it.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from pcsx.cib.changes.authors import AGENT, is_agent
from pcsx.cib.changes.patch import diff
from pcsx.cib.document import Cib
from pcsx.cib.security.secrets import with_secrets
from pcsx.cib.state.status import placed
from pcsx.cib.state.transient import PRIVATE, Update
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.attributes import merged
from pcsx.daemon.executor.running import running_on
from pcsx.daemon.fencing.case_json import fencing_of
from pcsx.daemon.member.member import Member
from pcsx.daemon.member.message_size import check_attributes
from pcsx.daemon.requests.commits import commit
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.newest import when_newest
from pcsx.daemon.requests.tool_rights import RoleView, require_attributes, role_view, visible
from pcsx.daemon.state.readiness_reports import REPORT_PREFIX
from pcsx.daemon.state.remote_registry import RemoteEntry
from pcsx.errors import Conflict, PcsxError
from pcsx.protocol import Commit, Request, Tool
from pcsx.replies import ToolReply
from pcsx.ring.config import RingNode
from pcsx.text.plain_text import command_line
from pcsx.text.redact import redacted_words
from pcsx.tools.call import (
    NeedsCaller,
    NeedsChild,
    ToolCall,
    answer,
    followed,
    program_of,
)
from pcsx.tools.exits import UNSUPPORTED
from pcsx.tools.port import NodeFacts, Running, ToolFacts, ToolResult
from pcsx.tools.table import IN_THE_DAEMON
from pcsx.values import Now

_PROGRAMS: Final = {name: program_of(name) for name in IN_THE_DAEMON}
"""The tools are imported at startup, so that no request has to wait for an import."""
_MAX_RERUNS: Final = 32
"""Each round of conflicting writes has one winner, so this is enough for one write per node."""
_LOCAL_ONLY: Final = (
    "this command must be run locally on a node, because it needs access to your files or programs"
)


def tool(context: RequestContext, request: Tool, now: Now, *, reruns: int = 0) -> list[Effect]:
    """Run the tool and apply its changes, then reply with `status`, `stdout` and `stderr`.

    A write that changes nothing is repeated on the newest configuration, so it needs quorum. An
    agent's write is exempt: agents repeat their writes, and a stop must not fail for lack of
    quorum. A write that conflicts with another is repeated too. *reruns* counts the repetitions.
    """
    unfiltered = replace(facts_of(context.member), wall=now.wall)
    if context.origin:  # on a remote node, the tools must report that node as the local one
        unfiltered = replace(unfiltered, me=context.origin)
    view = partial(role_view, unfiltered, request.tool, context.subject, context.private_parameters)
    return context.with_rights(view, partial(_run, context, request, unfiltered, reruns), now)


def _run(
    context: RequestContext,
    request: Tool,
    unfiltered: ToolFacts,
    reruns: int,
    view: RoleView | None,
    now: Now,
) -> list[Effect]:
    facts = visible(
        unfiltered,
        request.tool,
        context.subject,
        context.private_parameters,
        parts=context.node.readable_parts,
        view=view,
    )

    def call(*, in_child: bool) -> ToolResult:
        if request.tool not in _PROGRAMS:
            return ToolResult(UNSUPPORTED, stderr=f"{request.tool}: this tool does not exist\n")
        env = dict(request.env)
        result = answer(ToolCall(request.tool, request.words, env, facts, in_child=in_child))
        if result.cib is None:
            return result
        # The user's input may contain masked secrets, which must keep their stored values.
        return replace(result, cib=with_secrets(result.cib, facts.cib, context.private_parameters))

    on_result = partial(
        _authorize_and_apply, context, request, unfiltered, facts.cib, reruns=reruns
    )
    with reading_input():
        try:
            result = call(in_child=False)
        except NeedsChild:
            return context.in_child(partial(call, in_child=True), on_result)
        except NeedsCaller:
            refusal = ToolResult(UNSUPPORTED, stderr=f"{request.tool}: {_LOCAL_ONLY}\n")
            return context.ok(_reply(refusal) | {"local": True})
    return on_result(result, now)


def _authorize_and_apply(
    context: RequestContext,
    request: Tool,
    unfiltered: ToolFacts,
    base: Cib,
    result: ToolResult,
    now: Now,
    *,
    reruns: int,
) -> list[Effect]:
    """Check the permissions for *result*, which the tool computed from *base*, and apply it."""
    with reading_input():
        is_unchanged = result.cib is not None and result.cib == base
    if is_unchanged:
        if not (reruns or is_agent(dict(request.env))):
            return when_newest(context, partial(tool, context, request, reruns=1), now)
        result = replace(result, cib=None)

    def require() -> None:
        require_attributes(unfiltered, result.transient, context.subject)
        if result.then is not None:
            context.node.check(result.then, context.subject)

    apply = partial(_apply, context, request, unfiltered, base, result, reruns=reruns)
    if result.transient or result.then is not None:
        return context.with_rights(require, lambda _, later: apply(later), now)
    return apply(now)


def _apply(
    context: RequestContext,
    request: Tool,
    unfiltered: ToolFacts,
    base: Cib,
    result: ToolResult,
    now: Now,
    *,
    reruns: int,
) -> list[Effect]:
    """Make the changes in *result*, and reply."""
    member = context.member
    if result.transient:
        # All changes are checked before the first one is sent, because none can be undone.
        for node in (*unfiltered.nodes, *unfiltered.remotes):
            updates = (
                change
                for change in result.transient
                if isinstance(change, Update) and change.node == node.id
            )
            check_attributes(node.name, node.attributes, updates)

    effects: list[Effect] = []
    for event in result.transient:
        effects += member.set_attributes(event, now)
    if result.then is not None:
        return [*effects, *_run_follow_up(context, request, result, result.then, now)]
    if result.cib is None:
        return [*effects, *context.ok(_reply(result))]
    return [*effects, *_commit(context, request, base, result, now, reruns=reruns)]


def facts_of(member: Member) -> ToolFacts:
    """Return this node's state in the form that the tools read."""
    cluster_state = member.cluster_state
    return ToolFacts(
        me=cluster_state.name,
        nodes=tuple(_node_facts(member, node) for node in cluster_state.config.nodes),
        remotes=tuple(
            _node_facts(member, remote) for remote in cluster_state.ledger.remotes.entries
        ),
        quorate=cluster_state.quorum.quorate,
        lineage=cluster_state.config.lineage,
        failure_timeout_ms=cluster_state.config.timers.down_ms,
        cib=cluster_state.ledger.replica.cib,
        document=cluster_state.document,
        running=lambda: _running(member),
        fencings=lambda: tuple(
            fencing_of(case, cluster_state)
            for _, case in sorted(cluster_state.ledger.fencings.items())
        ),
        devices=lambda target: _devices(member, target),
        agent_names=lambda: cluster_state.ledger.history.names_written_by_agents(
            cluster_state.ledger.replica.cib
        ),
    )


def _nodes(member: Member) -> tuple[RingNode | RemoteEntry, ...]:
    """Return all cluster nodes and remote nodes."""
    return (*member.cluster_state.config.nodes, *member.ledger.remotes.entries)


def _node_facts(member: Member, node: RingNode | RemoteEntry) -> NodeFacts:
    cluster_state = member.cluster_state
    node_state = cluster_state.node_table.nodes.get(node.id)
    stored = node_state.attributes if node_state is not None else {}
    if node.id == member.me:
        stored = member.local.attributes

    attributes: dict[str, str] = {}
    keys: dict[str, str] = {}
    for stored_name, value in merged(stored, member.attributes, node.id).items():
        if stored_name.startswith(REPORT_PREFIX):
            continue
        _, name = placed(stored_name.removeprefix(PRIVATE))
        attributes[name] = value
        if name != stored_name:
            keys[name] = stored_name

    online = node.id in cluster_state.members
    if isinstance(node, RemoteEntry):
        online = node_state is not None and node_state.present
    hosts = tuple(address.host for address in node.addresses) if isinstance(node, RingNode) else ()
    is_dc = node.id == cluster_state.dc
    return NodeFacts(
        id=node.id,
        name=str(node.name),
        online=online,
        attributes=attributes,
        keys=keys,
        dc=is_dc,
        hosts=hosts,
    )


def _devices(member: Member, target: str) -> tuple[str, ...]:
    """Return the fence devices for the cluster node *target*, or all of them if that is empty."""
    known = member.fences.fencer.known
    if not target:
        return tuple(device.id for device in known.devices.devices)
    return known.candidates(target) if member.cluster_state.config.named(target) else ()


def _running(member: Member) -> tuple[Running, ...]:
    running: list[Running] = []
    for node in _nodes(member):
        node_state = member.cluster_state.node_table.nodes.get(node.id)
        if node_state is not None and node_state.is_shown:
            history = member.local.history if node.id == member.me else node_state.history
            running += running_on(str(node.name), history.records())
    return tuple(sorted(running, key=lambda entry: (entry.resource, entry.node)))


def _run_follow_up(
    context: RequestContext, request: Tool, result: ToolResult, follow_up: Request, now: Now
) -> list[Effect]:
    """Carry out *follow_up*, then reply with the tool's result, or with the error."""

    def answer(reply: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
        if isinstance(reply, PcsxError):
            reply = {"ok": False, "reason": str(reply)}
        if not last:
            return []

        failure = f"{request.tool}: {reply.get('reason') or 'the operation failed'}\n"
        final = followed(result, failure if reply.get("ok") is False else reply)
        if final.then is not None:
            return _run_follow_up(context, request, final, final.then, context.life_cycle.now)
        return context.ok(_reply(final))

    return context.node.serve(follow_up, context.followed_by(follow_up, answer), now)


def _commit(
    context: RequestContext,
    request: Tool,
    base: Cib,
    result: ToolResult,
    now: Now,
    *,
    reruns: int,
) -> list[Effect]:
    """Commit the change of *base* like a client's change, and reply as the tool does."""
    member = context.member
    assert result.cib is not None

    def answer(reply: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
        # Agents expect these tools to act on the current CIB, and do not handle a conflict.
        # Transient attributes have already been written, and must not be incremented twice.
        if isinstance(reply, Conflict) and reruns < _MAX_RERUNS and not result.transient:
            retry = partial(tool, context, request, reruns=reruns + 1)
            return when_newest(context, retry, context.life_cycle.now)
        if isinstance(reply, PcsxError) or not last:
            return context.answer(reply, last)
        return context.ok(_reply(result))

    with reading_input():
        patch = diff(base, result.cib).to_bytes().decode()
    version = base.version
    author = AGENT if is_agent(dict(request.env)) else "tool-"
    commit_request = Commit(
        base=(version.admin_epoch, version.epoch, version.num_updates),
        base_digest=base.digest,
        patch=patch,
        command=command_line(
            redacted_words((request.tool, *request.words), context.private_parameters)
        ),
        client=f"{author}{member.me}-{member.boot.counter}-{member.next_change_number()}",
        seq=1,
    )
    return commit(context.followed_by(commit_request, answer), commit_request, now)


def _reply(result: ToolResult) -> ToolReply:
    return {"status": result.status, "stdout": result.stdout, "stderr": result.stderr}
