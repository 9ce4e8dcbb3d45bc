"""What clients get from a real server: the monitor's view, promotions, and switchovers."""

import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from pcsx.services.postgresql.agent.rules import record_of
from tests.services.postgresql.agent.real_node import BINDIR, HOST, PostgresqlNode, node
from tests.waiting import until

__all__ = ["node"]
pytestmark = pytest.mark.slow


@contextlib.contextmanager
def running(node: PostgresqlNode, program: str, *words: str) -> Iterator[subprocess.Popen]:
    """Run a client of the server in the background."""
    server = f"--dbname=host={node.place} port={node.port} dbname=postgres"
    user = node.account.pw_uid if os.getuid() == 0 else None
    with subprocess.Popen([f"{BINDIR}/{program}", *words, server], user=user, cwd="/") as client:
        try:
            yield client
        finally:
            client.kill()


def configure(node: PostgresqlNode, name: str, value: str) -> None:
    """Change a setting behind the agent's back, without needing a connection."""
    node.append("postgresql.auto.conf", f"{name} = '{value}'")
    node.pg_ctl("reload")


def test_monitor_writes_no_wal(node: PostgresqlNode):
    node.create_database("autovacuum = off")
    node.bring_up()
    position = "SELECT pg_snapshot_xmax(pg_current_snapshot())"
    before = node.sql(position), node.sql("SELECT pg_current_wal_insert_lsn()")
    assert "critical" not in node.health()
    assert node.replica_state() == {
        "serves": True,
        "is_current": True,
        "is_excluded": False,
        "needs": 1,
    }
    assert node.sql(position) == before[0]
    node.sql("CREATE TABLE t ()")
    records = node.program(
        "pg_waldump",
        "--path",
        f"{node.data}/pg_wal",
        "--timeline=2",
        "--start",
        before[1],
        "--end",
        node.sql("SELECT pg_current_wal_flush_lsn()"),
    )
    assert records.count("COMMIT") == 1 and "LogicalMessage" not in records


@pytest.mark.parametrize(
    ("name", "value", "text"),
    [
        ("session_preload_libraries", "missing", "is refusing new clients"),
        ("local_preload_libraries", "missing", "is refusing new clients"),
        ("default_transaction_read_only", "on", "default_transaction_read_only is on"),
    ],
)
def test_setting_that_refuses_clients_is_critical_but_no_failure(node, name, value, text):
    node.create_database()
    node.bring_up()
    configure(node, name, value)
    node.parameters["CRM_meta_timeout"] = "1"
    until(lambda: text in node.health(), 60, "status reports it")
    assert node.health().startswith("critical") and node.replica_state()["serves"] is False
    configure(node, name, "off" if value == "on" else "")
    until(lambda: "critical" not in node.health(), 60, "it is healthy again")


@pytest.mark.parametrize(
    ("default", "owner", "value", "serves"),
    [
        ("on", "ROLE app", "on", False),
        ("on", "ROLE app", "off", True),
        ("off", "DATABASE postgres", "on", True),
    ],
)
def test_server_is_read_only_unless_some_client_can_write(node, default, owner, value, serves):
    node.create_database()
    node.bring_up()
    node.sql("CREATE ROLE app", f"ALTER {owner} SET default_transaction_read_only = {value}")
    configure(node, "default_transaction_read_only", default)
    node.health()
    assert node.replica_state()["serves"] is serves


def test_replica_that_would_refuse_clients_is_the_last_choice(node: PostgresqlNode):
    node.create_database("session_preload_libraries = missing")
    node.must("start")
    until(lambda: "is refusing new clients" in node.health(), 60, "status reports it")
    assert node.attribute("score") == "10"


