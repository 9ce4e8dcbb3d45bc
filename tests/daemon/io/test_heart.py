"""Real heart processes on loopback find each other, carry messages and detect failures."""

import json
import os
import signal
import socket
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.daemon.io.frame_socket import FrameSocket
from pcsx.daemon.io.heart import EXIT_NO_BRAIN, HeartSettings, run_heart
from pcsx.daemon.io.supervisor import supervise
from pcsx.ring.transport.frames import (
    AskStats,
    Boot,
    ConfigureHeart,
    Farewell,
    HeartStats,
    PeerMessage,
    PeerState,
    Pulse,
    Reach,
    ReachReason,
    Transmit,
)
from pcsx.ring.transport.packets import MAGIC
from tests.daemon.io.heart_support import LIMIT_S, Hearts, _on_free_ports
from tests.ring.network import PSK, secret_of
from tests.waiting import in_time


@pytest.fixture
def trio() -> Iterator[Hearts]:
    hearts = Hearts(3, "fast")
    yield hearts
    hearts.close()


def test_hearts_find_each_other_carry_a_megabyte_and_miss_one_that_is_killed(trio: Hearts) -> None:
    for node in (1, 2, 3):
        for peer in {1, 2, 3} - {node}:
            trio.listen(node, PeerState, node=peer, reach=Reach.UP)
    payload = os.urandom(1 << 20)
    trio.brains[1].send(Transmit((2, 3), payload))
    for node in (2, 3):
        trio.listen(node, PeerMessage, node=1, payload=payload)
    trio.end(3, signal.SIGKILL)
    killed = time.monotonic()
    for node in (1, 2):
        trio.listen(node, PeerState, node=3, reach=Reach.DOWN, why=ReachReason.SILENCE)
    # Without real time nobody is judged faster than by the times of *standard*.
    assert time.monotonic() - killed > 2.5
    trio.brains[1].send(AskStats())
    stats = trio.listen(1, HeartStats)
    assert isinstance(stats, HeartStats)
    figures = json.loads(stats.text)
    assert figures["rt"] is False and figures["io"]["brain.dropped"] == 0
    assert figures["peers"]["2"]["links"][0]["reaches"] is True


def test_foreign_packet_does_not_reach_the_heart(trio: Hearts) -> None:
    trio.listen(1, PeerState, node=2, reach=Reach.UP)
    trio.listen(1, PeerState, node=3, reach=Reach.UP)
    address = trio.config.node(1).addresses[0]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
        for size in (0, 1, 7, 100, 1400):
            stranger.sendto(bytes(size), (address.host, address.port))
            stranger.sendto(bytes([MAGIC]) + bytes(size), (address.host, address.port))
    trio.end(3, signal.SIGKILL)
    trio.listen(1, PeerState, node=3, reach=Reach.DOWN)
    trio.brains[1].send(AskStats())
    stats = trio.listen(1, HeartStats)
    assert isinstance(stats, HeartStats)
    assert sum(json.loads(stats.text)["drop"].values()) == 5


def test_a_farewell_is_finished_when_the_brain_has_gone(trio: Hearts) -> None:
    trio.listen(1, PeerState, node=2, reach=Reach.UP)
    trio.listen(3, PeerState, node=2, reach=Reach.UP)
    trio.brains[2].send(Farewell())
    trio.brains[2].close()
    pid = trio.pids.pop(2)
    for node in (1, 3):
        trio.listen(node, PeerState, node=2, reach=Reach.DOWN, why=ReachReason.LEFT)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0


def test_a_heart_without_a_brain_ends(trio: Hearts) -> None:
    trio.listen(1, PeerState, node=2, reach=Reach.UP)
    trio.brains[2].close()
    pid = trio.pids.pop(2)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == EXIT_NO_BRAIN


def test_a_heart_ends_at_sigterm(trio: Hearts) -> None:
    trio.listen(1, PeerState, node=2, reach=Reach.UP)
    assert trio.end(1, signal.SIGTERM) == 0


