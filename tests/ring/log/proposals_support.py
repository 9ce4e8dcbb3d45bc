"""Helpers that `test_proposals.py` shares with other tests."""

from tests.ring.world import World


def cut_off_leader(seed: int) -> tuple[World, int]:
    """Return three nodes, and the leader, which reaches neither of the others any more."""
    world = World(3, seed)
    world.start()
    world.settle()
    world.run(1000)
    leader = world.leader()
    assert leader is not None
    others = set(world.sites) - {leader}
    world.cut = {pair for other in others for pair in ((leader, other), (other, leader))}
    return world, leader
