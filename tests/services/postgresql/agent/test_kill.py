"""A stop that kills ends a real server at once, and its next start recovers every commit."""

import json
import os
import signal

import pytest

from pcsx.services.ocf.call import FAILED, NOT_RUNNING, OK
from pcsx.system.process_state import list_processes
from tests.services.postgresql.agent.real_node import PostgresqlNode, node
from tests.waiting import until

__all__ = ["node"]
pytestmark = pytest.mark.gate


def test_frozen_primary_is_killed_and_recovers_its_commits(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    node.sql("CREATE TABLE seen AS SELECT 42")
    pids = set(map(int, node.sql("SELECT pid FROM pg_stat_activity").split()))
    pids.add(postmaster := int((node.data / "postmaster.pid").read_text().split()[0]))
    os.kill(postmaster, signal.SIGSTOP)

    assert node.kill().returncode == OK
    assert not pids & {process.pid for process in list_processes()}

    # PostgreSQL takes a zombie for the owner of its lock files, and a container reaps them late.
    until(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids), 30, "no zombies")

    assert node.call("monitor").returncode == NOT_RUNNING
    assert node.attribute("score") == ""
    node.bring_up()
    assert node.sql("TABLE seen") == "42"


def test_server_that_was_handed_back_fails_the_kill(node: PostgresqlNode):
    node.create_database()
    node.must("start")
    (marker := node.own / "handover").write_text(json.dumps(["db", "released"]))

    assert node.kill().returncode == FAILED
    assert node.sql("SELECT 1") == "1"
    marker.unlink()
