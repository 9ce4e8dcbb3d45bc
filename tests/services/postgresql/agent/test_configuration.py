"""The PostgreSQL agent with a real server: adoption, settings, restarts and unlogged tables."""

import json
import os
import shutil
import socket
import subprocess

import pytest

from tests.released.tree import unpack_released
from tests.services.postgresql.agent.real_node import ACCESS, node
from tests.waiting import until

__all__ = ["node"]
pytestmark = pytest.mark.slow

UNLOGGED = (
    "CREATE UNLOGGED TABLE u (id serial PRIMARY KEY, note text)",
    "INSERT INTO u (note) SELECT repeat(md5(i::text), i) FROM generate_series(1, 500) AS i",
)
COUNT = ("SET enable_seqscan = off", "SELECT count(md5(note)), nextval('u_id_seq') FROM u")


@pytest.fixture
def primary(node):
    node.create_database()
    node.bring_up()
    return node


def restart_in_place(node, token="1"):
    node.must("reload-agent", restart=f"n1:{token}")


@pytest.mark.parametrize("is_running", [False, True])
def test_adoption_and_clean_restarts_keep_unlogged_tables(node, is_running):
    node.create_database()
    node.pg_ctl("start")
    node.sql(*UNLOGGED)
    if not is_running:
        node.pg_ctl("stop")
    node.must("validate-all")
    assert node.call("monitor", CRM_meta_interval="0").returncode == 7
    node.bring_up()
    assert node.sql(*COUNT) == "500|501"
    node.restart()
    assert node.sql(*COUNT) == "500|502"
    node.must("demote", "stop", CRM_meta_notify_stop_uname="n1", CRM_meta_notify_active_uname="n1")
    assert "state:               shut down\n" in node.program("pg_controldata", str(node.data))
    node.bring_up()
    assert node.sql(*COUNT) == "500|503"
    assert not list(node.data.glob("base/pgsql_tmp.*"))


def test_unlogged_tables_in_a_tablespace_are_kept(primary):
    (place := primary.place / "fast").mkdir()
    os.chown(place, primary.account.pw_uid, primary.account.pw_gid)
    primary.sql(f"CREATE TABLESPACE fast LOCATION '{place}'")
    primary.sql("SET default_tablespace = fast", *UNLOGGED)
    primary.restart()
    assert primary.sql(*COUNT) == "500|501"


def test_unlogged_tables_are_empty_after_a_crash(primary):
    primary.sql(*UNLOGGED)
    primary.pg_ctl("stop", "--mode=immediate")
    primary.must("stop")
    primary.bring_up()
    assert primary.sql(*COUNT) == "0|1"


def test_unlogged_tables_are_not_restored_after_further_wal(primary):
    primary.sql(*UNLOGGED)
    primary.must("demote")
    script = primary.own / "restore-unlogged.sh"
    script.write_text(script.read_text().replace(" ))\n", " + 48 ))\n"))
    primary.must("monitor", "promote")
    assert primary.sql(*COUNT) == "0|1"


def test_adoption_disables_recovery_leftovers(node):
    node.create_database("recovery_target_name = 'before'", "recovery_target_action = shutdown")
    node.append("postgresql.auto.conf", "restore_command = 'not-installed %f %p'")
    node.append("postgresql.auto.conf", "recovery_target_timeline = 7", "port = 1")
    node.append("postgresql.auto.conf", "recovery_target_name = 'later'")
    node.must("validate-all")
    node.bring_up()
    assert node.sql("SHOW recovery_target_name", "SHOW restore_command") == ""


