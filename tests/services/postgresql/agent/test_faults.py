"""The PostgreSQL agent when a server hangs, loses its directory, or cannot go on."""

import os
import signal
import subprocess
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.common.health import AgentHealth, Condition
from pcsx.services.postgresql.agent import health, replica
from tests.services.postgresql.agent.fakes import World, without_waits  # noqa: F401
from tests.services.postgresql.agent.real_node import BINDIR, HOST, PostgresqlNode, node
from tests.waiting import until

__all__ = ["node"]


def postmaster(node: PostgresqlNode) -> int:
    return int((node.data / "postmaster.pid").read_text().split()[0])


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def test_replica_is_not_following_while_a_requested_rebuild_has_failed(tmp_path):
    world = World(tmp_path, 2)
    assert world["n2"].conditions == {Condition.FOLLOWING}
    world["n2"].refusal = AgentHealth("cannot copy from n1: no route")
    assert world.monitor("n2").startswith("warning: cannot copy from n1: no route; replica, ")
    assert not world["n2"].conditions


def test_replica_without_space_cannot_be_promoted(tmp_path):
    world = World(tmp_path, 2)
    world["n2"].free_wal_bytes = lambda: 3 << 20
    assert "has only 3 MB free for its WAL" in world.monitor("n2")
    assert (world["n2"].score, world["n2"].conditions) == (None, {Condition.LOW_SPACE})


def test_stalled_replica_is_a_warning_and_the_last_choice_in_a_failover(tmp_path, monkeypatch):
    world = World(tmp_path)
    world.commit("n1", "n2", "n3")
    world["n2"].unreplayed = 1
    assert "stalled" not in world.monitor("n2")
    monkeypatch.setattr(replica, "STALLED_S", -1)
    assert world.monitor("n2").startswith("warning: ") and "is stalled" in world["n2"].health
    assert Condition.REPLAY_STALLED in world["n2"].conditions
    world.stop("n1")
    world.settle()
    assert world["n2"].score < world["n3"].score
    world["n2"].unreplayed = 0
    world.settle()
    assert world["n2"].score == world["n3"].score


@pytest.mark.parametrize(
    ("blocks", "inodes", "free_inodes", "is_full"),
    [(1 << 20, 9, 9, False), (1 << 20, 0, 0, False), (10, 9, 9, True), (1 << 20, 9, 0, True)],
)
def test_full_disk_is_reported_once(tmp_path, monkeypatch, blocks, inodes, free_inodes, is_full):
    (tmp_path / "pg_wal").mkdir()
    disk = SimpleNamespace(f_bavail=blocks, f_frsize=4096, f_files=inodes, f_favail=free_inodes)
    monkeypatch.setattr(health.os, "statvfs", lambda path: disk)
    warnings = health.check_disks(SimpleNamespace(data=str(tmp_path)))
    assert warnings == [f"the file system of {tmp_path} has only 0 MB free"] * is_full


@pytest.mark.slow
def test_server_whose_directory_was_moved_fails_its_monitor_and_is_stopped(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    pid = postmaster(node)
    node.data.rename(node.place / "elsewhere")
    try:
        assert "moved or unmounted" in node.call("monitor").stderr
        node.must("stop")
        assert not is_alive(pid)
    finally:
        (node.place / "elsewhere").rename(node.data)


@pytest.mark.slow
def test_hung_primary_holds_up_neither_notifications_nor_its_demotion(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    os.kill(pid := postmaster(node), signal.SIGSTOP)
    mark = node.place / "run/agents/postgresql-db.monitoring"
    assert not mark.exists()
    mark.touch()  # as the monitor leaves it when it is killed at its timeout
    os.utime(mark, (time.time() - 30,) * 2)
    for kind, operation in (("pre", "demote"), ("post", "stop")):
        meta = {"type": kind, "operation": operation, "demote_uname": "n1"}
        node.must("notify", **{f"CRM_meta_notify_{name}": value for name, value in meta.items()})
    node.must("demote", CRM_meta_timeout="86400000")
    assert not is_alive(pid)


@pytest.mark.slow
def test_replica_is_monitored_without_plpgsql(node: PostgresqlNode):
    """A running server may be unable to load the library of a newer package."""
    node.create_database()
    node.bring_up()
    node.sql("DROP EXTENSION plpgsql")
    node.must("demote")
    until(lambda: "ready" in (node.data / "postmaster.pid").read_text(), 60, "it is open")
    server = f"host={node.place} port={node.port} dbname=postgres"
    done = subprocess.run(
        [f"{BINDIR}/psql", "-XAtq", "--set=ON_ERROR_STOP=1", server],
        input=replica._RECEIVER_QUERY,
        user=node.account.pw_uid if os.getuid() == 0 else None,
        cwd="/",
        text=True,
        capture_output=True,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


@pytest.mark.slow
def test_primary_repairs_the_replication_role(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    server = f"host={HOST} port={node.port} user=pcsx_replication dbname=postgres"
    query = "SELECT count(pg_read_binary_file('PG_VERSION', 0, 1, true)) FROM pg_ls_waldir()"
    for damage in (
        "ALTER ROLE pcsx_replication PASSWORD 'rotated'",
        "ALTER ROLE pcsx_replication PASSWORD NULL",
        "ALTER ROLE pcsx_replication NOLOGIN",
        "ALTER ROLE pcsx_replication VALID UNTIL '2001-01-01'",
        "REVOKE pg_monitor FROM pcsx_replication",
        "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA pg_catalog FROM pcsx_replication",
        "REVOKE CONNECT ON DATABASE postgres FROM public, pcsx_replication",
        "DROP OWNED BY pcsx_replication; DROP ROLE pcsx_replication",
    ):
        node.sql(damage)
        (node.own / "inspection.json").unlink()
        node.health()
        assert node.program("psql", "-XAtwc", query, server, PGPASSWORD="correct-horse"), damage
    verifier = node.sql(stored := "SELECT rolpassword FROM pg_authid WHERE rolname ~ 'pcsx'")
    (node.own / "inspection.json").unlink()
    node.health()
    assert node.sql(stored) == verifier
