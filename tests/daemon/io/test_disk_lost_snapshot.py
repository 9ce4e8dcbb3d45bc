"""A node without snapshots starts as an amnesiac that knows its peers, and gives up no data."""

import errno
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.cib.security.access import is_enabled
from pcsx.daemon.io import disk
from pcsx.daemon.state.stored_cib import stored_cib
from pcsx.errors import Failed
from pcsx.ring.config_changes import without_node
from pcsx.ring.log import wal
from pcsx.ring.port import Damage, EntryKind, LogEntry, Persist, Snapshot
from tests.daemon.io.stored_node_support import write
from tests.sim.cluster import configuration

FOUNDED = configuration(3)
CURRENT = without_node(FOUNDED, "n3")
ENTRIES = (
    LogEntry(2, 1, EntryKind.APP, b"change"),
    LogEntry(3, 1, EntryKind.CONFIG, CURRENT.to_bytes()),
)


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 8192)
    monkeypatch.setattr(disk, "BALLAST_BYTES", 4096)
    disk.create(tmp_path / "cluster", Snapshot(1, 1, FOUNDED, b"founded"))
    write(tmp_path / "cluster", Persist(1, entries=ENTRIES))
    return tmp_path / "cluster"


def delete(place: Path, *names: str) -> None:
    for name in names:
        shutil.move(place / name, place.parent / name)


@pytest.mark.parametrize("lost", [("snap",), ("snap", "wal"), ("snap", "wal", "hard")])
def test_node_is_an_amnesiac_until_it_has_the_leaders_snapshot(place: Path, lost: tuple[str, ...]):
    delete(place, *lost)
    for _ in range(2):
        recovered = disk.begin_boot(place)
        assert recovered.damage is Damage.AMNESIAC and not recovered.entries
        assert recovered.snapshot.config == CURRENT and is_enabled(stored_cib(recovered))
    fetched = Snapshot(9, 2, CURRENT, b"fetched")
    write(place, Persist(1, truncate_from=1, snapshot=fetched))
    recovered = disk.begin_boot(place)
    assert (recovered.damage, recovered.snapshot) == (Damage.CLEAN, fetched)


def test_snapshots_can_be_put_back_after_a_start_without_them(place: Path):
    delete(place, "snap")
    disk.begin_boot(place)
    shutil.move(place.parent / "snap", place / "snap")
    assert disk.begin_boot(place).entries == ENTRIES


def test_node_whose_log_was_empty_is_an_amnesiac_too(place: Path):
    disk.create(joined := place.with_name("joined"), Snapshot(9, 2, CURRENT, b"joined"))
    disk.begin_boot(joined)
    delete(joined, "snap")
    assert disk.begin_boot(joined).damage is Damage.AMNESIAC


def test_interrupted_repair_leaves_an_amnesiac(place: Path, monkeypatch: pytest.MonkeyPatch):
    def fail(_files: object) -> None:
        raise OSError(errno.EIO, "interrupted")

    delete(place, "snap")
    monkeypatch.setattr(disk._Files, "_reset_log", fail)
    with pytest.raises(AssertionError, match="interrupted"):
        write(place, Persist(1, truncate_from=1, snapshot=Snapshot(2, 1, FOUNDED, b"fetched")))
    assert disk.begin_boot(place).damage is Damage.AMNESIAC


@pytest.mark.parametrize("lost", ["hard", "wal"])
def test_snapshots_that_are_put_back_do_not_hide_other_losses(place: Path, lost: str):
    delete(place, "snap", lost)
    disk.begin_boot(place)
    shutil.move(place.parent / "snap", place / "snap")
    assert disk.begin_boot(place).damage is Damage.AMNESIAC


def test_damaged_snapshot_does_not_outlive_the_repair(place: Path):
    write(place, Persist(1, snapshot=Snapshot(3, 1, CURRENT, b"own")))
    for file in place.glob("snap/*.state"):
        file.write_bytes(b"damaged")
    disk.begin_boot(place)
    write(place, Persist(1, truncate_from=1, snapshot=Snapshot(2, 1, FOUNDED, b"older")))
    assert disk.begin_boot(place).damage is Damage.CLEAN


def test_own_older_snapshot_does_not_bring_back_a_removed_peer(place: Path):
    write(place, Persist(1, snapshot=Snapshot(2, 1, FOUNDED, b"own")))
    delete(place, "snap")
    assert disk.recover(place).snapshot.config == CURRENT


def test_new_boots_do_not_rewrite_the_copy(place: Path):
    rebooted = replace(CURRENT, nodes=tuple(replace(node, boot=5) for node in CURRENT.nodes))
    write(place, Persist(1, entries=(LogEntry(4, 1, EntryKind.CONFIG, rebooted.to_bytes()),)))
    assert (place / "peers.json").read_bytes() == CURRENT.to_bytes()


def test_node_that_knows_no_peer_does_not_start(place: Path):
    delete(place, "snap", "peers.json")
    with pytest.raises(Failed, match="no readable snapshot"):
        disk.begin_boot(place)