@pytest.mark.parametrize(
    ("file", "line", "advice"),
    [
        ("postgresql.conf", "restore_command = 'cp /a/%f %p'", "remove restore_command from"),
        ("postgresql.conf", "wal_level = minimal", "wal_level must be"),
        ("postgresql.conf", "listen_addresses = localhost", "listen_addresses must"),
        ("postgresql.conf", "shared_preload_libraries = absent", '"absent"'),
        ("recovery.signal", "", "wait for recovery to finish"),
        ("standby.signal", "", "contains a standby"),
    ],
)
def test_unfit_database_is_refused_before_the_adoption(node, file, line, advice):
    node.create_database()
    node.append(file, line)
    control = (node.data / "global/pg_control").read_bytes()
    for action in ("validate-all", "start"):
        assert advice in node.call(action).stderr
    assert (node.data / "global/pg_control").read_bytes() == control


def test_new_port_of_a_running_server_is_refused_if_it_is_in_use(primary):
    primary.must("validate-all")
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = str(other.getsockname()[1])
        assert (
            f"another server is using port {port}" in primary.call("validate-all", port=port).stderr
        )


def test_unlogged_gist_index_is_refused_before_the_adoption(node):
    node.create_database()
    node.pg_ctl("start")
    node.sql("CREATE UNLOGGED TABLE u (p point)", "CREATE INDEX ON u USING gist (p)")
    assert "GiST index" in node.call("start").stderr
    assert node.sql("SELECT pg_is_in_recovery()") == "f"


def test_database_with_the_role_is_adopted_again(primary):
    primary.must("demote", "stop", CRM_meta_notify_stop_uname="n1")
    (primary.data / "standby.signal").unlink()
    (primary.place / "attributes/db-record").unlink()
    primary.bring_up()


def test_lowered_limit_takes_effect_by_either_restart(primary):
    primary.append("postgresql.conf", "max_connections = 30")
    primary.restart()
    assert primary.sql("SHOW max_connections") == "30"
    primary.sql("ALTER SYSTEM SET max_connections = 20")
    assert "pending restart for max_connections" in primary.health()
    restart_in_place(primary)
    assert primary.sql("SHOW max_connections", "SELECT pg_is_in_recovery()") == "20\nf"
    assert "pending" not in primary.health()
    started = primary.sql("SELECT pg_postmaster_start_time()")
    restart_in_place(primary)
    assert primary.sql("SELECT pg_postmaster_start_time()") == started


def test_cluster_settings_override_files_and_alter_system(primary):
    primary.sql("ALTER SYSTEM SET work_mem = '1MB'", "ALTER SYSTEM SET hot_standby = off")
    primary.parameters["settings"] = "work_mem=7MB shared_buffers=3MB"
    primary.parameters["hba"] = "host all nobody 192.0.2.0/24 reject"
    primary.must("validate-all", "reload-agent")
    assert primary.sql("SHOW work_mem", "SHOW shared_buffers") == "7MB\n2MB"
    assert "pending restart for shared_buffers " in primary.health()
    assert primary.sql("SELECT user_name FROM pg_hba_file_rules LIMIT 1") == "{nobody}"
    primary.restart()
    assert primary.sql("SHOW shared_buffers") == "3MB"
    del primary.parameters["hba"]
    primary.must("reload-agent")
    assert (primary.data / "pg_hba.conf").read_text().split("\n")[1:-1] == ACCESS


def test_new_wal_limit_needs_no_restart(primary):
    assert 'name="log_max" reloadable="1"' in primary.call("meta-data").stdout
    primary.must("reload-agent", log_max="32MB")
    assert primary.sql("SHOW max_slot_wal_keep_size") == "32MB"


def test_invalid_cluster_settings_fail_the_validation(primary):
    for parameter, value, error in (
        ("settings", "work_men=1MB", "unrecognized configuration parameter"),
        ("settings", "work_mem=lots", "invalid value"),
        ("settings", "max_connections=2", "must be less than"),
        ("settings", "shared_preload_libraries=absent", '"absent"'),
        ("settings", "ssl=on", "certificate"),
        ("settings", "port=1", "managed by pcsx"),
        ("settings", "a='", "quotation"),
        ("hba", "host all all 192.0.2.0/99 md5", "invalid CIDR mask"),
        ("hba", "hostssl a a all md5; host all all all magic", 'method "magic"'),
    ):
        done = primary.call("validate-all", **{parameter: value})
        assert done.returncode == 5 and error in done.stderr, done.stderr
    primary.must("validate-all", hba="hostssl all all all cert")
    assert not list(primary.place.glob("*preflight*"))


