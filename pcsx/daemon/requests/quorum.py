"""Requests about quorum: explain it, simulate losses, and change votes and options.

`context.on_leader(serve, ...)` calls `serve` on the leader, forwarding the request if needed. Each
change is first tried on the newest configuration, so that errors are reported at once.
"""

from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial

from pcsx.cib.properties.quorum_options import quorum_findings
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests import witness
from pcsx.daemon.requests.context import RequestContext, reporting
from pcsx.daemon.requests.newest import unchanged
from pcsx.daemon.requests.reading import node_named
from pcsx.daemon.state import messages
from pcsx.daemon.status.quorum_messages import explain_quorum, predict_quorum, require_quorum
from pcsx.errors import Finding, NoQuorum, Refused, Severity
from pcsx.protocol import PROFILES, QuorumExpect, QuorumInfo, QuorumUnblock, QuorumUpdate
from pcsx.replies import QuorumReply
from pcsx.ring.config import RingConfig
from pcsx.ring.log.reconfiguration import without_vote
from pcsx.ring.port import Proposed
from pcsx.values import Now


@reporting
def info(context: RequestContext, request: QuorumInfo, now: Now) -> QuorumReply:
    """Return the state of quorum here, and the effect of losing the nodes in `request.lost`."""
    member = context.member
    result = explain_quorum(
        member.cluster_state, member.ring, member.controller, member.fences.pair, now
    )
    result["witness"] = witness.described(context)
    if request.lost:
        lost = sorted({node_named(member.cluster_state.config, name).id for name in request.lost})
        result["foreseen"] = predict_quorum(member.cluster_state, member.ring, lost, request.how)
    return result


def update(context: RequestContext, request: QuorumUpdate, now: Now) -> list[Effect]:
    """Change quorum options, votes or the profile. An empty value removes an option."""

    def serve(member: Member) -> list[Effect]:
        pairs = dict(request.options)
        _validate_options(member, pairs)

        def edit(config: RingConfig) -> RingConfig:
            changed = _with_options(config, pairs)
            require_quorum(member.ring, member.cluster_state.members, changed)
            return changed

        nodes = _with_options(member.ring.log.voters.newest, pairs).nodes
        if not any(node.votes for node in nodes):
            raise Refused(
                [Finding.error("no-votes", "votes", "at least one node must have a vote")]
            )

        edit(member.ring.log.voters.newest)  # a dry run, so that errors are reported at once
        return list(
            member.proposals.edit(
                edit, now, _reply_when_committed(context, {"updated": sorted(pairs)})
            )
        )

    return context.on_leader(serve, now, lookup="pcsx quorum config")


def _validate_options(member: Member, pairs: dict[str, str]) -> None:
    for name in pairs:
        if name.startswith("votes."):
            node_named(member.cluster_state.config, name.removeprefix("votes."))
    findings = list(quorum_findings(pairs, PROFILES))
    if any(finding.severity is Severity.ERROR for finding in findings):
        raise Refused(findings)


def _with_options(config: RingConfig, pairs: dict[str, str]) -> RingConfig:
    options = dict(config.options)
    for name, value in pairs.items():
        if name == "profile":
            config = replace(config, profile=value)
        elif name.startswith("votes."):
            node_name = name.removeprefix("votes.")
            nodes = tuple(
                replace(node, votes=int(value)) if node.name == node_name else node
                for node in config.nodes
            )
            config = replace(config, nodes=nodes)
        elif value:
            options[name] = value
        else:
            options.pop(name, None)
    return replace(config, options=tuple(sorted(options.items())))


def expect(context: RequestContext, request: QuorumExpect, now: Now) -> list[Effect]:
    """Remove the votes of absent nodes until the given number of votes is expected.

    The nodes get their votes back once they have caught up. Like all changes, this needs quorum.
    """

    def serve(member: Member) -> list[Effect]:
        edit = partial(_with_expected_votes, request.votes, member.cluster_state.members)
        edit(member.ring.log.voters.newest)
        return list(
            member.proposals.edit(
                edit, now, _reply_when_committed(context, {"expected": request.votes})
            )
        )

    return context.on_leader(serve, now, lookup="pcsx quorum config")


def _with_expected_votes(votes: int, members: Collection[int], config: RingConfig) -> RingConfig:
    """Return *config* without the votes of some absent nodes, so that exactly *votes* remain."""
    total = sum(node.votes for node in config.nodes)
    # For each vote count that can be reached, the nodes to exclude. Earlier nodes are preferred.
    excluded: dict[int, tuple[int, ...]] = {total: ()}
    for node in config.nodes:
        if node.id not in members:
            for remaining, ids in list(excluded.items()):
                excluded.setdefault(remaining - node.votes, (*ids, node.id))
    if votes not in excluded:
        nearest = min(excluded, key=lambda remaining: abs(remaining - votes))
        text = (
            f"the expected vote count is {total}; excluding the absent nodes would make it "
            f"{nearest}, not {votes}"
        )
        hint = "To set a node's votes, run: pcsx quorum update votes.NODE=N"
        raise Refused([Finding.error("expected-votes", str(votes), text, hint=hint)])
    for id in excluded[votes]:
        config = without_vote(config, id)
    return config


def unblock(context: RequestContext, _request: QuorumUnblock, now: Now) -> list[Effect]:
    """Cancel `wait_for_all` for the current members. The next leader records it."""
    member = context.member
    if not member.ring.log.blocked:
        return context.ok({"unblocked": False})
    effects = member.multicast(messages.UnblockQuorum(context.user), now)
    return [*effects, *context.ok({"unblocked": True})]


def _reply_when_committed(
    context: RequestContext, answer: dict[str, object]
) -> Callable[[Proposed, Now], list[Effect]]:
    """Return a callback that replies to the client with the result of a proposal."""

    def on_proposed(proposed: Proposed, now: Now) -> list[Effect]:
        if proposed.refusal:
            return context.fail(NoQuorum(f"not changed: {proposed.refusal}"))
        if not proposed.is_committed:
            return unchanged(context, answer, now)
        return context.ok({**answer, "changed": True})

    return on_proposed
