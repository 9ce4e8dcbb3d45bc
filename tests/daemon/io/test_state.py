"""The daemon's state directory: a cluster whose setup never finished does not count."""

import errno
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.daemon.effects import StoreNewCluster, WriteDecision
from pcsx.daemon.io import stored_node
from pcsx.daemon.io.state import StateDirectory
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.ring.port import Snapshot
from pcsx.values import NodeName

CLUSTER = "0" * 32
CONFIG = RingConfig(
    CLUSTER, "test", 7, (RingNode(1, NodeName("a"), (Address("127.0.0.1", 5450),), bytes(32)),)
)
STORE = StoreNewCluster(1, CLUSTER, 1, (("psk", bytes(32)),), Snapshot(1, 1, CONFIG, b"founded"))


@pytest.fixture
def state(tmp_path: Path) -> Iterator[StateDirectory]:
    yield StateDirectory(str(tmp_path))


def test_a_cluster_that_was_stored_and_never_begun_is_forgotten_at_the_next_start(
    state: StateDirectory,
):
    state.create_cluster(STORE)
    assert state.cluster() == CLUSTER
    state.discard_incomplete_setup()
    assert state.cluster() == ""


def test_a_cluster_that_was_begun_is_there_at_the_next_start(state: StateDirectory):
    state.create_cluster(STORE)
    state.open(CLUSTER)
    state.discard_incomplete_setup()
    assert state.cluster() == CLUSTER
    assert state.open(CLUSTER).boot.counter == 2


def test_fence_evidence_is_there_at_the_next_start(state: StateDirectory):
    state.write_fence_evidence("without a cluster")
    state.create_cluster(STORE)
    assert state.open(CLUSTER).fence_evidence == ""
    state.write_fence_evidence("{}")
    assert state.open(CLUSTER).fence_evidence == "{}"


def test_decisions_are_there_at_the_next_start_as_they_were_last_kept(state: StateDirectory):
    state.create_cluster(STORE)
    for number in (8, 9, 10):
        state.write_decision(WriteDecision(number, b"running", bytes([number]) * 100_000))
    state.write_decision(WriteDecision(9, b"complete", None))
    state.write_decision(WriteDecision(11, b"new", b"x", gone=(8,)))
    state.write_decision(WriteDecision(8, b"late", None))
    kept = dict(state.open(CLUSTER).decisions)
    assert {head: body[:1] for head, body in kept.items()} == {
        b"complete": b"\x09",
        b"running": b"\x0a",
        b"new": b"x",
    }
    assert len(kept[b"complete"]) == 100_000


def test_a_stopped_node_stays_out_until_the_machine_boots(tmp_path: Path):
    run = tmp_path / "run"
    state = StateDirectory(str(tmp_path / "state"), str(run))
    state.create_cluster(STORE)
    state.set_stopped(CLUSTER, on=True, lasting=False)
    assert state.is_stopped(CLUSTER), "the daemon alone was restarted"
    shutil.rmtree(run)
    assert not state.is_stopped(CLUSTER), "the machine has booted"


def test_a_node_left_out_for_good_stays_out_after_a_boot_until_it_is_started(tmp_path: Path):
    run = tmp_path / "run"
    state = StateDirectory(str(tmp_path / "state"), str(run))
    state.create_cluster(STORE)
    state.set_stopped(CLUSTER, on=True, lasting=True)
    shutil.rmtree(run, ignore_errors=True)
    assert state.is_stopped(CLUSTER)
    state.set_stopped(CLUSTER, on=False)
    assert not state.is_stopped(CLUSTER)


def test_permanent_stop_marker_is_synced_when_set_and_when_removed(
    state: StateDirectory, monkeypatch: pytest.MonkeyPatch
):
    state.create_cluster(STORE)
    synced: list[tuple[int, bool]] = []
    monkeypatch.setattr(
        os, "fsync", lambda fd: synced.append((os.fstat(fd).st_ino, state.is_stopped(CLUSTER)))
    )
    state.set_stopped(CLUSTER, on=True)
    state.set_stopped(CLUSTER, on=False)
    directory = (state.path / CLUSTER).stat().st_ino
    assert synced == [(directory, True), (directory, False)]


def test_failed_sync_of_stop_marker_still_stops_the_node(
    state: StateDirectory, monkeypatch: pytest.MonkeyPatch
):
    def fail(fd: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    state.create_cluster(STORE)
    monkeypatch.setattr(os, "fsync", fail)
    state.set_stopped(CLUSTER, on=True)
    assert state.is_stopped(CLUSTER)


def find_password(state: StateDirectory) -> list[Path]:
    files = (path for path in state.path.rglob("*") if path.is_file())
    return [file for file in files if b"password" in file.read_bytes()]


def test_node_that_leaves_keeps_no_password(state: StateDirectory):
    state.create_cluster(STORE)
    state.write_decision(WriteDecision(1, b"running", b"password"))
    assert find_password(state)

    state.discard_cluster(CLUSTER)
    state.write_decision(WriteDecision(2, b"running", b"password"))

    assert not find_password(state)


@pytest.mark.parametrize("has_rejoined", [True, False])
def test_state_that_was_moved_aside_stays_only_on_a_member(state: StateDirectory, has_rejoined):
    state.identity()
    state.create_cluster(STORE)
    state.write_decision(WriteDecision(1, b"running", b"password"))
    state.discard_cluster(CLUSTER, keeps_copy=True)
    if has_rejoined:
        state.create_cluster(STORE)
        state.open(CLUSTER)
        state.set_stopped(CLUSTER, on=True)

    stored_node.read(state, lambda *_: None)

    assert bool(find_password(state)) == has_rejoined
