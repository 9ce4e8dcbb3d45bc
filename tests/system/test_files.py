"""An atomic write leaves the old file or the new one, and nothing else."""

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from pcsx.system.files import write_atomically


def test_file_is_private_unless_a_mode_is_given(tmp_path: Path):
    write_atomically(tmp_path / "secret", "caf\udce9")
    write_atomically(tmp_path / "public", b"", mode=0o644)

    assert (tmp_path / "secret").read_bytes() == b"caf\xe9"
    modes = {file.name: file.stat().st_mode & 0o777 for file in tmp_path.iterdir()}
    assert modes == {"secret": 0o600, "public": 0o644}


def test_link_is_replaced_and_its_target_is_untouched(tmp_path: Path):
    (tmp_path / "target").write_text("old")
    (tmp_path / "link").symlink_to("target")
    write_atomically(tmp_path / "link", "new")
    assert [(tmp_path / name).read_text() for name in ("target", "link")] == ["old", "new"]


@pytest.mark.parametrize("call", ["fsync", "fchmod", "rename"])
def test_failed_write_keeps_the_old_file_and_leaves_no_other(tmp_path: Path, monkeypatch, call):
    (tmp_path / "file").write_text("old")
    monkeypatch.setattr(os, call, Mock(side_effect=OSError("the disk is full")))
    with pytest.raises(OSError, match="full"):
        write_atomically(tmp_path / "file", "new", mode=0o640)
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {"file": "old"}


def test_durable_write_syncs_the_content_before_its_name(tmp_path: Path, monkeypatch):
    synced = []

    def note_sync(descriptor: int) -> None:
        is_directory = os.path.isdir(f"/proc/self/fd/{descriptor}")
        synced.append(("directory" if is_directory else "file", (tmp_path / "file").exists()))

    monkeypatch.setattr(os, "fsync", note_sync)
    write_atomically(tmp_path / "file", "new")
    assert synced == [("file", False), ("directory", True)]
