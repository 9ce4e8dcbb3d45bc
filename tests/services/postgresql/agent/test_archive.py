"""What the agent accepts as proof that a WAL file has been archived."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.postgresql.agent import archive
from pcsx.services.postgresql.agent.archive import WalArchive
from pcsx.services.postgresql.agent.archive_gaps import (
    ARCHIVED_LIST,
    ARCHIVER_PROGRESS,
    ArchiveGaps,
)
from pcsx.services.postgresql.agent.own_files import copy_own_files
from pcsx.services.postgresql.agent.wal import WalPoint
from tests.services.postgresql.agent.fakes import SYSTEM, World, without_waits  # noqa: F401
from tests.services.postgresql.agent.real_node import PostgresqlNode, node
from tests.waiting import until

__all__ = ["node"]

SEGMENT_BYTES = 16 << 20
RECEIVED, ARCHIVED, WAITING = (
    f"{timeline:08X}{n:016X}" for timeline, n in ((1, 1), (2, 2), (2, 3))
)


def create_segment(server, name: str) -> None:
    (file := Path(server.data, "pg_wal", name)).touch()
    os.truncate(file, SEGMENT_BYTES)


@pytest.fixture
def server(tmp_path):
    """The primary of timeline 2, whose archiver has one file left."""
    server = World(tmp_path, 2)["n1"]
    server.system = lambda: SYSTEM
    server.reload = lambda: None
    server.environment = {}
    server.sql = lambda _: [[str(SEGMENT_BYTES)]]
    (status := Path(server.data, "pg_wal/archive_status")).mkdir()
    (status.parent / f"{2:08X}{0:016X}").unlink()  # the fake's empty stand-in for its WAL
    for name, suffix in ((RECEIVED, "done"), (ARCHIVED, "done"), (WAITING, "ready")):
        create_segment(server, name)
        (status / f"{name}.{suffix}").touch()
    return server


def archive_of(server, *listed_by_peer: str, command: str = "false") -> WalArchive:
    peers = SimpleNamespace(read_on_all_nodes=lambda _: " ".join(listed_by_peer))
    wal_archive = WalArchive(server, peers)
    wal_archive._read_command = lambda name: command if name == "archive_command" else ""
    return wal_archive


def test_former_primary_lists_only_what_its_archiver_has_archived(server):
    for _ in range(2):
        archive_of(server).adopt_unarchived()
    assert Path(server.data, ARCHIVED_LIST).read_text() == ARCHIVED


@pytest.mark.parametrize("listed", [ARCHIVED, WAITING])
def test_refused_file_leaves_the_queue_only_if_the_other_primary_has_archived_it(server, listed):
    wal_archive = archive_of(server, listed)
    wal_archive._archive_queue("n2")
    assert wal_archive._queued_files() == [WAITING] * (listed != WAITING)


@pytest.mark.parametrize("is_archived", [False, True])
def test_file_for_an_archive_library_stays_queued_until_it_is_done(
    server, monkeypatch, is_archived
):
    wal_archive = archive_of(server, command="")
    wal_archive.adopt_unarchived()
    monkeypatch.setattr(
        archive, "wait_until", lambda *_: wal_archive._mark_done([WAITING] * is_archived)
    )
    wal_archive._archive_queue(None)
    assert wal_archive._queued_files() == [WAITING] * (not is_archived)


def gaps_of(server, timeline: int = 3, **notes: str) -> ArchiveGaps:
    """Timeline 1 ends in segment 2, and timeline 2 in segment 9. *notes* is what the nodes have."""
    Path(server.data, "pg_wal/00000003.history").write_text("1\t0/2000100\n2\t0/9000100\n")
    files = {ARCHIVED_LIST: notes.get("listed", ""), ARCHIVER_PROGRESS: notes.get("progress", "")}
    return ArchiveGaps(server, SimpleNamespace(read_on_all_nodes=files.get), SYSTEM, timeline)


def open_gaps(server) -> list[str]:
    return sorted(file.read_text() for file in Path(server.state_dir).glob("archive-gap*"))


@pytest.mark.parametrize(
    ("listed", "progress", "is_closed"),
    [
        ("", "", False),
        (f"{RECEIVED} {ARCHIVED} {WAITING}", "", True),
        (f"{RECEIVED} {ARCHIVED}", "", False),
        (f"{ARCHIVED} {WAITING}", "", False),
        (RECEIVED, f"{SYSTEM} {2:08X}{4:016X}\n{SYSTEM} {ARCHIVED}", True),
        (RECEIVED, f"{SYSTEM} {WAITING}", False),
        (f"{RECEIVED} {WAITING}", f"{SYSTEM} {WAITING}", True),
        (RECEIVED, f"8 {2:08X}{4:016X}", False),
        (RECEIVED, f"{SYSTEM} {2:08X}G", False),
        ("", f"{SYSTEM} {2:08X}{4:016X}", False),
        ("", f"{SYSTEM} {1:08X}{9:016X}\n{SYSTEM} {3:08X}{9:016X}", False),
    ],
)
def test_gap_is_closed_only_if_each_of_its_segments_is_archived(
    server, listed, progress, is_closed
):
    gaps = gaps_of(server, listed=listed, progress=progress)
    gaps.record(SEGMENT_BYTES, 4 * SEGMENT_BYTES, "n2")
    gaps.close_archived(SEGMENT_BYTES)
    assert open_gaps(server) == ["0/1000000 to 0/4000000\nn2"] * (not is_closed)


def test_later_gap_does_not_replace_an_open_one(server):
    gaps = gaps_of(server, listed=WAITING)
    gaps.record(SEGMENT_BYTES, 2 * SEGMENT_BYTES, "n2")
    gaps.record(3 * SEGMENT_BYTES, 4 * SEGMENT_BYTES, "n3")
    gaps.close_archived(SEGMENT_BYTES)
    assert open_gaps(server) == ["0/1000000 to 0/2000000\nn2"]


@pytest.mark.parametrize("is_primary", [False, True])
def test_gap_that_release_0_4_recorded_is_reported_in_either_role(server, monkeypatch, is_primary):
    monkeypatch.setattr(BackgroundJob, "start", lambda _, work: work())
    server.mark("archive-gap", "0/2000000 to 0/4000000")
    peers = SimpleNamespace(read_on_all_nodes=lambda _: f"{ARCHIVED} {WAITING}")
    wal_archive = WalArchive(server, peers)
    if is_primary:
        (warning,) = wal_archive.maintain_primary("off", SYSTEM, WalPoint(2, 0))
    else:
        (warning,) = wal_archive.maintain_replica("off", "n2", SYSTEM, 2)
    assert "from 0/2000000 to 0/4000000 may be missing" in warning
    assert open_gaps(server) == []


@pytest.mark.parametrize("text", ["", "0/2000000 to", "\0" * 20])
def test_gap_with_a_damaged_file_is_reported_and_stays_open(server, text):
    server.mark("archive-gap-4000000", text)
    gaps = gaps_of(server, listed=f"{RECEIVED} {ARCHIVED} {WAITING}")
    gaps.close_archived(SEGMENT_BYTES)
    (warning,) = gaps.check(lambda: SEGMENT_BYTES)
    assert f"{server.state_dir}/archive-gap-4000000 is damaged" in warning


def test_progress_ends_at_the_first_segment_of_the_timeline_that_is_not_done(server):
    file = Path(server.data, ARCHIVER_PROGRESS)
    earlier = f"{SYSTEM} {RECEIVED}\n"
    file.write_text(f"8 {2:08X}{9:016X}\n{earlier}")
    create_segment(server, later := f"{2:08X}{4:016X}")
    create_segment(server, f"{2:08X}{5:016X}")
    for done in ([ARCHIVED, later], []):
        gaps_of(server, 2).note_progress(done, is_archiving=True)
        assert file.read_text() == f"{earlier}{SYSTEM} {WAITING}\n"


def test_shutdown_notes_no_progress_of_a_server_that_was_not_seen_to_archive(server):
    archive_of(server).note_shutdown(SYSTEM, 2)
    assert not Path(server.data, ARCHIVER_PROGRESS).exists()


@pytest.mark.parametrize("text", ["", "0/zz", "\0" * 20])
def test_damaged_state_files_fail_no_monitor_and_keep_no_other_gap_open(server, text):
    gaps = gaps_of(server, listed=WAITING)
    server.mark("archived-to", text)
    server.mark("archive-gap", text)
    gaps.record(3 * SEGMENT_BYTES, 4 * SEGMENT_BYTES, "n3")
    archive_of(server)._enqueue_inherited("on", 3, gaps)
    gaps.close_archived(SEGMENT_BYTES)
    assert open_gaps(server) == [text] and RECEIVED in archive_of(server)._queued_files()


@pytest.mark.parametrize("is_same_database", [False, True])
def test_list_of_archived_files_is_kept_only_by_a_backup_of_the_same_database(
    tmp_path, is_same_database
):
    for name, system in (("data", "1"), ("backup", "1" if is_same_database else "2")):
        (tmp_path / name / "global").mkdir(parents=True)
        (tmp_path / name / "global/pg_control").write_text(system * 8 + name)
        (tmp_path / name / ARCHIVED_LIST).write_text(name)
    copy_own_files(f"{tmp_path}/data", f"{tmp_path}/backup")
    kept = (tmp_path / "backup" / ARCHIVED_LIST).read_text()
    assert kept == ("data" if is_same_database else "backup")


@pytest.mark.parametrize("mode", ["on", "always", "off"])
@pytest.mark.parametrize("is_promotion", [False, True])
def test_complete_segment_without_a_status_is_marked_as_ready(server, mode, is_promotion):
    unmarked, current, recycled = (f"{2:08X}{n:016X}" for n in (4, 5, 6))
    abandoned = f"{1:08X}{2:016X}"
    for name in (unmarked, current, recycled, abandoned):
        create_segment(server, name)
    server.sql = lambda query: [[mode]] if "archive_mode" in query else [["f", ""]]
    wal_archive = archive_of(server)
    end = WalPoint(2, 5 * SEGMENT_BYTES)
    if is_promotion:
        wal_archive.prepare_promotion(end, "n1")
    else:
        assert wal_archive.maintain_primary(mode, SYSTEM, end) == []
    assert wal_archive._ready_files() == [WAITING] + [unmarked] * (mode != "off")


def test_status_of_a_new_history_is_flushed_while_a_promotion_would_queue_it(server, monkeypatch):
    server.mark("archived-to", "0/4000000")
    archived_to = Path(server.state_dir, "archived-to")
    flushed = {}
    monkeypatch.setattr(
        archive, "sync", lambda *paths: flushed.update(dict.fromkeys(paths, archived_to.exists()))
    )
    archive_of(server)._enqueue_inherited("on", 2, gaps_of(server, 2))
    assert flushed.get(f"{server.data}/pg_wal/archive_status") and not archived_to.exists()


@pytest.mark.slow
@pytest.mark.parametrize("is_restarted", [False, True])
def test_segment_is_archived_after_a_crash_has_lost_its_status(node: PostgresqlNode, is_restarted):
    os.mkdir(repository := node.place / "archive")
    os.chown(repository, node.account.pw_uid, node.account.pw_gid)
    command = f"test ! -e {repository}/offline && cp %p {repository}"
    node.create_database("archive_mode = on", f"archive_command = '{command}'")
    node.bring_up()
    (repository / "offline").touch()
    segment = node.sql("CREATE TABLE t ()", "SELECT pg_walfile_name(pg_switch_wal() - 1)")
    if is_restarted:
        node.pg_ctl("stop", "--mode=immediate")
    (node.data / f"pg_wal/archive_status/{segment}.ready").unlink()
    if is_restarted:
        node.must("stop", "start", "monitor", "promote")
    node.must("monitor")
    (repository / "offline").unlink()
    node.sql("DROP TABLE t", "SELECT pg_switch_wal()")
    until((repository / segment).exists, 20, "the segment is archived")


@pytest.mark.slow
@pytest.mark.parametrize("is_demoted", [False, True])
def test_gap_is_closed_although_its_archived_segments_have_been_recycled(
    node: PostgresqlNode, is_demoted
):
    node.create_database("archive_mode = on", "archive_command = 'true'")
    node.bring_up()
    node.sql("ALTER SYSTEM SET wal_keep_size = 0", "SELECT pg_reload_conf()")
    start = node.sql("SELECT pg_current_wal_lsn()")
    segment = node.sql("CREATE TABLE t ()", "SELECT pg_walfile_name(pg_switch_wal() - 1)")

    def is_recycled() -> bool:
        node.sql("CHECKPOINT")
        return not (node.data / "pg_wal" / segment).exists()

    until(is_recycled, 20, "the segment is recycled")
    if is_demoted:
        node.restart()
    (node.own / "archive-predecessor").write_text("n2")
    (node.own / "archived-to").write_text(start)
    assert "may be missing from the archive" in node.health()
    until(lambda: "may be missing" not in node.health(), 20, "the gap is closed")


def bring_up_with_slow_archive(node: PostgresqlNode, seconds: float) -> Path:
    """Start a primary whose `archive_command` refuses to overwrite; return the archive."""
    os.mkdir(repository := node.place / "archive")
    os.chown(repository, node.account.pw_uid, node.account.pw_gid)
    target = f"{repository}/%f"
    command = f"test ! -f {target} && touch {target} && sleep {seconds} && cp %p {target}"
    node.create_database("archive_mode = on", f"archive_command = '{command}'")
    node.bring_up()
    until(lambda: not files_marked(node, ".ready"), 60, "the archiver is idle")
    return repository


def files_marked(node: PostgresqlNode, suffix: str) -> set[str]:
    return {file.stem for file in node.data.glob(f"pg_wal/archive_status/*{suffix}")}


def complete_segment(node: PostgresqlNode) -> str:
    write = "CREATE TABLE t (); DROP TABLE t"
    return node.sql(write, "SELECT pg_walfile_name(pg_switch_wal() - 1)")


@pytest.mark.slow
@pytest.mark.parametrize("is_archiving", [False, True])
@pytest.mark.parametrize("operation", ["restart", "switchover", "release"])
def test_planned_shutdown_leaves_no_archived_file_unmarked(node, operation, is_archiving):
    repository = bring_up_with_slow_archive(node, 5)
    if is_archiving:
        until((repository / complete_segment(node)).exists, 20, "the command is running")
    node.sql("CREATE TABLE last ()")  # so that the shutdown completes a segment

    if operation == "restart":
        node.must("reload-agent", restart="n1:1")
    elif operation == "release":
        node.must("release", primary="n1")
    else:
        plan = {"type": "pre", "operation": "demote", "demote_uname": "n1", "promote_uname": "n2"}
        for action in ("notify", "demote"):
            node.must(action, **{f"CRM_meta_notify_{name}": plan[name] for name in plan})
            assert files_marked(node, ".ready").isdisjoint(os.listdir(repository))
        until(lambda: node.call("promote").returncode == 0, 60, "the switchover is taken back")

    complete_segment(node)
    until(lambda: not files_marked(node, ".ready"), 60, "all WAL is archived")
    node.pg_ctl("stop")


@pytest.mark.slow
def test_stop_with_a_long_backlog_leaves_no_partial_file_in_the_archive(node: PostgresqlNode):
    repository = bring_up_with_slow_archive(node, 1)
    backlog = [complete_segment(node) for _ in range(16)]
    node.must("stop", CRM_meta_timeout="15000")
    assert backlog[-1] in files_marked(node, ".ready")
    assert min(file.stat().st_size for file in repository.iterdir()) > 0


@pytest.mark.parametrize(
    ("is_replica", "mode", "state", "is_pending"),
    [
        (False, "on", "", False),
        (False, "on", "promoted", True),
        (False, "on", "queued", True),
        (True, "on", "", True),
        (True, "always", "promoted", False),
    ],
)
def test_wal_that_only_the_agent_would_archive_is_noticed(
    server, is_replica, mode, state, is_pending
):
    server.is_replica = lambda: is_replica
    server.sql = lambda _: [[mode]]
    if state == "promoted":
        server.mark("archived-to", "0/4000000")
    elif state == "queued":
        archive_of(server).adopt_unarchived()
    assert archive.has_inherited_wal(server) == is_pending


@pytest.mark.slow
def test_release_is_refused_while_inherited_wal_is_queued(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    (node.own / "archive-queue").mkdir()
    (queued := node.own / "archive-queue" / WAITING).touch()
    assert "gap in the archive" in node.call("release-check", CRM_meta_timeout="1000").stderr
    queued.unlink()
    node.must("release-check")
