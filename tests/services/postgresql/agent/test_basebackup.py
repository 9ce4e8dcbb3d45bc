"""A new copy takes the place of the old data, which stays whole, on plain directories."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.services.postgresql.agent import basebackup, server

SEGMENT = "0" * 23 + "1"


def create_database(data: Path, tablespace: Path, wal: Path, content: str) -> None:
    for file in (data / "PG_VERSION", tablespace / "PG_15/table", wal / SEGMENT):
        file.parent.mkdir(parents=True)
        file.write_text(content)
    (data / "pg_tblspc").mkdir()
    (data / "pg_tblspc/9").symlink_to(tablespace)
    (data / "pg_wal").symlink_to(wal)


def contents(data: Path) -> set[str]:
    names = ("PG_VERSION", "pg_tblspc/9/PG_15/table", f"pg_wal/{SEGMENT}")
    return {(data / name).read_text() for name in names}


@pytest.mark.parametrize("is_mount_point", [False, True])
def test_copy_keeps_the_old_tablespace_and_wal(tmp_path, monkeypatch, is_mount_point):
    data, space, wal = (tmp_path / name for name in ("db", "space", "wal"))
    monkeypatch.setattr(basebackup, "_can_have_sibling", lambda _: not is_mount_point)
    create_database(data, space, wal, "old")
    create_database(tmp_path / "db.copy", space / "pcsx.copy", wal / "pcsx.copy", "new")
    local = SimpleNamespace(data=str(data), mark=lambda _: None, is_blank=lambda: False)

    backup = basebackup.BaseBackup(local, None, "")
    backup._tablespaces = {"9": str(space)}
    backup._waldir = str(wal)
    backup._swap_in()

    (old,) = tmp_path.glob("db.old-*")
    assert (contents(data), contents(old)) == ({"new"}, {"old"})
    assert ((data / "pg_tblspc/9").resolve(), (data / "pg_wal").resolve()) == (space, wal)
    # pg_rewind removes whatever else lies in these directories.
    assert [path.name for path in (*space.iterdir(), *wal.iterdir())] == ["PG_15", SEGMENT]


def test_copy_is_flushed_before_it_replaces_the_old_data(tmp_path):
    steps = []
    local = SimpleNamespace(data=str(tmp_path / "db"), flush_new_data=steps.append)
    backup = basebackup.BaseBackup(local, None, "")
    backup._run = lambda *_: steps.append("copy")
    backup._swap_in = lambda *_: steps.append("swap")
    backup.take("n1", "")
    assert steps == ["copy", f"{local.data}.copy", "swap"]


@pytest.mark.parametrize("kernel", ["4.18.0-553.el8", "5.10.0-33-amd64"])
def test_flush_covers_every_disk_of_a_copy_and_avoids_an_unreliable_syncfs(
    tmp_path, monkeypatch, kernel
):
    data = tmp_path / "db"
    calls = []
    create_database(data, tmp_path / "space", tmp_path / "wal", "new")
    monkeypatch.setattr(server.os, "uname", lambda: SimpleNamespace(release=kernel))
    monkeypatch.setattr(
        server.subprocess,
        "run",
        lambda argv, **_: calls.append(argv) or SimpleNamespace(returncode=0),
    )
    local = SimpleNamespace(run=lambda *argv: calls.append(list(argv)))
    server.LocalServer.flush_new_data(local, str(data))
    syncfs = ["sync", "--file-system", str(data), f"{data}/pg_wal", f"{data}/pg_tblspc/9"]
    assert calls == [syncfs if kernel.startswith("5") else ["initdb", "--sync-only", str(data)]]
