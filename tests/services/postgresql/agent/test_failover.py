"""Promotions, forced promotions and rejoins of the PostgreSQL agent, on fake servers."""

import os
import shutil
from pathlib import Path
from unittest.mock import Mock

import pytest

from pcsx.common.health import Condition
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.postgresql.agent import candidate, lag, primary
from pcsx.services.postgresql.agent.actions import Agent
from pcsx.services.postgresql.agent.cluster import FORCE, REBUILD
from pcsx.services.postgresql.agent.server import CREATED
from pcsx.services.postgresql.agent.synchronous import Senders
from tests.services.postgresql.agent.fakes import (  # noqa: F401
    FakeCluster,
    FakePeers,
    WalRecord,
    World,
    without_waits,
)


@pytest.fixture
def world(tmp_path) -> World:
    return World(tmp_path)


@pytest.fixture
def pair(tmp_path) -> World:
    return World(tmp_path, 2)


def restore_snapshot(world: World, node: str, wal: list) -> None:
    """Put older data back together with the agent's files, as a snapshot of the machine does."""
    world[node].wal = list(wal)
    world[node].unmark("reached", "acknowledged")


# --- promotions


@pytest.mark.parametrize("is_created", [True, False])
def test_only_a_new_database_waits_briefly_for_its_first_replicas(world, monkeypatch, is_created):
    world.go_alone("n1")
    world.start("n1")
    world.refused |= {("n1", "n2"), ("n1", "n3")}
    if is_created:
        world["n1"].mark(CREATED)
    assert world.promote("n1") and not world["n1"].is_marked(CREATED)
    for grace_s in (15, 0):
        monkeypatch.setattr(primary, "RECONNECT_GRACE_S", grace_s)
        world.monitor("n1")
        assert world["n1"].setting.nodes == ({"n2", "n3"} if is_created and grace_s else set())
        assert not world.record.replicas


def test_candidate_fetches_commits_that_only_another_replica_has(world):
    commit = world.commit("n1", "n3")
    world.stop("n1")
    assert world.promote("n2")
    assert commit in world["n2"].wal


def test_flushed_but_unreplayed_commits_are_fetched(world):
    world.commit("n1", "n2", "n3")
    commit = world.commit("n1", "n3")
    world["n3"].unreplayed = 2
    world.stop("n1")
    assert world.promote("n2")
    assert commit in world["n2"].wal


def test_promotion_is_refused_while_a_synchronous_standby_is_absent(world):
    world.commit("n1", "n3")
    world.stop("n1", "n3")
    assert not world.promote("n2")
    assert "is waiting for n1 or n3" in world.monitor("n2") and world["n2"].score is None


def test_promotion_is_refused_beside_a_running_primary(world):
    assert not world.promote("n2")
    assert world.record.primary == "n1"


@pytest.mark.parametrize("is_snapshot", [False, True])
def test_former_primary_with_older_data_fetches_from_its_replicas(world, is_snapshot):
    backup = list(world["n1"].wal)
    commit = world.commit("n1", "n2", "n3")
    world.settle()
    world.stop("n1")
    world["n1"].wal = backup
    if is_snapshot:
        restore_snapshot(world, "n1", backup)
    world.start("n1")
    assert world.promote("n1")
    assert commit in world["n1"].wal


@pytest.mark.parametrize(("restored", "absent"), [("n1", "n2"), ("n2", "n1")])
def test_server_with_older_data_cannot_vouch_for_a_promotion(pair, restored, absent):
    backup = list(pair[restored].wal)
    pair.commit("n1", "n2")
    pair.settle()
    pair.stop("n1", "n2")
    pair[restored].wal = backup
    pair.start(restored)
    assert not pair.promote(restored)
    assert f"{restored} has less WAL" in pair[restored].health and absent in pair[restored].health