@pytest.mark.parametrize(
    ("file", "line", "warning"),
    [
        ("postgresql.conf", "work_mem 1 2", "postgresql.conf line"),
        ("postgresql.conf", "include 'absent.conf'", "absent.conf"),
        ("postgresql.auto.conf", "nonsense", "postgresql.auto.conf.rejected"),
        ("postgresql.auto.conf", "shared_preload_libraries = 'absent'", '"absent"'),
        ("postgresql.conf", "ssl = on", "certificate"),
        ("postgresql.conf", "wal_level = minimal", "wal_level"),
        ("pg_hba.conf", "host all all", "pg_hba.conf line 4"),
    ],
)
def test_broken_file_causes_a_warning_and_no_outage(primary, file, line, warning):
    primary.sql("ALTER SYSTEM SET work_mem = '5MB'")
    primary.must("monitor")
    original = (primary.data / file).read_text()
    primary.append(file, line)
    assert warning in primary.health()
    primary.restart()
    assert primary.sql("SHOW work_mem", "SELECT pg_is_in_recovery()") == "5MB\nf"
    assert warning in primary.health()
    (primary.data / file).write_text(original)
    (primary.own / "postgresql.auto.conf.rejected").unlink(missing_ok=True)
    restart_in_place(primary)
    assert primary.health().count(";") <= 1


def test_server_without_enough_memory_starts_with_its_previous_parameters(primary):
    primary.parameters["settings"] = "shared_buffers=7TB"
    restart_in_place(primary)
    assert "previous parameters" in primary.health()
    assert primary.sql("SHOW shared_buffers", "SELECT pg_is_in_recovery()") == "2MB\nf"


def enable_tls(node):
    key = node.data / "server.key"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ed25519",
            "-nodes",
            "-subj",
            "/CN=db",
            "-keyout",
            key,
            "-out",
            node.data / "server.crt",
        ],
        check=True,
        capture_output=True,
    )
    os.chown(key, node.account.pw_uid, node.account.pw_gid)
    node.append("postgresql.conf", "ssl = on")


def test_unrelated_fallback_keeps_tls_enabled(primary):
    enable_tls(primary)
    primary.parameters["settings"] = "shared_preload_libraries=absent_certificate_check"
    restart_in_place(primary)
    assert "previous parameters" in primary.health()
    assert primary.sql("SHOW ssl") == "on"


def test_key_that_breaks_without_a_change_of_settings_causes_a_warning(node):
    node.create_database()
    enable_tls(node)
    node.bring_up()
    (node.data / "server.key").chmod(0o644)
    os.utime(node.own / "previous-values.json", (0, 0))
    node.must("reload-agent")
    assert "would fail to restart (private key file" in node.health()


def test_pg_hba_that_locks_the_agent_out_is_repaired(primary):
    (primary.data / "pg_hba.conf").write_text("local all all reject\n")
    primary.pg_ctl("reload")
    assert "primary" in primary.health()
    primary.restart()


def test_logical_slot_that_a_failover_would_lose_causes_a_warning(node):
    node.create_database("wal_level = logical")
    node.bring_up()
    node.sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
    node.must("reload-agent")
    assert "logical slot cdc will not survive a failover" in node.health()
    assert node.replica_state()["lost_slots"] == ["cdc"]

    stop = {"CRM_meta_notify_type": "post", "CRM_meta_notify_operation": "stop"}
    node.must("notify", **stop)
    assert node.replica_state()["lost_slots"] == ["cdc"]

    node.sql("SELECT pg_drop_replication_slot('cdc')")
    assert "slot" not in node.health() and "lost_slots" not in node.replica_state()


