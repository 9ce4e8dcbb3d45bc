"""The agent with a real server: timelines in the archive, failed replay, and settings on trial."""

import os
import subprocess
from pathlib import Path

import pytest

from pcsx.services.postgresql.agent import recovery
from pcsx.services.postgresql.agent.recovery import StandbyRecovery
from pcsx.services.postgresql.agent.settings import TIMELINE_FILTER, with_timeline_filter
from tests.services.postgresql.agent.fakes import World, without_waits  # noqa: F401
from tests.services.postgresql.agent.real_node import HOST, PostgresqlNode, node
from tests.waiting import until

__all__ = ["node"]


@pytest.mark.parametrize(
    ("line", "is_filtered"),
    [
        ("restore_command = 'cp a b'", True),
        ("  RESTORE_COMMAND '''cp'' a b'  # comment", True),
        ("restore_command = ''", False),
        ("restore_command = ''  # none", False),
        ("#restore_command = 'cp a b'", False),
    ],
)
def test_restore_command_gets_the_filter_once(line, is_filtered):
    text = with_timeline_filter(with_timeline_filter(f"a = 1\n{line}\n"))
    assert text.count(TIMELINE_FILTER) == is_filtered
    assert text.replace(TIMELINE_FILTER, "") == f"a = 1\n{line}\n"


@pytest.mark.parametrize(
    ("name", "limit", "status"),
    [
        ("0000000A.history", "10", 0),
        ("0000000B.history", "10", 1),
        ("0000000B.history", "", 0),
        ("0000000B" + "0" * 16, "0", 0),
    ],
)
def test_filter_hides_only_the_histories_of_later_timelines(name, limit, status):
    line = TIMELINE_FILTER.replace("%f", name).replace("%%", "%") + "true"
    environment = {"PCSX_TIMELINE_MAX": limit} if limit else {}
    assert subprocess.run(line, shell=True, env=environment, check=False).returncode == status


@pytest.mark.slow
@pytest.mark.parametrize("file", ["postgresql.conf", "postgresql.auto.conf"])
def test_stray_timeline_in_the_archive_is_neither_followed_nor_reused(node: PostgresqlNode, file):
    (archive := node.place / "archive").mkdir(0o755)
    node.create_database()
    node.bring_up()
    node.append(file, f"restore_command = 'cp {archive}/%f %p'")
    history = (node.data / "pg_wal/00000002.history").read_text()
    fork = node.sql("SELECT pg_current_wal_lsn()")
    (archive / "00000003.history").write_text(f"{history}\n2\t{fork}\tno recovery target\n")
    (archive / "00000003.history").chmod(0o644)
    node.sql("CREATE TABLE t AS SELECT 1")
    node.restart()
    assert "timeline 4" in node.health() and node.sql("TABLE t") == "1"


@pytest.mark.slow
def test_settings_that_would_lock_clients_out_or_end_replicas_are_refused(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    for settings, error in (
        ("session_preload_libraries=auto_explian", "could no longer connect"),
        ("local_preload_libraries=missing", "could no longer connect"),
        ("restore_command='pgbackrets archive-get %f %p'", "every replica would exit"),
        ("session_preload_libraries=plpgsql search_path='a, b' restore_command='cp /a %p'", ""),
    ):
        done = node.call("validate-all", settings=settings)
        assert error in done.stderr and bool(done.returncode) == bool(error), settings


@pytest.mark.slow
def test_primary_reports_lossy_subscriptions_and_drops_slots_of_removed_nodes(node: PostgresqlNode):
    def inspect() -> str:
        (node.own / "inspection.json").unlink()
        return node.health()

    node.create_database()
    node.bring_up()
    (node.place / "tools/corosync-cmapctl").write_text(
        "#!/bin/sh\necho 'nodelist.node.1.name (str) = n2'\n"
        f"echo 'nodelist.node.1.ring0_addr (str) = {HOST}'\n"
    )
    node.sql(
        "SELECT pg_create_physical_replication_slot(unnest('{pcsx_n2,pcsx_n3,barman}'::text[]))",
        f"CREATE SUBSCRIPTION s CONNECTION 'host={node.place}' PUBLICATION p WITH (connect = off)",
        "ALTER SUBSCRIPTION s ENABLE",
    )
    assert "the subscription s can lose rows" in inspect()
    assert sorted(os.listdir(node.data / "pg_replslot")) == ["barman", "pcsx_n2"]
    node.sql("ALTER SUBSCRIPTION s SET (synchronous_commit = on)")
    assert "can lose rows" not in inspect()


@pytest.mark.slow
def test_logical_wal_level_that_awaits_a_restart_ends_no_standby(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    node.must("demote")
    until(lambda: "ready to be promoted" in node.health(), 60, "it is open")
    node.parameters["settings"] = (
        "wal_level=logical sync_replication_slots=on"
        if (int((node.data / "PG_VERSION").read_text()) >= 17)
        else "wal_level=logical"
    )
    until(lambda: "pending restart for wal_level" in node.health(), 60, "it is reloaded")
    assert node.sql("SELECT current_setting('sync_replication_slots', true)") in ("", "off")


@pytest.fixture
def standby(tmp_path):
    """A stopped standby whose postmaster got as far as recovery."""
    server = World(tmp_path, 2)["n2"]
    server.is_running = False
    server.configuration.errors = []
    server.options_stamp = lambda: "1"
    server.readable_control = dict
    return server


@pytest.mark.parametrize("cause", ["data", "port", "kill", "configuration", "disk", "command"])
def test_failed_start_is_blamed_on_the_data_only_without_another_cause(standby, monkeypatch, cause):
    standby.mark(recovery.LAUNCHED, "1" if cause == "port" else "0")
    if cause == "kill":
        Path(standby.data, "postmaster.pid").touch()
    standby.configuration.errors = ["syntax error"] * (cause == "configuration")
    monkeypatch.setattr(recovery, "check_disks", lambda _: ["full"] * (cause == "disk"))
    monkeypatch.setattr(recovery, "is_fatal", lambda *_: cause == "command")
    assert StandbyRecovery(standby).has_replay_failed(is_starting=True) == (cause == "data")


@pytest.mark.parametrize("state", ["in archive recovery", "shut down in recovery"])
def test_running_standby_must_exit_uncleanly_twice_to_count_as_corrupt(standby, state):
    standby.readable_control = lambda: {"Database cluster state": state}
    verdicts = []
    for stamp in "112":
        standby.options_stamp = lambda stamp=stamp: stamp
        verdicts.append(StandbyRecovery(standby).has_replay_failed(is_starting=False))
    assert verdicts == [False, False, state == "in archive recovery"]


@pytest.mark.parametrize(
    ("is_at_end", "streams_at", "is_dead_end"),
    [(True, -1, True), (True, 4, False), (False, -1, False)],
)
def test_dead_end_needs_a_standby_without_wal_that_never_streams(
    standby, is_at_end, streams_at, is_dead_end
):
    watch = StandbyRecovery(standby)
    standby.is_running = True
    watch.has_read_all_wal = lambda: is_at_end
    monitors = range(recovery.IDLE_MONITORS_MAX + 1)
    *early, last = (watch.is_at_dead_end(2, is_streaming=n == streams_at) for n in monitors)
    assert not any(early) and last == is_dead_end
