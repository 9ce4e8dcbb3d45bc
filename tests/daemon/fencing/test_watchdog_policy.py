"""A node keeps what it promised of its watchdog until all others know the new value."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pcsx.daemon.fencing.watchdog_policy import WatchdogPolicy
from pcsx.ring.transport.frames import Guard, Watch
from pcsx.values import Now

NOW = Now(1000, datetime(2026, 1, 1, tzinfo=UTC))


def withdrawn(*, was_received: bool) -> WatchdogPolicy:
    """Return a policy that has promised a reset without quorum, and is sending the opposite."""
    policy = WatchdogPolicy()
    policy.timeout_ms = 5000
    policy.set_fencing_reliance(-1, pair=False)
    policy.on_attribute_sent(policy.attribute[1])
    if was_received:
        policy.on_attribute_delivered(policy.attribute[1])
    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET)]
    policy.set_fencing_reliance(0, pair=False)
    policy.on_attribute_sent(policy.attribute[1])
    return policy


@pytest.mark.parametrize("was_received", [False, True])
def test_loss_of_quorum_resets_a_node_while_others_may_rely_on_that(was_received: bool):
    policy = withdrawn(was_received=was_received)
    assert policy.next_commands(NOW, quorate=False) == [Guard(Watch.BITE)]


def test_loss_of_quorum_resets_no_node_once_all_know_that():
    policy = withdrawn(was_received=True)
    policy.on_attribute_delivered(policy.attribute[1])
    assert policy.next_commands(NOW, quorate=False) == []