def restore_base_backup(world: World, node: str, wal: list) -> None:
    """Put a base backup back after a power failure, which has taken the agent's latest notes."""
    restore_snapshot(world, node, wal)
    (label := Path(world[node].data, "backup_label")).touch()
    world.start(node)
    label.unlink()  # as PostgreSQL does


def test_base_backup_on_the_primary_does_not_stand_in_for_an_absent_standby(world):
    backup = list(world["n1"].wal)
    commit = world.commit("n1", "n3")
    world.stop("n1", "n3")
    restore_base_backup(world, "n1", backup)
    world.start("n1")
    assert not world.promote("n1") and not world.promote("n2")
    assert "n1 has less WAL than before" in world["n2"].health
    world.start("n3")
    assert world.promote("n1") and commit in world["n1"].wal
    world.settle()
    assert world["n1"].health == "primary, timeline 3, synchronous to n2, n3"


@pytest.mark.parametrize("has_caught_up", [False, True])
def test_standby_from_a_base_backup_counts_once_it_has_caught_up(pair, has_caught_up):
    backup = list(pair["n2"].wal)
    pair.commit("n1", "n2")
    restore_base_backup(pair, "n2", backup)
    pair["n2"].source = "n1"
    if has_caught_up:
        pair["n2"].stream()
    assert ("cannot be relied on" in pair.monitor("n2")) != has_caught_up
    pair.stop("n1")
    pair["n2"].source = ""
    pair.monitor("n2")
    assert pair.promote("n2") == has_caught_up


def test_server_on_an_older_timeline_cannot_vouch_for_a_promotion(pair):
    backup = pair["n2"].wal[:1]
    pair.stop("n1")
    restore_snapshot(pair, "n2", backup)
    pair.start("n2")
    assert not pair.promote("n2")


def test_promotion_waits_for_a_replica_that_is_still_replaying_more_wal(world):
    backup = list(world["n1"].wal)
    world.commit("n1", "n2")
    restore_snapshot(world, "n1", backup)
    world.start("n1")
    world["n2"].is_settled = False
    assert not world.promote("n1")
    assert "is waiting for n2 to replay" in world["n1"].health


def test_promotion_waits_for_a_running_replica_that_answers_late(pair, monkeypatch):
    backup = list(pair["n1"].wal)
    commit = pair.commit("n1", "n2")
    restore_snapshot(pair, "n1", backup)
    pair.start("n1")
    monkeypatch.setattr(candidate, "OPTIONAL_WAIT_S", 60)
    pair["n2"].silent_surveys = 1
    assert pair.promote("n1") and commit in pair["n1"].wal


def test_former_primary_that_cannot_fetch_the_newest_wal_gets_no_score(pair):
    backup = list(pair["n1"].wal)
    pair.commit("n1", "n2")
    pair.commit("n1", "n2")
    restore_snapshot(pair, "n1", [*backup, WalRecord(pair.record.timeline, -1)])
    pair.start_by_hand("n1")
    pair.start("n1")
    pair.monitor("n1")
    assert pair["n1"].score is None


# --- primaries that the cluster did not order


def test_replica_promoted_by_hand_neither_changes_the_record_nor_wins(world):
    record = world.record
    world["n2"].begin_timeline(record.timeline + 1)
    stray = world.commit("n2")
    commit = world.commit("n1", "n3")
    world.monitor("n2")
    assert world.record == record and not world["n2"].is_primary
    world.stop("n1")
    assert not world.promote("n2")
    assert world.promote("n3")
    world.settle()
    assert commit in world["n3"].wal
    assert stray in world["n2"].wal and Condition.DATA_PRESERVED in world["n2"].conditions


def test_promotion_waits_if_only_a_hand_promoted_standby_has_a_commit(world):
    world.commit("n1", "n2")
    world["n2"].begin_timeline(world.record.timeline + 1)
    world.monitor("n2")
    world.stop("n1")
    assert not world.promote("n3")


