"""Which replica may serve reads. One step is a second, and the limit is 10 s."""

from pcsx.readiness.replica_lag import LagJudge, PrimaryOffset


class Replication:
    def __init__(self, *, is_readable=False):
        self.judge = LagJudge(is_readable=is_readable)
        self.now_s = 1000

    def run(self, seconds, *, lag_s=0, node=1, written=None, applied="follows"):
        """Return the verdicts. By default, the primary writes one unit in each second."""
        verdicts = []
        for _ in range(seconds):
            self.now_s += 1
            end = self.now_s if written is None else written
            primary = PrimaryOffset(node, end) if node else None
            offset = end - lag_s if applied == "follows" else applied
            self.judge.update(primary, offset, 10_000, self.now_s * 1000)
            verdicts.append(self.judge.is_readable)
        return verdicts


def test_replica_is_admitted_only_once_its_lag_is_known_to_be_small():
    assert Replication().run(5, lag_s=3) == [False] * 3 + [True] * 2
    assert not any(Replication().run(100, lag_s=11))


def test_idle_primary_causes_no_lag():
    assert all(Replication().run(100, written=5))


def test_replica_that_stops_applying_is_dropped_at_the_limit():
    replication = Replication()
    replication.run(20)
    assert replication.run(12, applied=replication.now_s) == [True] * 10 + [False] * 2


def test_detached_replica_is_dropped_although_nothing_is_written():
    replication = Replication()
    replication.run(20, written=5)
    assert replication.run(11, written=5, applied=None) == [True] * 9 + [False] * 2


def test_lag_around_the_limit_does_not_flap():
    replication = Replication()
    replication.run(20)
    for _ in range(20):
        assert not any(replication.run(3, lag_s=11) + replication.run(20, lag_s=9))
    assert replication.run(41)[-3:] == [False, True, True]


def test_reads_continue_through_a_failover_to_an_earlier_offset():
    replication = Replication()
    replication.run(20)
    assert all(replication.run(60, node=0, applied=None))
    assert all(replication.run(5, node=2, written=7, applied=None))
    assert all(replication.run(20, node=2, written=7))


def test_verdict_outlasts_a_restart_of_the_daemon_only_if_it_holds():
    assert all(Replication(is_readable=True).run(30, lag_s=5))
    assert not Replication(is_readable=True).run(11, lag_s=500)[-1]
