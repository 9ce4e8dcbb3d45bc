"""When a real PostgreSQL server counts as closed to its clients."""

import pytest

from pcsx.services.postgresql.agent.access import ACCESS_QUERY, judge_access
from pcsx.services.postgresql.agent.replica import SCORE_PAUSED
from tests.services.postgresql.agent.real_node import HOST, node

__all__ = ["node"]
pytestmark = pytest.mark.slow
OPEN = "host all all 192.0.2.0/24 md5"
READ_ONLY = "SET default_transaction_read_only"
SCHEMA = ("CREATE USER app PASSWORD 'app'", "CREATE DATABASE shop OWNER app")
CASES = (
    (OPEN, "", ""),
    ("host shop +team all md5", "", ""),
    (f"{OPEN};host all all all reject", "", ""),
    (f"hostnossl all all all reject;host all all 192.0.2.7/32 reject;{OPEN}", "", ""),
    ("host typo", "", ""),
    (OPEN, f"ALTER DATABASE shop {READ_ONLY} = on; ALTER ROLE app {READ_ONLY} = off", ""),
    ("host all all 127.0.0.1/32 md5;host replication all all md5", "", "pg_hba"),
    (f"host all all 0.0.0.0/0 reject;{OPEN}", "", "pg_hba"),
    ("hostssl all all all md5;host other app all md5", "", "pg_hba"),
    (OPEN, f"ALTER DATABASE shop {READ_ONLY} = true", "read_only"),
    (OPEN, f"ALTER ROLE app {READ_ONLY} = on", "read_only"),
    (OPEN, "ALTER ROLE app NOLOGIN", "cannot log in"),
    (OPEN, "ALTER ROLE app VALID UNTIL '2001-01-01'", "expired"),
    (OPEN, "ALTER ROLE app CONNECTION LIMIT 0", "limit"),
    (OPEN, "ALTER DATABASE shop CONNECTION LIMIT 0", "limit"),
    (OPEN, "ALTER DATABASE shop ALLOW_CONNECTIONS false", "does not allow"),
    (OPEN, "REVOKE CONNECT ON DATABASE shop FROM public, app", "CONNECT"),
)


def test_database_is_closed_only_if_no_remote_role_can_write(node):
    def judge(rules: str, change: str):
        (node.data / "pg_hba.conf").write_text(rules.replace(";", "\n"))
        return judge_access([node.sql(f"BEGIN; {change}", ACCESS_QUERY)], {})

    node.create_database()
    node.pg_ctl("start")
    assert not judge("", "").text  # it has no application yet
    node.sql(*SCHEMA)
    for rules, change, reason in CASES:
        text, is_total = judge(rules, change)
        assert reason in text and bool(text) == is_total == bool(reason), (rules, change)
    text, is_total = judge(OPEN, f"CREATE USER dba PASSWORD 'x'; ALTER ROLE app {READ_ONLY} = on")
    assert "read_only" in text and not is_total


def test_closed_database_is_critical_unless_it_is_ignored(node):
    node.create_database()
    node.must("start", "promote")
    node.sql(*SCHEMA)
    assert node.health().startswith("critical") and "database shop (pg_hba" in node.health()
    node.parameters["ignore_databases"] = "archive, shop"
    node.must("reload-agent")
    assert "shop" not in node.health()


@pytest.mark.parametrize(("ip", "serves"), [(HOST, True), ("192.0.2.9", False)])
def test_replica_that_does_not_listen_on_the_virtual_ip_is_the_last_choice(node, ip, serves):
    primitive = f'<primitive id="db-ip"><nvpair name="ip" value="{ip}"/></primitive>'
    (tool := node.place / "tools/cibadmin").write_text(f"#!/bin/sh\necho '{primitive}'\n")
    tool.chmod(0o755)
    node.create_database()
    node.must("start", "monitor", "monitor")
    assert node.replica_state()["serves"] is serves
    assert (int(node.attribute("score")) > SCORE_PAUSED) is serves
