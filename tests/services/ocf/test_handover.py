"""The database agents with real servers: inspection, the way back from an adoption, and release."""

import json
import os
import socket
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from pcsx.services.ocf import handover
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.postgresql.agent.rules import slot_of
from pcsx.services.redis.readiness import replication_settings
from tests.services.postgresql.agent.real_node import ACCESS, HOST, node
from tests.services.redis.agent.real_nodes import PASSWORD, bring_up, nodes

__all__ = ["node", "nodes"]
slow = pytest.mark.slow
REMOVED = '<primitive id="db2"/>'
MANAGED = '<primitive class="ocf" id="db"/>'
IN_HANDOVER = f'{MANAGED}<rsc_location id="db-handover"/>'


def configure_cluster(place: Path, configuration: str) -> None:
    (tool := place / "tools/cibadmin").write_text(f"#!/bin/sh\necho '{configuration}'\n")
    tool.chmod(0o755)


def inspect(server, **parameters: str) -> handover.ExistingServer:
    done = server.call("inspect", **parameters)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize(
    ("configurations", "phase"),
    [
        ([IN_HANDOVER, REMOVED], "adopting"),
        ([MANAGED], ""),
        ([MANAGED, REMOVED], ""),
        ([None], ""),
        ([None, REMOVED], "adopting"),
    ],
)
def test_server_outlives_its_stop_only_if_no_other_can_have_been_promoted(
    monkeypatch, tmp_path, configurations, phase
):
    answers = iter(configurations)

    def call_tool(*_: str) -> str:
        if (answer := next(answers)) is None:
            raise ActionFailed("the daemon does not answer")
        return answer

    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "db")
    monkeypatch.setattr(handover, "call_tool", call_tool)
    (marker := handover.HandoverMarker(str(tmp_path / "marker"))).set("adopting")
    assert [marker.read_phase() for _ in configurations][-1] == phase


@slow
def test_postgresql_inspection_lists_changes_and_leftovers_without_secrets(node):
    node.create_database("primary_conninfo = 'password=s3cret'", "wal_keep_size = 1024MB")
    node.pg_ctl("start", "-o", "-c work_mem=9MB -c shared_buffers=2MB")
    node.sql("SELECT pg_create_physical_replication_slot('member_two')")
    report = inspect(node, ip="192.0.2.9")
    assert (report["role"], report["errors"]) == ("primary", [])
    assert report["settings"] == {"listen_addresses": "*", "work_mem": "9MB"}
    changes = dict(change.partition(": ")[::2] for change in report["changes"])
    assert changes["wal_sender_timeout"] == "1min -> 10s"
    assert changes["listen_addresses"] == f"{HOST} -> *"
    assert "primary_conninfo" in changes and "s3cret" not in str(report)
    assert changes.keys().isdisjoint({"wal_keep_size", "port", "hot_standby"})
    assert "member_two" in report["leftovers"][0] and not node.own.exists()
    for name, value in (("port", ""), ("bindir", "/nowhere"), ("config", "/other.conf")):
        assert f"add {name}=" in inspect(node, **{name: value})["errors"][0]


@slow
def test_postgresql_inspection_lists_the_edits_that_its_restart_would_apply(node):
    node.create_database("max_files_per_process = 500")
    node.pg_ctl("start")
    assert not inspect(node)["leftovers"]
    node.append("postgresql.conf", "max_files_per_process = 600")
    report = inspect(node, ip=HOST)
    assert "max_files_per_process: 500 -> 600" in " ".join(report["changes"])
    assert "edited after the last reload" in report["leftovers"][0]
    assert report["settings"] == {"listen_addresses": "*"}


@slow
def test_postgresql_that_refuses_the_agent_is_not_stopped(node):
    node.create_database()
    rules = node.data / "pg_hba.conf"
    rules.write_text(rules.read_text().replace("peer", "md5"))
    node.pg_ctl("start")
    process = (node.data / "postmaster.pid").read_text()
    assert "cannot log in" in inspect(node)["errors"][0]
    assert node.call("start").returncode == 1
    assert (node.data / "postmaster.pid").read_text() == process


@slow
@pytest.mark.parametrize("actions", ["stop", "start stop", "start promote monitor demote stop"])
def test_postgresql_runs_as_before_after_an_unfinished_adoption(node, actions: str):
    node.create_database()
    node.append("postgresql.auto.conf", "max_slot_wal_keep_size = '1GB'")
    node.pg_ctl("start", "-o", "-c work_mem=9MB")
    node.sql("CREATE UNLOGGED TABLE u AS SELECT 42")
    state = ("SHOW ALL", "TABLE u", "SELECT rolname FROM pg_roles", "TABLE pg_replication_slots")
    before = node.sql(*state)
    configure_cluster(node.place, IN_HANDOVER)
    try:
        node.must("adopt-begin", *actions.split())
        assert [node.call(action).returncode for action in ("monitor", "start", "stop")] == [
            7,
            5,
            0,
        ]
        assert node.sql(*state) == before
    finally:
        configure_cluster(node.place, MANAGED)


