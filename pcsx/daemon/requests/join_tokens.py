"""Requests about join tokens: create, list and revoke them.

A token is revoked by recording it again as expired, which nodes of every release understand.
"""

from collections.abc import Mapping
from dataclasses import replace

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext, reporting
from pcsx.daemon.requests.reading import bytes_of
from pcsx.daemon.state.tokens import TokenMade, hidden
from pcsx.errors import Failed, NoQuorum, PcsxError
from pcsx.protocol import ClusterToken, TokenList, TokenRecord, TokenRevoke
from pcsx.ring.config import Address
from pcsx.ring.config_changes import require_settled_suite
from pcsx.ring.port import Proposed
from pcsx.ring.transport.first_trust import Token, digest_of
from pcsx.values import Now

TTL_MAX_S = 7 * 86400


def token(context: RequestContext, request: ClusterToken, now: Now) -> list[Effect]:
    """Create a join token. It contains the address of this node, which the new node contacts."""
    member = context.member
    if not 1 <= request.ttl_s <= TTL_MAX_S:
        raise Failed(f"a token's lifetime must be between 1 s and {TTL_MAX_S // 86400} days")
    if not member.cluster_state.quorum.quorate:
        raise NoQuorum("creating a token requires quorum")
    config = member.cluster_state.config
    require_settled_suite(config, "create a token")
    own_node = config.node(member.me)
    new_token = Token(
        config.cluster,
        digest_of(own_node.key, config.suite),
        context.life_cycle.own.entropy(16),
        tuple(f"{address.host} {address.port}" for address in own_node.addresses),
        config.suite,
    )
    until_s = now.wall_s + request.ttl_s
    result_json = {
        "token": new_token.to_text(),
        "until_s": until_s,
        "node": str(own_node.name),
        "id": new_token.id.hex(),
    }

    def answer(result: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
        failed = isinstance(result, PcsxError)
        return context.answer(result if failed else result_json, last)

    shared = hidden(new_token.shared, new_token.id, member.me, context.life_cycle.own.me.identity)
    token_record = TokenRecord(new_token.id.hex(), shared.hex(), until_s)
    record_context = replace(context, request=token_record, answer=answer)
    if len(member.cluster_state.members) > 1:  # other members reach this node, so its address works
        return record(record_context, token_record, now)

    def record_if_reachable(missing: dict[int, Address], later: Now) -> list[Effect]:
        try:
            for link, lost in missing.items():
                raise Failed(
                    f"the address {lost.host} is not assigned to any interface of "
                    f"{own_node.name}, so new nodes would not be able to join",
                    f"pcsx cluster link update {link} {own_node.name}=ADDRESS",
                )
            return record(record_context, token_record, later)
        except PcsxError as error:
            return context.fail(error)

    return context.node.contacts.find_missing(own_node.addresses, record_if_reachable)


def record(context: RequestContext, request: TokenRecord, now: Now) -> list[Effect]:
    """Commit a token that a member has created, as the leader."""

    def serve(member: Member) -> list[Effect]:
        id = bytes_of(request.id, "the token's id")
        shared = bytes_of(request.shared, "its secret")
        fact = TokenMade(id, shared, request.until_s, context.user)

        def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
            if not proposed.is_committed:
                return list(
                    context.fail(NoQuorum(f"the token was not recorded: {proposed.refusal}"))
                )
            return list(context.ok({"until_s": request.until_s}))

        return list(member.proposals.propose(fact, now, on_proposed))

    return context.on_leader(serve, now, repeatable=True)


@reporting
def listed(context: RequestContext, _request: TokenList, now: Now) -> dict[str, object]:
    """Return the valid tokens, without their secrets."""
    valid = context.member.ledger.trust.valid(now.wall.timestamp())
    return {
        "tokens": [
            {"id": entry.id.hex(), "until_s": entry.until_s, "by": entry.by} for entry in valid
        ]
    }


def revoke(context: RequestContext, request: TokenRevoke, now: Now) -> list[Effect]:
    """Revoke a join token."""
    if not context.member.cluster_state.quorum.quorate:
        raise NoQuorum("revoking a token requires quorum")
    token_record = TokenRecord(request.token, shared="", until_s=0)
    return record(replace(context, request=token_record), token_record, now)


def revoke_known_to(node: int, member: Member, by: str, now: Now) -> list[Effect]:
    """Revoke the tokens whose keys *node* can read, as the leader."""
    valid = member.ledger.trust.valid(now.wall.timestamp())
    readable = [token for token in valid if token.issuer in (0, node)]  # 0: any node can read it
    revocations = [TokenMade(token.id, shared=b"", until_s=0, by=by) for token in readable]
    return [effect for fact in revocations for effect in member.proposals.propose(fact, now)]
