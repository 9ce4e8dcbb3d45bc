"""The promotion scores after a failed switchover, and of a delayed replica, on fake servers."""

import pytest

from pcsx.common.health import Condition
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.postgresql.agent import replica
from tests.services.postgresql.agent.fakes import World, without_waits  # noqa: F401


@pytest.mark.parametrize("is_recorded", [False, True])
def test_former_primary_resumes_after_a_failed_promotion(tmp_path, monkeypatch, is_recorded):
    world = World(tmp_path)
    commit = world.commit("n1", "n2", "n3")
    world.start("n1")

    def fail(timeline: int) -> None:
        raise ActionFailed("PostgreSQL has exited")

    if is_recorded:
        world["n2"].begin_timeline = fail
        assert not world.promote("n2") and world.record.primary == "n2"
    world["n2"].mark("promotion-failed")
    world.start("n2")
    world.settle()
    assert world["n2"].score is None and world["n1"].score > world["n3"].score
    assert world.promote("n1") and commit in world["n1"].wal
    world.settle()
    assert world["n2"].score is None and Condition.FOLLOWING in world["n2"].conditions
    monkeypatch.setattr(replica, "BARRED_S", 0)
    world.settle()
    assert world["n2"].score == replica.SCORE


def test_replica_whose_promotion_failed_is_still_the_last_resort(tmp_path):
    world = World(tmp_path)
    world["n2"].mark("promotion-failed")
    world.stop("n1")
    world.settle()
    assert 0 < world["n2"].score < world["n3"].score


def test_intended_delay_is_no_warning(tmp_path, monkeypatch):
    world = World(tmp_path)
    monkeypatch.setattr(replica, "STALLED_S", -1)
    world.commit("n1", "n2", "n3")
    world["n3"].unreplayed = 1
    assert world.monitor("n3").startswith("warning")
    world["n3"].wait_event = "RecoveryApplyDelay"
    assert not world.monitor("n3").startswith("warning")
    assert world["n3"].score == replica.SCORE_PAUSED
    world["n3"].is_cut_off = True
    assert not world.monitor("n3").startswith("warning") and world["n3"].score is None