def test_missing_failover_slot_lowers_the_score_and_its_loss_is_reported(node):
    def inspect(slots):
        listing = f'name="db-slots" host="n2" value="{json.dumps(slots)}"'
        (node.place / "attributes/db-slots").write_text(listing if slots is not None else "")
        return node.health()

    node.create_database("wal_level = logical")
    node.must("start")
    until(lambda: "ready to be promoted" in node.health(), 60, "it accepts connections")
    record = node.place / "attributes/db-record"
    record.write_text(record.read_text().replace("primary=n1 ", "primary=n2 ") + "n1")
    cdc = [["cdc", "t", "t", "0/1", "t", "f"]]
    for slots, score in ((cdc, "50"), ([], "100"), (cdc, "50"), (None, "50")):
        line = inspect(slots)
        if slots is not None:
            assert node.replica_state().get("lost_slots", []) == [slot[0] for slot in slots]
        assert node.attribute("score") == score, line
    node.must("promote")
    assert "has lost the logical slot cdc in its promotion" in inspect(None)
    node.sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
    assert "has lost" not in inspect(None)
    node.sql("SELECT pg_drop_replication_slot('cdc')")
    assert "has lost" not in inspect(None)


@pytest.mark.parametrize("release", ["0.3.0", "0.6.0"])
def test_server_of_an_earlier_release_gets_settings_without_a_restart(node, tmp_path, release):
    unpack_released(tmp_path, release)
    present = node.package
    node.package = node.place / "released/pcsx/agents/bundled/postgresql"
    shutil.copytree(tmp_path / "pcsx", node.place / "released/pcsx")
    node.create_database()
    node.bring_up()
    started = node.sql("SELECT pg_postmaster_start_time()")
    node.package = present
    assert node.call("monitor", CRM_meta_interval="0").returncode == 8
    node.parameters["settings"] = "work_mem=7MB"
    node.must("reload-agent")
    assert (
        node.health()
        == "warning: primary, timeline 2; no replica is guaranteed to have all commits"
    )
    assert node.sql("SHOW work_mem", "SELECT pg_postmaster_start_time()") == f"7MB\n{started}"


def test_socket_directory_may_be_relative(node):
    node.create_database(f"unix_socket_directories = '., {node.place}'")
    node.bring_up()
    assert node.sql("SELECT pg_is_in_recovery()") == "f"


def test_disk_test_covers_tablespaces_and_leaves_no_file_there(primary):
    (place := primary.place / "fast").mkdir()
    os.chown(place, primary.account.pw_uid, primary.account.pw_gid)
    primary.sql(f"CREATE TABLESPACE fast LOCATION '{place}'")
    assert "cannot write" not in primary.health() and len(os.listdir(place)) == 1
    place.chmod(0o500)
    assert "cannot write" in primary.health()
    place.chmod(0o700)


def test_timeline_that_the_archive_could_not_be_asked_about_is_reported(node):
    node.create_database("archive_mode = on", "archive_command = 'false'")
    node.parameters["settings"] = "restore_command='exit 124'"
    node.bring_up()
    assert "may already have another 00000002.history" in node.health()


def test_settings_that_a_running_server_cannot_try_are_not_accepted(primary):
    primary.sql(f'ALTER ROLE "{primary.account.pw_name}" NOLOGIN')
    assert "could not try" in primary.call("validate-all", settings="work_mem=8MB").stderr


@pytest.mark.parametrize("is_restarted", [False, True])
def test_report_is_published_again_after_the_cluster_has_lost_it(primary, is_restarted):
    names = ("db-settings", "pcsx-health-db", "pcsx-report-db", "score")
    primary.must("monitor")
    if is_restarted:  # as after a power failure
        primary.pg_ctl("stop", "--mode=immediate")
        shutil.rmtree(primary.place / "run")
    for name in names:
        (primary.place / "attributes" / name).unlink()

    if is_restarted:
        assert primary.call("monitor", CRM_meta_interval="0").returncode == 7
        primary.must("start")
    primary.must("monitor")
    assert all(map(primary.attribute, names))
