"""What keeps a database from being adopted, promoted or reported as handed back, on stubs.

`test_handover.py` and `test_postgresql_access.py` run the queries on real servers.
"""

import json
from unittest.mock import MagicMock, Mock

import pytest

from pcsx.common.health import AgentHealth
from pcsx.services.ocf import tools
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.handover import await_success, no_server
from pcsx.services.postgresql.agent import actions, existing, founding, inspection
from pcsx.services.postgresql.agent.access import ACCESS_QUERY, READ_ONLY, judge_access
from pcsx.services.postgresql.agent.release import ServerRelease
from pcsx.services.postgresql.agent.replica import SCORE_LAGGING, SCORE_PAUSED
from pcsx.services.postgresql.agent.settings import STANDBY_LIMITS, limit_in
from pcsx.services.redis.agent import access as redis_access
from pcsx.services.redis.agent import actions as redis_actions
from pcsx.services.redis.agent import existing as redis_existing
from pcsx.services.redis.agent import release as redis_release
from pcsx.services.redis.agent.client import NoAnswer
from pcsx.services.redis.agent.process import ServerProcess
from tests.patching import patch_with_importers

VIP = "192.0.2.9"
OPEN = ("host", ["all"], ["all"], "all", "md5")
DATABASE = {"allows_connections": True, "is_database_full": False, "grantees": None}
ROLE = {"can_log_in": True, "has_password": True, "is_expired": False, "is_role_full": False}
RUNNING = {name: str(limit_in({}, name)) for name in STANDBY_LIMITS} | {
    "config_file": "/postgresql.conf",
    "port": "5432",
    "recovery_target_timeline": "latest",
    "synchronous_standby_names": "",
}


@pytest.fixture(autouse=True)
def without_cluster(monkeypatch):
    monkeypatch.setenv("OCF_RESKEY_primary", "n1")
    for module in (inspection, redis_access):
        monkeypatch.setattr(module, "read_virtual_ip", lambda: VIP)


def failure_of(check, *arguments) -> str:
    try:
        check(*arguments)
    except ActionFailed as error:
        return str(error)
    return ""


def assert_reason(text: str, reason: str) -> None:
    assert reason in text and bool(text) == bool(reason)


def test_verification_that_never_succeeds_fails():
    assert failure_of(await_success, Mock(side_effect=ActionFailed("down")), 0) == "down"


@pytest.mark.parametrize(("score", "ip"), [("INFINITY", VIP), ("-INFINITY", "")])
def test_agent_finds_a_renamed_virtual_ip(monkeypatch, score, ip):
    configuration = (
        '<clone id="shop"><primitive id="db-server"/></clone>'
        f'<primitive id="vip"><nvpair name="ip" value="{VIP}"/></primitive>'
        f'<rsc_colocation rsc="vip" with-rsc="shop" with-rsc-role="Promoted" score="{score}"/>'
    )
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "db-server")
    patch_with_importers(monkeypatch, "pcsx.services.ocf.tools.call_tool", lambda *_: configuration)
    assert tools.read_virtual_ip() == ip


# --- PostgreSQL


def access_row(rules=(OPEN,), overrides=(), other_roles=(), **facts) -> list[str]:
    database = ["1", "shop", "2", *(facts.get(*item) for item in DATABASE.items())]
    owner = ["2", "app", False, *(facts.get(*item) for item in ROLE.items())]
    return [json.dumps([[database], [owner, *other_roles], rules, overrides])]


LOCKED_OUT = {ACCESS_QUERY: [access_row(can_log_in=False)]}


def stub_server(rows, **results) -> Mock:
    """Return a running primary. It answers with the *rows* whose key is part of the query."""
    rows = {ACCESS_QUERY: [access_row()]} | rows
    results = {"is_replica": False, "is_open": True, "has_own_options": False} | results
    return Mock(
        sql=lambda query: next((rows[part] for part in rows if part in query), []),
        parameters=Mock(node="n1", config=RUNNING["config_file"], port=RUNNING["port"]),
        **{f"{name}.return_value": result for name, result in results.items()},
    )


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({}, ""),
        ({"allows_connections": False}, "does not allow"),
        ({"is_database_full": True}, "limit"),
        ({"is_role_full": True}, "limit"),
        ({"grantees": []}, "CONNECT"),
        ({"can_log_in": False}, "cannot log in"),
        ({"is_expired": True}, "expired"),
        ({"overrides": [("1", "0", "on")]}, READ_ONLY),
        ({"rules": [(*OPEN[:3], "127.0.0.1/255.255.255.255", "md5")]}, "pg_hba"),
        ({"rules": [(*OPEN[:4], "reject"), OPEN]}, "pg_hba"),
    ],
)
def test_lockout_has_its_reason(facts, reason):
    assert_reason(judge_access(access_row(**facts), {}).text, reason)