def test_standby_on_an_unrecorded_timeline_does_not_win(world):
    world["n2"].begin_timeline(world.record.timeline + 1)
    world["n2"].is_standby = True  # as on a node of release 0.3, which leaves no mark
    world.commit("n1", "n3")
    world.stop("n1")
    assert not world.promote("n2")


@pytest.mark.parametrize("how", ["started", "promoted"])
def test_unordered_primary_is_recognised_after_it_has_lost_power(world, how):
    if how == "started":
        world.start_by_hand("n1")
    else:
        world["n2"].begin_timeline(world.record.timeline + 1)
    world.start(node := "n1" if how == "started" else "n2")
    assert world[node].standing().is_unordered


def test_primary_restarted_with_older_data_and_the_agents_options_is_stopped(pair):
    backup = list(pair["n1"].wal)
    pair.commit("n1", "n2")
    pair.settle()
    pair["n1"].wal = backup
    pair.monitor("n1")
    assert not pair["n1"].is_primary


def test_diverged_server_with_the_recorded_timeline_number_never_wins(world):
    # No agent has seen this promotion: the standby has replayed its WAL from the archive.
    world["n3"].begin_timeline(world.record.timeline + 1)
    world["n3"].is_standby = True
    for _ in range(5):
        world.commit("n3")
    world.monitor("n1")
    world.commit("n1", "n2")
    world.stop("n1", "n3")
    assert world.promote("n2") and world["n2"].timeline == world["n3"].timeline
    world.start("n1", "n3")
    world.settle()
    world.stop("n2")
    assert not world.promote("n3")
    assert world.promote("n1")


def test_hand_promotion_without_commits_rejoins_and_its_timeline_is_not_reused(world):
    world["n2"].begin_timeline(stray := world.record.timeline + 1)
    world.settle()
    world.settle()
    assert world["n2"].wal == world["n1"].wal and world.record.replicas == {"n2", "n3"}
    world.stop("n1")
    assert world.promote("n3") and world["n3"].timeline > stray


def test_timeline_of_a_hand_promotion_is_not_reused_while_its_server_is_down(world):
    world["n2"].begin_timeline(stray := world.record.timeline + 1)
    world.monitor("n2")
    world.stop("n2")
    world.start("n1")
    assert world.promote("n3") and world["n3"].timeline > stray


def test_stale_primary_started_by_hand_is_stopped_and_its_commits_are_kept(pair):
    pair.stop("n1")
    assert pair.promote("n2")
    pair.start_by_hand("n1")
    stray = pair.commit("n1")
    pair.settle()
    pair.settle()
    assert pair.record.primary == "n2" and not pair["n1"].is_primary
    assert stray in pair["n1"].wal and "pcsx postgresql rejoin n1" in pair["n1"].health


def test_recorded_primary_restarted_by_hand_keeps_its_new_commits(pair):
    pair.start_by_hand("n1")
    commit = pair.commit("n1")
    pair.monitor("n1")
    assert not pair["n1"].is_primary
    assert pair.promote("n2")
    assert commit in pair["n2"].wal


def test_older_data_started_by_hand_does_not_win_by_its_longer_wal(pair):
    backup = list(pair["n1"].wal)
    commit = pair.commit("n1", "n2")
    restore_snapshot(pair, "n1", backup)
    pair.start_by_hand("n1")
    pair.commit("n1")
    pair.monitor("n1")
    assert not pair.promote("n1")
    assert pair.promote("n2")
    assert commit in pair["n2"].wal


@pytest.mark.parametrize("is_replica_running", [False, True])
def test_older_data_started_by_hand_replaces_no_wal_that_it_cannot_be_compared_with(
    pair, is_replica_running
):
    backup = list(pair["n1"].wal)
    commit = pair.commit("n1", "n2")
    pair["n2"].is_running = is_replica_running
    pair.can_compare_wal = False
    restore_snapshot(pair, "n1", backup)
    pair.start_by_hand("n1")
    pair.commit("n1")
    pair.start("n1")
    assert pair.promote("n1") != is_replica_running
    if not is_replica_running:
        pair.start("n2")
        pair.settle()
        assert Condition.DATA_PRESERVED in pair["n2"].conditions
    assert commit in pair["n2"].wal


