"""Helpers that `test_disk.py` shares with other tests."""

import queue
from pathlib import Path

from pcsx.daemon.io import disk
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.ring.port import (
    EntryKind,
    LogEntry,
    Persist,
    Persisted,
    PersistFailed,
    Snapshot,
)
from pcsx.values import NodeName

CONFIG = RingConfig(
    "0" * 32, "test", 7, (RingNode(1, NodeName("a"), (Address("127.0.0.1", 5450),), bytes(32)),)
)
FOUNDING = Snapshot(1, 0, CONFIG, b"founded")


class Running:
    """A disk with its answers in a queue."""

    def __init__(self, path: Path) -> None:
        self.answers: queue.Queue[Persisted | PersistFailed] = queue.Queue()
        self.disk = disk.Disk(path, self.answers.put)

    def perform(self, *persists: Persist) -> list[Persisted | PersistFailed]:
        for persist in persists:
            self.disk.perform(persist)
        return [self.answers.get(timeout=30) for _ in persists]

    def close(self) -> None:
        self.disk.close()


def app(first: int, last: int, term: int = 1, size: int = 10) -> tuple[LogEntry, ...]:
    return tuple(
        LogEntry(index, term, EntryKind.APP, b"%d" % index * size)
        for index in range(first, last + 1)
    )
