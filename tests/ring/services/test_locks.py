"""Locks have at most one holder and increasing tokens, and are never handed over too early."""

from random import Random

import pytest

from pcsx.ring.services.locks import Free, Grant, Locks, SendLockMessage
from pcsx.ring.services.service_messages import (
    Asked,
    Freed,
    Granted,
    HolderEnded,
    Holding,
    Process,
    ServiceState,
)

A = Process(1, 1, 10)
B = Process(2, 1, 20)
C = Process(3, 1, 30)


def standing(*locks: Holding, others: tuple[Holding, ...] = ()) -> ServiceState:
    return ServiceState(True, (), (), (), locks, others)


def held_by_a() -> Locks:
    locks = Locks(2)
    locks.view_changed([1, 2, 3])
    locks.hear(1, Asked("x", A), (1, 1))
    locks.hear(3, Granted("x", A), (1, 2))
    return locks


def test_grant_is_sent_once_and_valid_on_delivery() -> None:
    locks = Locks(1)
    locks.view_changed([1, 2])
    locks.hear(1, Asked("x", A), (1, 1))

    assert locks.arbitrate(may_grant=True, over=()) == [SendLockMessage(Granted("x", A))]
    assert locks.arbitrate(may_grant=True, over=()) == []
    assert locks.hear(1, Granted("x", A), (1, 2)) == [Grant("x", A, (1, 2))]


def test_a_second_arbiter_does_not_grant_a_held_lock() -> None:
    locks = held_by_a()
    locks.hear(2, Asked("x", B), (1, 3))

    assert locks.hear(2, Granted("x", B), (1, 4)) == []


def test_no_lock_is_granted_while_a_missing_voter_may_be_alive() -> None:
    locks = Locks(2)
    locks.view_changed([2, 3])
    locks.hear(2, Asked("x", B), (2, 1))

    assert locks.arbitrate(may_grant=False, over=()) == []


def test_locks_of_a_lost_node_are_free_once_its_boot_has_ended() -> None:
    locks = held_by_a()
    locks.hear(2, Asked("x", B), (1, 3))
    locks.view_changed([2, 3])

    assert locks.arbitrate(may_grant=True, over=()) == []
    assert locks.arbitrate(may_grant=True, over=(1,)) == [SendLockMessage(HolderEnded(1))]
    assert locks.hear(3, HolderEnded(1), (2, 5)) == [Free("x", A, True)]
    assert locks.arbitrate(may_grant=True, over=(1,)) == [SendLockMessage(Granted("x", B))]


def test_returning_node_without_locks_has_lost_them() -> None:
    locks = held_by_a()
    locks.view_changed([2, 3])
    locks.view_changed([1, 2, 3])

    assert locks.hear(1, standing(), (3, 1)) == [Free("x", A, True)]


def test_new_member_learns_locks_of_lost_nodes() -> None:
    locks = Locks(3)
    locks.view_changed([2, 3])
    locks.hear(2, standing(others=(Holding("x", A, 1, 2),)), (2, 1))
    locks.hear(3, Asked("x", C), (2, 2))

    assert locks.arbitrate(may_grant=True, over=()) == []


def test_locks_of_this_node_are_lost_with_quorum() -> None:
    locks = Locks(1)
    locks.view_changed([1, 2, 3])
    locks.hear(1, Asked("x", A), (1, 1))
    locks.hear(2, Granted("x", A), (1, 2))

    assert locks.quorum_lost() == [Free("x", A, True)]


def random_message(chance: Random) -> tuple[int, Asked | Granted | Freed | HolderEnded]:
    """Return a sender and its message, which is usually about one of its own processes."""
    name = chance.choice("xy")
    process = chance.choice((A, B, C))
    sender = process.node if chance.random() < 0.8 else chance.randint(1, 3)
    kind = chance.choice((Asked, Granted, Freed, HolderEnded))
    return sender, HolderEnded(process.node) if kind is HolderEnded else kind(name, process)


@pytest.mark.parametrize("seed", range(5))
def test_equal_messages_give_equal_lock_tables(seed: int) -> None:
    chance = Random(seed)
    tables = [Locks(1), Locks(2)]
    holders: dict[str, Process] = {}
    tokens: dict[str, tuple[int, int]] = {}
    releases = 0
    for locks in tables:
        locks.view_changed([1, 2, 3])
    for place in range(1, 500):
        sender, message = random_message(chance)
        first, second = (locks.hear(sender, message, (1, place)) for locks in tables)
        assert first == second
        for effect in first:
            if isinstance(effect, Free):
                assert holders.pop(effect.name) == effect.process
                releases += 1
            elif isinstance(effect, Grant):
                assert effect.name not in holders
                assert effect.token > tokens.get(effect.name, (0, 0))
                holders[effect.name] = effect.process
                tokens[effect.name] = effect.token
    assert releases > 5, "the messages must get locks granted and released"
