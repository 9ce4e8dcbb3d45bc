"""Replicas connect with TLS, and only to the server whose certificate the cluster has."""

import socket

import pytest

from tests.ports import free_port
from tests.services.redis.agent.real_nodes import (  # noqa: F401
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


def turn_on(nodes: Nodes) -> str:
    port = str(free_port())
    for node in nodes:
        node.parameters |= {"encryption": "tls", "tls_port": port}
    return port


def link_of(replica: RedisNode) -> tuple[str, str]:
    return replica.info("master_port"), replica.info("master_link_status")


@pytest.mark.gate
def test_running_service_switches_to_tls_and_keeps_it_in_a_switchover(nodes: Nodes):
    first, second = pair = nodes[:2]
    bring_up(pair)
    run_ids = [node.info("run_id") for node in pair]

    port = turn_on(pair)
    assert "clear text" in second.health().text  # the primary has yet to listen
    assert link_of(second) == (first.port, "up")

    first.must("reload-agent", "monitor")
    second.must("monitor")
    eventually(lambda: link_of(second) == (port, "up"))
    assert second.ask("CONFIG", "GET", "tls-replication").endswith("yes")
    assert not second.health().severity

    first.must("demote")
    promote(second, [first])
    second.add(101, 110)
    settle(pair, 110)
    assert link_of(first) == (port, "up")
    assert [node.info("run_id") for node in pair] == run_ids
    assert (first.info("sync_full"), second.info("sync_full")) == ("1", "0")


@pytest.mark.gate
def test_replica_does_not_connect_to_a_server_with_another_certificate(nodes: Nodes):
    primary, replica, other = nodes
    turn_on(nodes)
    bring_up([primary])
    other.must("start")
    (primary.place / f"attributes/pcsx-tls-db@{primary.name}").write_text(
        other.attribute("pcsx-tls-db") + "\n"
    )

    replica.must("start")
    log = replica.place / f"{replica.name}.log"
    eventually(lambda: "certificate verify failed" in log.read_text())
    assert replica.count() == 0

    primary.must("monitor")
    replica.must("monitor")
    replica.wait_for(100)


@pytest.mark.slow
def test_link_stays_up_if_the_tls_port_is_blocked(nodes: Nodes):
    primary, replica = pair = nodes[:2]
    bring_up(pair)
    port = turn_on(pair)
    primary.must("monitor")
    primary.ask("CONFIG", "SET", "tls-port", "0")

    with socket.create_server((primary.name, int(port))):  # it never answers
        assert "clear text" in replica.health().text
    eventually(lambda: link_of(replica) == (primary.port, "up"))

    primary.must("monitor")
    replica.pass_time(60)
    replica.must("monitor")
    eventually(lambda: link_of(replica) == (port, "up"))


@pytest.mark.slow
def test_rewritten_file_survives_a_restore_and_the_return_to_clear_text(nodes: Nodes):
    primary, replica = pair = nodes[:2]
    turn_on(pair)
    bring_up(pair)
    replica.ask("CONFIG", "REWRITE")
    replica.must("stop")
    for file in replica.data.glob("pcsx-tls-*"):
        file.unlink()

    replica.parameters["encryption"] = "none"
    replica.must("start")
    eventually(lambda: link_of(replica) == (primary.port, "up"))