def test_commit_that_waits_for_a_replica_is_critical_but_no_failure(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    node.parameters["mode"] = "strict"
    node.health()
    assert node.replica_state()["needs"] == 2
    node.must("monitor", nosync="n1")
    assert node.replica_state()["is_asynchronous"]
    node.sql("CHECKPOINT")  # commits wait once the checkpointer has read the setting
    with running(node, "psql", "-Xc", "CREATE TABLE t ()"):
        until(lambda: "waiting for a replica" in node.health(), 60, "status reports it", 1)


def test_locked_catalog_in_the_database_of_the_agent_is_no_failure(node: PostgresqlNode):
    def count_locks(condition: str) -> int:
        query = f"SELECT count(*) FROM pg_locks WHERE relation = 1259 AND {condition}"
        server = f"host={node.place} port={node.port} dbname=template1"
        return int(node.program("psql", "-XAtc", query, server))

    node.create_database("autovacuum = off", "client_connection_check_interval = 100")
    node.bring_up()
    with running(node, "psql", "-Xc", "BEGIN; LOCK pg_class; SELECT pg_sleep(120)"):
        until(lambda: count_locks("mode = 'AccessExclusiveLock'"), 60, "it has the lock")
        for _ in range(2):
            assert node.health().startswith("warning: primary; cannot be monitored, because a cat")
        assert count_locks("NOT granted") == 1
    until(lambda: "primary, timeline" in node.health(), 60, "it is monitored again")


def test_primary_that_crashed_with_a_locked_catalog_is_promoted_again(node: PostgresqlNode):
    node.create_database("autovacuum = off")
    node.bring_up()
    node.sql("CREATE TABLE t AS SELECT 7")
    statements = f"BEGIN; LOCK pg_class; CHECKPOINT; COPY t TO '{node.place}/locked'"
    with running(node, "psql", "-Xc", f"{statements}; SELECT pg_sleep(120)"):
        until((node.place / "locked").exists, 60, "the lock is in the WAL")
        node.pg_ctl("stop", "--mode=immediate")
    record = node.place / "attributes/db-record"
    own_record = record.read_text()
    record.write_text(own_record.replace("primary=n1", "primary=n2"))
    node.must("stop", "start")
    assert "is locked" in node.health() and not node.attribute("score").isdecimal()
    assert "n2" in (node.own / "postgresql.conf").read_text()  # as a replica, it would stream
    record.write_text(own_record)
    node.must("stop", "start")
    until(lambda: node.health() and node.attribute("score").isdecimal(), 120, "it has a score", 1)
    node.must("promote")
    assert node.sql("TABLE t") == "7"


def test_primary_that_does_not_respond_is_critical_before_the_timeout(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    os.kill(pid := int((node.data / "postmaster.pid").read_text().split()[0]), signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        monitor = pool.submit(node.call, "monitor")
        try:
            until(
                lambda: "not responding" in node.attribute("pcsx-health-db"), 90, "it is reported"
            )
        finally:
            os.kill(pid, signal.SIGCONT)
    assert monitor.result().returncode == 8 and "critical" not in node.health()


def test_hung_reload_is_reported_and_marked_like_a_hung_monitor(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    (file,) = node.place.rglob("password")
    file.unlink()
    os.mkfifo(file)  # reading it blocks
    file.chmod(0o666)
    mark = node.place / "run/agents/postgresql-db.monitoring"
    with ThreadPoolExecutor() as pool:
        reload = pool.submit(node.call, "reload-agent")
        try:
            until(
                lambda: "not responding" in node.attribute("pcsx-health-db"), 40, "it is reported"
            )
            assert mark.exists()
        finally:
            with file.open("r+b", buffering=0):
                file.unlink()
    assert reload.result().returncode == 0 and not mark.exists()
    assert "critical" not in node.health()


def test_hung_disk_hangs_no_monitor_and_fails_the_stop(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    (test_file := node.data / "pg_wal/pgsql_tmp.pcsx-disk-test").unlink()
    os.mkfifo(test_file)  # opening it blocks
    test_file.chmod(0o666)
    try:
        assert "its disk has not completed a write" in node.health()
        until(lambda: node.health().startswith("critical"), 90, "no WAL is flushed either", 1)
        (node.place / "run/agents/postgresql-db.hung").touch()
        (node.place / "run/agents/postgresql-db.since-test").write_text("-100 running")
        for action in ("demote", "stop"):
            assert "its disk is hung" in node.call(action).stderr
    finally:
        test_file.read_bytes()
        test_file.unlink()
    until(lambda: "disk" not in node.health(), 60, "it has recovered")


def test_promotion_succeeds_without_a_free_slot(node: PostgresqlNode):
    node.create_database("max_replication_slots = 3")
    node.bring_up()
    node.sql("SELECT pg_create_physical_replication_slot('s' || i) FROM generate_series(1, 3) i")
    (node.place / "tools/corosync-cmapctl").write_text(
        "#!/bin/sh\necho 'nodelist.node.1.name (str) = n2'\n"
        "echo 'nodelist.node.1.ring0_addr (str) = 127.0.0.3'\n"
    )
    node.must("demote")
    record = node.place / "attributes/db-record"
    record.write_text(record.read_text() + "n2")
    until(lambda: "has 0 free replication slots" in node.health(), 60, "status warns")
    node.must("promote")
    assert node.sql("SELECT pg_is_in_recovery()") == "f"


@pytest.mark.parametrize("end", ["no-such-program", "while [ -e hang ]; do sleep 0.1; done"])
def test_recovery_end_command_runs_once_after_the_promotion(node: PostgresqlNode, end):
    node.create_database()
    node.must("start")
    configure(node, "recovery_end_command", f"echo %r >>ran; {end}")
    (node.data / "hang").touch()
    node.must("monitor", "promote")
    (node.data / "hang").unlink()
    until((node.data / "ran").exists, 60, "it has run")
    until(lambda: len((node.data / "ran").read_text()) == 25, 60, "it got a file name")


@pytest.mark.parametrize(
    ("call", "fault"),
    [
        ("if", "then exit 127; fi"),
        ("until", "do sleep 0.001; done; exit 127"),
        ("if", "then while [ -e fault ]; do sleep 0.1; done; fi"),
    ],
    ids=["missing", "missing before the request", "hung"],
)
def test_restore_command_cannot_fail_a_promotion(node: PostgresqlNode, call, fault):
    # The agent writes this file when a promotion begins.
    command = f"{call} [ -e {node.own}/promoted ]; {fault}; exit 1"
    node.create_database()
    node.must("start")
    (node.data / "fault").touch()
    configure(node, "restore_command", command)
    node.must("monitor")
    try:
        node.must("promote")
    finally:
        (node.data / "fault").unlink(missing_ok=True)
    assert node.sql("SELECT pg_is_in_recovery(), current_setting('restore_command')") == "f|"


def test_switchover_waits_for_no_consumer_archiver_or_silent_client(node: PostgresqlNode):
    hang = node.place / "hang"
    command = f"touch {hang}; while [ -e {hang} ]; do sleep 0.1; done; touch {node.place}/finished"
    node.create_database(
        "wal_level = logical",
        "wal_sender_timeout = 0",
        "authentication_timeout = 600",
        "archive_mode = on",
        f"archive_command = '{command}'",
        "update_process_title = off",
    )
    node.bring_up()
    node.sql("SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')")
    consumer = ("--start", "--slot=cdc", "--file=/dev/null", "--no-loop")
    with (
        running(node, "pg_recvlogical", *consumer) as client,
        socket.create_connection((HOST, int(node.port))),
    ):
        until(
            lambda: node.sql("SELECT state FROM pg_stat_replication") == "streaming", 60, "it runs"
        )
        client.send_signal(signal.SIGSTOP)
        node.sql("CREATE TABLE t AS SELECT 1")
        until(hang.exists, 60, "the archiver hangs")
        try:
            node.must("demote", CRM_meta_timeout="86400000", CRM_meta_notify_promote_uname="n2")
        finally:
            hang.unlink()
    until((node.place / "finished").exists, 60, "the running archive_command has finished")
    until(lambda: "ready" in (node.data / "postmaster.pid").read_text(), 60, "it is open")
    log = node.log()
    assert "system was shut down at" in log and "was interrupted" not in log


def test_demoted_async_primary_bars_a_successor_without_its_last_wal(node: PostgresqlNode):
    node.parameters["mode"] = "async"
    node.create_database()
    node.bring_up()
    (node.place / "tools/corosync-cmapctl").write_text(
        "#!/bin/sh\necho 'nodelist.node.1.name (str) = n2'\n"
        "echo 'nodelist.node.1.ring0_addr (str) = 127.0.0.3'\n"
    )
    node.must("demote", CRM_meta_notify_promote_uname="n2")
    record = record_of(node.attribute("db-record"))
    assert (record.primary, record.replicas, record.is_async) == ("n1", set(), False)
    until(lambda: "ready to be promoted" in node.health(), 60, "it can resume")
    node.must("promote")
    assert record_of(node.attribute("db-record")).is_async


def test_successor_that_does_not_respond_withdraws_before_the_demotion(node: PostgresqlNode):
    node.create_database()
    node.must("start")
    until(lambda: "ready to be promoted" in node.health(), 60, "it has a score")
    meta = {"type": "pre", "operation": "demote", "demote_uname": "n2", "promote_uname": "n1"}
    notification = {f"CRM_meta_notify_{name}": value for name, value in meta.items()}
    node.must("notify", **notification)
    assert node.attribute("score") == "200"
    node.pg_ctl("stop")
    node.must("notify", **notification)
    assert node.attribute("score") == "-INFINITY" and node.replica_state()["is_current"] is False