@slow
def test_standby_without_a_primary_is_not_released(node):
    node.create_database()
    node.must("start")
    assert "not following" in node.call("release-check").stderr


@slow
def test_released_postgresql_is_writable_and_keeps_its_settings(node):
    node.create_database("synchronous_standby_names = 'absent'")
    node.parameters["settings"] = "work_mem=9MB"
    node.bring_up()
    node.parameters["replicas"] = "follower"
    for slot in (slot_of("follower"), slot_of("lost"), "backup"):
        node.sql(f"SELECT pg_create_physical_replication_slot('{slot}')")
    original = (node.data / "postgresql.conf").read_text()
    node.append("postgresql.conf", "work_men = 1")
    assert "would not start" in node.call("release-check").stderr
    (node.data / "postgresql.conf").write_text(original)
    configure_cluster(node.place, REMOVED)
    try:
        node.must("release-check", "release", "release-check", "release", "demote", "stop")
        node.pg_ctl("stop")
        node.pg_ctl("start")
        assert node.sql("SHOW synchronous_standby_names", "SHOW work_mem") == "9MB"
        node.sql("CREATE TABLE t ()")
        slots = {path.name for path in (node.data / "pg_replslot").iterdir()}
        assert slots == {"backup", slot_of("follower")}
    finally:
        configure_cluster(node.place, MANAGED)


@slow
@pytest.mark.parametrize(
    ("setting", "command", "error"),
    [
        ("maxmemory 1gb", "CONFIG REWRITE", ""),
        ('rename-command CONFIG ""', "PING", ""),
        ("", "CONFIG SET maxmemory 1gb", "a restart would change maxmemory,"),
        ("", "CONFIG SET requirepass other", "cannot query"),
        ("", "SUBSCRIBE __sentinel__:hello", "Sentinel"),
        ('rename-command REPLICAOF ""', "PING", "REPLICAOF"),
        ("rename-command PSYNC other", "PING", "PSYNC"),
        ("replica-read-only no", "PING", "replica-read-only"),
    ],
)
def test_redis_inspection_finds_what_the_agent_cannot_manage(nodes, setting, command, error):
    server = nodes[0]
    server.configure(setting)
    server.start_by_hand()
    server.add(1, 100)
    with socket.create_connection((server.name, int(server.port))) as client:
        for line in (f"AUTH {PASSWORD}", command):
            client.sendall(f"{line}\r\n".encode())
            client.recv(999)
        errors = " ".join(inspect(server)["errors"])
    assert error in errors and bool(errors) == bool(error)
    assert not [*server.data.glob("pcsx*")]


@slow
def test_redis_is_untouched_by_an_unfinished_adoption(nodes):
    server = nodes[0]
    server.start_by_hand()
    before = server.config.read_text(), server.info("run_id"), "master"
    configure_cluster(server.place, IN_HANDOVER)
    server.must("adopt-begin")
    assert [server.call("monitor", interval=ms).returncode for ms in ("0", "2000")] == [8, 8]
    server.must("demote", "stop")
    assert server.call("start").returncode == 5
    assert (server.config.read_text(), server.info("run_id"), server.info("role")) == before


@slow
def test_redis_without_persistence_is_saved_before_the_cluster_first_stops_it(nodes):
    server = nodes[0]
    server.configure("appendonly no", 'save ""')
    server.start_by_hand()
    server.add(1, 100)
    assert server.call("monitor", interval="0").returncode == 9
    server.must("demote", "stop", "start")
    assert server.count() == 100


@slow
def test_released_redis_servers_restart_in_their_roles(nodes):
    primary, replica = pair = nodes[:2]
    primary.configure(f"replicaof {replica.name} {replica.port}")  # from before a failover
    bring_up(pair)
    configure_cluster(primary.place, REMOVED)
    for server in pair:
        server.must("release-check", "release", "demote", "stop", primary=primary.name)
        assert server.count() == 100
        server.crash()
        server.start_by_hand()
    primary.add(101, 200)
    replica.wait_for(200)


@slow
def test_node_without_data_must_listen_on_the_virtual_ip_too(node):
    (config := node.place / "postgresql.conf").write_text("listen_addresses = localhost\n")
    node.parameters |= {"config": str(config), "first": "n2", "hba": "; ".join(ACCESS)}
    assert inspect(node)["settings"] == {"listen_addresses": "*"}
    assert "listen_addresses must" in node.call("validate-all").stderr
    node.must("validate-all", settings="listen_addresses=*")


