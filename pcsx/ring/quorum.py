"""Quorum: votes, the tie-breaker, and their description for `pcsx quorum status`.

The weight of a node is twice its votes, plus 1 for the tie-breaker node. A set of nodes has quorum
if it has more than half of the total weight, so any two quorums of one configuration intersect.
"""

from collections.abc import Collection, Mapping
from dataclasses import field
from functools import lru_cache
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import WITNESS, Profile, RingConfig, RingNode
from pcsx.values import parse_bool

KEEP_MS_MIN: Final = 5000
FLAGS: Final = ("allow_downscale", "auto_tie_breaker", "last_man_standing", "wait_for_all")
"""Quorum options that are on or off."""


def option(config: RingConfig, name: str) -> str | None:
    """Return the value of the quorum option *name*, or None."""
    return next((value for key, value in config.options if key == name), None)


def is_on(config: RingConfig, name: str) -> bool:
    """Return whether the option *name* is set to a true value."""
    return parse_bool(option(config, name) or "") is True


@lru_cache(maxsize=64)
def tie_breaker(config: RingConfig) -> int:
    """Return the id of the tie-breaker node, or 0 if there is none.

    `auto_tie_breaker` enables it. `auto_tie_breaker_node` is `lowest` (the default), `highest`, or
    a list of ids or names, of which the first voter is used.
    """
    voters = [node for node in config.nodes if node.votes > 0]
    if not voters or not is_on(config, "auto_tie_breaker"):
        return 0
    setting = option(config, "auto_tie_breaker_node") or "lowest"
    if setting == "lowest":
        return voters[0].id
    if setting == "highest":
        return voters[-1].id
    for id_or_name in setting.replace(",", " ").split():
        for voter in voters:
            if id_or_name in (str(voter.id), voter.name):
                return voter.id
    return voters[0].id


@lru_cache(maxsize=64)
def weights(config: RingConfig) -> Mapping[int, int]:
    """Return the weight of each voter, by id."""
    tie_breaker_id = tie_breaker(config)
    witness_weight = {} if config.witness is None else {WITNESS: 2 * config.witness.votes}
    return witness_weight | {
        node.id: 2 * node.votes + (1 if node.id == tie_breaker_id else 0)
        for node in config.nodes
        if node.votes > 0
    }


def has_quorum(config: RingConfig, nodes: Collection[int]) -> bool:
    """Return whether *nodes* have quorum under *config*."""
    return is_majority(weights(config), nodes)


@dataclass(frozen=True, slots=True)
class Voters:
    """The voters of one configuration or, during joint consensus, of the old and the new one."""

    config: RingConfig
    joint: RingConfig | None = None
    """New configuration of a JOINT entry. While it is set, a decision needs a quorum of both."""
    timers: Profile = field(init=False, repr=False, compare=False)
    """Timers of the newest configuration."""
    pair: tuple[int, ...] = field(init=False, repr=False, compare=False)
    """Both voters if the newest configuration is a two-node cluster, and otherwise empty.

    That means two voters with equal votes, and no tie-breaker or witness, so that neither node is a
    quorum on its own.
    """
    ids: tuple[int, ...] = field(init=False, repr=False, compare=False)
    """Ids of all voters, sorted."""
    has_witness: bool = field(init=False, repr=False, compare=False)
    """Whether a witness votes, in either configuration."""
    _weights: tuple[Mapping[int, int], ...] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        configs = (self.config,) if self.joint is None else (self.config, self.joint)
        object.__setattr__(self, "timers", self.newest.timers)
        all_weights = tuple(weights(config) for config in configs)
        ids = tuple(sorted({node for weight in all_weights for node in weight}))
        object.__setattr__(self, "_weights", all_weights)
        object.__setattr__(self, "ids", ids)
        object.__setattr__(self, "has_witness", WITNESS in ids)
        object.__setattr__(self, "pair", _find_pair(self.newest))

    @property
    def newest(self) -> RingConfig:
        """The configuration that applies once any change in progress is complete."""
        return self.joint or self.config

    @property
    def nodes(self) -> tuple[RingNode, ...]:
        """The nodes of both configurations, sorted by id. The newer definition takes precedence."""
        nodes_by_id = {node.id: node for node in self.config.nodes}
        nodes_by_id |= {node.id: node for node in self.joint.nodes} if self.joint else {}
        return tuple(nodes_by_id[id] for id in sorted(nodes_by_id))

    def have_quorum(self, nodes: Collection[int]) -> bool:
        """Return whether *nodes* have quorum."""
        has_old_quorum = is_majority(self._weights[0], nodes)
        # During a change, a quorum of only one side could decide against a quorum of the other.
        return has_old_quorum and (self.joint is None or is_majority(self._weights[1], nodes))

    def agreed(self, values: Mapping[int, int]) -> int:
        """Return the highest value that a quorum has reached; missing nodes count as 0."""
        # An entry that only one side of a change has could be lost to a leader of the other side.
        return min(quorum_value(weight, values) for weight in self._weights)


