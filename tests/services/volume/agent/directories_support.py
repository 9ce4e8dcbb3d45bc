"""A node's directory and a stand-in for a volume's file system, in a temporary directory."""

import os
from pathlib import Path

import pytest

from pcsx.services.volume.agent.seals import set_immutable

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can seal a directory")


@pytest.fixture
def directory(tmp_path: Path):
    """A directory with a database. Afterwards nothing is immutable, so pytest can delete it."""
    path = tmp_path / "lib/shop"
    path.mkdir(parents=True)
    (path / "db").write_text("three orders")
    yield path
    for parent, _, _ in os.walk(tmp_path):
        set_immutable(parent, False)


@pytest.fixture
def root(tmp_path: Path) -> str:
    (tmp_path / "root").mkdir()
    return str(tmp_path / "root")