@pytest.mark.parametrize(
    ("other_roles", "severity"),
    [([], "critical"), ([("3", "dba", True, *ROLE.values())], "warning")],
)
def test_locked_out_owner_is_reported_even_if_another_role_can_write(other_roles, severity):
    server = stub_server({ACCESS_QUERY: [access_row(other_roles=other_roles, can_log_in=False)]})
    inspector = Mock(_server=server, _check_subscriptions=lambda _: AgentHealth())
    assert inspection.Inspection._check_clients(inspector, {}).severity == severity


@pytest.mark.parametrize(
    ("is_replica", "running", "rows", "reason"),
    [
        (True, {}, {"replay_paused": [["f"]]}, ""),
        (True, {}, {"replay_paused": [["t"]]}, "WAL replay is paused"),
        (True, {"recovery_target_timeline": "current"}, {}, "would not follow"),
        (True, {"recovery_target_timeline": "1"}, {}, "would not follow"),
        (False, {"recovery_target_timeline": "1"}, {"pg_stat_replication": [["7"]]}, ""),
        (False, {"max_connections": "9"}, {}, ""),
        (False, {"max_connections": "9"}, {"pg_stat_replication": [["7"]]}, "would raise"),
        (False, {"max_connections": "9", "synchronous_standby_names": "*"}, {}, "would raise"),
        (False, {}, LOCKED_OUT, "cannot log in"),
    ],
)
def test_adoption_refuses_a_server_that_would_not_work(
    monkeypatch, is_replica, running, rows, reason
):
    monkeypatch.setattr(existing, "_check_programs", Mock())
    monkeypatch.setattr(existing, "_list_leftovers", lambda *_: [])
    values = [[name, "default", value, value] for name, value in (RUNNING | running).items()]
    server = stub_server(rows | {"FROM pg_settings": values}, is_replica=is_replica)
    existing._ask_running_server(server, {}, report := no_server())
    assert_reason("".join(report["errors"]), reason)


@pytest.mark.parametrize(("limit", "warning"), [("4", "need 5"), ("5", "")])
def test_preview_warns_if_no_walsenders_are_left_for_a_base_backup(limit, warning):
    server = stub_server({"pg_replication_slots": [["cdc", "logical", ""]]})
    assert_reason("".join(existing._check_senders(server, {"max_wal_senders": limit}, 2)), warning)


def test_node_without_data_gets_to_listen_on_the_virtual_ip():
    server = stub_server({}, has_data=False)
    server.configuration.current_lines = lambda: [Mock(text="listen_addresses = localhost")]
    assert existing.describe_existing(server)["settings"] == {"listen_addresses": "*"}


@pytest.mark.parametrize(("is_replica", "reason"), [(False, "listen_addresses"), (True, "a typo")])
def test_requirements_apply_to_other_nodes_than_the_first(is_replica, reason):
    server = stub_server({}, is_replica=is_replica, was_managed=False)
    server.configuration.planned_lines = lambda: [Mock(text="listen_addresses = localhost")]
    server.configuration.startup_error = lambda _: "a typo"
    assert reason in failure_of(founding._check_first_start, server)


@pytest.mark.parametrize(
    ("addresses", "differing", "score"),
    [
        ("*", [], SCORE_LAGGING),
        (VIP, [], SCORE_LAGGING),
        ("localhost", [], SCORE_PAUSED),
        ("192.0.2.1", [], SCORE_PAUSED),
        ("::", [], SCORE_PAUSED),
        ("*", ["pg_hba.conf"], SCORE_PAUSED),
    ],
)
def test_replica_that_would_lock_clients_out_is_the_last_choice(
    monkeypatch, addresses, differing, score
):
    if addresses == "localhost":  # this is a lockout even if the virtual IP is unknown
        monkeypatch.setattr(inspection, "read_virtual_ip", str)
    monkeypatch.setattr(inspection, "decode_reports", lambda _: {"n2": Mock()})
    monkeypatch.setattr(inspection, "differences", lambda *_: differing)
    monkeypatch.setattr(inspection, "UserSlots", lambda *_: MagicMock(maintain=AgentHealth))
    monkeypatch.setattr(actions, "check_disks", lambda _: [])
    monkeypatch.setattr(actions, "is_probe", lambda: False)
    inspector = inspection.Inspection(stub_server(LOCKED_OUT, is_replica=True), Mock())
    agent = Mock(_is_primary=lambda: False, rebuild=Mock(is_running=lambda: False))
    agent.inspection.health.return_value = inspector._health_of(
        Mock(errors=[], pending=[]), {"listen_addresses": addresses}
    )
    actions.Agent._report(agent, SCORE_LAGGING, AgentHealth())
    assert agent.cluster.report.call_args.args[0] == score


