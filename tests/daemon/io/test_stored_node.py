"""With any damaged file in its state directory, a node starts or says how to fix the file."""

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.daemon.io import stored_node
from pcsx.daemon.io.state import StateDirectory
from pcsx.errors import Failed
from pcsx.ring.log import wal
from pcsx.ring.port import Damage, Persist
from tests.daemon.io.stored_node_support import CLUSTER, ENTRIES, read, state, write

__all__ = ["state"]  # fixtures

SEGMENT = f"{CLUSTER}/wal/00000001.seg"
HARMS = ("missing", "empty", "cut short")


def harm(file: Path, how: str) -> None:
    if how == "missing":
        shutil.rmtree(file) if file.is_dir() else file.unlink()
    else:
        used = len(file.read_bytes().rstrip(b"\0"))
        file.write_bytes(file.read_bytes()[: used // 2 if how == "cut short" else 0])


@pytest.mark.parametrize(
    ("name", "how"),
    [
        *((name, how) for name in (f"{CLUSTER}/hard", SEGMENT) for how in HARMS),
        (f"{CLUSTER}/wal", "missing"),
    ],
)
def test_a_damaged_log_does_not_vote_and_can_be_fetched_again(state, name: str, how: str):
    harm(state.path / name, how)
    boot_record = read(state).boot_record
    assert boot_record.recovered.damage is Damage.AMNESIAC and boot_record.boot.counter > 1
    fetched = replace(boot_record.recovered.snapshot, index=9)
    write(state.path / CLUSTER, Persist(1, truncate_from=1, snapshot=fetched))
    again = read(state).boot_record
    assert again.recovered.damage is Damage.CLEAN and again.boot.counter > boot_record.boot.counter


@pytest.mark.parametrize("how", HARMS)
@pytest.mark.parametrize(
    "name",
    ["lock", *(f"{CLUSTER}/{n}" for n in ("ballast", "decisions/1.json", "decisions/1.body"))],
)
def test_files_without_promises_cost_nothing(state, name: str, how: str):
    harm(state.path / name, how)
    assert read(state).boot_record.recovered.entries == ENTRIES


def test_a_segment_that_lost_only_zeros_keeps_its_entries(state):
    file = state.path / SEGMENT
    file.write_bytes(file.read_bytes()[:4096])
    assert read(state).boot_record.recovered.entries == ENTRIES
    assert file.stat().st_size == wal.SEGMENT_BYTES


@pytest.mark.parametrize(
    ("name", "how"),
    [
        *(
            (name, how)
            for name in ("identity.key", f"{CLUSTER}/snap/1-1.state", f"{CLUSTER}/snap/1-1.meta")
            for how in HARMS
        ),
        (f"{CLUSTER}/snap", "missing"),
        (f"{CLUSTER}/member.json", "empty"),
        (f"{CLUSTER}/member.json", "cut short"),
    ],
)
def test_a_file_that_cannot_be_replaced_is_named_and_may_be_put_back(state, name: str, how: str):
    shutil.copytree(state.path, backup := state.path.with_name("backup"))
    harm(state.path / name, how)
    with pytest.raises(Failed) as caught:
        read(state)
    assert str(state.path / name).removesuffix(".state").removesuffix(".meta").removesuffix(
        "/1-1"
    ) in str(caught.value)
    assert "pcsx cluster join" in caught.value.hint
    (shutil.copytree if (backup / name).is_dir() else shutil.copy)(backup / name, state.path / name)
    assert read(state).boot_record.recovered.entries == ENTRIES


def test_another_identity_is_not_taken_for_a_removal(state):
    (state.path / "identity.key").write_bytes(b"k" * 32)
    with pytest.raises(Failed, match="does not match the one that is registered in the cluster"):
        read(state)


def test_a_missing_member_file_is_named_and_the_node_waits_to_join(state):
    harm(state.path / CLUSTER / "member.json", "missing")
    lines = []
    assert (
        stored_node.read(state, lambda _, text, __: lines.append(text)) == stored_node.StoredNode()
    )
    (line,) = lines
    assert "member.json is missing" in line and "pcsx cluster join" in line


@pytest.mark.parametrize("lost", ["remote.json", "identity.key"])
def test_a_remote_node_names_its_damaged_file_and_the_fix(tmp_path: Path, lost: str):
    directory = StateDirectory(str(tmp_path))
    (tmp_path / "remote.json").write_bytes(b"")
    if lost == "remote.json":
        (tmp_path / "identity.key").write_bytes(b"k" * 32)
    with pytest.raises(Failed, match=lost) as caught:
        read(directory)
    assert "add-remote" in caught.value.hint
