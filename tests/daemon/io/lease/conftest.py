"""A file system for pinned BPF objects that only the test uses."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.system import bpf


@pytest.fixture
def pins(tmp_path: Path) -> Iterator[Path]:
    mount = tmp_path / "bpf"
    mount.mkdir()
    bpf.mount_file_system(str(mount))
    yield mount / "pcsx"
    subprocess.run(["umount", "--lazy", mount], check=True)