@pytest.mark.parametrize("can_compare", [False, True])
def test_backup_without_a_history_file_follows_only_if_its_wal_matches(
    pair, monkeypatch, can_compare
):
    def with_forks(self, node, wal, present=FakePeers.with_forks):
        if node == "n2":
            raise ActionFailed("could not open file")
        return present(self, node, wal)

    monkeypatch.setattr(FakePeers, "with_forks", with_forks)
    pair.can_compare_wal = can_compare
    pair.start("n2")
    assert pair.monitor("n2").startswith("replica, timeline") == can_compare


def test_wal_that_only_promoted_primaries_have_written_needs_no_comparison(pair):
    pair.can_compare_wal = False
    pair.start("n2")
    assert pair.monitor("n2").startswith("replica, timeline")


def test_replica_does_not_follow_a_primary_on_an_unrecorded_timeline(pair):
    backup = list(pair["n1"].wal)
    pair.commit("n1", "n2")
    pair["n1"].wal = backup
    pair["n1"].begin_timeline(pair.record.timeline + 1)
    assert "is not following n1" in pair.monitor("n2")


def test_promoted_primary_repairs_a_record_from_an_older_configuration(pair):
    older = pair.record
    pair.stop("n1")
    assert pair.promote("n2")
    timeline = pair.record.timeline
    for restored in (older, None):
        pair.record = restored
        pair.monitor("n2")
        assert (pair.record.primary, pair.record.timeline) == ("n2", timeline)


def fail_over_and_stop(world: World, *, is_monitored: bool = True):
    """Fail over to n2, commit there and stop everything; return the old record and the commit."""
    record = world.record
    world.stop("n1")
    assert world.promote("n2")
    if is_monitored:
        world.settle()
    commit = world.commit("n2", *set(world.servers) - {"n1", "n2"})
    world.stop(*world.servers)
    return record, commit


@pytest.mark.parametrize("is_monitored", [False, True])
def test_outdated_record_promotes_nobody_until_the_advised_command_is_run(world, is_monitored):
    world.record, commit = fail_over_and_stop(world, is_monitored=is_monitored)
    world.start("n1", "n2", "n3")
    for node in world.servers:
        assert not world.promote(node)
        assert "is older than the servers' data" in world.monitor(node)
        assert world[node].score is None
    advised = world["n1"].health.removesuffix(" --force").split()[-1]
    world.requests[advised, FORCE] = world.previews[advised]
    assert world.promote(advised) and commit in world[advised].wal
    world.settle()
    assert all(commit in server.wal for server in world.servers.values())


def test_replica_of_the_absent_new_primary_shows_that_the_record_is_outdated(world):
    world.record, _ = fail_over_and_stop(world)
    world.start("n1", "n3")
    assert not world.promote("n1")
    assert world.monitor("n1").endswith("run: pcsx postgresql promote n3")


def test_abandoned_timeline_of_a_returning_server_does_not_block_later_failovers(world):
    world.stop("n2")
    world["n2"].mark("promoted", f"{world.record.system} 9")
    world["n2"].begin_timeline(9)
    world.commit("n2")
    world.start("n2")
    world.settle()
    world.stop("n1")
    assert world.promote("n3")


def test_replica_of_a_hand_promoted_former_primary_does_not_outdate_the_record(world):
    world.stop("n1")
    world.start("n1")
    world["n1"].begin_timeline(world.record.timeline + 1)
    world["n2"].stream()
    world.monitor("n2")
    world.stop("n1")
    world.start("n2")
    assert "older than" not in world.monitor("n3")


