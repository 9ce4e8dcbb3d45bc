"""The solo rule: the survivor of a two-node cluster continues only with proof of fencing."""

from dataclasses import replace

import pytest

from pcsx.ring.config import RingConfig, next_lineage
from pcsx.ring.log.solo_rule import alone, find_partner, forced, is_admitted
from pcsx.ring.port import Damage, ForceNew
from pcsx.ring.quorum import Voters
from tests.ring.chaos import rest, storm
from tests.ring.world import World, config_of


def booted(config: RingConfig, *boots: int) -> RingConfig:
    pairs = zip(config.nodes, boots, strict=True)
    return replace(config, nodes=tuple(replace(node, boot=boot) for node, boot in pairs))


PAIR = booted(config_of(2), 4, 6)


def pair_at_rest() -> World:
    world = World(2, 5)
    world.start()
    world.settle()
    world.run(1000)
    return world


def lose(world: World, node: int) -> None:
    world.crash(node)
    world.run(world.timers.down_ms + 500)


# --- who may --------------------------------------------------------------------------------------


def test_pair_has_two_equal_voters_and_no_tie_breaker() -> None:
    assert find_partner(Voters(PAIR), 1) == 2 and find_partner(Voters(PAIR), 2) == 1
    assert find_partner(Voters(config_of(3)), 1) == 0
    assert find_partner(Voters(PAIR, config_of(3)), 1) == 0
    assert find_partner(Voters(alone(PAIR, 1, 2), PAIR), 1) == 2, "being made again"
    assert find_partner(Voters(replace(PAIR, options=(("auto_tie_breaker", "1"),))), 1) == 0
    heavier = replace(PAIR, nodes=(replace(PAIR.nodes[0], votes=2), PAIR.nodes[1]))
    assert find_partner(Voters(heavier), 1) == 0


def test_boot_is_admitted_by_its_committed_and_later_entries() -> None:
    assert is_admitted(1, 4, PAIR, [])
    assert not is_admitted(1, 4, None, [])
    assert not is_admitted(1, 5, PAIR, []), "another life"
    assert is_admitted(1, 4, PAIR, [Voters(PAIR, booted(config_of(2), 4, 7))])
    assert not is_admitted(1, 4, PAIR, [Voters(alone(PAIR, 2, 1))])
    assert not is_admitted(1, 4, PAIR, [Voters(booted(config_of(3), 4, 6, 1))])


def test_partner_of_a_lone_node_gets_its_vote_back_later() -> None:
    solo = alone(PAIR, 1, 2)
    assert [node.votes for node in solo.nodes] == [1, 0]
    assert Voters(solo).have_quorum({1}) and not Voters(solo).have_quorum({2})


# --- in a world -----------------------------------------------------------------------------------


@pytest.mark.parametrize("lost", [1, 2])
def test_survivor_continues_by_proof_and_partner_returns(lost: int) -> None:
    world = pair_at_rest()
    here = 3 - lost
    assert world.machine(here).log.solo.target is None
    boot = world.sites[lost].boot.counter
    lose(world, lost)
    assert world.leader() is None
    assert world.machine(here).log.solo.target == (lost, boot)
    ticket = world.prove(here, lost, boot)
    world.run(100)
    assert world.sites[here].proposed[ticket].index and world.leader() == here
    change = world.propose(here, b"alone")
    world.run(1000)
    assert world.sites[here].proposed[change].index and world.machine(here).has_quorum
    world.start(lost)
    world.run(2000)
    rest(world)
    assert [node.votes for node in world.machine(lost).log.committed_config.nodes] == [1, 1]
    lose(world, here)
    assert world.machine(lost).log.solo.target == (here, world.sites[here].boot.counter)


def test_a_proof_about_another_boot_is_refused() -> None:
    world = pair_at_rest()
    lose(world, 2)
    ticket = world.prove(1, 2, world.sites[2].boot.counter + 1)
    world.run(100)
    assert world.sites[1].proposed[ticket].index == 0 and world.leader() is None


def test_node_not_admitted_in_this_boot_never_leads_alone() -> None:
    world = pair_at_rest()
    boot = world.sites[2].boot.counter
    lose(world, 2)
    world.crash(1)
    world.start(1)
    world.run(10_000)
    assert world.machine(1).log.solo.target is None
    ticket = world.prove(1, 2, boot)
    assert world.sites[1].proposed[ticket].index == 0


def test_a_fenced_node_does_not_lead_when_it_returns_first() -> None:
    world = pair_at_rest()
    world.cut |= {(1, 2), (2, 1)}
    world.run(world.timers.down_ms + 500)
    target = world.machine(1).log.solo.target
    assert target is not None
    world.crash(2)
    world.prove(1, *target)
    world.run(200)
    change = world.propose(1, b"alone")
    world.run(200)
    assert world.sites[1].proposed[change].index
    world.crash(1)
    world.cut.clear()
    world.start(2)
    world.run(20_000)
    assert world.leader() is None and world.machine(2).log.solo.target is None
    world.start(1)
    rest(world)