def test_peers_learn_of_a_killed_brain_by_the_will_and_then_of_the_next_life(
    tmp_path: Path,
) -> None:
    hearts = Hearts(2, "standard", alone=1)
    secret = secret_of(2)
    pids = tmp_path / "brains"

    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        with pids.open("a") as file:
            file.write(f"{os.getpid()}\n")
        life = len(pids.read_text().split())
        end = FrameSocket(heart)
        end.send(ConfigureHeart(2, Boot(life, life), hearts.config.to_bytes(), secret, (PSK,)))
        while True:
            time.sleep(0.1)
            if any(isinstance(frame, PeerMessage) for frame in end.receive()):
                end.send(Transmit((1,), b"pong"))
            end.send(Pulse())

    def heart(brain: socket.socket, supervisor: socket.socket) -> int:
        return run_heart(brain, supervisor, HeartSettings(realtime=False))

    daemon = os.fork()
    if not daemon:
        hearts.brains[1].close()
        os._exit(supervise(heart, brain))
    try:
        hearts.listen(1, PeerState, node=2, reach=Reach.UP, boot=Boot(1, 1))
        # A heart answers a handshake just before it gives the death notice to its supervisor.
        hearts.brains[1].send(Transmit((2,), b"ping"))
        hearts.listen(1, PeerMessage, node=2, payload=b"pong")
        os.kill(int(pids.read_text().split()[0]), signal.SIGKILL)
        killed = time.monotonic()
        hearts.listen(1, PeerState, node=2, reach=Reach.DOWN, why=ReachReason.DIED, boot=Boot(1, 1))
        in_time(killed, 2.0, "sooner than silence tells it")
        hearts.listen(1, PeerState, node=2, reach=Reach.UP, boot=Boot(2, 2))
    finally:
        os.kill(daemon, signal.SIGKILL)
        os.waitpid(daemon, 0)
        hearts.close()


def test_links_of_both_families_carry_at_once_and_the_loss_of_either_is_no_loss() -> None:
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind(("::1", 0))
        except OSError:
            pytest.skip("there is no IPv6 loopback here")
    hearts = Hearts(2, "standard", "127.0.0.1", "::1")
    try:
        hearts.listen(1, PeerState, node=2, reach=Reach.UP)
        hearts.listen(2, PeerState, node=1, reach=Reach.UP)
        until_reaching(hearts, [True, True])
        elsewhere = _on_free_ports(hearts.config, ("127.0.0.1", "::1")).nodes[1].addresses
        for kept in (0, 1):
            # Node 2 listens on the other link no more: it is told of a port that is not its own.
            nodes = hearts.config.nodes
            deaf = list(nodes[1].addresses)
            deaf[1 - kept] = elsewhere[1 - kept]
            moved = (nodes[0], replace(nodes[1], addresses=tuple(deaf)))
            hearts.configure(2, replace(hearts.config, nodes=moved))
            until_reaching(hearts, [kept == 0, kept == 1])
            payload = os.urandom(2000)
            hearts.brains[1].send(Transmit((2,), payload))
            hearts.listen(2, PeerMessage, node=1, payload=payload)
            hearts.configure(2, hearts.config)
            until_reaching(hearts, [True, True])
        reaches = [f.reach for f in hearts.received[1] if isinstance(f, PeerState)]
        assert reaches == [Reach.UP], "nobody was missed for a moment"
    finally:
        hearts.close()


def until_reaching(hearts: Hearts, wanted: list[bool]) -> None:
    """Wait until node 1 is heard by its only peer on just the links that are *wanted*."""
    limit = time.monotonic() + LIMIT_S
    links: list[bool] = []
    while links != wanted and time.monotonic() < limit:
        hearts.received[1] = [f for f in hearts.received[1] if not isinstance(f, HeartStats)]
        hearts.brains[1].send(AskStats())
        stats = hearts.listen(1, HeartStats)
        assert isinstance(stats, HeartStats)
        (peer,) = json.loads(stats.text)["peers"].values()
        links = [link["reaches"] for link in peer["links"]]
        time.sleep(0.02)
    assert links == wanted