def test_record_from_a_backup_is_not_relied_on_while_a_server_is_absent(pair):
    pair.record, _ = fail_over_and_stop(pair)
    pair.restored = pair.record
    pair.start("n1")
    assert not pair.promote("n1")
    assert "is waiting for n2, because the cluster's record was restored" in pair.monitor("n1")


def test_record_from_a_backup_is_used_once_all_servers_confirm_it(world):
    world.stop(*world.servers)
    world.restored = world.record
    world.start(*world.servers)
    assert world.promote("n1") and world.restored is None


def test_record_from_a_backup_waits_for_the_answer_of_every_running_server(world):
    world.commit("n1")
    world.restored = world.record
    world.start(*world.servers)
    assert "restored from a backup" not in world.monitor("n2")


@pytest.mark.parametrize("is_restored", [False, True])
def test_doubtful_record_cannot_be_overridden_while_a_server_is_replaying(world, is_restored):
    if is_restored:
        world.restored = world.record
    else:
        world.record, _ = fail_over_and_stop(world)
    world.start(*world.servers)
    world["n3"].is_settled = False
    assert "is waiting for n3 to replay" in world.monitor("n2") and not world.previews["n2"]


def test_forced_promotion_does_not_reuse_a_timeline_that_a_restored_server_had_reached(pair):
    backup = list(pair["n2"].wal)
    pair.record, _ = fail_over_and_stop(pair)
    timeline = pair["n2"].timeline
    pair["n2"].wal = backup
    pair["n2"].is_standby = True
    pair.start("n1", "n2")
    pair.monitor("n1")
    pair.requests["n1", FORCE] = pair.previews["n1"]
    assert pair.promote("n1") and pair.record.timeline > timeline


def test_probe_of_a_running_primary_confirms_a_record_from_a_backup(world):
    world.restored = world.record
    world._primary_role("n1").check(may_act=False)
    world.stop("n1")
    assert world.promote("n2")


def test_primary_promoted_by_release_0_3_is_accepted(world):
    shutil.rmtree(world["n1"].state_dir)
    os.mkdir(world["n1"].state_dir)
    world["n1"].mark("promoted")
    assert "synchronous to n2, n3" in world.monitor("n1")


# --- rejoining


def test_former_primary_saves_commits_that_were_never_acknowledged(world):
    commit = world.commit("n1")
    world.stop("n1")
    assert world.promote("n2")
    world.start("n1")
    world.settle()
    assert world["n1"].wal == world["n2"].wal and commit in world["n1"].saved


def test_former_primary_saves_its_wal_after_a_promotion_by_release_0_3(world):
    commit = world.commit("n1")
    world.stop("n1")
    assert world.promote("n2")
    world.promotions.clear()
    world.start("n1")
    world.settle()
    assert world["n1"].wal == world["n2"].wal and commit in world["n1"].saved


@pytest.mark.parametrize(("restored", "absent"), [("n1", "n2"), ("n2", "n1")])
def test_only_copy_is_kept_after_a_snapshot_was_promoted(pair, restored, absent):
    backup = list(pair[restored].wal)
    commit = pair.commit("n1", "n2")
    pair.settle()
    pair.stop("n1", "n2")
    restore_snapshot(pair, restored, backup)
    pair.start(restored)
    assert pair.promote(restored)
    pair.start(absent)
    pair.settle()
    assert commit in pair[absent].wal and Condition.DATA_PRESERVED in pair[absent].conditions

    pair.requests[absent, REBUILD] = f"rewind {pair.record.timeline - 1}"
    pair.settle()
    assert commit in pair[absent].wal and not pair.requests

    pair.requests[absent, REBUILD] = f"rewind {pair.record.timeline}"
    pair.settle()
    assert pair[absent].wal == pair[restored].wal and commit in pair[absent].saved


