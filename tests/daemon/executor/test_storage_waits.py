"""Which failures a suspension of the storage excuses."""

from types import SimpleNamespace

import pytest

from pcsx.agents.outcome import GENERIC, NOT_RUNNING, RUNNING_PROMOTED
from pcsx.agents.types import OperationStatus, Outcome
from pcsx.daemon.executor.storage_waits import StorageWaits

TIMED_OUT = Outcome(GENERIC, OperationStatus.TIMEOUT)


def order(resource: str, task: str = "monitor"):
    return SimpleNamespace(resource=resource, task=task)


@pytest.fixture
def waits() -> StorageWaits:
    """The mirror was suspended from 10 s to 20 s."""
    waits = StorageWaits()
    waits.update({"mirror"}, {"db"}, 10_000)
    waits.update((), (), 20_000)
    return waits


def test_monitor_is_excused_only_if_it_began_before_writes_resumed(waits):
    assert waits.excuses_monitor(order("db"), TIMED_OUT, began_ms=19_000)
    assert not waits.excuses_monitor(order("db"), TIMED_OUT, began_ms=21_000)


def test_storage_itself_a_wrong_role_and_a_lost_process_are_not_excused(waits):
    assert not waits.excuses_monitor(order("mirror"), TIMED_OUT, began_ms=19_000)
    for rc in (RUNNING_PROMOTED, NOT_RUNNING):
        assert not waits.excuses_monitor(order("db"), Outcome(rc, OperationStatus.DONE), 19_000)


def test_only_a_stop_or_demotion_that_was_blocked_is_repeated(waits):
    assert waits.excuses_stop(order("db", "stop"), TIMED_OUT, 19_000, 40_000)
    assert waits.excuses_stop(order("mirror:0", "demote"), TIMED_OUT, 19_000, 40_000)
    assert not waits.excuses_stop(order("db", "stop"), TIMED_OUT, 19_000, 19_100)
    assert not waits.excuses_stop(order("db", "start"), TIMED_OUT, 19_000, 40_000)
