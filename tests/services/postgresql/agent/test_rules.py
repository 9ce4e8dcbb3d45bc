"""The decisions of the agent `postgresql` lose no acknowledged commit."""

from itertools import product
from random import Random

import pytest

from pcsx.services.postgresql.agent import divergence, rules, wal
from pcsx.services.postgresql.agent.rules import (
    NO_NODES,
    DatabaseRecord,
    SyncSetting,
    SyncStep,
    WalPosition,
)
from pcsx.services.postgresql.agent.wal import WalPoint

NODES = ("a", "b", "c", "d")


class Database:
    """Logs as numbers of commits, under a primary that takes the rules' steps at any time."""

    def __init__(
        self, seed: int, next_step=rules.next_step, is_certain=rules.has_all_commits
    ) -> None:
        self.chance = Random(seed)
        self.next_step = next_step
        self.is_certain = is_certain
        self.logs = dict.fromkeys(NODES, 0)
        self.record = DatabaseRecord("1", "a")
        self.quorum = 1
        self.setting = SyncSetting()
        self.wanted = SyncSetting()
        self.acknowledged = 0

    @property
    def recorded(self) -> SyncSetting:
        return SyncSetting(self.record.replicas, self.quorum)

    def some(self, nodes) -> frozenset[str]:
        return frozenset(node for node in sorted(nodes) if self.chance.random() < 0.5)

    def some_setting(self, nodes) -> SyncSetting:
        chosen = self.some(nodes)
        return SyncSetting(chosen, self.chance.randint(1, max(1, len(chosen))))

    def live(self) -> None:
        primary = self.record.primary
        others = set(NODES) - {self.record.primary}
        match self.chance.randrange(5):
            case 0:
                self.logs[primary] += 1
            case 1:
                self.logs |= dict.fromkeys(self.some(others), self.logs[primary])
            case 2 | 3:
                if self.recorded == self.wanted or self.chance.random() < 0.2:
                    self.wanted = self.some_setting(others)
                self.take(self.next_step(self.recorded, self.setting, self.wanted))
            case 4:
                self.fail_over(self.some(NODES))
        self.acknowledged = max(self.acknowledged, self.confirmed(self.setting))

    def confirmed(self, setting: SyncSetting) -> int:
        logs = [self.logs[node] for node in setting.nodes or [self.record.primary]]
        return sorted(logs)[-setting.quorum]

    def take(self, step: SyncStep | None) -> None:
        if step is None:
            return
        if step.what == rules.SETTING:
            self.setting = step.value
        elif step.what == rules.RECORD or self.confirmed(step.value) == max(self.logs.values()):
            self.record = self.record._replace(replicas=step.value.nodes)
            self.quorum = step.value.quorum

    def fail_over(self, seen: frozenset[str]) -> None:
        if not seen or not self.is_certain(self.record, seen, self.quorum):
            return
        end = max(self.logs[node] for node in seen)
        new = self.chance.choice(sorted(seen))
        assert end >= self.acknowledged, "an acknowledged commit is lost"
        if self.chance.random() < 0.8:  # most are only tried, so that a primary takes many steps
            return
        self.logs = {node: min(log, end) for node, log in self.logs.items()} | {new: end}
        self.record = DatabaseRecord("1", new)
        self.quorum = 1
        self.setting = self.wanted = SyncSetting(seen - {new})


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
    return step and (SyncStep(rules.RECORD, step.value) if step.what == rules.PROVE else step)


def quorum_stays(recorded, setting, wanted):
    return rules.next_step(recorded._replace(quorum=1), setting, wanted)


def one_replica_is_enough(record, seen, quorum):
    return record.primary in seen or bool(record.replicas & seen)


@pytest.mark.parametrize(
    "variant",
    [
        {"next_step": setting_first},
        {"next_step": without_proof},
        {"next_step": quorum_stays},
        {"is_certain": one_replica_is_enough},
    ],
)
def test_a_weaker_rule_is_caught(variant):
    with pytest.raises(AssertionError, match="is lost"):
        search(**variant)


