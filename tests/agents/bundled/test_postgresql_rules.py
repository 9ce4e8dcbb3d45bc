"""The decisions of the agent `postgresql` lose no acknowledged commit."""

from __future__ import annotations

from random import Random

import pytest

from pcsx.agents.bundled.postgresql import rules
from pcsx.agents.bundled.postgresql.rules import NOBODY, DatabaseRecord, Standing, SyncStep

NODES = ("a", "b", "c", "d")


class Database:
    """Logs as numbers of commits, under a primary that takes the rules' steps at any time."""

    def __init__(self, seed: int, next_step=rules.next_step, is_certain=rules.is_certain) -> None:
        self.chance, self.next_step, self.is_certain = Random(seed), next_step, is_certain
        self.logs = dict.fromkeys(NODES, 0)
        self.record, self.setting, self.acknowledged = DatabaseRecord("1", "a"), NOBODY, 0

    def some(self, nodes) -> frozenset[str]:
        return frozenset(node for node in sorted(nodes) if self.chance.random() < 0.5)

    def live(self) -> None:
        primary, others = self.record.primary, set(NODES) - {self.record.primary}
        match self.chance.randrange(5):
            case 0:
                self.logs[primary] += 1
            case 1:
                self.logs[self.chance.choice(sorted(others))] = self.logs[primary]
            case 2 | 3:
                self.take(self.next_step(self.record.replicas, self.setting, self.some(others)))
            case 4:
                self.fail_over(self.some(NODES))
        confirmed = [self.logs[node] for node in self.setting or [self.record.primary]]
        self.acknowledged = max(self.acknowledged, *confirmed)

    def take(self, step: SyncStep | None) -> None:
        if step is None:
            return
        has_all = any(self.logs[node] == self.logs[self.record.primary] for node in step.nodes)
        if step.what == rules.SETTING:
            self.setting = step.nodes
        elif step.what == rules.RECORD or has_all:
            self.record = self.record._replace(replicas=step.nodes)

    def fail_over(self, seen: frozenset[str]) -> None:
        if not seen or not self.is_certain(self.record, seen):
            return
        end, new = max(self.logs[node] for node in seen), self.chance.choice(sorted(seen))
        assert end >= self.acknowledged, "an acknowledged commit is lost"
        self.logs = {node: min(log, end) for node, log in self.logs.items()} | {new: end}
        self.record, self.setting = DatabaseRecord("1", new), seen - {new}


def search(**variant) -> None:
    for seed in range(100):
        database = Database(seed, **variant)
        for _ in range(150):
            database.live()


def test_no_order_of_steps_and_failovers_loses_an_acknowledged_commit():
    search()


def setting_first(recorded, setting, wanted):
    return SyncStep(rules.SETTING, wanted) if setting != wanted else SyncStep(rules.PROVE, wanted)


def without_proof(recorded, setting, wanted):
    step = rules.next_step(recorded, setting, wanted)
    return step and (SyncStep(rules.RECORD, step.nodes) if step.what == rules.PROVE else step)


def one_replica_is_enough(record, seen):
    return record.primary in seen or bool(record.replicas & seen)


@pytest.mark.parametrize(
    "variant",
    [
        {"next_step": setting_first},
        {"next_step": without_proof},
        {"is_certain": one_replica_is_enough},
    ],
)
def test_a_weaker_rule_is_caught(variant):
    with pytest.raises(AssertionError, match="is lost"):
        search(**variant)


@pytest.mark.parametrize("seed", range(20))
def test_four_steps_reach_any_wanted_replicas(seed: int):
    database = Database(seed)
    recorded, database.setting, wanted = (database.some("bcd") for _ in range(3))
    database.record = DatabaseRecord("1", "a", recorded)
    for _ in range(4):
        database.take(rules.next_step(database.record.replicas, database.setting, wanted))
    assert database.record.replicas == database.setting == wanted


@pytest.mark.parametrize(
    "record",
    [
        DatabaseRecord("7", "n1"),
        DatabaseRecord("7", "a.b", frozenset("xy")),
        DatabaseRecord("7", "n1", NOBODY, True, 12),
    ],
)
def test_a_record_is_read_as_it_was_written(record: DatabaseRecord):
    assert rules.record_of(record.text()) == record


