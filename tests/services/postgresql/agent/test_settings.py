"""The PostgreSQL agent's decisions about parameters, pg_hba rules and slots, on values."""

import pytest

from pcsx.services.postgresql.agent import hba, settings
from pcsx.services.postgresql.agent.config_files import expand_includes, replace_durably
from pcsx.services.postgresql.agent.server_report import (
    ServerReport,
    decode_reports,
    differences,
    file_checksums,
)
from pcsx.services.postgresql.agent.slots import (
    ReplicationSlot,
    primary_warnings,
    replica_statements,
    replica_warnings,
)
from pcsx.services.postgresql.agent.startup import raised_limits

FILE = "\n".join(["local all postgres peer", *hba.ACCESS, ""])


@pytest.mark.parametrize("value", ["", "a b", "it's", 'a "b" \\ #c', "%p = $x; é"])
def test_value_survives_the_resource_parameter_and_the_file(value):
    pairs = {"archive_command": value, "my.name": "1"}
    assert settings.decode_settings(settings.encode_settings(pairs)) == pairs
    assert settings.parse_file(settings.format_file(pairs)) == pairs


def test_all_forms_of_a_reserved_parameter_are_disabled():
    text = "PORT 1\n port='2' # x\r\nport=3\nportal = 4\n#port = 5\n"
    assert settings.parse_file(settings.comment_out(text, {"port"})) == {"portal": "4"}


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("include", "/x"),
        ("a b", "1"),
        ("work_mem", "1\nport = 2"),
        ("primary_conninfo", "x"),
        ("wal_level", "MINIMAL"),
        ("max_wal_senders", "0"),
        ("listen_addresses", "localhost, ::1"),
        ("unix_socket_directories", ""),
        ("recovery_target_time", "now"),
        ("hba_file", "/x"),
    ],
)
def test_harmful_setting_is_rejected(name, value):
    assert settings.setting_error(name, value)


def test_standby_starts_with_the_limits_of_its_last_primary():
    control = {"max_connections setting": "100", "max_wal_senders setting": "12"}
    assert raised_limits({"max_connections": "50"}, control) == {
        "max_connections": "100",
        "max_wal_senders": "12",
    }
    assert not raised_limits({"max_connections": "0x80", "max_wal_senders": "12"}, control)


def test_includes_are_expanded_in_postgresql_order(tmp_path):
    (tmp_path / "conf.d").mkdir()
    for name in ("b.conf", "a.conf", ".hidden.conf", "c.bak"):
        (tmp_path / "conf.d" / name).write_text(f"name = '{name}'\n")
    (tmp_path / "main.conf").write_text("# x\ninclude_dir 'conf.d'\ninclude_if_exists = no.conf\n")
    lines = [line.text for line in expand_includes(f"{tmp_path}/main.conf")]
    assert lines == ["name = 'a.conf'", "name = 'b.conf'"]


def test_replaced_file_keeps_its_link_and_mode(tmp_path):
    (real := tmp_path / "real").write_text("old")
    real.chmod(0o640)
    (tmp_path / "link").symlink_to(real)
    assert replace_durably(f"{tmp_path}/link", "new \udce9")
    assert (real.read_bytes(), real.stat().st_mode & 0o777) == (b"new \xe9", 0o640)


def rules_with(text, *cluster_rules):
    return hba.rules_in(hba.with_block(text, cluster_rules, "postgres"))


def test_working_file_is_not_touched_and_the_block_is_removable():
    assert hba.with_block(FILE, [], "postgres") == FILE
    changed = hba.with_block(FILE, ["host a a all md5"], "postgres")
    assert hba.with_block(changed, ["host a a all md5"], "postgres") == changed != FILE
    assert hba.with_block(changed, [], "postgres") == FILE


def test_cluster_rules_cannot_lock_out_the_agent_or_the_replicas():
    rules = rules_with(FILE, "local all all reject", "host all all all reject")
    assert rules[:3] == ['local postgres "postgres" peer', *hba.ACCESS]


def test_stricter_rules_of_the_replication_role_are_kept():
    strict = "hostssl replication,postgres pcsx_replication 192.0.2.0/24 scram-sha-256"
    assert rules_with(f"local all all peer\n{strict}\n", "host all all all reject")[0] == strict
    for ban in ("hostnossl all all all reject", "host all all 198.51.100.0 255.255.255.0 reject"):
        assert rules_with(FILE, ban)[0] == ban


@pytest.mark.parametrize(
    "rule",
    ["host all all md5", "hots a a all md5", "include x", 'local "a a peer', "local a a peer;x"],
)
def test_malformed_rule_is_rejected(rule):
    assert hba.rule_error(rule)


def test_semicolon_in_quotes_stays_in_its_rule():
    rules = ['host a a all ldap ldapprefix="x;y"', "local all all peer"]
    assert hba.decode_rules(hba.encode_rules(rules)) == rules


def test_reports_show_differences_but_not_node_specific_ones():
    def report(rules, **values):
        return ServerReport("1", "", [], [], file_checksums(values, rules))

    own = report(["a"], work_mem="4MB", cluster_name="n1", jit="on")
    other = report(["b"], work_mem="8MB", cluster_name="n2", jit="ON", fsync="off")
    output = f'name="x" host="n2" value="{other.encode()}"\nname="x" host="n3" value="[]"\n'
    assert decode_reports(output) == {"n2": other}
    assert differences(own, other) == ["fsync", "pg_hba.conf", "work_mem"]


PHYSICAL = ReplicationSlot(False, False, "0/1", False, False)
LOGICAL = PHYSICAL._replace(is_logical=True)
FAILOVER = LOGICAL._replace(is_failover=True)


def test_primary_warns_only_of_slots_that_a_failover_loses():
    assert "before PostgreSQL 17" in primary_warnings({"cdc": LOGICAL}, 16)[0]
    assert not primary_warnings({"cdc": FAILOVER, "barman": PHYSICAL}, 17)


def test_replica_drops_only_copies_and_slots_that_block_the_synchronisation():
    def dropped(primary, local, mirrored):
        statements = replica_statements(primary, local, mirrored)
        return [name for name in local if f"drop_replication_slot(E'{name}')" in str(statements)]

    local = {"own": PHYSICAL, "copy": PHYSICAL, "cdc": LOGICAL, "sub": FAILOVER}
    assert dropped({}, local, {"copy", "cdc", "sub"}) == ["copy"]
    assert dropped({"sub": FAILOVER, "copy": PHYSICAL}, local, {"copy"}) == ["sub"]
    assert not dropped({"sub": FAILOVER}, {"sub": FAILOVER._replace(is_synced=True)}, {"sub"})
    assert "not synchronised" in replica_warnings({"sub": FAILOVER}, {}, set())[0]
