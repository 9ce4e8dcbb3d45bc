"""A client that waits for the next change hears of each, and of nothing else."""

from __future__ import annotations

from pcsx.daemon.status.change_waiters import ChangeWaiters
from pcsx.protocol import NextChange
from tests.sim.cluster import set_property
from tests.sim.reporting.recovery_status_support import made_of


def asked(made, revision="", timeout_ms=30_000):
    call = made.ask(1, NextChange(revision, timeout_ms))
    made.run(50)
    return call


def revision_of(call):
    assert call.ok is not None
    return call.ok["revision"]


def test_nothing_is_told_while_nothing_changes():
    made = made_of()
    made.run(1500)  # the story of the start is committed
    known = revision_of(asked(made))
    call = asked(made, known, 20_000)
    made.run(19_000)
    assert not call.done
    made.run(2_000)
    assert revision_of(call) == known


def test_change_of_the_configuration_and_loss_of_a_node_are_told_at_once():
    made = made_of()
    call = asked(made, revision_of(asked(made)))
    made.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    made.run(300)
    known = revision_of(call)
    made.run(2_000)
    call = asked(made, revision_of(asked(made)))
    made.power_off(3)
    made.until(lambda: call.done, 5_000)
    assert revision_of(call) != known


def test_change_between_two_questions_is_not_missed():
    made = made_of()
    known = revision_of(asked(made))
    made.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    made.run(1_000)
    assert revision_of(asked(made, known)) != known


def test_an_idle_cluster_is_compared_about_once_a_second(monkeypatch):
    made = made_of()
    made.run(1500)
    asked(made, revision_of(asked(made)))
    looks = []
    look = ChangeWaiters._current_state
    monkeypatch.setattr(ChangeWaiters, "_current_state", lambda self: looks.append(1) or look(self))
    made.run(20_000)
    assert 19 <= len(looks) <= 30
