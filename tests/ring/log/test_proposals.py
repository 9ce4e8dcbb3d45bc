"""Each proposal is answered once, whatever becomes of the node that led."""

from dataclasses import replace

import pytest

from pcsx.ring.log.elections import NOT_KNOWN
from pcsx.ring.port import (
    FenceIntentRecorded,
    Leave,
    Propose,
    Proposed,
    ReadBarrier,
    ReadBarrierResult,
    Reconfigure,
    RecordFenceIntent,
)
from pcsx.ring.quorum import keep_ms
from tests.ring.log.proposals_support import cut_off_leader
from tests.ring.world import World


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("heals_after_ms", [50, 4000, 12_000])
def test_proposals_of_a_cut_off_leader_are_answered(seed: int, heals_after_ms: int) -> None:
    world, leader = cut_off_leader(seed)
    tickets = [world.propose(leader, b"%d" % number) for number in range(12)]
    world.run(heals_after_ms)
    world.cut = set()
    world.settle()
    world.run(keep_ms(world.timers))
    answers = world.sites[leader].proposed
    assert set(tickets) <= set(answers)
    for ticket in tickets:
        index = answers[ticket].index
        assert index == 0 or world.history[index][1] == world.proposals[ticket]


def test_a_cut_off_leader_answers_without_the_others() -> None:
    world, leader = cut_off_leader(1)
    ticket = world.propose(leader, b"x")
    world.run(world.timers.down_ms * 3 + keep_ms(world.timers))
    assert "not known" in world.sites[leader].proposed[ticket].refusal


def test_new_leadership_answers_proposals_that_others_truncated() -> None:
    world, leader = cut_off_leader(2)
    tickets = [world.propose(leader, b"%d" % number) for number in range(12)]
    world.run(world.timers.down_ms * 2)
    world.cut = set()
    world.settle()
    for node in set(world.sites) - {leader}:
        world.crash(node)
    world.run(50)
    world.start(*(set(world.sites) - {leader}))
    world.settle()
    again = [world.propose(world.leader() or 0, b"again %d" % number) for number in range(12)]
    world.run(keep_ms(world.timers) * 2)
    answers = world.sites[leader].proposed
    assert set(tickets) <= set(answers)
    assert all(any(t in site.proposed for site in world.sites.values()) for t in again)


def test_change_of_votes_is_answered_after_another_leader_completes_it() -> None:
    for after_ms in range(1, 12):
        world = World(3, after_ms)
        world.start()
        world.settle()
        world.run(1000)
        leader = world.leader()
        assert leader is not None
        newest = world.machine(leader).log.voters.newest
        nodes = tuple(replace(node, votes=1 + (node.id == 3)) for node in newest.nodes)
        ticket = world.reconfigure(leader, replace(newest, nodes=nodes))
        world.run(after_ms)
        others = set(world.sites) - {leader}
        world.cut = {pair for other in others for pair in ((leader, other), (other, leader))}
        world.run(world.timers.down_ms * 2)
        world.cut = set()
        world.settle()
        world.run(keep_ms(world.timers))
        assert ticket in world.sites[leader].proposed


def test_leaving_node_answers_its_proposals_and_reads() -> None:
    world, leader = cut_off_leader(3)
    site = world.sites[leader]
    ticket = world.propose(leader, b"x")
    world.run(world.timers.down_ms * 2)
    assert site.machine is not None and ticket not in site.proposed
    world.step(site, ReadBarrier(70))
    effects = site.machine.step(Leave(), world.now(site))
    assert Proposed(ticket, 0, NOT_KNOWN) in effects

    refusal = "this node has left the cluster"
    after = [
        Propose(71, b"y"),
        Reconfigure(72, world.config),
        ReadBarrier(73),
        RecordFenceIntent(74, 1, 1),
    ]
    answers = [site.machine.step(event, world.now(site)) for event in after]
    assert answers == [
        [Proposed(71, 0, refusal)],
        [Proposed(72, 0, refusal)],
        [ReadBarrierResult(73, refusal)],
        [FenceIntentRecorded(74, refusal)],
    ]
