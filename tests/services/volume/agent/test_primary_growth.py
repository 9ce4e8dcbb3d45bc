"""The primary's monitor lets the file system follow DRBD's size."""

from types import SimpleNamespace
from unittest.mock import Mock

from pcsx.services.volume.agent import primary
from pcsx.services.volume.decisions import DiskState


def test_file_system_grows_although_drbd_does_so_only_after_its_command(monkeypatch):
    filled = []
    mapping = Mock()
    mapping.count_sectors.return_value = 2048
    monkeypatch.setattr(primary.verifying, "interrupt", Mock())
    monkeypatch.setattr(
        primary.mounts, "grow_file_system", lambda _: filled.append(mapping.count_sectors())
    )

    notes = {}
    instance = Mock(mapping=mapping, state=SimpleNamespace(get=notes.get, set=notes.__setitem__))
    instance.backing.capacity_bytes.return_value = 4096 * 512
    instance.connection.return_value = None
    view = SimpleNamespace(mirror=SimpleNamespace(disk=DiskState.UP_TO_DATE))

    primary._grow(instance, view)
    mapping.count_sectors.return_value = 4096
    for _ in range(2):
        primary._grow(instance, view)

    assert filled == [2048, 4096]
