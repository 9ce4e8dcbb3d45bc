"""Which fencings count against a resource, and without which node the others go on."""

from dataclasses import replace

import pytest

from pcsx.daemon.state.failure_fencings import (
    OTHER_COUNTS_S,
    STOP_COUNTS_S,
    FailureFencings,
    FencingCause,
)
from pcsx.daemon.state.fence_limits import keeps_quorum_without
from pcsx.ring.config import Address, WitnessConfig
from tests.sim.cluster import configuration


def fence(counts: FailureFencings, node: int, wall_s: int, action: str = "stop") -> None:
    counts.apply(FencingCause(node, 1, (("db", action),), wall_s))
    counts.fenced(node, 1, wall_s)


@pytest.mark.parametrize(
    ("action", "counts_s"), [("stop", STOP_COUNTS_S), ("monitor", OTHER_COUNTS_S)]
)
def test_a_first_fencing_expires_and_a_second_does_not(action: str, counts_s: int):
    counts = FailureFencings()
    fence(counts, 1, 0, action)
    fence(counts, 2, counts_s, action)
    assert not counts.kept_off
    fence(counts, 3, 2 * counts_s - 1, action)
    counts.fenced(4, 1, 100 * counts_s)
    assert counts.kept_off == {"db": [(2, action), (3, action)]}


def test_attempts_that_fence_nothing_do_not_count():
    counts = FailureFencings()
    for _ in range(3):
        counts.apply(FencingCause(1, 1, (("db", "stop"),), 0))
    counts.apply(FencingCause(2, 1, (("db", "stop"),), 0))
    counts.fenced(1, 1, 0)
    counts.fenced(2, 2, 0)  # a later boot, lost for another reason
    assert not counts.kept_off


def voting(*votes: int):
    config = configuration(len(votes))
    nodes = tuple(replace(n, votes=v, boot=1) for n, v in zip(config.nodes, votes, strict=True))
    return replace(config, nodes=nodes)


@pytest.mark.parametrize(
    ("votes", "boots", "goes_on"),
    [
        ((1, 1, 1), {1: 1, 2: 1, 3: 1}, True),
        ((1, 1, 1), {1: 1, 2: 1}, False),
        ((3, 1, 1), {1: 1, 2: 1, 3: 1}, False),
        ((1, 1), {1: 1, 2: 1}, True),
        ((1, 1), {1: 1, 2: 2}, False),  # a boot that the pair has not admitted
        ((1, 0), {1: 1, 2: 1}, False),  # the only voter, beside a node that is catching up
        ((0, 1), {1: 1, 2: 1}, True),
    ],
)
def test_the_others_go_on_by_their_votes_or_by_the_solo_rule(votes, boots, goes_on):
    assert keeps_quorum_without(1, voting(*votes), boots, 0) == goes_on


def test_a_witness_counts_only_while_it_answers():
    witness = WitnessConfig((Address("10.0.0.9", 5451),), bytes(32), 1, 1)
    config = replace(voting(1, 1), witness=witness)
    assert [keeps_quorum_without(1, config, {1: 1, 2: 1}, votes) for votes in (0, 1)] == [
        False,
        True,
    ]
