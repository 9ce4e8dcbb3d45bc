"""When `no-quorum-policy` waits for a leader: only with the votes for quorum, and with fencing."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from pcsx.daemon.member.leader_wait import LEADER_WAIT_MS, LeaderWait
from pcsx.daemon.member.parts import Parts
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.ring.port import Quorum
from pcsx.values import Now

HAS = Quorum(True, 3, 3, 2, "all votes present")
UNLED = Quorum(False, 3, 3, 2, "no leader has been confirmed")
ALONE = Quorum(False, 1, 3, 2, "1 of 2 votes needed")
DOWN_MS = 3000


def now(ms: int) -> Now:
    return Now(ms, datetime(2030, 1, 1, tzinfo=UTC))


def after(
    *changes: Quorum, fencing: bool = True, first: Quorum = HAS, stop_at_ms: int | None = None
) -> tuple[LeaderWait, SimpleNamespace]:
    config = SimpleNamespace(
        timers=SimpleNamespace(down_ms=DOWN_MS), longest_down_ms=DOWN_MS, profile="standard"
    )
    state = SimpleNamespace(quorum=ALONE, fencing=fencing, awaits_leader=False, config=config)
    wait = LeaderWait(StateWriter(state), SimpleNamespace(control=lambda stir, _now: [stir]))
    for quorum in (first, *changes):
        before = state.quorum
        state.quorum = quorum
        wait.quorum_changed(before, now(0), stop_at_ms=stop_at_ms)
    return wait, state


@pytest.mark.parametrize(
    ("changes", "fencing", "waits"),
    [
        ((UNLED,), True, True),
        ((UNLED,), False, False),
        ((ALONE,), True, False),
        ((UNLED, ALONE), True, False),
        ((UNLED, HAS), True, False),
        ((ALONE, UNLED), True, True),
        ((ALONE, UNLED), False, True),
        ((ALONE, UNLED, ALONE), False, False),
    ],
)
def test_it_waits_only_for_a_leader(changes: tuple[Quorum, ...], fencing: bool, waits: bool):
    _, state = after(*changes, fencing=fencing)
    assert state.awaits_leader is waits


def test_the_wait_ends_once():
    wait, state = after(UNLED)
    parts = Parts()
    parts.add(wait)
    assert not parts.tick(now(LEADER_WAIT_MS - 1)) and state.awaits_leader
    assert parts.tick(now(LEADER_WAIT_MS)) and not state.awaits_leader
    assert not parts.tick(now(2 * LEADER_WAIT_MS))


def test_a_boot_that_is_alone_at_first_waits_one_down_or_until_it_must_stop():
    wait, state = after(first=ALONE)
    assert state.awaits_leader and wait.deadline_ms == DOWN_MS
    assert not after(first=ALONE, fencing=False)[1].awaits_leader
    assert after(first=ALONE, fencing=False, stop_at_ms=2000)[0].deadline_ms == 2000
