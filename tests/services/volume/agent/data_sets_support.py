"""A volume with two directories in a temporary directory, where nothing is mounted."""

from pathlib import Path

import pytest

from pcsx.services.volume.agent import data_sets
from pcsx.services.volume.agent.data_sets import DataSets, new_label

DIRECTORIES = ("/srv/db", "/srv/uploads")


class Volume:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.sets = DataSets("shop", str(root))
        self.write("live")

    def write(self, text: str, top: str = "") -> None:
        for directory in DIRECTORIES:
            path = Path(f"{top or self.root}{directory}")
            path.mkdir(parents=True, exist_ok=True)
            (path / "file").write_text(text)

    def read(self, top: str = "") -> set[str]:
        return {Path(f"{top or self.root}{path}/file").read_text() for path in DIRECTORIES}

    def fetch(self, request: str) -> None:
        with self.sets.creating(request) as path:
            self.write("backup", path)
            self.sets.write_label(
                request, DIRECTORIES, new_label(request=request, replaced_revision=3)
            )


@pytest.fixture
def volume(tmp_path, monkeypatch):
    for name, value in {
        "mount_root": lambda _: str(tmp_path / "root"),
        "run_directory": lambda _: str(tmp_path),
        "is_mounted": lambda _: True,
        "bind": lambda *_: None,
        "sync_file_system": lambda _: None,
    }.items():
        monkeypatch.setattr(data_sets, name, value)
    monkeypatch.setattr(data_sets.mounts, "unmount_all", lambda *_, **__: None)
    return Volume(tmp_path / "root")
