"""The agents' key follows the cluster key, and does not reveal it."""

from pathlib import Path
from unittest.mock import Mock

from pcsx.system import agent_key


def test_key_changes_with_the_cluster_key_and_only_its_owner_can_read_it(tmp_path: Path):
    assert agent_key.read(str(tmp_path)) == b""

    keys = set()
    for cluster_key in (b"1" * 32, b"2" * 32, b"1" * 32):
        agent_key.write(str(tmp_path), cluster_key)
        keys.add(agent_key.read(str(tmp_path)))

    assert len(keys - {b"", b"1" * 32, b"2" * 32}) == 2
    assert (tmp_path / agent_key.NAME).stat().st_mode & 0o777 == 0o600


def test_failed_write_leaves_no_former_key(tmp_path: Path, monkeypatch):
    agent_key.write(str(tmp_path), b"1" * 32)
    monkeypatch.setattr("os.rename", Mock(side_effect=OSError("the disk is full")))
    agent_key.write(str(tmp_path), b"2" * 32)
    assert agent_key.read(str(tmp_path)) == b""