@pytest.mark.parametrize(
    ("node", "results", "rows", "reason"),
    [
        ("n1", {}, {}, ""),
        ("n1", {"is_open": False}, {}, "does not accept"),
        ("n1", {"has_own_options": True}, {}, "cluster's configuration"),
        ("n1", {"is_replica": True}, {}, "read-only standby"),
        ("n1", {}, {"pg_stat_replication": [["t"]]}, "commits are waiting"),
        ("n1", {}, LOCKED_OUT, "cannot log in"),
        ("n2", {"is_replica": True}, {"pg_stat_wal_receiver": [["1"]]}, ""),
        ("n2", {"is_replica": True}, {}, "not replicating"),
    ],
)
def test_server_that_was_handed_back_must_work(node, results, rows, reason):
    release = Mock(
        _server=stub_server(rows, **results), _parameters=Mock(node=node), _file_values=dict
    )
    assert_reason(failure_of(ServerRelease.verify, release), reason)


# --- Redis


def stub_client(bind: str = "*", password: str = "secret", **info: str) -> Mock:
    return Mock(
        settings={"bind": [bind], "requirepass": [password]},
        running_settings=lambda *_: {},
        call=lambda *_: "nopass",
        info=lambda: {"redis_version": "7.0.0", "role": "master"} | info,
    )


@pytest.mark.parametrize(
    ("node", "facts", "serves", "reason"),
    [
        ("n1", {"bind": VIP}, True, ""),
        ("n1", {"bind": "127.0.0.1 -::1"}, True, "loopback"),
        ("n1", {"bind": "192.0.2.1"}, True, VIP),
        ("n1", {"password": ""}, True, "protected mode"),
        ("n1", {"password": "", "redis_version": "6.2.0"}, True, ""),
        ("n1", {"role": "slave"}, True, "read-only"),
        ("n1", {}, False, "refuses writes"),
        ("n2", {"master_link_status": "up"}, True, ""),
        ("n2", {"master_link_status": "down"}, True, "not connected"),
    ],
)
def test_redis_that_was_handed_back_must_work(monkeypatch, node, facts, serves, reason):
    health = AgentHealth(replica={"serves": serves})
    monkeypatch.setattr(redis_release, "describe_server", lambda *_: health)
    release = redis_release.RedisRelease(Mock(), stub_client(**facts), Mock(), node, 60)
    assert_reason(failure_of(release.verify), reason)


@pytest.mark.parametrize(
    ("role", "expected"), [("master", (100, "critical")), ("slave", (1, "warning"))]
)
def test_redis_that_locks_clients_out_does_not_serve(role, expected):
    client = stub_client(password="", role=role)
    agent = Mock(client=client, info=client.info(), _observe=client.info)
    agent._check_primary = agent._check_replica = lambda *_: (100, AgentHealth())
    agent._prevent_other_starts = agent._describe_persistence = AgentHealth
    redis_actions.RedisAgent._check(agent)
    score, health = agent.cluster.report.call_args.args
    assert (score, health.severity) == expected and health.replica == {"serves": False}


@pytest.mark.parametrize(("source", "reason"), [("no one", ""), ("n2 6379", "Remove replicaof")])
def test_redis_primary_with_an_included_role_is_not_released(tmp_path, source, reason):
    (path := tmp_path / "role.conf").write_text(f"replicaof {source}\n")
    server = Mock(config=path, data=str(tmp_path), settings={"include": ["*.conf"]}, uses_aof=True)
    server.find_included_role = lambda: ServerProcess.find_included_role(server)
    release = redis_release.RedisRelease(server, stub_client(aof_enabled="1"), Mock(), "n1", 60)
    assert_reason(failure_of(release.check), reason)


@pytest.mark.parametrize(("password", "identity"), [("secret", "7"), ("", "")])
def test_empty_redis_is_not_adopted_if_it_locks_clients_out(monkeypatch, password, identity):
    for name in (
        "_find_unsupported",
        "_read_configuration",
        "_check_sentinel",
        "_check_other_starts",
    ):
        monkeypatch.setattr(redis_existing, name, lambda *_: {})
    server = Mock(config="/redis.conf", user="redis", owner=lambda: "redis")
    info = {"loading": "0", "connected_slaves": "0", "master_replid": "7"}
    client = stub_client(password=password, config_file=server.config, **info)
    redis_existing._ask_running_server(server, client, {}, report := no_server())
    assert (report["identity"], report["errors"]) == (identity, [])


@pytest.mark.parametrize("name", ["snapshot", "aof", "aof_directory/aof.1.incr.aof", "log"])
def test_stopped_redis_reports_its_data_files(monkeypatch, tmp_path, name):
    for step in ("_scratch_server", "_ask_running_server"):
        monkeypatch.setattr(redis_existing, step, Mock(side_effect=NoAnswer("it is stopped")))
    (tmp_path / "aof_directory").mkdir()
    (tmp_path / name).write_bytes(bytes(600))
    paths = {kind: tmp_path / kind for kind in ("snapshot", "aof", "aof_directory")}
    server = Mock(config=__file__, settings={"port": ["6379"]}, is_running=lambda: False, **paths)
    assert redis_existing.describe_existing(server, Mock())["has_unloaded_data"] == (name != "log")