def _find_pair(config: RingConfig) -> tuple[int, ...]:
    weight = weights(config)
    if len(weight) != 2 or len(set(weight.values())) != 1:
        return ()
    # With either of these, one node can have quorum, and could lead while the other continues
    # alone.
    if tie_breaker(config) or config.witness is not None:
        return ()
    return tuple(sorted(weight))


def is_majority(weight: Mapping[int, int], nodes: Collection[int]) -> bool:
    """Return whether *nodes* have more than half of the *weight*."""
    present = absent = 0
    for node, votes in weight.items():
        if node in nodes:
            present += votes
        else:
            absent += votes
    # Exactly half is not enough, or both halves of a split cluster would have quorum.
    return present > absent


def quorum_value(weight: Mapping[int, int], values: Mapping[int, int]) -> int:
    """Return the highest value that nodes with more than half of the *weight* have reached."""
    total = sum(weight.values())
    sum_so_far = 0
    reached = sorted(
        ((values.get(node, 0), node_weight) for node, node_weight in weight.items()), reverse=True
    )
    for value, node_weight in reached:
        sum_so_far += node_weight
        if 2 * sum_so_far > total:
            return value
    return 0


@dataclass(frozen=True, slots=True)
class Tally:
    """The votes of a partition, as administrators count them."""

    votes: int
    expected: int
    needed: int
    quorate: bool
    reason: str


def tally(voters: Voters, nodes: Collection[int]) -> Tally:
    """Return the votes of *nodes* by the newest configuration, and whether they have quorum."""
    config = voters.newest
    votes = {node.id: node.votes for node in config.nodes}
    if config.witness is not None:
        votes[WITNESS] = config.witness.votes

    expected = sum(votes.values())
    present = sum(votes.get(node, 0) for node in set(nodes))
    needed = expected // 2 + 1
    if tie_breaker(config) in nodes and expected % 2 == 0:
        needed = max(1, expected // 2)
    quorate = voters.have_quorum(nodes)

    absent = set(voters.ids).difference(nodes)
    absent_names = [str(node.name) for node in voters.nodes if node.id in absent]
    missing = " ".join(absent_names)
    if WITNESS in absent:
        missing = f"{missing} and the witness" if missing else "the witness"

    if quorate:
        reason = "all votes present" if not missing else f"without {missing}"
    elif voters.joint is not None and has_quorum(config, nodes):
        reason = f"the old configuration has no quorum without {missing}"
    else:
        reason = (
            f"only {present} of the {needed} votes needed for quorum are present; missing: "
            f"{missing}"
        )
    return Tally(present, expected, needed, quorate, reason)


def flags_of(voters: Voters, *, blocked: bool) -> tuple[str, ...]:
    """Return the reasons why quorum differs from a plain majority, sorted.

    These are the enabled quorum options, `two_node`, `witness`, `changing` (the voters are being
    changed) and `blocked` (this node is waiting for all voters).
    """
    config = voters.newest
    flags = {name: is_on(config, name) for name in FLAGS}
    flags |= {
        "two_node": bool(voters.pair),
        "witness": config.witness is not None,
        "changing": voters.joint is not None,
        "blocked": blocked,
    }
    return tuple(sorted(name for name, is_set in flags.items() if is_set))


def keep_ms(timers: Profile) -> int:
    """Return how long a node keeps quorum after its leader was last confirmed."""
    return max(2 * timers.down_ms, KEEP_MS_MIN)


def longest_keep_ms(config: RingConfig) -> int:
    """Return how long another node may keep quorum. A wait for a lost node must outlast this."""
    return max(2 * config.longest_down_ms, KEEP_MS_MIN)


def is_voters_change(old: RingConfig, new: RingConfig) -> bool:
    """Return whether *new* changes the weights of *old*, and so needs joint consensus."""
    # Weights, not votes: moving the tie-breaker in one step also leaves disjoint quorums.
    return dict(weights(old)) != dict(weights(new))


def waits_for_all(config: RingConfig) -> bool:
    """Return whether a node that starts waits until it has seen all voters once."""
    return is_on(config, "wait_for_all")
