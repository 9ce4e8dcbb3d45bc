"""Explains quorum for `pcsx quorum`: the voters, the effect of losing a node, and pending waits.

The functions only read. They use the ring's own quorum rules, so that the explanation matches the
behaviour. *pair* provides the state of a two-node cluster.

In the reply, `owed` is the votes that a learner gets back once it has caught up, and `blocked`
means that `wait_for_all` is still waiting. `admitted` says whether both nodes of a two-node cluster
have accepted this boot, so that it may fence its partner without quorum.
"""

from collections.abc import Collection
from dataclasses import replace

from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.fencing.pair import Pair
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import Finding, Refused
from pcsx.replies import QuorumForecast, QuorumReply, TakeoverDelay, VoterSummary
from pcsx.ring.admission_proofs import ADMISSION_PROOFS, ADMISSIONS
from pcsx.ring.config import FORMER_TIMEOUT, WITNESS, RingConfig
from pcsx.ring.exposed_keys import EXPOSED
from pcsx.ring.force_new import must_rejoin
from pcsx.ring.log.reconfiguration import LEFT, MUST_REJOIN, owed_votes, without_leaver
from pcsx.ring.quorum import Voters, is_on, tally, tie_breaker
from pcsx.ring.ring import Ring
from pcsx.status.address_problems import missing_address_advice
from pcsx.text.split_brain import force_new_advice
from pcsx.values import Now

_INTERNAL_OPTIONS = (LEFT, MUST_REJOIN, EXPOSED, ADMISSIONS, ADMISSION_PROOFS, FORMER_TIMEOUT)


def explain_quorum(
    cluster_state: ClusterState, ring: Ring, controller: Controller, pair: Pair, now: Now
) -> QuorumReply:
    """Return the state of quorum on this node, with reasons."""
    config = ring.log.voters.newest
    voters = ring.log.voters
    quorum = cluster_state.quorum
    tie = tie_breaker(config)
    owed = owed_votes(config)
    nodes: list[VoterSummary] = [
        {
            "name": node.name,
            "id": node.id,
            "votes": node.votes,
            "owed": owed.get(node.id, 0),
            "present": node.id in cluster_state.members,
            "tie_breaker": node.id == tie,
            "must_rejoin": must_rejoin(config, node.id),
        }
        for node in config.nodes
    ]

    return {
        "quorate": quorum.quorate,
        "votes": quorum.votes,
        "expected_votes": quorum.expected,
        "needed_votes": quorum.needed,
        "reason": quorum.reason,
        "flags": list(quorum.flags),
        "two_node": bool(voters.pair),
        "changing": voters.joint is not None,
        "left_out": cluster_state.left_out,
        "address_advice": address_advice(cluster_state),
        "uncommitted_addresses": bool(ring.uncommitted_addresses),
        "blocked": ring.log.blocked,
        "admitted": ring.log.solo.is_admitted,
        "nodes": nodes,
        # The ring also keeps its own bookkeeping among the options; that is left out.
        "options": {
            name: value
            for name, value in config.options
            if "_votes" not in name and name not in _INTERNAL_OPTIONS
        },
        "failure_timeout_ms": cluster_state.config.timers.down_ms,
        "longest_timeout_ms": cluster_state.config.longest_down_ms,
        "solo": pair.describe(now),
        "newer_elsewhere": newer_elsewhere(cluster_state, ring),
        "waits": waits_of(cluster_state, controller, now),
        "sentences": describe_quorum(cluster_state, ring, pair, now),
    }


def waits_of(cluster_state: ClusterState, controller: Controller, now: Now) -> list[TakeoverDelay]:
    """Return the waits for lost nodes that cannot be fenced: kind, length, end and reason."""
    waits: list[TakeoverDelay] = []
    for node in cluster_state.config.nodes:
        entry = controller.takeover_waits.wait_and_end(node.id) if cluster_state.in_charge else None
        if entry is None:
            continue
        wait, end_ms = entry
        waits.append(
            {
                "node": node.name,
                "kind": wait.kind,
                "wait_ms": wait.wait_ms,
                "left_ms": None if end_ms is None else max(0, end_ms - now.ms),
                "row": wait.row,
                "why": wait.why,
            }
        )
    return waits


def describe_quorum(cluster_state: ClusterState, ring: Ring, pair: Pair, now: Now) -> list[str]:
    """Return sentences about the present quorum and about the loss of each node."""
    voters = ring.log.voters
    quorum = cluster_state.quorum
    names = names_of(cluster_state, voters)

    lines = []
    if quorum.quorate:
        lines.append(f"This partition has quorum, with {quorum.votes} of {quorum.expected} votes.")
    else:
        lines.append(f"This partition has no quorum: {quorum.reason}.")
    lines += address_advice(cluster_state)

    if cluster_state.left_out:
        lines.append(
            f"The other nodes have formed a membership without this one: {cluster_state.left_out}."
        )
    if ring.log.blocked:
        lines.append(
            "This node has just started, and is waiting for all voters (wait_for_all). To stop "
            "waiting, run `pcsx quorum unblock`."
        )
    if text := newer_elsewhere(cluster_state, ring):
        lines.append(text)
    if text := pair.describe(now):
        lines.append(text[0].upper() + text[1:] + ".")

    for node in voters.newest.nodes:
        if quorum.quorate and node.id in cluster_state.members and node.votes:
            lines.append(
                _describe_loss(
                    voters, ring.log.with_witness(cluster_state.members), (node.id,), names
                )
            )
    return lines