@pytest.mark.parametrize("seed", range(20))
def test_four_steps_reach_any_wanted_replicas(seed: int):
    database = Database(seed)
    recorded, database.setting, wanted = (database.some_setting("bcd") for _ in range(3))
    database.record = DatabaseRecord("1", "a", recorded.nodes)
    database.quorum = recorded.quorum
    for _ in range(4):
        database.take(rules.next_step(database.recorded, database.setting, wanted))
    assert database.recorded == database.setting == wanted


@pytest.mark.parametrize(
    "record",
    [
        DatabaseRecord("7", "n1"),
        DatabaseRecord("7", "a.b", frozenset("xy")),
        DatabaseRecord("7", "n1", NO_NODES, True, 12),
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
    seen = [WalPosition("7", False, 4, 9, 9, True)]
    assert rules.next_timeline(DatabaseRecord("7", "lost", timeline=5), seen) == 6
    assert rules.next_timeline(DatabaseRecord("7", "lost", timeline=2), seen) == 5
    assert rules.next_timeline(None, seen) == 5


def test_a_setting_that_somebody_else_made_promises_nothing():
    setting = SyncSetting(frozenset({"n-1", "n.2"}), 2)
    assert rules.setting_of(rules.setting_text(*setting)) == setting
    for other in ("*", 'FIRST 1 ("a")', 'ANY 1 ("a",b)', ""):
        assert rules.setting_of(other) == SyncSetting()


def replica(timeline: int, end: int, replayed: int | None = None) -> WalPosition:
    return WalPosition("7", False, timeline, end, end if replayed is None else replayed, True)


def test_a_later_timeline_is_newer_than_a_longer_log():
    assert rules.most_advanced_node({"a": replica(1, 900), "b": replica(2, 500)}, "a") == "b"
    assert rules.most_advanced_node({"a": replica(2, 500), "b": replica(2, 500)}, "a") == "a"


def test_only_a_replica_that_replayed_past_the_fork_cannot_follow():
    forks = rules.forks_of("1\t0/100\tno recovery target\n\n2\t1/0\tno recovery target\n")
    source = replica(4, 1 << 33)._replace(forks=forks)
    assert forks == {1: 0x100, 2: 1 << 32}
    assert rules.can_follow(replica(1, 0x180, replayed=0x100), source)
    assert not rules.can_follow(replica(1, 0x101), source)
    assert not rules.can_follow(replica(3, 0x100)._replace(forks={1: 0x80}), source)


def test_equal_timelines_with_different_forks_have_diverged():
    own, source = (replica(2, 900)._replace(forks={1: fork}) for fork in (100, 200))
    assert rules.common_point(own, source) == WalPoint(1, 100)


def test_newest_replica_is_chosen_by_flushed_wal():
    assert (
        rules.most_advanced_node({"a": replica(2, 500), "b": replica(2, 900, replayed=100)}, "a")
        == "b"
    )


@pytest.mark.parametrize(
    ("timeline", "lsn", "name"),
    [
        (3, 0x12000100, "3/12"),
        (3, 0x13000000, "4/13"),
        (4, 0x13003300, "6/13"),
        (6, 0x13009000, "6/13"),
    ],
)
def test_streaming_needs_the_next_timelines_copy_of_a_segment_with_two_forks(timeline, lsn, name):
    forks = {2: 0x800B4B8, 3: 0x130032D0, 4: 0x13004000}
    found = wal.streamed_segment(wal.WalPoint(timeline, lsn), 6, forks, 16 << 20)
    assert found == "0000000{}00000000000000{}".format(*name.split("/"))


def test_a_replica_whose_log_the_primary_has_removed_is_known():
    start = wal.parse_segment("000000000000000100000002", 16 << 20).lsn
    source = replica(1, 1 << 40)._replace(wal_start=start)
    assert start == (1 << 32) + (32 << 20)
    assert rules.is_wal_gone(replica(1, start - 1), source)
    assert not rules.is_wal_gone(replica(1, start), source)


def test_segment_with_a_fork_is_read_from_the_newer_timeline():
    size = 16 << 20
    forks = {1: 0x2000100, 2: 0x4000000}
    names = [wal.locate_segment(lsn, 5, forks, size) for lsn in (0x1000050, 0x2000050, 0x4000050)]
    assert [(int(name[:8]), int(name[8:])) for name in names] == [(1, 1), (2, 2), (5, 4)]


def test_new_primary_inherits_complete_unarchived_segments_and_skipped_histories():
    def segment(timeline: int, number: int) -> str:
        return f"{timeline:08X}{number:016X}"

    histories = [f"{timeline:08X}.history" for timeline in (2, 3, 4)]
    files = [*(segment(2, number) for number in range(2, 8)), segment(4, 5), *histories]
    forks = {1: 0x1000100, 2: 0x5000100}
    inherited = wal.select_inherited_files(files, 0x3000000, 4, forks, 16 << 20)
    assert inherited == [segment(2, 3), segment(2, 4), "00000003.history"]


def test_promotions_of_another_database_prove_nothing():
    promotions = [divergence.Promotion(3, WalPoint(2, 1 << 33), "synchronous")]
    text = divergence.format_promotions("7", promotions)
    assert divergence.parse_promotions("7", text) == promotions
    assert divergence.parse_promotions("77", text) == []


def test_promotion_proves_nothing_once_the_primary_has_gone_back_before_it():
    promotions = [divergence.Promotion(3, WalPoint(2, 500), "synchronous")]
    verdicts = [
        divergence.judge_divergence(
            divergence.Divergence(WalPoint(2, fork), WalPoint(2, 900)), promotions
        )
        for fork in (500, 499)
    ]
    assert verdicts == [divergence.SAVE, divergence.KEEP]


def test_nodes_with_similar_names_have_different_slots():
    assert len({rules.slot_of(name) for name in ("n-1", "n_1", "n.1", "N_1", "n" * 60)}) == 5


def standbys(nodes: str, quorum: int = 1) -> SyncSetting:
    return SyncSetting(frozenset(nodes), quorum)


def test_commits_are_certain_with_the_primary_or_with_fewer_absent_replicas_than_the_quorum():
    record = DatabaseRecord("7", "a", frozenset("bcd"))
    for seen, quorum in product(("", "a", "x", "b", "bx", "bc", "bcd"), (1, 2, 3, 4)):
        present = len(set(seen) & record.replicas)
        is_certain = "a" in seen or (present > 0 and present + quorum > 3)
        assert rules.has_all_commits(record, seen, quorum) == is_certain
    assert rules.has_all_commits(record, "bcd") and not rules.has_all_commits(record, "bc")


def test_new_record_is_synchronous_and_has_no_timeline():
    assert DatabaseRecord("7", "a").text() == "system=7 primary=a timeline=0 replicas="


def test_server_without_evidence_is_an_ordinary_standby():
    server = replica(3, 500)
    assert (server.is_unordered, server.ordered_timeline, server.wal_start) == (False, 0, 0)
    assert server.segment_bytes == 16 * 1024 * 1024


def test_lsn_is_read_as_postgresql_writes_it():
    assert [rules.lsn_of(text) for text in ("16/B374D848", "0/0", "")] == [0x16B374D848, 0, 0]


def test_tie_between_servers_goes_to_this_node_and_else_to_the_last_name():
    servers = dict.fromkeys(("n1", "n2", "n3"), replica(2, 500))
    for number in (1, 2, 3):
        assert rules.most_advanced_node(servers, f"n{number}") == f"n{number}"
    for stranger in ("", "n15", "x"):
        assert rules.most_advanced_node(servers, stranger) == "n3"


def test_first_promotion_of_all_creates_timeline_one():
    assert rules.next_timeline(None, []) == 1


def test_replica_that_is_still_replaying_may_yet_find_the_wal_that_it_needs():
    source = replica(1, 900)._replace(wal_start=500)
    assert not rules.is_wal_gone(replica(1, 499)._replace(is_settled=False), source)
    assert not rules.is_wal_gone(replica(1, 501), source)


@pytest.mark.parametrize(
    ("streaming", "count", "degraded", "strict"),
    [
        ("bx", 1, standbys("b"), standbys("b")),
        ("bd", 1, standbys("bd"), standbys("bd")),
        ("bd", 2, standbys("bd", 2), standbys("bd", 2)),
        ("", 1, standbys(""), standbys("c")),
        ("b", 2, standbys("b"), standbys("bc", 2)),
        ("c", 2, standbys("c"), standbys("bcd", 2)),
    ],
)
def test_too_few_standbys_lower_the_quorum_or_else_block_writes(streaming, count, degraded, strict):
    nodes = (frozenset(streaming), frozenset("cy"), frozenset("bcd"))
    assert rules.choose_standbys(*nodes, count, may_degrade=True) == degraded
    assert rules.choose_standbys(*nodes, count, may_degrade=False) == strict


def test_strict_mode_without_an_eligible_standby_still_blocks_writes():
    assert rules.choose_standbys(NO_NODES, NO_NODES, NO_NODES, 1, may_degrade=False).nodes


@pytest.mark.parametrize(
    ("recorded", "setting", "wanted", "step"),
    [
        (standbys("b"), standbys("b"), standbys("b"), None),
        (standbys("b"), standbys("bc"), standbys("b"), (rules.RECORD, standbys(""))),
        (standbys("b"), standbys("c"), standbys("c"), (rules.RECORD, standbys(""))),
        (standbys("b"), standbys(""), standbys("b"), (rules.RECORD, standbys(""))),
        (standbys("bc", 2), standbys("bc", 2), standbys("bc"), (rules.RECORD, standbys("bc"))),
        (standbys("bc", 2), standbys("bc"), standbys("bc", 2), (rules.RECORD, standbys("bc"))),
        (standbys("bc"), standbys("bc"), standbys("cd"), (rules.RECORD, standbys("bcd"))),
        (standbys("b"), standbys("b"), standbys(""), (rules.RECORD, standbys(""))),
        (standbys("bc"), standbys("b"), standbys("bc"), (rules.SETTING, standbys("bc"))),
        (standbys("bc"), standbys("bc"), standbys("b"), (rules.SETTING, standbys("b"))),
        (standbys(""), standbys("c"), standbys("b"), (rules.SETTING, standbys("b"))),
        (standbys("bc"), standbys("b"), standbys("b"), (rules.PROVE, standbys("b"))),
        (standbys("bc"), standbys("bc", 2), standbys("bc", 2), (rules.PROVE, standbys("bc", 2))),
    ],
)
def test_record_is_weakened_before_the_setting_and_strengthened_after_it(
    recorded, setting, wanted, step
):
    assert rules.next_step(recorded, setting, wanted) == step


def test_setting_waits_for_one_standby_by_default():
    assert rules.setting_text(frozenset("cb")) == 'ANY 1 ("b","c")' and SyncSetting().quorum == 1
    for other in ('ANY 1 ("c","b")', 'ANY 1 ("b", "c")'):
        assert rules.setting_of(other) == SyncSetting()


def test_slot_has_the_name_of_its_node_if_postgresql_allows_that():
    assert rules.slot_of("n1") == "pcsx_n1" and rules.slot_of("n" * 48) == f"pcsx_{'n' * 48}"
    assert rules.slot_of("n" * 49).startswith(f"pcsx_{'n' * 48}_")
    assert len(rules.slot_of("n" * 200)) <= 63
