"""Requests about the cluster's witness: add it, remove it, and show whether it is reachable.

The witness is a tie-breaking voter outside of the cluster, like Corosync's qnetd. A `WitnessConfig`
is its entry in the cluster's configuration: addresses, public key and a nonce.
"""

from dataclasses import replace

from pcsx.cib.resources.virtual_ips import require_no_virtual_ip
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.newest import unchanged
from pcsx.daemon.requests.reading import addresses_of, bytes_of
from pcsx.daemon.status.quorum_messages import require_quorum
from pcsx.daemon.witness.line import Enrolled, EnrolmentRefused
from pcsx.errors import Failed, NoQuorum, PcsxError
from pcsx.protocol import WitnessAdd, WitnessSet
from pcsx.replies import WitnessSummary
from pcsx.ring.config import RingConfig, WitnessConfig
from pcsx.ring.config_changes import require_settled_suite
from pcsx.ring.port import Proposed
from pcsx.ring.quorum import is_on
from pcsx.ring.transport.first_trust import Token, UnusableToken
from pcsx.values import Now


def add(context: RequestContext, request: WitnessAdd, now: Now) -> list[Effect]:
    """Enrol the cluster at the witness that issued the token, then commit the witness's vote."""
    member = context.member
    if not member.cluster_state.quorum.quorate:
        raise NoQuorum("adding a witness requires quorum")
    config = member.ring.log.voters.newest
    _check_config(config, adding=True)
    # Check quorum with a placeholder witness, before the real one registers the cluster.
    with_witness = replace(config, witness=WitnessConfig((), bytes(32), 0))
    require_quorum(member.ring, member.cluster_state.members, with_witness)
    try:
        token = Token.from_text(request.token, (config.suite,))
    except UnusableToken as error:
        raise Failed(
            f"the token is for the cipher suite {error.suite}, but the cluster uses {config.suite}",
            f"On the witness host, run: pcsx witness token --cipher {config.suite}",
        ) from None
    except ValueError as error:
        hint = "To create a new token, run pcsx witness token on the witness host."
        raise Failed(f"the token is not valid: {error}", hint) from None
    # A virtual IP with the witness's address would receive its traffic.
    hosts = [hint.partition(" ")[0] for hint in token.hints]
    require_no_virtual_ip(member.ledger.replica.cib, "the witness", hosts)

    def on_enrolled(result: Enrolled | EnrolmentRefused, later: Now) -> list[Effect]:
        if isinstance(result, EnrolmentRefused):
            return list(context.fail(result.error))
        # The witness's key is valid only for the token's cipher suite, so it could not authenticate
        # after a change of the suite.
        if member.cluster_state.config.suite is not token.suite:
            return context.fail(
                Failed("the cipher suite was changed in the meantime", "Try again.")
            )
        witness = result.witness
        addresses = tuple(f"{address.host} {address.port}" for address in witness.addresses)
        witness_set = WitnessSet(addresses, witness.key.hex(), witness.nonce)
        try:
            return list(decide(replace(context, request=witness_set), witness_set, later))
        except PcsxError as error:
            return list(context.fail(error))

    return context.node.contacts.enroll(token, on_enrolled, now)


def decide(context: RequestContext, request: WitnessSet, now: Now) -> list[Effect]:
    """Commit the witness, or its removal, on the leader."""
    witness = None
    if request.key:
        if not request.addresses or request.nonce < 0:
            raise Failed("a witness needs an address and a non-negative nonce")
        addresses = addresses_of(request.addresses)
        witness = WitnessConfig(addresses, bytes_of(request.key, "its key", 32), request.nonce)

    def serve(member: Member) -> list[Effect]:
        _check_config(member.ring.log.voters.newest, adding=witness is not None)

        def on_proposed(proposed: Proposed, later: Now) -> list[Effect]:
            if not proposed.is_committed and proposed.refusal:
                return list(
                    context.fail(NoQuorum(f"the change was not committed: {proposed.refusal}"))
                )
            where = " ".join(request.addresses)
            if not proposed.is_committed:
                return unchanged(context, {"witness": where}, later)
            return list(context.ok({"witness": where, "changed": True}))

        def edit(config: RingConfig) -> RingConfig:
            if witness is not None:
                require_settled_suite(config, "add a witness")
            changed = replace(config, witness=witness)
            require_quorum(member.ring, member.cluster_state.members, changed)
            return changed

        edit(member.ring.log.voters.newest)  # a dry run, so that errors are reported at once
        return list(member.proposals.edit(edit, now, on_proposed))

    return context.on_leader(serve, now)


def _check_config(config: RingConfig, *, adding: bool) -> None:
    """Raise `Failed` if *config* cannot have a witness, or has none to remove."""
    if adding:
        require_settled_suite(config, "add a witness")
    if adding and config.witness is not None:
        raise Failed("this cluster already has a witness", "First run pcsx quorum witness remove.")
    if adding and is_on(config, "auto_tie_breaker"):
        raise Failed(
            "a cluster cannot have both a witness and a tie-breaker",
            "To remove the tie-breaker, run: pcsx quorum update auto_tie_breaker=",
        )
    if not adding and config.witness is None:
        raise Failed(
            "this cluster has no witness", "To add one, run: pcsx quorum witness add TOKEN"
        )


def described(context: RequestContext) -> WitnessSummary | None:
    """Return the witness's address and votes, and whether this node can reach it."""
    witness = context.member.ring.log.voters.newest.witness
    if witness is None:
        return None
    connection = context.node.contacts.line
    return {
        "addresses": [f"{address.host}:{address.port}" for address in witness.addresses],
        "key": witness.key.hex(),
        "votes": witness.votes,
        "here": connection.is_reachable,
        "fault": "" if connection.is_reachable else connection.fault or "not connected yet",
    }
