"""Reads and writes on real daemons are linearizable, despite kills and partitions.

Each change is a compare-and-set of a property, from what its client has just read; reads are fresh
ones. The checker is the simulator's: `tests/sim/linear.py`.
"""

import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

from pcsx.cib.changes.patch import diff
from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import property_of
from pcsx.client import Client
from pcsx.errors import PcsxError
from pcsx.protocol import Commit, GetCib
from tests.live.adversity_support import signal_daemons
from tests.live.cluster import Cluster
from tests.live.lab import Lab, Machine, until
from tests.sim.cluster import set_property
from tests.sim.linear import Change, Operation, Read, first_impossible

pytestmark = pytest.mark.live

UNDONE = ("conflict", "refused")
"""Answers after which nothing was changed, for certain."""
PACE_S = 0.15
KEY_LASTS = 60
"""After so many operations another key is used as well: the checker's work grows with each."""


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form("fast")
        cluster.fencing()
        lab.comes_back = True
        yield cluster


class Clients:
    """One client on each machine, and what each has seen."""

    def __init__(self, cluster: Cluster) -> None:
        self.history: list[Operation] = []
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._threads = [
            threading.Thread(target=self._go_on, args=(m,), daemon=True)
            for m in cluster.lab.machines
        ]
        for thread in self._threads:
            thread.start()

    def end(self) -> list[Operation]:
        """Stop; return all that was done, by the one clock of this machine."""
        self._over.set()
        for thread in self._threads:
            thread.join()
        return self.history

    def acknowledged(self) -> int:
        """Return how many changes were acknowledged."""
        return sum(isinstance(each, Change) and each.ended is not None for each in self.history)

    def _go_on(self, machine: Machine) -> None:
        chance = random.Random(machine.name)
        number = 0
        while not self._over.wait(PACE_S * (0.5 + chance.random())):
            number += 1
            key = f"r{len(self.history) // KEY_LASTS + chance.randrange(2)}"
            self._change(machine, key, f"{machine.name}-{number}")

    def _change(self, machine: Machine, key: str, new: str) -> None:
        path = str(machine.path("/run/pcsx/pcsx.sock"))
        try:
            with Client(path, timeout_s=8) as client:
                began = time.monotonic()
                cib = Cib.from_bytes(client.call(GetCib(bare=True, fresh=True))["cib"].encode())
                old = property_of(cib, key)
                self._note(Read(key, began, time.monotonic(), old))
                self._set(client, cib, key, old, new)
        except PcsxError, OSError:
            return  # nothing was asked for

    def _set(self, client: Client, cib: Cib, key: str, old: str | None, new: str) -> None:
        patch = diff(cib, cib.edited(lambda tree: set_property(tree, key, new)))
        version = cib.version
        base = (version.admin_epoch, version.epoch, version.num_updates)
        commit = Commit(base, cib.digest, patch.to_bytes().decode(), "test", f"c-{new}", 1)
        began = time.monotonic()
        ended = None
        try:
            client.call(commit)
            ended = time.monotonic()
        except PcsxError as error:
            if error.code in UNDONE:
                return
        except OSError:
            pass  # who knows whether it was done
        self._note(Change(key, began, ended, old, new))

    def _note(self, operation: Operation) -> None:
        with self._lock:
            self.history.append(operation)


def last_reads(cluster: Cluster, keys: set[str]) -> Iterator[Operation]:
    """Read everything once more, on every machine."""
    for machine in cluster.lab.machines:
        with Client(str(machine.path("/run/pcsx/pcsx.sock")), timeout_s=30) as client:
            began = time.monotonic()
            answer: Any = client.call(GetCib(bare=True, fresh=True))
            cib = Cib.from_bytes(answer["cib"].encode())
            for key in sorted(keys):
                yield Read(key, began, time.monotonic(), property_of(cib, key))


def start_again(cluster: Cluster, machine: Machine) -> None:
    """Start the daemon of *machine*; if it is fenced just then, its next boot does."""
    if machine.is_on:
        with suppress(AssertionError):
            cluster.start(machine)


def kill_dc(cluster: Cluster) -> None:
    """End the DC's daemon in the middle of it all."""
    dc = cluster.raw_status().get("cluster", {}).get("dc")
    victim = cluster.lab[dc] if dc else cluster.lab.machines[0]
    signal_daemons(victim, signal.SIGKILL)
    time.sleep(1)
    # A machine that is fenced already reboots automatically.
    if victim.is_on and not any("pcsx daemon" in line for line in victim.processes().values()):
        start_again(cluster, victim)


def cut_dc(cluster: Cluster) -> None:
    """Partition the DC from the other nodes but not from its client, and then heal that."""
    dc = cluster.raw_status().get("cluster", {}).get("dc")
    one = cluster.lab[dc] if dc else cluster.lab.machines[0]
    cluster.lab.partition([one], [each for each in cluster.lab.machines if each is not one])
    time.sleep(2)
    cluster.lab.partition()


def kill_all(cluster: Cluster) -> None:
    """End all daemons at once, and start them again."""
    for machine in cluster.lab.machines:
        signal_daemons(machine, signal.SIGKILL)
    for machine in cluster.lab.machines:
        start_again(cluster, machine)


def test_history_is_linearizable_through_kills_and_partitions(
    cluster: Cluster, figure: Callable[[str, str, float | str], None]
):
    cluster.wait_online(3)
    clients = Clients(cluster)
    for strike in (kill_dc, cut_dc, kill_all):
        before = clients.acknowledged()
        until(lambda before=before: clients.acknowledged() > before + 25, 60, "changes")
        strike(cluster)
        cluster.wait_online(3, 90)
    before = clients.acknowledged()
    until(lambda: clients.acknowledged() > before + 12, 60, "changes after all of it")
    history = clients.end()
    history += last_reads(cluster, {each.key for each in history})
    figure("3 nodes", "operations of clients, explained by one order", str(len(history)))
    assert first_impossible(history) == ""
    changes = [each for each in history if isinstance(each, Change) and each.ended is not None]
    lost = changes[len(changes) // 2]
    others = [each for each in history if each is not lost]
    assert first_impossible(others) == lost.key, "one change fewer would be noticed"