def test_async_failover_saves_the_diverged_wal(tmp_path):
    world = World(tmp_path, mode="async")
    fetched = world.commit("n1", "n3")
    lost = world.commit("n1")
    world.stop("n1")
    assert world.promote("n2")
    world.start("n1")
    world.settle()
    assert fetched in world["n2"].wal and lost in world["n1"].saved


@pytest.mark.parametrize(
    ("limit", "is_promoted"), [("35", False), ("36", True), ("1kB", True), ("unlimited", True)]
)
def test_async_replica_beyond_the_lag_limit_must_be_forced(
    tmp_path, monkeypatch, limit, is_promoted
):
    monkeypatch.setenv("OCF_RESKEY_maximum_lag_on_failover", limit)
    monkeypatch.setattr(lag, "STORE_S", 0)
    world = World(tmp_path, 2, "async")
    os.makedirs(f"{world['n1'].data}/pg_replslot/pcsx_n2")
    world["n2"].is_cut_off = True
    for _ in range(4):
        world.commit("n1")
        world.monitor("n1")
    world.stop("n1")
    assert world.promote("n2") == is_promoted
    if not is_promoted:
        assert "maximum_lag_on_failover" in world.monitor("n2") and world["n2"].score is None
        world.requests["n2", FORCE] = world.previews["n2"]
        assert world.promote("n2")


@pytest.mark.parametrize("received", ["0/0", "1/0"])
def test_streaming_async_replica_is_judged_by_the_wal_that_it_has_received(tmp_path, received):
    world = World(tmp_path, 2, "async")
    world.primary_position = world.primary_position._replace(lsn=2 << 20)
    present = world["n2"].sql
    query = "SELECT pg_last_wal_receive_lsn()"
    world["n2"].sql = lambda text: [[received]] if text == query else present(text)
    is_reported = "maximum_lag_on_failover" in world.monitor("n2")
    assert is_reported == (world["n2"].score is None) == (received == "0/0")


@pytest.mark.parametrize("is_switchover", [False, True])
def test_async_replica_that_is_cut_off_can_only_replace_a_lost_primary(tmp_path, is_switchover):
    world = World(tmp_path, 2, "async")
    world.refused.add(("n2", "n1"))
    world.go_alone("n1")
    if is_switchover:
        agent = Mock(replica=world.replica_role("n2"), cluster=FakeCluster(world, "n2"))
        Agent.before_demote(agent)
    else:
        world.monitor("n2")
    assert world["n2"].score and world["n2"].replica_state == {"is_current": None}
    world.stop("n1")
    world.monitor("n2")
    assert not world["n2"].replica_state and world.promote("n2")


@pytest.mark.parametrize("planned", [(), ("n2",), ("n3",)])
@pytest.mark.parametrize("receivers", [(), ("n3",)])
def test_async_primary_that_was_shut_down_loses_no_commit(tmp_path, receivers, planned):
    world = World(tmp_path, mode="async")
    world.refused.add(("n2", "n3"))
    commit = world.commit("n1")
    world.shut_down("n1", *receivers, successors=frozenset(planned))
    assert not world.promote("n2")
    if not receivers:
        world.start("n1")
    assert world.promote("n3") and commit in world["n3"].wal and world.record.is_async


@pytest.mark.parametrize(
    ("state", "receivers"), [("in production", ()), ("shut down", ("n2", "n3"))]
)
def test_any_async_replica_succeeds_after_a_crash_or_with_all_wal(tmp_path, state, receivers):
    world = World(tmp_path, mode="async")
    world.shut_down("n1", *receivers, state=state)
    world.stop("n2")
    assert world.promote("n3")


def test_async_primary_that_was_replaced_leaves_the_record_alone(tmp_path, monkeypatch):
    world = World(tmp_path, mode="async")
    before = world.record
    monkeypatch.setattr(FakeCluster, "newest_record", lambda _: before._replace(primary="n2"))
    world.shut_down("n1")
    assert world.record == before