def test_only_histories_beyond_the_own_log_are_unused():
    histories = ["00000019.history", "0000001A.history", "0000001B.history", "0000001C.history"]
    log = ["000000190000000000000005", "0000001A0000000000000006", "archive_status"]
    assert rules.unused_histories([*histories, *log]) == histories[2:]
    assert rules.unused_histories(histories) == []


def test_a_promotion_passes_the_timeline_that_only_a_lost_primary_may_have():
    seen = [Standing("7", False, 4, 9, 9, True)]
    assert rules.next_timeline(DatabaseRecord("7", "lost", timeline=5), seen) == 6
    assert rules.next_timeline(DatabaseRecord("7", "lost", timeline=2), seen) == 5
    assert rules.next_timeline(None, seen) == 5


def test_a_setting_that_somebody_else_made_promises_nothing():
    assert rules.setting_of(rules.setting_text(frozenset({"n-1", "n.2"}))) == {"n-1", "n.2"}
    for other in ("*", 'FIRST 1 ("a")', 'ANY 1 ("a",b)', ""):
        assert rules.setting_of(other) == NOBODY


def replica(timeline: int, end: int, replayed: int | None = None) -> Standing:
    return Standing("7", False, timeline, end, end if replayed is None else replayed, True)


def test_a_later_timeline_is_newer_than_a_longer_log():
    assert rules.newest({"a": replica(1, 900), "b": replica(2, 500)}, "a") == "b"
    assert rules.newest({"a": replica(2, 500), "b": replica(2, 500)}, "a") == "a"


def test_only_a_replica_that_replayed_past_the_fork_cannot_follow():
    forks = rules.forks_of("1\t0/100\tno recovery target\n\n2\t1/0\tno recovery target\n")
    source = replica(4, 1 << 33)
    assert forks == {1: 0x100, 2: 1 << 32}
    assert rules.can_follow(replica(1, 0x180, replayed=0x100), source, forks)
    assert not rules.can_follow(replica(1, 0x101), source, forks)
    assert not rules.can_follow(replica(3, 0x100), source, forks)


def test_a_replica_whose_log_the_primary_has_removed_is_known():
    oldest, size = "000000000000000100000002", 16 << 20
    assert rules.is_log_gone(replica(1, (1 << 32) + 2 * size - 1), oldest, size)
    assert not rules.is_log_gone(replica(1, (1 << 32) + 2 * size), oldest, size)


def test_nodes_with_similar_names_have_different_slots():
    assert len({rules.slot_of(name) for name in ("n-1", "n_1", "n.1", "N_1", "n" * 60)}) == 5


@pytest.mark.parametrize(
    ("error", "is_damage"),
    [
        ("according to history file, WAL location 0/8A3FFD8 belongs to timeline 33, but", True),
        ("requested timeline 5 does not contain minimum recovery point 0/3000", True),
        ("could not locate a valid checkpoint record", True),
        ("WAL contains references to invalid pages", True),
        ('could not open file "pg_wal/00000002.history": Permission denied', False),
        ('could not write to file "pg_wal/xlogtemp.7": No space left on device', False),
        ("recovery aborted because of insufficient parameter settings", False),
        ("could not receive data from WAL stream: server closed the connection", False),
    ],
)
def test_only_errors_of_the_data_lead_to_a_new_copy(error: str, is_damage: bool):
    assert rules.is_damage(error) == is_damage


def test_a_replica_that_only_waits_for_its_source_is_not_at_a_dead_end():
    waits = ["FATAL:  could not connect to the primary server", "LOG:  waiting for WAL"]
    assert not rules.is_dead_end(waits)
    for line in (
        "LOG:  new timeline 30 forked off current database system timeline 29 before current",
        "ERROR:  requested starting point 0/5000000 on timeline 29 is not in this server's history",
        "ERROR:  requested WAL segment 0000001D0000000000000005 has already been removed",
    ):
        assert rules.is_dead_end([line, *waits])
