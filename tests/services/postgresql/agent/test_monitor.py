"""The agent's monitor on a real server: busy servers, unordered primaries, and the archive."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.services.postgresql.agent.real_node import BINDIR, HOST, PostgresqlNode, node
from tests.waiting import until

__all__ = ["node"]
pytestmark = pytest.mark.slow

FAILED = 1
FAILED_PROMOTED = 9


def postmaster(node: PostgresqlNode) -> int:
    return int((node.data / "postmaster.pid").read_text().split()[0])


def children(node: PostgresqlNode, title: str) -> list[int]:
    pid = postmaster(node)
    titles = {}
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        try:
            titles[int(child)] = Path(f"/proc/{child}/cmdline").read_text()
        except OSError:
            continue
    return [child for child, text in titles.items() if title in text]


def test_primary_whose_connections_are_all_in_use_is_reported_and_kept(node: PostgresqlNode):
    node.create_database("max_connections = 4")
    node.bring_up()
    server = f"host={node.place} port={node.port} dbname=postgres"
    user = node.account.pw_uid if os.getuid() == 0 else None
    sessions = [
        subprocess.Popen(
            [f"{BINDIR}/psql", "-X", server], stdin=subprocess.PIPE, user=user, cwd="/"
        )
        for _ in range(4)
    ]
    try:
        until(lambda: len(children(node, "idle")) == 4, 60, "all sessions are open")
        with pytest.raises(AssertionError, match="too many clients"):
            node.sql("SELECT 1")
        assert "primary, timeline 2" in node.health() and "refusing new clients" in node.health()
    finally:
        for session in sessions:
            session.communicate()


def test_primary_in_crash_recovery_fails_only_when_the_recovery_stalls(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    os.mkfifo(blocker := node.data / "backup_label", 0o666)  # the startup process waits to read it
    blocker.chmod(0o666)
    os.kill(children(node, "walwriter")[0], signal.SIGKILL)
    until(lambda: children(node, "startup"), 60, "the recovery begins")
    assert node.health() == "warning: primary; is in crash recovery"
    node.health()
    stalled_since = os.stat(work := node.own / "recovery-work").st_mtime - 70
    os.utime(work, (stalled_since, stalled_since))
    assert node.call("monitor", CRM_meta_timeout="1000").returncode == FAILED_PROMOTED
    os.kill(children(node, "startup")[0], signal.SIGKILL)


def test_primary_started_by_hand_fails_its_monitor_and_is_promoted_again(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    record = node.attribute("db-record")
    node.pg_ctl("stop")
    node.pg_ctl("start")
    node.sql("CREATE TABLE kept AS SELECT 1")
    assert node.call("monitor").returncode == FAILED_PROMOTED
    assert node.attribute("db-record") == record
    node.restart()
    assert node.sql("TABLE kept") == "1"


def test_replica_started_by_hand_fails_its_monitor_until_it_is_restarted(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    node.must("demote")
    node.pg_ctl("stop")
    node.pg_ctl("start")
    monitor = node.call("monitor")
    assert monitor.returncode == FAILED and "outside of the cluster" in monitor.stderr
    node.must("stop", "start", "monitor")


def test_primary_that_refuses_the_agents_login_is_not_restarted(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    node.sql("ALTER ROLE CURRENT_USER NOLOGIN")
    assert node.health().startswith("warning: primary; cannot be monitored, because role")


def test_primary_warns_of_unarchived_wal_that_it_never_had(node: PostgresqlNode):
    node.create_database("archive_mode = on", "archive_command = 'true'")
    node.bring_up()
    (node.own / "archive-predecessor").write_text("n2")
    (node.own / "archived-to").write_text("0/10")
    assert (
        "WAL from 0/10 to 0/1000000 may be missing from the archive until n2 is back"
        in node.health()
    )


@pytest.mark.parametrize("can_restore", [False, True])
def test_refused_file_stays_queued_until_it_is_verified(node: PostgresqlNode, can_restore):
    (archive := node.place / "archive").mkdir()
    archive.chmod(0o777)
    # Like an asynchronous tool, the command needs a marker next to the file.
    command = (
        f"test -e $(dirname %p)/archive_status/%f.ready && test ! -e {archive}/%f "
        f"&& cp %p {archive}/%f"
    )
    node.create_database("archive_mode = on", f"archive_command = '{command}'")
    node.bring_up()
    if can_restore:
        node.append("postgresql.conf", f"restore_command = 'cp {archive}/%f %p'")
    queue = node.own / "archive-queue"
    until(lambda: node.health() and not list(queue.iterdir()), 60, "the queue is empty")
    same, other, missing = ("0" * 23 + digit for digit in "ABC")
    for file in (archive / same, archive / other, queue / same, queue / other, queue / missing):
        file.write_text("another" if file == archive / other else file.name)
        file.chmod(0o644)
    until(lambda: node.health() and not (queue / missing).exists(), 90, "it is archived")
    assert (archive / missing).read_text() == missing
    left = {other} if can_restore else {same, other}
    assert {file.name for file in queue.iterdir()} == left
    assert not left & set((node.data / "pcsx.in-archive").read_text().split())


def test_primary_that_crashed_amid_many_subtransactions_is_promoted_again(node: PostgresqlNode):
    node.create_database("log_directory = 'log'", "log_min_messages = panic")
    node.bring_up()
    node.sql("CREATE TABLE t AS SELECT 1")
    savepoints = "SAVEPOINT s; INSERT INTO t VALUES (2);" * 70
    crash = f"\\! kill -QUIT {postmaster(node)}; sleep 1"
    node.sql(f"BEGIN; {savepoints}", "CHECKPOINT", crash)
    node.must("stop", "start")
    until(lambda: "ready to be promoted" in node.health(), 60, "it offers itself")
    assert "unordered=yes" in (node.data / "pcsx.state").read_text()
    node.must("promote")
    assert node.sql("TABLE t") == "1"


def test_client_with_the_name_of_a_standby_is_reported(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    node.append("pg_hba.conf", "local replication all peer")
    node.parameters["mode"] = "strict"
    (node.place / "tools/corosync-cmapctl").write_text(
        "#!/bin/sh\necho 'nodelist.node.1.name (str) = n2'\n"
        f"echo 'nodelist.node.1.ring0_addr (str) = {HOST}'\n"
    )
    node.health()
    (wal := node.place / "wal").mkdir()
    wal.chmod(0o777)
    server = f"host={node.place} port={node.port} application_name=N2"
    user = node.account.pw_uid if os.getuid() == 0 else None
    argv = [f"{BINDIR}/pg_receivewal", "--synchronous", "-D", wal, "-d", server]
    with subprocess.Popen(argv, user=user, cwd="/") as client:
        try:
            until(lambda: "client N2" in node.health(), 60, "status warns")
        finally:
            client.kill()
