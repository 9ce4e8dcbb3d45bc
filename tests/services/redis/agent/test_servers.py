"""The Redis agent and the stock agent's adapter, with real servers."""

import shutil
import signal
import socket
import subprocess

import pytest

from pcsx.common.health import AgentHealth
from pcsx.services.ocf.instance import ObservedInstance
from pcsx.services.redis.adapter import observe
from tests.machines.pages import section
from tests.services.redis.agent.real_nodes import (  # noqa: F401
    NEVER,
    PASSWORD,
    PROGRAM,
    RedisNode,
    bring_up,
    eventually,
    nodes,
    notify,
    promote,
    settle,
)

# ruff: noqa: F811
type Nodes = list[RedisNode]
slow = pytest.mark.slow
NO_PERSISTENCE = ("appendonly no", 'save ""')
SNAPSHOTS = ("appendonly no", "save 3600 1")


def configure(nodes: Nodes, *lines: str) -> None:
    for node in nodes:
        node.configure(*lines)


def choose(node: RedisNode) -> None:
    (node.place / "attributes/db_REPL_INFO@all").write_text(node.name)


def promotable(nodes: Nodes) -> Nodes:
    for node in nodes:  # each must have seen all the others
        node.must("monitor")
    return [node for node in nodes if node.is_promotable()]


def refusals(node: RedisNode) -> int:
    return (node.place / f"{node.name}.log").read_text().count("NOMASTERLINK")


@pytest.mark.gate
def test_failover_planned_for_a_replica_that_is_behind_goes_to_the_other(nodes: Nodes):
    primary, behind, ahead = nodes
    bring_up(nodes)
    behind.cut_link()
    primary.add(101, 600)
    ahead.wait_for(600)
    primary.lose_power()
    notify([ahead, behind], "pre", "promote", promote=behind)
    assert behind.attribute("score") == NEVER != ahead.attribute("score")
    assert behind.call("promote").returncode == 1
    promote(ahead, [behind])
    assert (ahead.info("role"), ahead.count()) == ("master", 600)


@slow
def test_switchover_needs_no_full_synchronization_and_changes_no_score_early(nodes: Nodes):
    old, new, other = nodes
    bring_up(nodes)
    scores = [node.attribute("score") for node in nodes]
    old.add(101, 200)
    old.must("demote")
    notify([old, other, new], "pre", "promote", promote=new)
    assert [node.attribute("score") for node in nodes] == scores
    promote(new, [old, other])
    new.add(201, 300)
    settle([new, old, other], 300)
    assert new.info("sync_full") == "0"


@slow
@pytest.mark.parametrize("does_stop", [False, True])
def test_switchover_to_a_replica_without_link_is_refused(nodes: Nodes, does_stop: bool):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)
    replica.cut_link()
    primary.add(101, 600)
    assert replica.health().replica["is_current"] is False
    primary.must("demote")
    if does_stop:
        notify([replica], "post", "demote", demote=primary, stop=primary)
        primary.must("stop")
    notify([replica], "pre", "promote", promote=replica)
    replica.pass_time(30)
    assert not replica.is_promotable()
    if does_stop:
        assert f"waiting for {primary.name}" in replica.health().text
        primary.must("start")
    assert promotable(nodes) == [primary]


@slow
def test_stale_replica_is_promoted_only_when_chosen(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)
    replica.cut_link()
    primary.add(101, 600)
    primary.must("monitor")
    assert replica.is_promotable() and replica.is_promotable()
    replica.pass_time(11)
    assert not replica.is_promotable()
    primary.lose_power()
    assert f"db_REPL_INFO={replica.name}" in replica.health().text
    choose(replica)
    assert replica.is_promotable()
    promote(replica, [])
    assert (replica.place / "attributes/db_REPL_INFO@all").read_text() == "automatic\n"


@slow
def test_replica_that_was_not_monitored_is_not_trusted(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)
    replica.cut_link()
    replica.pass_time(61)
    primary.lose_power()
    assert not replica.is_promotable()


@slow
@pytest.mark.parametrize("is_rewritten", [False, True])
def test_primary_that_is_restarted_empty_by_hand_does_not_feed_its_replica(nodes, is_rewritten):
    primary, replica = nodes = nodes[:2]
    configure(nodes, *NO_PERSISTENCE)
    bring_up(nodes)
    if is_rewritten:
        primary.ask("CONFIG", "REWRITE")
    primary.crash()
    (primary.data / "dump.rdb").unlink(missing_ok=True)
    before = refusals(replica)
    primary.start_by_hand()
    eventually(lambda: refusals(replica) > before or replica.info("master_link_status") == "up")
    assert (primary.info("role"), replica.count()) == ("slave", 100)
    assert primary.call("monitor").returncode == 0
    assert promotable(nodes) == [replica]
    primary.must("stop")
    assert not primary.pids()


