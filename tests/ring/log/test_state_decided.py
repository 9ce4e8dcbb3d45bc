"""After a restart, a node relies only on the entries that its disk records as committed."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.ring.log.state import RaftState
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import Damage, EntryKind, HardState, LogEntry, Persist, Recovered, Snapshot
from pcsx.ring.transport.frames import Boot
from tests.ring.chaos import storm
from tests.ring.world import World, config_of

CONFIG = config_of(3)


def started(*terms: int, decided: tuple[tuple[int, int], ...], base: int = 10) -> RaftState:
    """Return a log with entries of *terms* behind a snapshot of *base*, in term 1."""
    entries = tuple(
        LogEntry(index, term, EntryKind.APP, b"") for index, term in enumerate(terms, base + 1)
    )
    snapshot = Snapshot(base, 1, CONFIG, b"")
    recovered = Recovered(HardState(9), snapshot, entries, decided=decided)
    return RaftState(1, Boot(2, 2), recovered, Random(1), Outbox(HardState(9)), lambda _: None)


@given(st.lists(st.integers(1, 3), max_size=6), st.integers(1, 20), st.integers(1, 4))
def test_only_an_entry_with_the_committed_index_and_term_counts_as_committed(
    rises: list[int], index: int, term: int
) -> None:
    terms = sorted(rises)
    upto = started(*terms, decided=((index, term),)).committed_at_start
    same = 11 <= index < 11 + len(terms) and terms[index - 11] == term
    assert upto == (index if same or (index, term) == (10, 1) else 0)


def test_the_newest_commit_index_that_fits_the_log_counts() -> None:
    assert started(1, 1, 1, decided=((11, 1), (12, 1))).committed_at_start == 12
    assert started(1, 1, 1, decided=((11, 1), (12, 2))).committed_at_start == 11


def quiet(*, proposals: int = 4, seed: int = 3) -> World:
    """Return three nodes after some decisions, all of them down."""
    world = World(3, seed)
    world.start()
    world.settle()
    world.run(1000)
    leader = world.leader()
    assert leader is not None
    for number in range(proposals):
        world.propose(leader, b"%d" % number)
        world.run(300)
    for node in world.sites:
        world.crash(node)
    return world


def test_a_lone_node_applies_the_stored_commit_index_and_is_behind() -> None:
    world = quiet()
    for node in world.sites:
        world.start(node)
        world.run(500)
        site = world.sites[node]
        # The last one is told to a disk with the write that follows, and none followed.
        assert site.state.endswith(b"|0|1|2"), (node, site.state)
        assert world.leader() is None and not world.machine(node).log.caught_up
        world.crash(node)


def test_the_last_commit_index_is_stored_with_the_next_view() -> None:
    world = World(3, 3)
    world.start()
    world.settle()
    world.run(1000)
    leader = world.leader()
    assert leader is not None
    world.propose(leader, b"last")
    world.run(300)
    others = [node for node in world.sites if node != leader]
    world.crash(others[0])
    world.run(10_000, lambda: len(world.machine(others[1]).log.members) == 2)
    world.run(200)
    for node in (leader, others[1]):
        world.crash(node)
    world.start(others[1])
    world.run(100)
    assert world.sites[others[1]].state.endswith(b"|last")


def test_an_entry_that_only_the_leader_has_is_not_applied_at_start() -> None:
    world = quiet(proposals=1)
    world.start()
    world.settle()
    world.run(1000)
    now_leads = world.leader()
    assert now_leads is not None
    for node in world.sites:
        if node != now_leads:
            world.cut |= {(node, now_leads), (now_leads, node)}
    world.propose(now_leads, b"alone")
    world.run(100)
    assert any(entry.payload == b"alone" for entry in world.sites[now_leads].disk.entries)
    for node in world.sites:
        world.crash(node)
    world.start(now_leads)
    world.run(500)
    assert b"|0" in world.sites[now_leads].state
    assert b"alone" not in world.sites[now_leads].state


def test_a_started_node_has_caught_up_with_the_leaders_commit_index() -> None:
    world = World(3, 3, disk_ms=(1, 1))
    world.start()
    world.settle()
    world.run(1000)
    leader = world.leader()
    assert leader is not None
    away = next(node for node in world.sites if node != leader)
    world.crash(away)
    world.run(world.timers.down_ms + 1000)
    for _ in range(200):
        world.propose(leader, b"x")
        world.run(10)
    shown = world.sites[leader].applied
    world.start(away)
    world.run(10_000, lambda: world.machine(away).log.caught_up)
    assert world.machine(away).log.caught_up and world.sites[away].applied >= shown


def test_an_amnesiac_applies_no_stored_entries() -> None:
    world = quiet()
    world.sites[1].disk.damage = Damage.AMNESIAC
    world.start(1)
    world.run(500)
    assert b"|" not in world.sites[1].state


def test_the_commit_index_alone_causes_no_write() -> None:
    out = Outbox(HardState(1))
    out.decided = (7, 1)
    assert out.take() == []
    out.append([LogEntry(8, 1, EntryKind.APP, b"")])
    persists = [effect for effect in out.take() if isinstance(effect, Persist)]
    assert [persist.decided for persist in persists] == [(7, 1)]


@pytest.mark.parametrize("seed", range(700, 712))
def test_a_start_applies_only_committed_entries_after_a_storm(seed: int) -> None:
    storm(seed, rounds=6)