def test_async_replica_that_has_missed_a_promotion_must_be_forced(tmp_path):
    world = World(tmp_path, mode="async")
    world.stop("n1", "n3")
    assert world.promote("n2")
    world.settle()
    world.stop("n2")
    world.start("n3")
    assert not world.promote("n3")


def test_diverged_server_is_not_judged_before_it_has_replayed_its_wal(pair):
    commit = pair.commit("n1")
    pair.stop("n1")
    assert pair.promote("n2")
    pair.start("n1")
    pair["n1"].is_settled = False
    assert pair.monitor("n1") == "is replaying its WAL" and commit in pair["n1"].wal


def test_other_wal_at_the_same_position_is_kept(pair):
    commit = pair.commit("n1", "n2")
    pair["n1"].wal[-1:] = [WalRecord(commit.timeline, -1), WalRecord(commit.timeline, -2)]
    pair.settle()
    assert Condition.DATA_PRESERVED in pair["n2"].conditions and commit in pair["n2"].wal


def test_standby_that_advances_during_the_survey_has_not_diverged(world, monkeypatch):
    earlier = [world["n1"].standing()]
    world.commit("n1", "n2")
    present = world["n1"].standing
    monkeypatch.setattr(world["n1"], "standing", lambda: earlier.pop() if earlier else present())
    world["n2"].source = ""
    assert world.monitor("n2") == "replica, timeline 2, up to date"


def test_requested_copy_replaces_a_streaming_replica(world):
    world.requests["n2", REBUILD] = f"copy {world.record.timeline}"
    world.monitor("n2")
    assert world["n2"].saved and not world.requests


# --- force


@pytest.fixture
def outage(world) -> World:
    """`n1` is lost with the only copy of a commit, and `n3` has one more than `n2`."""
    world.on_n3 = world.commit("n1", "n3")
    world.go_alone("n1")
    world.only_on_n1 = world.commit("n1")
    world.stop("n1")
    world.settle()
    return world


@pytest.mark.parametrize("is_command", [False, True])
def test_forced_promotion_fetches_from_running_replicas_and_saves_the_rest(outage, is_command):
    outage.requests["n2", FORCE] = outage.previews["n2"] if is_command else "yes"
    outage.requests["n1", FORCE] = "yes"
    assert "forced promotion is pending" in outage.monitor("n2")
    assert "is pending" in outage.monitor("n3")
    assert outage.promote("n2")
    assert outage.on_n3 in outage["n2"].wal and not outage.requests
    outage.start("n1")
    outage.settle()
    assert outage["n1"].wal == outage["n2"].wal and outage.only_on_n1 in outage["n1"].saved


def test_force_is_on_hold_when_its_source_has_gone(outage):
    outage.requests["n2", FORCE] = outage.previews["n2"]
    outage.stop("n3")
    assert not outage.promote("n2")
    assert "on hold" in outage["n2"].health


def test_only_the_command_gives_up_an_unreachable_running_replica(outage):
    outage.refused.add(("n2", "n3"))
    for force in ("yes", outage.previews["n2"]):
        outage.requests["n2", FORCE] = force
        assert not outage.promote("n2")
    outage.monitor("n2")
    outage.requests["n2", FORCE] = outage.previews["n2"]
    assert outage.promote("n2")


def test_force_does_not_apply_to_a_later_record(outage):
    preview = outage.previews["n2"]
    outage.start("n1")
    assert outage.promote("n1")
    outage.stop("n1")
    outage.requests["n2", FORCE] = preview
    assert not outage.promote("n2")


@pytest.mark.parametrize("monitored", ["n1", "n2"])
def test_force_expires_while_a_primary_is_running(world, monitored):
    world.requests["n2", FORCE] = "yes"
    world.monitor(monitored)
    assert not world.requests


def test_unused_force_expires_with_an_ordinary_promotion(outage):
    outage.requests["n2", FORCE] = "yes"
    outage.start("n1")
    assert outage.promote("n1")
    assert not outage.requests