def address_advice(cluster_state: ClusterState) -> list[str]:
    """Return advice for each of this node's addresses that is not assigned to a local interface."""
    names = [str(node.name) for node in cluster_state.config.nodes]
    return [
        "{} Run `{}`.".format(*missing_address_advice(cluster_state.name, link, lost.host, names))
        for link, lost in cluster_state.missing_addresses.items()
    ]


def newer_elsewhere(cluster_state: ClusterState, ring: Ring) -> str:
    """Return a warning and advice if other nodes may have a newer configuration, or else "".

    That is the case from a start until there is quorum: the last changes may be on absent nodes, or
    on this disk without having been committed.
    """
    if cluster_state.quorum.quorate or ring.log.caught_up:
        return ""
    nodes = cluster_state.config.nodes
    absent = [str(node.name) for node in nodes if node.id not in cluster_state.members]
    if not absent:
        return ""
    return (
        "This node might be missing changes that were made before it started, so do not restore a "
        f"backup. Start {' and '.join(absent)}, or repair the network. {force_new_advice(absent)} "
        "to continue with the state on this node's disk."
    )


def predict_quorum(
    cluster_state: ClusterState, ring: Ring, lost: Collection[int], how: str = "lost"
) -> QuorumForecast:
    """Predict the state of quorum if the nodes *lost* left this partition at once.

    *how* is `lost`, `stopped` (a clean shutdown), or `removed` from the configuration.
    """
    voters = ring.log.voters
    members = ring.log.with_witness(cluster_state.members)
    names = names_of(cluster_state, voters)

    if how != "lost":
        voters = Voters(_config_after_leaving(voters.newest, lost, removed=how == "removed"))
    remaining = [id for id in members if id not in lost]
    count = tally(voters, remaining)
    steps = _last_man_standing_steps(voters.newest, remaining) if count.quorate else []
    return {
        "quorate": count.quorate,
        "votes": count.votes,
        "expected_votes": count.expected,
        "needed_votes": count.needed,
        "sentence": _describe_loss(voters, members, lost, names),
        "then": steps,
        "reason": count.reason,
    }


def _config_after_leaving(
    config: RingConfig, gone: Collection[int], *, removed: bool
) -> RingConfig:
    """Return *config* after the nodes *gone* have shut down cleanly, or were *removed*."""
    if removed:
        return replace(config, nodes=tuple(n for n in config.nodes if n.id not in gone))
    for node in sorted(gone):
        config = without_leaver(config, node, 0)
    return config


def _last_man_standing_steps(config: RingConfig, remaining: Collection[int]) -> list[str]:
    """Return the votes that `last_man_standing` removes step by step, as text."""
    steps: list[str] = []
    if not is_on(config, "last_man_standing"):
        return steps
    for node in config.nodes:
        voting = sum(1 for other in config.nodes if other.votes)
        if node.votes and node.id not in remaining and voting > 2:
            nodes = tuple(replace(n, votes=0) if n.id == node.id else n for n in config.nodes)
            config = replace(config, nodes=nodes)
            count = tally(Voters(config), remaining)
            steps.append(
                f"without the vote of {node.name}, quorum requires {count.needed} of "
                f"{count.expected} votes"
            )
    return steps


def require_quorum(ring: Ring, members: Collection[int], config: RingConfig) -> None:
    """Raise `Refused` if *members* have quorum now but would lose it by *config*.

    Such a change could never be committed, and the resources would stop.
    """
    able_voters = ring.log.filter_able_voters(members)
    count = tally(Voters(config), able_voters)
    if ring.log.voters.have_quorum(able_voters) and not count.quorate:
        text = f"the online nodes would lose quorum: {count.reason}"
        hint = "Start the missing nodes first, or remove them: pcsx cluster node remove NODE"
        raise Refused([Finding.error("quorum-lost", "votes", text, hint=hint)])


def names_of(cluster_state: ClusterState, voters: Voters) -> dict[int, str]:
    """Return the names of the nodes and the witness by id, for texts."""
    # While a node is being removed, the newest configuration lacks it, but it can be a member.
    ids = (*cluster_state.members, *(node.id for node in cluster_state.config.nodes))
    names = {id: cluster_state.name_of(id) for id in ids}
    names |= {node.id: str(node.name) for node in voters.newest.nodes}
    return names | {WITNESS: "the witness"}


def _describe_loss(
    voters: Voters, members: Collection[int], lost: Collection[int], names: dict[int, str]
) -> str:
    lost_names = " and ".join(names[id] for id in sorted(lost))
    remaining = [id for id in sorted(members) if id not in lost]
    if not remaining:
        return f"Without {lost_names}: no node would be left in this partition."
    survivors = " ".join(names[id] for id in remaining)
    count = tally(voters, remaining)
    if count.quorate:
        votes = f"{count.votes} of {count.expected} votes"
        return f"Without {lost_names}: {survivors} would continue, with {votes}."
    if voters.pair and len(remaining) == 1 and remaining[0] in voters.pair:
        outcome = (
            "would keep its own services running while it fences the lost node, and then continue "
            "alone"
        )
        return f"Without {lost_names}: {survivors} {outcome}."
    votes = f"{count.votes} of the {count.needed} votes needed for quorum"
    return f"Without {lost_names}: {survivors} would stop, with {votes}."
