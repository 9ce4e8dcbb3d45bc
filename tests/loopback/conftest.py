"""Real daemons on loopback addresses, without root; each test has its own and leaves none."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from pcsx.shell.demo.nodes import DemoNode, Nodes
from tests.waiting import TimedOut

PATIENCE_S = 30
"""Several times what the slowest election takes, that of the timing profile `vm`."""


class Daemons:
    """Daemons n1, n2, … on loopback, and a way to run commands on each of them."""

    def __init__(self, count: int) -> None:
        self.nodes = Nodes.new(count)

    def start(self, *names: str) -> None:
        """Start the daemons *names*, all where none is named, and wait until they answer."""
        for node in self.nodes.nodes:
            if not names or node.name in names:
                self.nodes.start(node)
        for node in self.nodes.nodes:
            if not names or node.name in names:
                self.until(node.name, "cluster", "info")

    def start_with_another_key(self, name: str) -> None:
        """Start the daemon *name* with a bootstrap key that nobody else has."""
        shared = self.nodes._key
        self.nodes._key = shared.with_name("another.key")
        self.nodes._key.write_bytes(os.urandom(32))
        self.nodes._key.chmod(0o600)
        self.start(name)
        self.nodes._key = shared

    def words(self, *names: str) -> list[str]:
        """Return `NODE=ADDRESS` of the nodes."""
        return [
            f"{node.name}={node.address}"
            for node in self.nodes.nodes
            if not names or node.name in names
        ]

    def run(self, at: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run `pcsx WORDS` as a person would at the node *at*."""
        return subprocess.run(
            [sys.executable, "-m", "pcsx", *words],
            env={**os.environ, "PCSX_SOCKET": self[at].socket},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
            stdin=subprocess.DEVNULL,
        )

    def json(self, at: str, *words: str) -> Any:
        """Return the `data` of `pcsx WORDS --json`; it must succeed."""
        ran = self.run(at, *words, "--json")
        assert ran.returncode == 0, ran.stdout + ran.stderr
        return json.loads(ran.stdout)["data"]

    def until(
        self, at: str, *words: str, holds: Callable[[str], object] = lambda output: True
    ) -> None:
        """Repeat a command until it succeeds with an output that *holds* accepts."""
        deadline = time.monotonic() + PATIENCE_S
        while (ran := self.run(at, *words)).returncode != 0 or not holds(ran.stdout):
            if time.monotonic() > deadline:
                output = ran.stdout + ran.stderr
                raise TimedOut(f"pcsx {' '.join(words)} at {at}: {output}\n{self.logs()}")

    def until_online(self, at: str, count: int) -> None:
        """Wait until *at* sees *count* nodes online, quorate, with a DC."""

        def is_whole(output: str) -> bool:
            value = json.loads(output)["data"]
            online = sum(node["online"] for node in value["nodes"])
            return bool(online == count and value["cluster"]["quorate"] and value["cluster"]["dc"])

        self.until(at, "status", "--json", holds=is_whole)

    def logs(self) -> str:
        """Return the end of every daemon's log."""
        return "\n".join(
            f"--- {node.name}\n" + "\n".join(node.log.read_text().splitlines()[-30:])
            for node in self.nodes.nodes
            if node.log.exists()
        )

    def __getitem__(self, name: str) -> DemoNode:
        return self.nodes.named(name)


@pytest.fixture
def daemons() -> Iterator[Daemons]:
    """Return three nodes whose daemons are not started yet."""
    daemons = Daemons(3)
    try:
        yield daemons
    finally:
        daemons.nodes.clear()


@pytest.fixture
def cluster(daemons: Daemons) -> Daemons:
    """Return a cluster of three daemons."""
    daemons.start()
    ran = daemons.run("n1", "cluster", "setup", "web", *daemons.words())
    assert ran.returncode == 0, ran.stderr + daemons.logs()
    for name in ("n2", "n3"):  # which may see the view a moment before they see that it has quorum
        daemons.until_online(name, 3)
    return daemons
