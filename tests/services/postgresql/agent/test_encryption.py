"""With `encryption=tls`, a running server accepts what the other servers then require."""

from unittest.mock import Mock

import pytest

from pcsx.services.postgresql.agent import hba
from pcsx.services.postgresql.agent.peers import TLS_OPTIONS, PeerServers
from tests.services.postgresql.agent.fakes import World, without_waits  # noqa: F401
from tests.services.postgresql.agent.real_node import HOST, PostgresqlNode, node  # noqa: F401
from tests.waiting import until

# ruff: noqa: F811


def connect_as_peer(node: PostgresqlNode) -> str:
    source = f"host={HOST} port={node.port} user=pcsx_replication dbname=postgres {TLS_OPTIONS}"
    query = "--command=SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
    return node.program("psql", "-XAtw", query, source, PGPASSWORD=node.parameters["password"])


@pytest.mark.gate
def test_reload_turns_tls_on_unless_the_server_has_its_own(node: PostgresqlNode):
    node.create_database("ssl_ca_file = 'missing'")
    node.bring_up()
    node.sql("ALTER SYSTEM SET ssl = off")
    started = node.sql("SELECT pg_postmaster_start_time()")
    with pytest.raises(AssertionError, match="SSL was required"):
        connect_as_peer(node)

    node.parameters["encryption"] = "tls"
    node.must("reload-agent")
    until(lambda: node.sql("SHOW ssl") == "on", 60, "the server has reloaded")
    assert connect_as_peer(node) == "t"
    assert node.sql("SELECT pg_postmaster_start_time()") == started

    (node.own / "server.pem").rename(node.data / "own.pem")
    files = ("ssl_cert_file = 'own.pem'", "ssl_key_file = 'own.pem'", "ssl_ca_file = ''")
    node.append("postgresql.conf", "ssl = on", *files)
    node.must("monitor")
    until(lambda: node.sql("SHOW ssl_cert_file") == "own.pem", 60, "it uses its own certificate")
    assert connect_as_peer(node) == "t"


def test_password_file_is_deleted_when_the_server_stops(node: PostgresqlNode):
    node.create_database()
    node.bring_up()
    assert (node.own / "password").exists()

    node.must("demote")
    node.must("stop")
    assert not (node.own / "password").exists()


@pytest.mark.parametrize(("encryption", "is_required"), [("tls", True), ("none", False)])
def test_connections_to_peers_require_tls(monkeypatch, encryption, is_required):
    monkeypatch.setenv("OCF_RESKEY_encryption", encryption)
    peers = PeerServers(Mock(), Mock(addresses={}))
    assert ("sslmode=require" in peers.source("n2")) == is_required


def test_replica_keeps_its_connection_until_the_primary_accepts_tls(tmp_path, monkeypatch):
    world = World(tmp_path, 2)
    monkeypatch.setenv("OCF_RESKEY_encryption", "tls")
    world["n2"].configure = Mock()

    world.refused.add(("n2", "n1"))
    assert "cannot apply the new value of encryption yet" in world.monitor("n2")
    assert not world["n2"].configure.called

    world.refused.clear()
    world.monitor("n2")
    assert world["n2"].configure.called


def test_rule_without_scram_does_not_hide_those_of_the_replication_role():
    def list_first_rule(*, needs_scram: bool) -> str:
        text = "\n".join(["local all all peer", *hba.ACCESS, ""])
        trust = ["host all all 10.0.0.0/8 trust"]
        return hba.rules_in(hba.with_block(text, trust, "postgres", needs_scram=needs_scram))[0]

    assert list_first_rule(needs_scram=False).endswith("trust")
    assert list_first_rule(needs_scram=True) == hba.ACCESS[0]


def test_file_that_trusts_a_network_does_not_hide_the_rules_of_the_replication_role():
    text = "\n".join(["local all all peer", "host all all 10.0.0.0/8 trust", *hba.ACCESS, ""])
    assert hba.rules_in(hba.with_block(text, [], "postgres", needs_scram=True))[0] == hba.ACCESS[0]
    assert hba.with_block(text, [], "postgres") == text
