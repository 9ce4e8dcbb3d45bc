"""A member that is slow to answer keeps its place while its heart beats."""

import pytest

from tests.ring.world import Site, World


class SlowWorld(World):
    """A world in which all that comes to node *slow* comes *lag_ms* later than sent."""

    slow = 0
    lag_ms = 0

    def _carry(self, sender: Site, receiver: Site, payload: bytes) -> None:
        carry = super()._carry
        if receiver.id == self.slow:
            self._at(self.lag_ms, lambda: carry(sender, receiver, payload))
        else:
            carry(sender, receiver, payload)


class StalledWorld(World):
    """A world in which node *slow* neither sends nor receives for *lag_ms*, except heartbeats."""

    slow = 0
    lag_ms = 0
    until_ms = 0

    def _carry(self, sender: Site, receiver: Site, payload: bytes) -> None:
        carry = super()._carry
        if self.slow in (sender.id, receiver.id):
            self.until_ms = self.until_ms or self.now_ms + self.lag_ms
            self._at(max(0, self.until_ms - self.now_ms), lambda: carry(sender, receiver, payload))
        else:
            carry(sender, receiver, payload)


@pytest.mark.parametrize(("kind", "lag_ms"), [(SlowWorld, 900), (StalledWorld, 2200)])
@pytest.mark.parametrize("slow", [1, 2])
def test_a_slow_member_keeps_its_place_when_a_node_joins(slow: int, kind, lag_ms: int) -> None:
    world = kind(3)
    world.start(1)
    world.start(2)
    world.run(
        10_000, lambda: all(site.view and site.view.nodes == (1, 2) for site in world.lives())
    )
    world.run(1000)
    seen = [site.view.nodes for site in world.lives()]
    assert seen == [(1, 2), (1, 2)], world.trace_tail()
    world.slow = slow
    world.lag_ms = lag_ms
    world.start(3)
    views = set()
    for _ in range(200):
        world.run(50)
        views |= {site.view.nodes for site in world.lives() if site.view and site.id != 3}
    assert views == {(1, 2), (1, 2, 3)}, world.trace_tail()