@slow
@pytest.mark.parametrize("damage", ["none", "tail", "files", "disk"])
def test_after_a_power_cut_of_all_the_most_data_wins(nodes: Nodes, damage: str):
    primary, stale, current = nodes
    bring_up(nodes)
    stale.lose_power()
    primary.add(101, 600)
    settle([primary, current], 600)
    current.cut_link()
    primary.add(601, 700)  # after the agent's last note
    for node in (primary, current):
        node.lose_power()
    for node in (stale, current):
        node.must("start")
    assert promotable([stale, current]) == []
    assert all(f"db_REPL_INFO={current.name}" in node.health().text for node in (stale, current))
    newest = max(primary.data.glob("**/*.aof"))
    if damage == "tail":
        newest.write_bytes(newest.read_bytes()[:-2000])
    elif damage != "none":
        for path in primary.data.glob("*" if damage == "disk" else "append*"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    primary.must("start")
    assert promotable(nodes) == [primary if damage == "none" else current]


@slow
@pytest.mark.parametrize("settings", [(), SNAPSHOTS], ids=["aof", "snapshots"])
def test_cleanly_stopped_primary_waits_for_nobody(nodes: Nodes, settings: tuple[str, ...]):
    primary, replica = nodes = nodes[:2]
    configure(nodes, *settings)
    bring_up(nodes)
    replica.must("stop")
    primary.add(101, 600)
    primary.must("demote", "stop")
    primary.lose_power()
    primary.must("start")
    assert primary.is_promotable() and primary.count() == 600


@slow
@pytest.mark.parametrize("is_replica_durable", [False, True])
def test_emptied_primary_waits_for_an_absent_replica_with_a_disk(nodes, is_replica_durable: bool):
    primary, replica = nodes = nodes[:2]
    configure(nodes[:1] if is_replica_durable else nodes, *NO_PERSISTENCE)
    bring_up(nodes)
    replica.must("stop")
    primary.lose_power()
    primary.must("start")
    assert primary.is_promotable() != is_replica_durable
    if is_replica_durable:
        replica.must("start")
        assert promotable(nodes) == [replica]


@slow
def test_first_start_promotes_the_server_with_data(nodes: Nodes):
    nodes[0].start_by_hand()
    nodes[0].add(1, 100)
    nodes[0].crash()
    for node in nodes:
        node.must("start")
    assert promotable(nodes) == nodes[:1]


@slow
def test_primary_that_the_cluster_did_not_promote_fails_and_loses_elections(nodes: Nodes):
    primary, stray, replica = nodes
    bring_up(nodes)
    stray.ask("REPLICAOF", "NO", "ONE")
    stray.add(1000, 2000)
    assert stray.call("monitor").returncode == 9
    primary.lose_power()
    stray.must("demote", "stop", "start")
    assert promotable([stray, replica]) == [replica]


@slow
def test_switchover_by_hand_during_maintenance_is_kept(nodes: Nodes):
    old, new = nodes = nodes[:2]
    bring_up(nodes)
    new.ask("REPLICAOF", "NO", "ONE")
    new.add(101, 600)
    old.ask("REPLICAOF", "127.0.0.1", "0")
    assert [node.call("monitor", interval="0").returncode for node in nodes] == [0, 8]
    for node in (new, old):
        node.must("monitor")
    settle([new, old], 600)


@slow
def test_empty_server_that_was_started_without_the_guard_is_not_adopted(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    original = primary.config.read_text()
    bring_up(nodes)
    replica.must("stop")
    primary.lose_power()
    primary.config.write_text(original + "".join(f"{line}\n" for line in NO_PERSISTENCE))
    primary.start_by_hand()
    assert primary.call("monitor", interval="0").returncode == 9


@slow
def test_running_servers_are_adopted_from_the_stock_agent(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    for node in nodes:
        node.start_by_hand()
    replica.ask("REPLICAOF", primary.name, primary.port)
    primary.add(1, 100)
    replica.wait_for(100)
    choose(primary)
    assert [node.call("monitor", interval="0").returncode for node in nodes] == [8, 0]
    settle(nodes, 100)
    shutil.rmtree(primary.run)  # the record now exists, and the note identifies the process
    assert primary.call("monitor", interval="0").returncode == 8
    assert primary.info("sync_full") == "1"


@slow
def test_password_changes_and_a_refused_login_is_only_a_warning(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)
    for node in nodes:
        node.ask("CONFIG", "SET", "masterauth", new := 'a "b" \\ #é\t\'')
        node.ask("CONFIG", "SET", "requirepass", new)
        node.password = new
    for node, code in ((primary, 8), (replica, 0)):
        assert "rejects the password" in node.health().text
        assert node.call("monitor").returncode == code
    for node in nodes:
        node.ask("CONFIG", "REWRITE")
    assert [node.health().line for node in nodes] == ["primary", "replica"]


@slow
def test_manuals_password_change_raises_no_warning_and_survives_a_restart(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)
    for _, command in section("services/redis", "Change the password"):
        typed = command.replace("NEW_PASSWORD", "other").replace("PASSWORD", PASSWORD)
        for node in nodes:
            words = typed.replace("redis-cli", f"redis-cli -h {node.name} -p {node.port}")
            assert set(subprocess.check_output(["sh", "-c", words], text=True).split()) == {"OK"}
            node.password = "other"
            assert [node.health().line for node in nodes] == ["primary", "replica"]
    replica.must("stop", "start")
    primary.add(101, 200)
    settle(nodes, 200)


@slow
def test_primary_that_refuses_the_login_is_demoted_by_a_restart(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)
    primary.add(101, 600)
    primary.ask("CONFIG", "SET", "requirepass", "unknown")
    primary.must("demote")
    assert primary.info("role") == "slave"
    promote(replica, [primary])
    assert replica.count() == 600


@slow
@pytest.mark.parametrize(
    ("setting", "command", "text"),
    [
        ("lua-time-limit 10", "EVAL 'while true do end' 0", "busy with a script"),
        ("lua-time-limit 600000", "EVAL 'while true do end' 0", "busy or does not respond"),
        ("", "CONFIG SET maxmemory 1", "has reached maxmemory"),
        ("", "CONFIG SET maxclients 1", "max number of clients"),
    ],
)
def test_busy_primary_has_not_failed(nodes: Nodes, setting: str, command: str, text: str):
    primary = nodes[0]
    primary.configure(setting)
    bring_up([primary])
    with socket.create_connection((primary.name, int(primary.port))) as client:
        client.sendall(f"AUTH {PASSWORD}\r\n{command}\r\n".encode())
        eventually(lambda: text in primary.health().text)
        primary.pass_time(31)
        assert primary.call("monitor").returncode == 8


@slow
def test_frozen_primary_fails_after_a_while_and_is_killed(nodes: Nodes):
    primary = nodes[0]
    bring_up([primary])
    primary.send(signal.SIGSTOP)
    assert primary.call("monitor").returncode == 8
    primary.pass_time(31)
    assert primary.call("monitor").returncode == 9
    primary.must("demote", notify_stop_uname=primary.name, timeout="3600000")
    assert not primary.pids()


@slow
def test_loading_server_starts_at_once_and_is_awaited(nodes: Nodes):
    large, _ = nodes = nodes[:2]
    large.configure(*SNAPSHOTS)
    large.start_by_hand()
    large.ask("MSET", *(word for n in range(5000) for word in (str(n), f"{n**40}")))
    large.ask("SAVE")
    large.crash()
    large.configure("key-load-delay 100000", "loading-process-events-interval-bytes 1024")
    for node in nodes:
        node.must("start")
    assert "is loading" in large.health().text and promotable(nodes) == []
    large.must("stop")
    assert (large.data / "dump.rdb").stat().st_size > 100_000


@slow
def test_invalid_line_is_reported_without_the_password(nodes: Nodes):
    nodes[0].configure(f"requirepass {PASSWORD} more")
    done = nodes[0].call("start")
    assert done.returncode == 1 and "is invalid" in done.stderr and PASSWORD not in done.stderr


@slow
def test_other_server_on_the_port_is_left_alone(nodes: Nodes):
    node, other = nodes[:2]
    other.configure(f"bind {node.name}")
    other.name = node.name
    other.start_by_hand()
    assert node.call("monitor").returncode == 7
    assert node.call("start").returncode == 1
    node.must("stop")
    assert other.info("role") == "master"


@slow
def test_adapter_reports_link_position_and_refused_login(nodes: Nodes):
    def report(node: RedisNode, *, is_promoted: bool) -> AgentHealth:
        params = {"config": str(node.config), "rundir": str(node.data)}
        return observe(ObservedInstance(params, is_promoted, 5))

    primary, replica = nodes = nodes[:2]
    for node in nodes:
        node.configure(f"unixsocket {node.data}/redis.sock")
    bring_up(nodes)
    replica.ask("CONFIG", "REWRITE")
    assert report(replica, is_promoted=False).replica["is_current"]
    assert not report(replica, is_promoted=True).replica["serves"]
    replica.cut_link()
    primary.add(101, 600)
    ahead = report(primary, is_promoted=True)
    behind = report(replica, is_promoted=False)
    assert not behind.replica["is_current"] and behind.severity == "warning"
    assert ahead.replica["position"] > behind.replica["position"]
    primary.ask("CONFIG", "SET", "requirepass", "unknown")
    assert report(primary, is_promoted=True).replica == {"serves": True}
    primary.crash()
    assert report(primary, is_promoted=True).replica == {"serves": False}


def restart_alone(node):
    """Stop and start the server, and promote it. Its data is then on disk again."""
    node.must("stop", "start")
    eventually(lambda: node.info("loading") == "0")
    eventually(node.is_promotable)
    promote(node, [])
    eventually(lambda: node.info("aof_rewrite_in_progress") == "0")


@slow
@pytest.mark.parametrize("is_in_file", [False, True])
@pytest.mark.parametrize(("before", "after"), [("yes", "no"), ("no", "yes")])
def test_a_change_of_appendonly_is_reported_and_loses_nothing(nodes, before, after, is_in_file):
    node = nodes[0]
    node.configure(f"appendonly {before}")
    bring_up([node])
    assert not node.health().severity
    if is_in_file:
        node.configure(f"appendonly {after}")
    else:
        node.ask("CONFIG", "SET", "appendonly", after)
        eventually(lambda: node.info("aof_rewrite_in_progress") == "0")
    assert "appendonly" in node.health().text
    node.add(101, 150)
    restart_alone(node)
    assert node.count() == 150
    assert not node.health().severity
    node.add(151, 160)
    restart_alone(node)
    assert node.count() == 160


@slow
def test_a_restored_snapshot_is_loaded_although_the_server_uses_an_aof(nodes):
    node = nodes[0]
    bring_up([node])
    node.ask("SAVE")
    backup = (node.data / "dump.rdb").read_bytes()
    node.add(101, 150)
    node.must("stop")
    for folder in node.data.glob("appendonly*"):
        shutil.rmtree(folder) if folder.is_dir() else folder.unlink()
    (node.data / "dump.rdb").write_bytes(backup)
    node.must("start")
    node.wait_for(100)
    eventually(lambda: node.health() and node.info("aof_enabled") == "1")


@slow
def test_the_report_rests_on_the_settings_of_the_running_server(nodes):
    primary, replica = nodes[:2]
    bring_up([primary, replica])
    primary.ask("CONFIG", "SET", "min-replicas-to-write", "2")
    assert (primary.health().replica["needs"], primary.health().replica["serves"]) == (3, False)
    assert not replica.health().severity
    replica.ask("CONFIG", "SET", "maxmemory", "100kb")
    assert "maxmemory allows" in replica.health().text
    assert not replica.health().replica["is_current"]
    replica.ask("CONFIG", "SET", "maxmemory", "0")
    replica.ask("CONFIG", "SET", "masteruser", "nobody")
    assert "masterauth" in replica.health().text
    replica.ask("CONFIG", "SET", "masteruser", "default")
    assert not replica.health().severity
    replica.ask("CONFIG", "SET", "masteruser", "")
    replica.ask("CONFIG", "SET", "masterauth", "outdated")
    assert "masterauth" in replica.health().text
    assert replica.health().replica["serves"]
    replica.ask("ACL", "SETUSER", "default", "-@admin")
    assert "REPLICAOF" in replica.health().text
    assert not replica.health().replica["serves"]


NO_CONFIG = 'rename-command CONFIG ""'


@pytest.mark.sample(2)
@pytest.mark.parametrize("rule", [NO_CONFIG, "user default on nopass ~* &* +@all -config"])
def test_server_without_config_command_gets_an_aof_from_its_snapshot(nodes: Nodes, rule: str):
    node = nodes[0]
    node.configure(rule)
    node.start_by_hand("--appendonly", "no")
    node.add(1, 100)
    node.ask("SAVE")
    node.crash()
    node.must("start", "promote")
    node.add(101, 200)
    node.lose_power()
    node.must("start")
    assert (node.info("aof_enabled"), node.count()) == ("1", 200)


@slow
@pytest.mark.parametrize("is_power_cut", [False, True])
def test_servers_left_without_aof_warn_and_keep_data_and_position(nodes: Nodes, is_power_cut: bool):
    primary, replica = nodes = nodes[:2]
    configure(nodes, NO_CONFIG, 'save ""')
    for node in nodes:  # as pcsx 0.5.0 started them
        node.start_by_hand("--appendonly", "no", "--replicaof", "127.0.0.1", "0")
    bring_up(nodes)
    assert all("without its AOF" in node.health().text for node in nodes)
    replica.must("stop")
    primary.add(101, 600)
    offset = int(primary.info("master_repl_offset"))
    if is_power_cut:
        eventually(lambda: primary.health() and primary.info("rdb_changes_since_last_save") == "0")
    else:
        primary.must("demote", "stop")
    for node in nodes:
        node.lose_power()
        node.must("start")
    assert promotable(nodes) == [primary]
    assert (primary.info("aof_enabled"), primary.count(), primary.health().severity) == (
        "1",
        600,
        "",
    )
    assert (primary.history()["copy"]["term"], primary.history()["copy"]["offset"]) == (1, offset)


@pytest.mark.sample(4)
@pytest.mark.parametrize(
    ("setting", "command", "text"),
    [
        ("maxmemory-policy volatile-lru", "CONFIG SET maxmemory 1", "maxmemory"),
        ("maxmemory-policy allkeys-lru", "CONFIG SET maxmemory 1", "maxmemory"),
        (
            'rename-command SETRANGE ""\nmaxmemory-policy volatile-ttl',
            "CONFIG SET maxmemory 1",
            "maxmemory",
        ),
        ("", "CLIENT PAUSE 600000 WRITE", "does not complete writes"),
    ],
)
def test_primary_that_accepts_no_write_does_not_serve(nodes, setting, command, text):
    primary = nodes[0]
    primary.configure(setting)
    bring_up([primary])
    assert primary.health().replica["serves"] and primary.ask("DBSIZE") == "1"
    primary.ask(*command.split())
    health = primary.health()
    assert text in health.text and health.replica["serves"] is False


@slow
@pytest.mark.parametrize(
    ("settings", "text"),
    [
        (["replica-read-only no"], "replica-read-only"),
        (['rename-command REPLICAOF ""'], "REPLICAOF"),
        (['rename-command REPLICAOF ""', 'rename-command MULTI ""'], "REPLICAOF"),
        (['requirepass ""', "protected-mode no"], "masterauth"),
    ],
)
def test_unfit_replica_is_reported(nodes, settings, text):
    node = nodes[0]
    node.configure(*settings, f"unixsocket {node.data}/redis.sock")
    node.start_by_hand("--replicaof", "127.0.0.1", "0")
    params = {"config": str(node.config), "rundir": str(node.data)}
    assert text in observe(ObservedInstance(params, False, 5)).text


@slow
def test_renamed_commands_are_used(nodes: Nodes):
    old, new = nodes = nodes[:2]
    configure(
        nodes, *(f"rename-command {name} x{name}" for name in ("replicaof", "CONFIG", "CLIENT"))
    )
    bring_up(nodes)
    old.must("demote")
    promote(new, [old])
    settle([new, old], 100)
    assert [node.health().line for node in nodes] == ["replica", "primary"]


@slow
@pytest.mark.parametrize("state", ["running", "locked", "aof", "snapshot"])
def test_independent_primary_on_a_joining_node_is_left_alone(nodes: Nodes, state: str):
    primary, joining = nodes[:2]
    bring_up([primary])
    if state == "snapshot":
        joining.configure(*SNAPSHOTS)
    joining.start_by_hand()
    joining.add(1, 3)
    if state == "snapshot":
        joining.ask("SAVE")
    if state == "locked":
        joining.ask("CONFIG", "SET", "requirepass", "other")
    elif state != "running":
        joining.crash()
    before = joining.pids(), joining.config.read_text()
    actions = ("monitor", "start", "stop", "start")
    assert [joining.call(action, interval="0").returncode for action in actions] == [7, 5, 0, 5]
    assert (joining.pids(), joining.config.read_text()) == before
    joining.crash()
    joining.data.rename(joining.place / "aside")
    joining.data.mkdir()
    joining.must("start")
    settle([primary, joining], 100)


@slow
def test_replica_with_other_acl_users_than_its_primary_is_reported(nodes: Nodes):
    primary, replica = nodes = nodes[:2]
    bring_up(nodes)

    def is_reported(*, serves: bool, severity: str) -> bool:
        replica.pass_time(11)
        health = replica.health()
        assert "s3cret" not in health.text
        state = health.replica["serves"], health.severity, replica.attribute("score")
        return state == (serves, severity, "100" if serves else "1")

    for node, rules, serves, severity in (
        (primary, "on >s3cret ~* +@all", False, "warning"),
        (replica, "on >s3cret ~* +@all", True, ""),
        (primary, ">second", False, "warning"),
        (primary, "off", True, "warning"),
    ):
        node.ask("ACL", "SETUSER", "shop", *rules.split())
        assert any(is_reported(serves=serves, severity=severity) for _ in range(5))


@slow
@pytest.mark.parametrize(
    "settings",
    [NO_PERSISTENCE, (*SNAPSHOTS, "shutdown-on-sigterm nosave")],
    ids=["no save points", "nosave"],
)
def test_planned_stop_of_all_servers_keeps_the_last_writes(nodes: Nodes, settings):
    primary, replica = nodes = nodes[:2]
    if "nosave" in settings[-1] and "v=6." in subprocess.getoutput(f"{PROGRAM} --version"):
        pytest.skip("needs Redis 7")
    configure(nodes, *settings)
    bring_up(nodes)
    replica.must("stop")
    primary.add(101, 600)
    primary.must("demote", "stop")

    replica.must("start")
    assert not replica.is_promotable()  # it has only the snapshot of its synchronization
    primary.must("start")
    assert promotable(nodes) == [primary] and primary.count() == 600


@slow
def test_switchover_does_not_wait_for_a_snapshot(nodes: Nodes):
    old, new = nodes = nodes[:2]
    configure(nodes, *NO_PERSISTENCE)
    bring_up(nodes)
    (old.data / "dump.rdb").unlink(missing_ok=True)
    old.must("demote", "stop", notify_promote_uname=new.name)
    assert not (old.data / "dump.rdb").exists()


@slow
@pytest.mark.parametrize(("saved", "reason"), [("", "not running"), ("5", "fewer keys")])
def test_release_does_not_make_a_server_with_old_data_writable(nodes: Nodes, saved, reason):
    primary = nodes[0]
    primary.configure(*NO_PERSISTENCE)
    bring_up([primary])
    primary.crash()
    if saved:  # an interrupted release has counted these keys
        (primary.data / f"pcsx-saved-keys-{primary.port}").write_text(saved)
    assert reason in primary.call("release", primary=primary.name).stderr
    assert primary.info("role") != "master"


@pytest.mark.gate
def test_all_servers_are_killed_and_the_one_with_most_data_returns(nodes: Nodes):
    primary, *replicas = nodes
    bring_up(nodes)
    for replica in replicas:
        replica.cut_link()
    primary.add(101, 200)

    for node in nodes:
        node.send(signal.SIGSTOP)
        assert node.kill().returncode == 0
        assert node.pids() == []

    for node in nodes:
        node.must("start")
    eventually(lambda: promotable(nodes) == [primary])
    promote(primary, replicas)
    assert primary.count() == 200


@pytest.mark.gate
def test_server_that_is_not_the_clusters_fails_the_kill(nodes: Nodes):
    nodes[0].start_by_hand()
    assert nodes[0].kill().returncode == 1
    assert nodes[0].pids()


@pytest.mark.gate
@pytest.mark.parametrize("is_running", [False, True])
def test_persistence_turns_the_aof_on_and_survives_a_crash(nodes: Nodes, is_running: bool):
    node = nodes[0]
    node.configure(*SNAPSHOTS)
    bring_up([node])
    node.parameters["persistence"] = "aof"
    if is_running:
        node.must("reload-agent", "monitor")
    else:
        restart_alone(node)
    settle([node], 100)
    assert not node.health().severity

    node.add(101, 150)
    node.crash()
    node.start_by_hand()
    assert node.count() == 150


@pytest.mark.gate
def test_persistence_does_not_bring_back_an_abandoned_aof(nodes: Nodes):
    node = nodes[0]
    node.start_by_hand()
    node.add(1, 10)
    node.ask("CONFIG", "SET", "appendonly", "no")
    node.add(11, 20)
    node.ask("SAVE")
    node.crash()

    node.configure(*SNAPSHOTS)
    node.parameters["persistence"] = "aof"
    node.must("start")
    assert (node.count(), node.info("aof_enabled")) == (20, "1")
