"""A primary that is cut off from its replicas and from the quorum acknowledges no write."""

import socket
from collections.abc import Iterator

import pytest

from pcsx.services.redis.agent.isolation import IsolationPlan, IsolationWatcher, plan_step
from tests.services.redis.agent.real_nodes import (  # noqa: F401
    PASSWORD,
    RedisNode,
    bring_up,
    eventually,
    nodes,
)

# ruff: noqa: F811
NOBODY: frozenset[str] = frozenset()
CARRY_ON = IsolationPlan(must_pause=False, must_confirm=False, forgotten=NOBODY)
CONFIRM = CARRY_ON._replace(must_confirm=True)
PAUSE = CONFIRM._replace(must_pause=True)


@pytest.mark.parametrize(
    ("silences_s", "plan"),
    [
        ((), CARRY_ON),
        ((0.2,), CARRY_ON),
        ((0.4,), CONFIRM),
        ((0.7,), PAUSE),
        ((0, 5), CARRY_ON),
        ((0.7, 5), PAUSE),
        ((0, 5, 5), PAUSE),
        ((0, 0, 5, 5), CARRY_ON),
        ((60, 0), CARRY_ON._replace(forgotten=frozenset({"0"}))),
        ((60, 60), PAUSE),
    ],
)
def test_writes_need_a_majority_of_the_servers(silences_s: tuple[float, ...], plan: IsolationPlan):
    assert plan_step({str(index): value for index, value in enumerate(silences_s)}) == plan


def test_watcher_that_cannot_start_is_an_error(tmp_path):
    with pytest.raises(FileNotFoundError):
        IsolationWatcher(f"{tmp_path}/missing/db").renew(10, lambda: None)


@pytest.fixture
def isolated(nodes: list[RedisNode]) -> RedisNode:
    """A primary without quorum whose only replica has just stopped answering."""
    primary, replica, _ = nodes
    bring_up([primary, replica])
    eventually(lambda: primary.health() and is_probed(replica))

    (primary.place / "attributes/no-quorum").touch()
    replica.crash()
    eventually(lambda: is_pausing(primary))
    return primary


@pytest.fixture
def writer(isolated: RedisNode) -> Iterator[socket.socket]:
    """A connection on which a write is waiting."""
    with socket.create_connection((isolated.name, int(isolated.port)), timeout=60) as connection:
        connection.sendall(f"AUTH {PASSWORD}\r\n".encode())
        assert connection.recv(99) == b"+OK\r\n"
        connection.sendall(b"SADD s late\r\n")
        eventually(lambda: isolated.info("blocked_clients") == "1")
        yield connection


def is_probed(replica: RedisNode) -> bool:
    """Return whether the watcher, which sends no command, has been connected for a while."""
    clients = replica.ask("CLIENT", "LIST").splitlines()
    return any(" cmd=NULL " in line and " age=0 " not in line for line in clients)


def is_pausing(primary: RedisNode) -> bool:
    return (primary.run / "agents/redis-db.paused").exists()


@pytest.mark.gate
def test_paused_write_is_rejected_after_the_demotion(isolated: RedisNode, writer: socket.socket):
    health = isolated.health()
    assert health.severity and "has paused writes" in health.text

    isolated.must("demote")
    assert writer.recv(99) == b""
    assert isolated.count() == 100
    eventually(lambda: not is_pausing(isolated))


@pytest.mark.gate
def test_watcher_reconnects_after_client_kill(nodes: list[RedisNode]):
    primary, replica, _ = nodes
    bring_up([primary, replica])
    eventually(lambda: primary.health() and is_probed(replica))

    # No monitor runs from here on, so nothing would start another watcher.
    primary.ask("CLIENT", "KILL", "TYPE", "normal")
    eventually(lambda: " cmd=info " in primary.ask("CLIENT", "LIST"))


@pytest.mark.slow
@pytest.mark.parametrize("event", ["replica", "quorum", "policy"])
def test_paused_write_continues(nodes: list[RedisNode], writer: socket.socket, event: str):
    primary, replica, _ = nodes
    attributes = primary.place / "attributes"
    primary.must("monitor", interval="600000")  # so that the watcher does not simply expire

    if event == "replica":
        replica.must("start")
    elif event == "quorum":
        (attributes / "no-quorum").unlink()
    else:
        (attributes / "no-quorum-policy@all").write_text("ignore")

    assert writer.recv(99) == b":1\r\n"
    eventually(lambda: "paused" not in primary.health().text)


@pytest.mark.slow
def test_pause_ends_when_the_monitors_cease(writer: socket.socket):
    assert writer.recv(99) == b":1\r\n"