@pytest.mark.parametrize("seed", range(30))
def test_fencing_pair_loses_nothing_in_storms(seed: int) -> None:
    storm(10_000 + seed, count=2, rounds=12)


def test_a_proof_is_refused_while_a_later_boot_is_in_the_view() -> None:
    world = pair_at_rest()
    boot = world.sites[2].boot.counter
    lose(world, 2)
    world.start(2)
    world.run(50, until=lambda: 2 in world.machine(1).log.members)
    world.run(2000, until=lambda: 2 in world.machine(1).log.members)
    ticket = world.prove(1, 2, boot)
    assert not world.sites[1].proposed[ticket].index


def test_a_partner_that_returns_without_its_log_proves_its_earlier_end() -> None:
    world = pair_at_rest()
    lose(world, 2)
    world.sites[2].disk.entries = []
    world.sites[2].disk.damage = Damage.AMNESIAC
    world.start(2)
    rest(world)
    assert world.leader() == 1
    assert [node.votes for node in world.sites[1].config.nodes] == [1, 1]
    assert world.sites[2].disk.damage is Damage.CLEAN


def test_a_change_of_the_voters_is_answered_although_the_partner_was_lost_meanwhile() -> None:
    world = pair_at_rest()
    leader = world.leader()
    assert leader is not None
    base = world.machine(leader).log.voters.newest
    twice = replace(base, nodes=tuple(replace(node, votes=2) for node in base.nodes))
    lost = 3 - leader
    world.crash(lost)
    ticket = world.propose_change(leader, twice, base)
    world.run(world.timers.down_ms + 500)
    assert ticket not in world.sites[leader].proposed and world.leader() is None
    world.prove(leader, lost, world.sites[lost].boot.counter)
    world.run(1000)
    assert world.leader() == leader
    assert world.sites[leader].proposed[ticket].index


def test_a_change_made_from_an_older_configuration_is_refused() -> None:
    world = pair_at_rest()
    leader = world.leader()
    assert leader is not None
    base = world.machine(leader).log.voters.newest
    world.propose_change(leader, replace(base, name="first"), base)
    world.run(500)
    ticket = world.propose_change(leader, replace(base, name="second"), base)
    assert world.sites[leader].proposed[ticket].is_outdated
    assert world.machine(leader).log.voters.newest.name == "first"


# --- begun anew by force --------------------------------------------------------------------------

ANEW = next_lineage(7, bytes(range(7)))


def test_force_new_leaves_one_voter_and_owes_the_other_votes() -> None:
    five = booted(config_of(5), 1, 2, 3, 4, 5)
    anew = forced(five, 3, boot=8, lineage=ANEW, over={1: 6, 2: 1})
    assert [node.votes for node in anew.nodes] == [0, 0, 1, 0, 0]
    assert [node.over for node in anew.nodes] == [6, 2, 0, 4, 5]
    assert Voters(anew).have_quorum({3}) and not Voters(anew).have_quorum({1, 2, 4, 5})
    assert (anew.generation, anew.lineage, anew.node(3).boot) == (1, ANEW, 8)


def test_force_new_gives_a_learner_its_vote_back() -> None:
    solo = alone(PAIR, 1, 2)
    anew = forced(solo, 2, boot=9, lineage=ANEW, over={})
    assert [node.votes for node in anew.nodes] == [0, 1]
    assert Voters(anew).have_quorum({2})


def test_lone_survivor_keeps_all_entries_of_its_log() -> None:
    world = World(3, 5)
    world.start()
    world.settle()
    leader = world.leader()
    assert leader is not None
    survivor = next(node for node in world.sites if node != leader)
    world.propose(leader, b"decided")
    world.run(1000)
    for node in world.sites:
        if node != survivor:
            world.crash(node)
    world.run(world.timers.down_ms + 2000)
    machine = world.machine(survivor)
    assert not machine.has_quorum and world.leader() is None
    before = machine.log.term
    boots = tuple((node, 9) for node in world.sites if node != survivor)
    world.proposals[991] = b"by hand"
    world.step(world.sites[survivor], ForceNew(991, ANEW, boots, (b"by hand",)))
    world.run(2000)
    assert machine.has_quorum and machine.log.is_leading and machine.log.term > before
    assert world.sites[survivor].proposed[991].index
    assert set(world.acknowledged.values()) >= {b"decided", b"by hand"}
    assert machine.log.committed_config.lineage == ANEW


@pytest.mark.parametrize("others", [1, 2])
def test_force_new_is_refused_while_other_nodes_are_in_the_view(others: int) -> None:
    world = World(3, 5)
    world.start()
    world.settle()
    survivor = 1
    for node in range(others + 2, 4):
        world.crash(node)
    world.run(world.timers.down_ms + 2000)
    lineage = world.machine(survivor).log.committed_config.lineage
    world.step(world.sites[survivor], ForceNew(991, ANEW, ((2, 9), (3, 9))))
    world.run(1000)
    assert world.sites[survivor].proposed[991].refusal
    assert world.machine(survivor).log.committed_config.lineage == lineage
