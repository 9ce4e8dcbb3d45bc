"""A client that waits for the next change hears of each, and of nothing else."""

from pcsx.daemon.status.change_waiters import ChangeWaiters
from pcsx.protocol import NextChange
from tests.sim.cluster import set_property
from tests.sim.reporting.recovery_status_support import start_cluster


def asked(cluster, revision="", timeout_ms=30_000):
    call = cluster.ask(1, NextChange(revision, timeout_ms))
    cluster.run(50)
    return call


def revision_of(call):
    assert call.ok is not None
    return call.ok["revision"]


def test_nothing_is_reported_while_nothing_changes():
    cluster = start_cluster()
    cluster.run(1500)  # the history of the start is committed
    known = revision_of(asked(cluster))
    call = asked(cluster, known, 20_000)
    cluster.run(19_000)
    assert not call.done
    cluster.run(2_000)
    assert revision_of(call) == known


def test_change_of_the_configuration_and_loss_of_a_node_are_reported_at_once():
    cluster = start_cluster()
    call = asked(cluster, revision_of(asked(cluster)))
    cluster.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    cluster.run(300)
    known = revision_of(call)
    cluster.run(2_000)
    call = asked(cluster, revision_of(asked(cluster)))
    cluster.power_off(3)
    cluster.until(lambda: call.done, 5_000)
    assert revision_of(call) != known


def test_change_between_two_questions_is_not_missed():
    cluster = start_cluster()
    known = revision_of(asked(cluster))
    cluster.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    cluster.run(1_000)
    assert revision_of(asked(cluster, known)) != known


def test_an_idle_cluster_is_compared_about_once_a_second(monkeypatch):
    cluster = start_cluster()
    cluster.run(1500)
    asked(cluster, revision_of(asked(cluster)))
    looks = []
    look = ChangeWaiters._current_state
    monkeypatch.setattr(ChangeWaiters, "_current_state", lambda self: looks.append(1) or look(self))
    cluster.run(20_000)
    assert 19 <= len(looks) <= 30
