"""Every node handles ordered messages in their order, also those that it sends while it does."""

from collections import deque

import pytest

from pcsx.daemon.member.member import Member
from pcsx.protocol import GroupJoin
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.judge import Violation


def join_while_the_view_changes() -> None:
    """Have the coordinator send a message that is the first of the next view.

    The judge compares the order in which each node handles messages.
    """
    cluster = Cluster(7, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    member = cluster.machines[1].node.member
    assert member.ring.views.view.id.coordinator == member.me
    cluster.partition((3,), (1, 2))
    cluster.until(lambda: member.ring.views._stopped, 10_000, 1)
    cluster.ask(1, GroupJoin("g"))
    cluster.run(3_000)


def test_the_coordinator_handles_messages_in_the_order_of_all():
    join_while_the_view_changes()


def test_messages_handled_out_of_order_are_caught(monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: what the coordinator sends is handled at once."""
    monkeypatch.setattr(
        Member,
        "_apply_ring_effects",
        lambda self, effects, now: self._apply_queued_effects(deque(effects), now),
    )
    with pytest.raises(Violation, match="E1 handled in order"):
        join_while_the_view_changes()