@slow
def test_primary_on_localhost_is_accepted_with_the_recipes_settings(node):
    node.create_database("listen_addresses = localhost")
    assert "listen_addresses must" in node.call("validate-all").stderr
    node.must("validate-all", settings="listen_addresses=*")


@slow
def test_standby_that_would_block_commits_is_noticed_before_and_after_a_handover(node):
    node.create_database("synchronous_standby_names = 'absent'")
    node.pg_ctl("start")
    assert not inspect(node)["errors"]
    node.append("postgresql.conf", "max_connections = 101")
    assert "would raise max_connections" in inspect(node)["errors"][0]
    for primary, fault in (("n1", "waiting for a synchronous"), ("n2", "not replicating")):
        assert fault in node.call("handover-verify", primary=primary, CRM_meta_timeout="1").stderr
    node.sql("ALTER SYSTEM SET synchronous_standby_names = ''", "SELECT pg_reload_conf()")
    node.must("handover-verify", primary="n1")


@slow
def test_redis_that_would_restart_as_a_replica_is_not_released(nodes):
    server = nodes[0]
    (role := server.place / "role.conf").write_text("replicaof no one\n")
    server.configure(f"include {role}")
    server.start_by_hand()
    server.must("release-check", "handover-verify", primary=server.name)
    role.write_text(f"  SlaveOf {nodes[1].name} {server.port}\n")
    assert str(role) in server.call("release-check", primary=server.name).stderr
    server.ask("CONFIG", "SET", "min-replicas-to-write", "1")
    assert "refuses" in server.call("handover-verify", primary=server.name, timeout="1").stderr


@slow
def test_empty_redis_can_be_adopted_and_a_stopped_one_reports_its_files(nodes):
    (server := nodes[0]).start_by_hand()
    assert (report := inspect(server))["identity"] and not report["role"]
    server.ask("SAVE")
    server.crash()
    assert not inspect(server)["has_unloaded_data"]
    server.start_by_hand()
    server.add(1, 1)
    server.crash()
    assert (report := inspect(server))["has_unloaded_data"] and not report["was_managed"]
    server.must("start", "stop")
    assert inspect(server)["was_managed"]


@slow
def test_advice_on_masterauth_makes_a_running_redis_adoptable(nodes):
    (server := nodes[0]).configure('masterauth ""')
    server.start_by_hand()
    server.add(1, 100)
    facts = Mock(lines=lambda path: Path(path).read_text().splitlines())
    *_, unmet = replication_settings(facts, str(server.config), server.port, is_running=True)
    assert PASSWORD not in unmet.fix
    fix = unmet.fix.replace("redis-cli", f"redis-cli -h {server.name}")
    subprocess.run(["sh", "-c", fix], check=True)
    assert server.ask("CONFIG", "GET", "masterauth").endswith(PASSWORD)
    assert not inspect(server)["errors"]


@slow
def test_redis_in_protected_mode_is_refused_and_critical(nodes):
    server = nodes[0]
    bring_up([server])
    if server.info("redis_version").startswith("6."):
        pytest.skip("bind turns the protected mode off")
    server.ask("CONFIG", "SET", "requirepass", "", "masterauth", "")
    assert "protected mode" in " ".join(inspect(server)["errors"])
    assert server.health().severity == "critical"
    server.ask("CONFIG", "SET", "protected-mode", "no")
    assert not server.health().severity


@slow
def test_redis_replica_that_does_not_listen_on_the_virtual_ip_is_the_last_choice(nodes):
    (server := nodes[0]).must("start")
    vip = '<primitive id="db-ip"><nvpair name="ip" value="192.0.2.9"/></primitive>'
    configure_cluster(server.place, vip)
    assert server.health().replica["serves"] is False and server.attribute("score") == "1"


@slow
def test_pinned_or_paused_standby_is_refused(node):
    node.create_database("recovery_target_timeline = 'current'")
    (node.data / "standby.signal").touch()
    os.chown(node.data / "standby.signal", node.account.pw_uid, -1)
    node.pg_ctl("start")
    (pinned,) = inspect(node)["errors"]
    assert "recovery_target_timeline" in pinned
    node.sql("SELECT pg_wal_replay_pause()")
    assert "WAL replay is paused" in inspect(node)["errors"][1]


@slow
def test_preview_does_not_promise_that_a_logical_slot_survives(node):
    node.create_database("wal_level = logical", "max_wal_senders = 2")
    node.pg_ctl("start")
    node.sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
    slot, senders = inspect(node)["leftovers"]
    assert "a failover drops it" in slot and "max_wal_senders is 2" in senders
