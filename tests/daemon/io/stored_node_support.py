"""Helpers that `test_stored_node.py` shares with other tests."""

from pathlib import Path

import pytest

from pcsx.daemon.effects import StoreNewCluster, WriteDecision
from pcsx.daemon.io import disk, stored_node
from pcsx.daemon.io.state import StateDirectory
from pcsx.daemon.io.state_lock import lock_state_directory
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.ring.log import wal
from pcsx.ring.port import EntryKind, HardState, LogEntry, Persist, Persisted, Snapshot
from pcsx.ring.transport.first_trust import public_of
from pcsx.values import NodeName

CLUSTER = "0" * 32
ENTRIES = tuple(LogEntry(index, 1, EntryKind.APP, b"x" * 100) for index in range(2, 6))


def write(place: Path, *persists: Persist) -> None:
    answers = []
    for persist in persists:
        thread = disk.Disk(place, answers.append)
        thread.perform(persist)
        thread.close()
    assert all(isinstance(answer, Persisted) for answer in answers), answers


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StateDirectory:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 8192)
    monkeypatch.setattr(disk, "BALLAST_BYTES", 4096)
    lock_state_directory(str(tmp_path / "state"))
    directory = StateDirectory(str(tmp_path / "state"))
    node = RingNode(
        1, NodeName("a"), (Address("127.0.0.1", 5450),), public_of(directory.identity())
    )
    snapshot = Snapshot(1, 1, RingConfig(CLUSTER, "test", 7, (node,)), b"founded")
    directory.create_cluster(StoreNewCluster(1, CLUSTER, 1, (("psk", bytes(32)),), snapshot))
    directory.open(CLUSTER)
    batches = (Persist(1, entries=(entry,)) for entry in ENTRIES)
    write(directory.path / CLUSTER, Persist(1, HardState(term=1, boot_counter=1)), *batches)
    directory.write_decision(WriteDecision(1, b"{}", b"body"))
    return directory


def read(state: StateDirectory) -> stored_node.StoredNode:
    return stored_node.read(state, lambda *_: None)