# --- status and policy


def test_paused_replay_is_a_warning_with_its_lag(world):
    world.commit("n1", "n2")
    world["n2"].is_paused = True
    world["n2"].unreplayed = 1
    assert world.monitor("n2") == (
        "warning: replica, timeline 2, 9 bytes and 40 s behind; WAL replay is paused"
    )
    assert world["n2"].score < world["n3"].score


def test_replicas_that_cannot_reach_each_other_are_a_warning(world):
    assert world.monitor("n2") == "replica, timeline 2, up to date"
    world.refused.add(("n2", "n3"))
    assert world.monitor("n2").startswith("warning: ") and "connect to n3" in world["n2"].health


def test_async_primary_without_a_replica_is_a_warning(tmp_path):
    world = World(tmp_path, 2, "async")
    world.stop("n2")
    assert world.monitor("n1").startswith("warning: ")


def test_nofailover_node_is_not_promoted_but_gives_its_wal(world, monkeypatch):
    monkeypatch.setenv("OCF_RESKEY_nofailover", "n3")
    commit = world.commit("n1", "n3")
    world.stop("n1")
    world.monitor("n3")
    assert world["n3"].conditions == {Condition.NO_FAILOVER}
    assert world["n3"].score is None and not world.promote("n3")
    assert world.promote("n2") and commit in world["n2"].wal


def test_nosync_node_acknowledges_nothing_and_is_not_awaited(world, monkeypatch):
    monkeypatch.setenv("OCF_RESKEY_nosync", "n3")
    assert world.monitor("n1") == "primary, timeline 2, synchronous to n2; not waiting for n3"
    world.stop("n1", "n3")
    assert world.promote("n2")


def test_strict_mode_blocks_writes_even_if_every_replica_is_nosync(tmp_path, monkeypatch):
    world = World(tmp_path, 2, "strict")
    monkeypatch.setenv("OCF_RESKEY_nosync", "n2")
    assert "writes are blocked" in world.monitor("n1")
    assert world["n1"].setting.nodes and "n2" not in world["n1"].setting.nodes


def test_two_synchronous_standbys_tolerate_the_loss_of_one_with_the_primary(tmp_path, monkeypatch):
    monkeypatch.setenv("OCF_RESKEY_synchronous_count", "2")
    world = World(tmp_path, 4)
    assert world["n1"].setting.quorum == 2
    commit = world.commit("n1", "n3", "n4")
    world.stop("n1", "n3", "n4")
    assert not world.promote("n2")
    world.start("n3")
    assert world.promote("n2") and commit in world["n2"].wal


def test_subscriber_with_the_name_of_a_node_empties_the_record(world):
    world["n1"].subscribers = ["n2"]
    assert "client n2 is acknowledging commits" in world.monitor("n1")
    assert not world.record.replicas
    world["n1"].subscribers = []
    assert world.monitor("n1") == "primary, timeline 2, synchronous to n2, n3"


def test_subscriber_with_the_name_of_a_node_does_not_count_as_that_node(world):
    nodes = frozenset(("n2", "n3"))
    assert Senders(world["n1"], nodes).counts_only(nodes)
    world["n2"].source = ""
    world["n1"].subscribers = ["n2"]
    senders = Senders(world["n1"], nodes)
    assert set(senders.ends) == {"n3"} and not senders.counts_only(nodes)


def test_only_the_last_primary_ends_the_transactions_that_keep_it_from_opening(world):
    world.start("n1")
    for node in ("n1", "n2"):
        world[node].is_waiting = True
    assert "cannot accept connections until a primary" in world.monitor("n2")
    # it never began that
    recorded = world.record
    world.record = world.record._replace(timeline=3)
    assert "cannot accept connections until a primary" in world.monitor("n1")
    world.record = recorded
    world.monitor("n1")
    assert not world["n1"].is_waiting and world["n2"].is_waiting
