"""Helpers that `test_heart.py` shares with other tests."""

import contextlib
import os
import select
import signal
import socket
import time
from dataclasses import replace

from pcsx.daemon.io.frame_socket import FrameSocket, pair
from pcsx.daemon.io.heart import HeartSettings, run_heart
from pcsx.ring.config import Address, RingConfig
from pcsx.ring.transport.frames import (
    Boot,
    ConfigureHeart,
    Pulse,
    ToBrain,
)
from tests.ring.network import PSK, ring_of, secret_of

LIMIT_S = 60


class Hearts:
    """Processes that run the heart's loop, and this one as all their brains."""

    def __init__(self, count: int, profile: str, *hosts: str, alone: int = 0) -> None:
        self.config = _on_free_ports(ring_of(count, profile=profile), hosts or ("127.0.0.1",))
        self.pids: dict[int, int] = {}
        self.brains: dict[int, FrameSocket] = {}
        self.received: dict[int, list[ToBrain]] = {n: [] for n in range(1, count + 1)}
        for node in (alone,) if alone else self.received:
            theirs, ours = pair()
            pid = os.fork()
            if not pid:
                for brain in self.brains.values():
                    brain.close()
                ours.close()
                os._exit(run_heart(theirs, None, HeartSettings(realtime=False)))
            theirs.close()
            self.pids[node] = pid
            self.brains[node] = FrameSocket(ours)
        for node in self.brains:
            self.configure(node, self.config)

    def configure(self, node: int, config: RingConfig) -> None:
        """Tell the heart of *node* that the ring is *config*."""
        secret = secret_of(node)
        frame = ConfigureHeart(node, Boot(1, node), config.to_bytes(), secret, (PSK,))
        self.brains[node].send(frame)

    def listen(self, here: int, wanted: type[ToBrain], **facts: object) -> ToBrain:
        """Return the first frame like this that node *here* says; be a lively brain meanwhile."""
        limit = time.monotonic() + LIMIT_S
        while time.monotonic() < limit:
            for frame in self.received[here]:
                if isinstance(frame, wanted) and all(
                    getattr(frame, name) == value for name, value in facts.items()
                ):
                    return frame
            select.select([self.brains[here]], [], [], 0.05)
            for other, brain in self.brains.items():
                if other in self.pids:
                    brain.flush()
                    brain.send(Pulse())
                    received = brain.receive()
                    self.received[other] += [
                        frame for frame in received if isinstance(frame, ToBrain)
                    ]
        raise AssertionError(f"node {here} did not say {wanted.__name__} {facts}")

    def end(self, node: int, number: int) -> int:
        """Send the heart of *node* a signal and return its exit status."""
        pid = self.pids.pop(node)
        os.kill(pid, number)
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])

    def close(self) -> None:
        for node in list(self.pids):
            self.end(node, signal.SIGKILL)
        for brain in self.brains.values():
            brain.close()


def _on_free_ports(config: RingConfig, hosts: tuple[str, ...]) -> RingConfig:
    """Return *config* with a link on each of *hosts*, at ports that nobody has."""
    with contextlib.ExitStack() as held:

        def free(host: str) -> Address:
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            each = held.enter_context(socket.socket(family, socket.SOCK_DGRAM))
            each.bind((host, 0))
            return Address(host, each.getsockname()[1])

        nodes = tuple(replace(n, addresses=tuple(map(free, hosts))) for n in config.nodes)
    return replace(config, nodes=nodes)
