"""How long a node that leaves over and over is held out."""

from pcsx.ring.view.damping import HOLD_MS, HOLD_MS_MAX, WINDOW_MS, Damping


def lost(times: int, *, every_ms: int = 10_000) -> tuple[Damping, int]:
    damping = Damping()
    now_ms = 0
    for _ in range(times):
        now_ms += every_ms
        damping.lost(2, now_ms)
    return damping, now_ms


def test_three_losses_are_forgiven() -> None:
    damping, now_ms = lost(3)
    assert damping.held((2,), now_ms) == {}


def test_each_further_loss_doubles_the_wait_up_to_five_minutes() -> None:
    waits = []
    for times in range(4, 14):
        damping, now_ms = lost(times)
        waits.append(damping.held((2,), now_ms)[2] - now_ms)
    assert waits[:3] == [HOLD_MS, 2 * HOLD_MS, 4 * HOLD_MS]
    assert waits == sorted(waits) and waits[-1] == HOLD_MS_MAX


def test_hold_begins_when_the_node_is_heard_again() -> None:
    damping, now_ms = lost(4)
    assert damping.held((), now_ms + 60_000) == {}
    assert damping.held((2,), now_ms + 60_000) == {2: now_ms + 60_000 + HOLD_MS}
    damping.gone(2)
    assert damping.held((2,), now_ms + 63_000) == {2: now_ms + 63_000 + HOLD_MS}
    assert damping.held((2,), now_ms + 63_000 + HOLD_MS) == {}


def test_old_losses_are_forgotten() -> None:
    damping, now_ms = lost(9)
    assert damping.held((2,), now_ms + WINDOW_MS) == {}
    damping.lost(2, now_ms + WINDOW_MS)
    assert damping.losses(2) == 1


def test_losses_of_one_node_do_not_hold_out_others() -> None:
    damping, now_ms = lost(9)
    assert damping.held((1, 3), now_ms) == {}
