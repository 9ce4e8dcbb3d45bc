"""When nodes disagree about which of them flaps, no member is pushed out of the view."""

import pytest

from pcsx.ring.port import Regular
from pcsx.ring.view.damping import FLAPS
from tests.ring.world import Site, World


class WatchedWorld(World):
    """A world that records each view that a node installs."""

    def __init__(self, count: int, seed: int, delay_ms: int) -> None:
        super().__init__(count, seed, delay_ms=(0, delay_ms))
        self.installed: list[tuple[int, tuple[int, ...]]] = []

    def _on_regular(self, site: Site, effect: Regular) -> None:
        super()._on_regular(site, effect)
        self.installed.append((site.id, effect.view.nodes))

    def views_of(self, node: int) -> list[tuple[int, ...]]:
        return [nodes for installer, nodes in self.installed if installer == node]


def after_losses(count: int, flapper: int, holder: int, seed: int, delay_ms: int) -> WatchedWorld:
    """Return a world in which only *holder* has run long enough to have seen *flapper* flap."""
    world = WatchedWorld(count, seed, delay_ms)
    world.start()
    world.settle()
    for _ in range(FLAPS):
        world.machine(holder).views.peers.damping.lost(flapper, world.now(world.sites[holder]).ms)
    return world


def links(node: int, others) -> set[tuple[int, int]]:
    return {link for other in others for link in ((node, other), (other, node))}


@pytest.mark.parametrize("delay_ms", [1, 80])
@pytest.mark.parametrize("late_ms", [1000, 2500])
@pytest.mark.parametrize(
    ("count", "flapper", "holder"), [(3, 2, 3), (3, 1, 2), (3, 3, 1), (5, 2, 4), (5, 1, 5)]
)
def test_a_node_that_one_member_holds_out_joins_once(count, flapper, holder, late_ms, delay_ms):
    """Otherwise it is fenced for leaving the view, comes back, and is fenced again."""
    world = after_losses(count, flapper, holder, late_ms, delay_ms)
    world.crash(flapper)
    world.run(world.timers.down_ms + 1000)
    world.installed.clear()
    # After its reboot, the flapper hears the holder before it hears the others.
    world.start(flapper)
    world.cut = links(flapper, set(world.sites) - {flapper, holder})
    world.run(late_ms)
    world.cut.clear()
    world.settle(within_ms=20_000)
    world.run(1000)

    everyone = tuple(sorted(world.sites))
    members = tuple(node for node in everyone if node != flapper)
    assert any("temporarily excluded" in note for note in world.sites[holder].notes)
    for member in members:
        views = world.views_of(member)
        assert set(views) <= {members, everyone}, views
        assert views == sorted(views, key=len), views


@pytest.mark.parametrize("delay_ms", [1, 80])
@pytest.mark.parametrize(
    ("count", "flapper", "holder"), [(3, 2, 3), (3, 1, 2), (3, 3, 1), (5, 2, 4), (5, 5, 1)]
)
def test_a_returning_node_holds_no_member_out(count, flapper, holder, delay_ms):
    world = after_losses(count, flapper, holder, holder, delay_ms)
    world.cut = links(holder, set(world.sites) - {holder})
    world.run(world.timers.down_ms + 2000)
    world.installed.clear()
    world.cut.clear()
    world.settle(within_ms=2000)
    assert {nodes for _, nodes in world.installed} == {tuple(sorted(world.sites))}
